"""The rows of an export's Parquet file, read page by page. tier_copies_test.py checks the footer, with DuckDB and pyarrow."""
import ctypes
import io
import struct

COLUMNS = ("text", "<i", "<q", "<q", "optional", "optional", "optional")


def _varint(stream):
    byte = stream.read(1)[0]
    return byte if byte < 0x80 else byte & 0x7F | _varint(stream) << 7


def _numbers(stream):
    """Of a Thrift struct that has only numbers and such structs."""
    found = []
    while kind := stream.read(1)[0] & 0x0F:
        found += _numbers(stream) if kind == 12 else [_varint(stream) >> 1]
    return found


def _decompress(stored, size):
    page = ctypes.create_string_buffer(size)
    assert ctypes.CDLL("libzstd.so.1").ZSTD_decompress(page, ctypes.c_size_t(size), stored, ctypes.c_size_t(len(stored))) == size
    return page.raw


def _column(stream, kind):
    _, size, stored_size, rows, *_ = _numbers(stream)
    stored = stream.read(stored_size)
    page = io.BytesIO(stored if stored_size == size else _decompress(stored, size))
    if kind.startswith("<"):
        return [number for (number,) in struct.iter_unpack(kind, page.read())]
    present = -1
    if kind == "optional":
        page.read(4)
        present = int.from_bytes(page.read(_varint(page) >> 1), "little")
    return [page.read(int.from_bytes(page.read(4), "little")) if present >> row & 1 else None for row in range(rows)]


def read_rows(path, decoded=False):
    """[(topic, partition, offset, timestamp, key, value, headers)], and if `decoded` also key_schema and value_schema."""
    columns = COLUMNS + ("optional",) * (2 if decoded else 0)
    content = path.read_bytes()
    end = len(content) - 8 - int.from_bytes(content[-8:-4], "little")
    stream, rows = io.BytesIO(content), []
    stream.seek(4)
    while stream.tell() < end:
        rows += zip(*[_column(stream, kind) for kind in columns], strict=True)
    return rows
