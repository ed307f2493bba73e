#!/usr/bin/env python3
"""codec_binding.py PREFIX: drives the installed codec library with cffi alone, as a binding would."""
import sys
from pathlib import Path

prefix = Path(sys.argv[1])
sys.dont_write_bytecode = True
sys.path.insert(0, str(prefix / "share/doc/midge/examples"))
from subjects import load  # noqa: E402

ffi, lib = load(prefix)


def piece(data):
    return lib.codec_slice_make(data, len(data))


def text(s):
    return bytes(ffi.buffer(s.ptr, s.len))


for name in dir(lib):  # cffi looks each symbol up when it is first used
    if not name.endswith("_table"):  # a constant struct, which cffi cannot reach without a compiler
        getattr(lib, name)
assert f"Version: {ffi.string(lib.codec_version()).decode()}\n" in next(prefix.rglob("midge-codec.pc")).read_text()

room = ffi.new("uint8_t[]", 256)
out = ffi.new("struct codec_out *", lib.codec_out_on(room, len(room)))
headers = ffi.new("struct codec_header[]", [(piece(b"Id"), piece(b"7"))])
assert lib.codec_write_publish(out, piece(b"a.b"), piece(b""), headers, 1, piece(b"hi")) == lib.CODEC_ACCEPTED
why = lib.codec_write_publish(out, piece(b"a b"), piece(b""), ffi.NULL, 0, piece(b""))
assert why == lib.CODEC_REFUSED_SUBJECT and b"subject" in ffi.string(lib.codec_refusal_text(why))
wire = text(lib.codec_out_slice(out))
assert wire == b"HPUB a.b 19 21\r\nNATS/1.0\r\nId: 7\r\n\r\nhi\r\n"

# The bare parser, with the calls that are inline in C.
parser, event = ffi.new("struct codec_client *"), ffi.new("struct codec_client_event *")
lib.codec_client_init(parser)
parser.headers = True
assert lib.codec_client_at_verb(parser)
assert lib.codec_client_next(parser, ffi.new("codec_slice *", lib.codec_slice_make(wire, 16)), event) == lib.CODEC_EVENT
assert lib.codec_client_payload_left(parser) == 21 and lib.codec_subject_is_valid(event.pub.subject)

# MQTT through a reader, a byte at a time.
out.len = 0
publish = ffi.new("struct codec_mqtt_publish *", {"topic": piece(b"v1.2/temp"), "payload": piece(b"21")})
assert lib.codec_write_mqtt_publish(out, 5, publish, ffi.NULL, 0) == lib.CODEC_ACCEPTED
reader, packet, buffer = ffi.new("struct codec_reader *"), ffi.new("struct codec_mqtt_event *"), ffi.new("uint8_t[64]")
lib.codec_reader_for_mqtt(reader, buffer, len(buffer), lib.CODEC_MQTT_FROM_SERVER, 5)
results = [lib.codec_read_mqtt(reader, ffi.new("codec_slice *", (room + i, 1)), packet) for i in range(out.len)]
assert results == [lib.CODEC_MORE] * (out.len - 1) + [lib.CODEC_EVENT] and text(packet.publish.payload) == b"21"
out.len = 0
assert lib.codec_topic_to_subject(out, packet.publish.topic) == lib.CODEC_ACCEPTED
assert text(lib.codec_out_slice(out)) == b"v1//2.temp"
