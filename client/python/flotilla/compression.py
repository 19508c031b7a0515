"""The codecs of producers. Their libraries are optional. Consumers need none: nodes decompress for them."""

from __future__ import annotations

import importlib
from typing import Any, Callable, NamedTuple

from flotilla.v1 import records_pb2

# The codec, modules with a function compress() that makes one frame, and the packages that have one.
_CODECS = {
    "lz4": (records_pb2.CODEC_LZ4, ["lz4.frame"], "pip install lz4, or apt-get install python3-lz4"),
    "zstd": (records_pb2.CODEC_ZSTD, ["compression.zstd", "zstandard"], "pip install zstandard, or apt-get install python3-zstandard"),
}


class Codec(NamedTuple):
    number: Any
    compress: Callable[[bytes], bytes]


def codec_named(name: str | None) -> Codec | None:
    if name is None or name == "none":
        return None
    if name not in _CODECS:
        raise ValueError(f"compression is {name!r}; it has to be 'none', 'lz4' or 'zstd'")
    number, modules, advice = _CODECS[name]
    for module in modules:
        try:
            return Codec(number, importlib.import_module(module).compress)
        except ImportError:
            continue
    raise ImportError(f"compression={name!r} needs a library: {advice}")
