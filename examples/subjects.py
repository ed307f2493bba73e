#!/usr/bin/env python3
"""subjects.py PREFIX < BYTES: subjects.c in Python, with cffi and the codec library that is installed under PREFIX."""
import subprocess
import sys
from pathlib import Path
from typing import Any

from cffi import FFI  # type: ignore


def load(prefix: Path) -> tuple[Any, Any]:
    """Returns cffi's helpers and the library. A package would store the declarations, and need no compiler."""
    ffi = FFI()
    ffi.cdef(subprocess.check_output(["cc", "-E", "-P", "-DCODEC_DECLARATIONS_ONLY", f"-I{prefix}/include",
                                      f"{prefix}/include/midge/all.h"], text=True))
    return ffi, ffi.dlopen(str(next(prefix.glob("lib*/**/libmidge-codec.so"))))


def main() -> None:
    ffi, lib = load(Path(sys.argv[1]))
    reader, event = ffi.new("struct codec_reader *"), ffi.new("struct codec_client_event *")
    buffer = ffi.new("uint8_t[]", 16 << 20)
    lib.codec_reader_for_client(reader, buffer, len(buffer))
    while reader.error.kind == 0 and (piece := sys.stdin.buffer.read(1 << 16)):
        rest = ffi.new("codec_slice *", lib.codec_slice_make(piece, len(piece)))
        while lib.codec_read_client(reader, rest, event) == lib.CODEC_EVENT:
            if event.kind in (lib.CODEC_CLIENT_PUB, lib.CODEC_CLIENT_HPUB):
                print(bytes(ffi.buffer(event.pub.subject.ptr, event.pub.subject.len)).decode(errors="replace"))
    if not lib.codec_reader_at_boundary(reader):
        sys.exit(ffi.string(lib.codec_reader_error_text(reader)).decode())


if __name__ == "__main__":
    main()
