"""Batches that are compressed as a whole, with the system's LZ4 and Zstandard."""

import ctypes
import struct

from tests.harness import guarded, remoting

ATTRIBUTES = "+queue.type=BatchCQ,+batch.compression=true"
CODECS = ("lz4", "zstd", "none")
SYS_FLAGS = {"none": 0xC0, "lz4": 0x1C1, "zstd": 0x2C1}  # of the stored record


def _call(library, function, data, *more):
    room = ctypes.create_string_buffer(len(data) * 2 + 1000)
    run = getattr(ctypes.CDLL(library), function)
    run.restype = ctypes.c_ssize_t
    size = run(room, ctypes.c_size_t(len(room)), data, ctypes.c_size_t(len(data)), *more)
    assert size > 0, (function, size)
    return room.raw[:size]


def lz4(data, linked=False, sized=True):
    preferences = struct.pack("4iQ32x", 4, not linked, 0, 0, len(data) * sized)
    return _call("liblz4.so.1", "LZ4F_compressFrame", data, preferences)


def zstd(data):
    level = 1 if len(data) <= 512 << 10 else 3  # a single segment must fit into the level's window
    return _call("libzstd.so.1", "ZSTD_compress", data, level)


def compress(codec, data):
    return {"lz4": lz4, "zstd": zstd, "none": bytes}[codec](data)


def send(client, header, entries, codec, frame=None):
    """codec None: as a client that knows of none. frame: the body, if it is not to be the compressed entries."""
    if codec is None:
        return client.call(remoting.SEND_BATCH, header, entries)
    header = dict(header, z=codec)
    if account := getattr(client, "account", None):
        header = guarded.signed(account, header, entries)
    body = compress(codec, entries) if frame is None else frame
    return client.wait(remoting.Client.start(client, remoting.SEND_BATCH, header, body))


def positions(response, count):
    """Of the messages of a batch that was stored."""
    named = [int(one[-16:], 16) for one in response.ext["msgId"].split(",")]
    return list(range(named[0], named[0] + count)) if "innerBatch" in response.ext else named
