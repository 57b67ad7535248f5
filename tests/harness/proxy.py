"""A TCP proxy on loopback that plays the network between two processes."""

import contextlib
import socket
import threading
import time

from tests.harness.servers import free_port

LARGE_BYTES = 16_000  # more than the heartbeats that gather while this process is not scheduled


class Proxy:
    """Forwards connections to target. During a partition bytes and closes are held back, as TCP would retransmit
    them, and new connections are accepted and get no further."""

    def __init__(self, ctx, target):
        self.target, self.port = target, free_port()
        self.address = f"127.0.0.1:{self.port}"
        self._changed = threading.Condition()
        self._open = {"to": True, "from": True}
        self._sockets, self._stopped, self._budget = set(), False, None
        self._rate, self._busy_until, self._drops_large = None, {"to": 0.0, "from": 0.0}, False
        self.carried = {"to": 0, "from": 0}  # bytes
        self._listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self._accept, daemon=True).start()
        ctx.keep(self)

    def partition(self, to_target=True, from_target=True):
        """Blocks the directions that are named true."""
        with self._changed:
            self._open = {"to": not to_target, "from": not from_target}
            self._budget, self._drops_large = None, False
            self._changed.notify_all()

    def heal(self):
        self.partition(False, False)

    def pass_only(self, count):
        """Lets so many more bytes come from the target, then no more until heal()."""
        with self._changed:
            self._budget = count
            self._changed.notify_all()

    def narrow(self, bytes_per_second):
        """For each direction, shared by all connections."""
        self._rate = bytes_per_second

    def drop_large_packets(self):
        """Until heal(), a connection gets no further than its first large write, as when that is retransmitted in
        vain."""
        self._drops_large = True

    def disconnect(self):
        """Ends all connections; what was held back is lost."""
        with self._changed:
            sockets, self._sockets = self._sockets, set()
            self._changed.notify_all()
        for s in sockets:
            with contextlib.suppress(OSError):
                s.shutdown(socket.SHUT_RDWR)
            s.close()

    def stop(self):
        self._stopped = True
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self.disconnect()

    def _accept(self):
        while not self._stopped:
            try:
                near, _ = self._listener.accept()
            except OSError:
                return
            with self._changed:
                self._sockets.add(near)
            threading.Thread(target=self._serve, args=(near,), daemon=True).start()

    def _admit(self, source, direction, count):
        """Waits until bytes may go in that direction; how many of count. Raises if the connection was ended
        meanwhile."""
        limited = direction == "from" and count > 0
        with self._changed:
            self._changed.wait_for(
                lambda: source not in self._sockets or not (self._drops_large and count > LARGE_BYTES)
            )
            self._changed.wait_for(
                lambda: source not in self._sockets or (self._open[direction] and not (limited and self._budget == 0))
            )
            if source not in self._sockets:
                raise ConnectionAbortedError
            if self._rate:
                count = min(count, self._rate // 10)
            if limited and self._budget is not None:
                count = min(count, self._budget)
                self._budget -= count
            self.carried[direction] += count
            now = time.monotonic()
            if self._rate:
                self._busy_until[direction] = max(self._busy_until[direction], now - 0.05) + count / self._rate
            delay = self._busy_until[direction] - now
        if delay > 0:
            time.sleep(delay)
        return count

    def _serve(self, near):
        host, port = self.target.rsplit(":", 1)
        with socket.socket() as far, near, contextlib.suppress(OSError):
            try:
                self._admit(near, "to", 0)
                far.connect((host, int(port)))
                with self._changed:
                    self._sockets.add(far)
                for s in (near, far):
                    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                back = threading.Thread(target=self._pump, args=(far, near, "from"), daemon=True)
                back.start()
                self._pump(near, far, "to")
                back.join()
            finally:
                with self._changed:
                    self._sockets -= {near, far}

    def _pump(self, source, sink, direction):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                while data:
                    count = self._admit(source, direction, len(data))
                    sink.sendall(data[:count])
                    data = data[count:]
        with contextlib.suppress(OSError):
            self._admit(source, direction, 0)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
