"""A gRPC client of RocketMQ 5's interface that writes its own frames, so that it can misbehave.

A protobuf message is {field number: value}; a list repeats the field. Only header decompression comes from
libnghttp2."""

import collections
import ctypes
import hashlib
import hmac
import itertools
import socket
import ssl
import struct
import threading

from tests.harness import remoting
from tests.harness.servers import HANG

OK, NO_MESSAGE, TOO_MANY_REQUESTS, UNAUTHORIZED = 20000, 40401, 42900, 40100
PRODUCER, PUSH_CONSUMER, SIMPLE_CONSUMER, LITE_SIMPLE_CONSUMER = 1, 2, 3, 6
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 7, 8, 9
END_STREAM, END_HEADERS = 1, 4
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
ENDPOINTS = {1: 3, 2: {1: "mq.example.org", 2: 443}}
FRAME_BYTES, LARGEST_WINDOW = 16384, (1 << 31) - 1
_numbers = itertools.count()
_half_ids = threading.local()  # by transaction id, for the case that runs on this thread


def varint(n):
    n &= (1 << 64) - 1
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def encode(message):
    out = []
    for number, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                out += [varint(number << 3), varint(value)]
            elif value is not None:
                data = encode(value) if isinstance(value, dict) else value.encode() if isinstance(value, str) else value
                out += [varint(number << 3 | 2), varint(len(data)), data]
    return b"".join(out)


class Field(bytes):
    """A text or a message: field(3, 12) is field 12 of its field 3."""

    def _varint(self, at):
        n = shift = 0
        while True:
            n |= (self[at] & 127) << shift
            at, shift = at + 1, shift + 7
            if self[at - 1] < 128:
                return n - (n >> 63 << 64), at

    def all(self, number):
        found, at = [], 0
        while at < len(self):
            tag, at = self._varint(at)
            value, at = self._varint(at) if tag & 7 != 5 else (struct.unpack_from("<f", self, at)[0], at + 4)
            if tag & 7 == 2:
                value, at = Field(self[at : at + value]), at + value
            found += [value] if tag >> 3 == number else []
        return found

    def __call__(self, number, *rest):
        value = (self.all(number) or [Field()])[-1]
        return value(*rest) if rest else value

    def number(self, *path):
        return self(*path) or 0

    @property
    def code(self):
        return self.number(1, 1)

    @property
    def text(self):
        return self(1, 2).decode()


def expect(response, code=OK, text=""):
    assert response.code == code and text in response.text, (response.code, response.text, "expected", code, text)
    return response


def duration(seconds):
    return {1: int(seconds), 2: int(seconds % 1 * 1e9)}


def message(topic, body=b"hello", properties=None, system=None):
    return {
        1: {2: topic},
        2: [{1: k, 2: v} for k, v in (properties or {}).items()],
        3: {3: f"ID{next(_numbers)}", **(system or {})},
        4: body,
    }


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def framed(request):
    data = encode(request) if isinstance(request, dict) else request
    return struct.pack(">BI", 0, len(data)) + data


class Inflater:
    library = ctypes.CDLL("libnghttp2.so.14")

    class Header(ctypes.Structure):
        _fields_ = [
            ("name", ctypes.c_void_p),
            ("value", ctypes.c_void_p),
            ("name_size", ctypes.c_size_t),
            ("value_size", ctypes.c_size_t),
            ("flags", ctypes.c_uint8),
        ]

    def __init__(self):
        self.state = ctypes.c_void_p()
        assert self.library.nghttp2_hd_inflate_new(ctypes.byref(self.state)) == 0

    def inflate(self, block):
        headers, one, flags = {}, self.Header(), ctypes.c_int()
        while not flags.value & 1:
            used = self.library.nghttp2_hd_inflate_hd2(
                self.state, ctypes.byref(one), ctypes.byref(flags), block, ctypes.c_size_t(len(block)), 1
            )
            assert used >= 0, used
            if flags.value & 2:
                headers[ctypes.string_at(one.name, one.name_size).decode()] = ctypes.string_at(
                    one.value, one.value_size
                ).decode()
            block = block[used:]
        self.library.nghttp2_hd_inflate_end_headers(self.state)
        return headers


class Stream:
    def __init__(self, number, window):
        self.number, self.window, self.headers, self.data, self.ended, self.reset = (
            number,
            window,
            {},
            bytearray(),
            False,
            None,
        )
        self.messages = collections.deque()


class Connection:
    """window: what the server may send on a stream; with 0 its responses stay with it. first: bytes before all
    others."""

    def __init__(self, address, tls=None, window=LARGEST_WINDOW, source=None, first=b""):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), HANG, source and (source, 0))
        self.socket.sendall(first)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            tls.set_alpn_protocols(["h2"])
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.input, self.inflater, self.streams, self.settings = self.socket.makefile("rb"), Inflater(), {}, {}
        self.window, self.goaway, self.pongs, self.numbers = 65535, None, 0, itertools.count(1, 2)
        try:
            self.socket.sendall(
                PREFACE
                + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, window))
                + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", LARGEST_WINDOW - 65535))
            )
            while not self.settings:
                self.read()
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.input.close()
        self.socket.close()

    stop = close

    def read(self):
        """Takes one frame."""
        head = self.input.read(9)
        if len(head) < 9:
            raise remoting.Closed("the server has closed the connection")
        kind, flags, number = struct.unpack(">BBI", head[3:])
        payload, stream = self.input.read(int.from_bytes(head[:3], "big")), self.streams.get(number)
        if kind == SETTINGS and not flags:
            self.settings.update(struct.iter_unpack(">HI", payload))
            self.socket.sendall(frame(SETTINGS, 1, 0))
        elif kind == WINDOW_UPDATE:
            (stream or self).window += int.from_bytes(payload, "big")
        elif kind == GOAWAY:
            self.goaway = struct.unpack_from(">II", payload)
        elif kind == PING and not flags:
            self.socket.sendall(frame(PING, 1, 0, payload))
        elif kind == PING:
            self.pongs += 1
        elif kind == RST_STREAM:
            stream.ended, stream.reset = True, int.from_bytes(payload, "big")
        elif kind == HEADERS:
            stream.headers.update(self.inflater.inflate(payload))
        elif kind == DATA:
            stream.data += payload
            while len(stream.data) >= (end := 5 + int.from_bytes(stream.data[1:5], "big")):
                stream.messages.append(Field(stream.data[5:end]))
                del stream.data[:end]
        if kind in (HEADERS, DATA) and flags & END_STREAM:
            stream.ended = True

    def sync(self):
        """Returns when the server has read all that was sent."""
        pongs = self.pongs
        self.socket.sendall(frame(PING, 0, 0, bytes(8)))
        while self.pongs == pongs:
            self.read()

    def open(self, method, headers):
        def literal(text):
            return (bytes([len(text)]) if len(text) < 127 else b"\x7f" + varint(len(text) - 127)) + text.encode()

        headers = {
            ":method": "POST",
            ":scheme": "http",
            ":authority": "tenon",
            ":path": "/apache.rocketmq.v2.MessagingService/" + method,
            "content-type": "application/grpc",
            **headers,
        }
        block = b"".join(b"\0" + literal(name) + literal(value) for name, value in headers.items() if value is not None)
        stream = Stream(next(self.numbers), self.settings[4])
        self.streams[stream.number] = stream
        for at in range(0, len(block), FRAME_BYTES):
            last = at + FRAME_BYTES >= len(block)
            self.socket.sendall(
                frame(
                    CONTINUATION if at else HEADERS,
                    END_HEADERS if last else 0,
                    stream.number,
                    block[at : at + FRAME_BYTES],
                )
            )
        return stream

    def write(self, stream, data, end=True):
        """Stops early if the server ends the stream."""
        rest = memoryview(data)
        while not stream.ended:
            if rest and min(self.window, stream.window) == 0:
                self.read()
                continue
            n = min(len(rest), FRAME_BYTES, self.window, stream.window)
            self.socket.sendall(
                frame(DATA, END_STREAM if end and n == len(rest) else 0, stream.number, bytes(rest[:n]))
            )
            self.window, stream.window, rest = self.window - n, stream.window - n, rest[n:]
            if not rest:
                break
        return stream

    def cancel(self, stream):
        self.socket.sendall(frame(RST_STREAM, 0, stream.number, struct.pack(">I", 8)))

    def next(self, stream):
        while not stream.messages:
            assert not stream.ended, (stream.headers, stream.reset)
            self.read()
        return stream.messages.popleft()

    def take(self, stream, number):
        """That field of the first message which has it; others stay."""
        while not (found := [one for one in stream.messages if one.all(number)]):
            assert not stream.ended, (stream.headers, stream.reset, stream.messages)
            self.read()
        stream.messages.remove(found[0])
        return found[0](number)

    def wait(self, stream):
        while not stream.ended:
            self.read()
        return stream


def trusting():
    """As the Java and Go clients."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class Client(Connection):
    def __init__(self, address, account=None, language="JAVA", client_id=None, **how):
        super().__init__(address, **how)
        self.id, date = client_id or f"client@{next(_numbers)}", "20210309T195445Z"
        self.headers = {"x-mq-client-id": self.id, "x-mq-language": language, "x-mq-date-time": date}
        if account:
            signature = hmac.new(account[1].encode(), date.encode(), hashlib.sha1).hexdigest()
            self.headers["authorization"] = (
                f"MQv2-HMAC-SHA1 Credential={account[0]}//Rocketmq, SignedHeaders=x-mq-date-time, Signature={signature}"
            )

    def start(self, method, request, headers=None, end=True):
        return self.write(self.open(method, {**self.headers, **(headers or {})}), framed(request), end)

    def finish(self, stream):
        """The first message of a call that must end well."""
        assert self.wait(stream).headers.get("grpc-status") == "0", (stream.headers, stream.reset)
        return stream.messages[0]

    def call(self, method, request, headers=None):
        return self.finish(self.start(method, request, headers))

    def route(self, topic):
        return self.call("QueryRoute", {1: {2: topic}, 2: ENDPOINTS})

    def send(self, topic, body=b"hello", properties=None, system=None):
        response = self.call("SendMessage", {1: message(topic, body, properties, system)})
        vars(_half_ids)[response(2, 3).decode()] = response(2, 2)
        return response

    def end_transaction(self, topic, transaction_id, commit=True, message_id=None):
        """Without message_id, the transaction id must be from the response to a send."""
        message_id = message_id or vars(_half_ids)[transaction_id.decode()]
        return self.call(
            "EndTransaction", {1: {2: topic}, 2: message_id, 3: transaction_id, 4: 1 if commit else 2, 5: 1}
        )

    def answer_check(self, check, commit=True):
        return self.end_transaction(check(1, 1, 2), check(2), commit, check(1, 3, 3))

    def start_receive(self, topic, group, wait=0, count=32, broker="broker-a", lease=False, more=None, headers=None):
        invisible = {6: 1} if lease else {5: duration(3600)}
        request = {
            1: {2: group},
            2: {1: {2: topic}, 4: {1: broker}},
            3: {1: 1, 2: "*"},
            4: count,
            7: duration(wait),
            **invisible,
            **(more or {}),
        }
        return self.start("ReceiveMessage", request, headers)

    def received(self, stream):
        status = self.finish(stream)
        assert status.code in (OK, NO_MESSAGE), (status.code, status.text)
        return [element(2) for element in stream.messages if element(2)]

    def receive(self, topic, group, **how):
        return self.received(self.start_receive(topic, group, **how))

    def receive_all(self, topic, group, count, **how):
        found = []
        for _ in range(count + HANG):
            found += self.receive(topic, group, wait=1, count=count - len(found), **how)
            if len(found) == count:
                return found
        raise AssertionError(f"{len(found)} of {count} messages have come")

    def ack(self, group, *messages):
        return self.call(
            "AckMessage",
            {1: {2: group}, 2: messages[0](1), 3: [{1: m(3, 3), 2: m(3, 12), 3: m(3, 21)} for m in messages]},
        )

    def change(self, group, received, seconds):
        return self.call(
            "ChangeInvisibleDuration", {1: {2: group}, 2: received(1), 3: received(3, 12), 4: duration(seconds)}
        )

    def producer_settings(self, *topics):
        """The Telemetry stream."""
        return self.start(
            "Telemetry", {2: {1: PRODUCER, 2: ENDPOINTS, 5: {1: [{2: topic} for topic in topics]}}}, end=False
        )

    def consumer_settings(self, topic, group, kind=PUSH_CONSUMER):
        return self.start(
            "Telemetry", {2: {1: kind, 6: {1: {2: group}, 2: {1: {2: topic}, 2: {1: 1, 2: "*"}}}}}, end=False
        )
