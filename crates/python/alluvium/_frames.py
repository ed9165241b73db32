"""From data frames and parameters to Arrow IPC streams of bounded size."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import IO, Any, Protocol

import pyarrow as pa

from ._pandas import from_pandas
from ._values import column_of, widened, without_extension

# Enough for one log entry, so that the server need not join chunks.
CHUNK_BYTES = 4 << 20
CHUNK_ROWS_MAX = 1 << 20
REPLACEMENTS = {
    pa.null().id: pa.string(),
    pa.float16().id: pa.float32(),
    pa.string_view().id: pa.large_string(),
    pa.binary_view().id: pa.large_binary(),
}


class ArrowStream(Protocol):
    def __arrow_c_stream__(self, requested_schema: Any = None) -> object: ...


Frame = ArrowStream | Mapping[str, Any] | Sequence[Mapping[str, Any]]
# A complete IPC stream, and its number of rows.
Chunk = tuple[bytes, int]
# Returns the table's field for the name of a column, or `None`.
FieldOf = Callable[[str], Any]


def no_field(_: str) -> None:
    return None


def to_arrow(frame: Any, field_of: FieldOf = no_field) -> Any:
    """Returns a `pa.Table` for what is in memory, and otherwise a `pa.RecordBatchReader`."""

    def column(name: str, values: Any) -> Any:
        return column_of(name, values, partial(field_of, name))

    if isinstance(frame, Mapping):
        return pa.table({name: widened(column(name, it)) for name, it in frame.items()})
    if isinstance(frame, list | tuple) and all(isinstance(row, Mapping) for row in frame):
        names = dict.fromkeys(name for row in frame for name in row)
        if frame and not names:
            raise ValueError("the rows have no columns")
        return to_arrow({name: [row.get(name) for row in frame] for name in names}, field_of)
    if not hasattr(frame, "__arrow_c_stream__"):
        expected = "an object with __arrow_c_stream__, a dict of columns or a list of dicts"
        raise TypeError(f"expected {expected}, not {type(frame).__name__}")
    classes = {(it.__module__.partition(".")[0], it.__name__) for it in type(frame).__mro__}
    if ("pandas", "DataFrame") in classes:
        return from_pandas(frame, field_of)
    if ("polars", "DataFrame") in classes:
        # polars exports a Python object as its address.
        return pa.table(
            {
                it.name: column(it.name, it) if str(it.dtype) == "Object" else pa.chunked_array(it)
                for it in frame
            }
        )
    if isinstance(frame, pa.Table | pa.RecordBatch):
        return pa.table(frame)
    if isinstance(frame, pa.RecordBatchReader):
        return frame
    return pa.RecordBatchReader.from_stream(frame)


def table_of(name: str, frame: Frame) -> Any:
    rows = to_arrow(frame)
    if not len(rows.schema):
        raise ValueError(f"the frame {name!r} has no columns")
    return rows


def sendable(of: Any, keep_dictionaries: bool, is_nested: bool = False) -> Any:
    """Returns a type that the server decodes, and whose slices hold only their own rows."""

    def child(field: Any) -> Any:
        return field.with_type(sendable(field.type, keep_dictionaries, True))

    if pa.types.is_dictionary(of):
        values = sendable(of.value_type, keep_dictionaries, True)
        return pa.dictionary(of.index_type, values) if keep_dictionaries else values
    if pa.types.is_struct(of):
        return pa.struct([child(field) for field in of])
    if pa.types.is_map(of):
        return pa.list_(pa.struct([child(of.key_field), child(of.item_field)]))
    if pa.types.is_fixed_size_list(of) and pa.types.is_floating(of.value_type) and not is_nested:
        return of
    if pa.types.is_list(of) or pa.types.is_fixed_size_list(of):
        return pa.list_(child(of.value_field))
    if pa.types.is_large_list(of):
        return pa.large_list(child(of.value_field))
    return REPLACEMENTS.get(of.id, of)


def serialize(batch: Any) -> bytes:
    for nth, field in enumerate(batch.schema):
        column = without_extension(field.name, batch[nth])
        batch = batch if column.type == field.type else batch.set_column(nth, field.name, column)
    # In two steps, because pyarrow cannot decode a dictionary of views.
    for keep in (True, False):
        schema = pa.schema([it.with_type(sendable(it.type, keep)) for it in batch.schema])
        batch = batch if schema == batch.schema else batch.cast(schema)
    end = b"\xff\xff\xff\xff\0\0\0\0"
    return b"".join((schema.serialize(), batch.serialize(), end))


def split(batch: Any, size: int) -> Iterator[Chunk]:
    step = min(max(1, len(batch) * CHUNK_BYTES // max(1, size)), CHUNK_ROWS_MAX)
    for start in range(0, len(batch), step):
        part = batch.slice(start, step)
        stream = serialize(part)
        if 2 * CHUNK_BYTES < len(stream) and 1 < len(part):
            yield from split(part, len(stream))
        else:
            yield stream, len(part)


def chunks_of(rows: Any) -> Iterator[Chunk]:
    """Yields at least one chunk, so that a frame without rows still has its schema."""
    empty = [pa.nulls(0, field.type) for field in rows.schema]
    yield serialize(pa.record_batch(empty, schema=rows.schema)), 0
    for batch in rows.to_batches() if isinstance(rows, pa.Table) else rows:
        try:
            size = batch.nbytes
        except pa.ArrowTypeError:
            # Older versions of pyarrow cannot measure a slice of a view.
            size = batch.get_total_buffer_size()
        yield from split(batch, size)


class Chunks:
    """The chunks of a frame, again for each attempt. Those of a stream are kept in `spool`."""

    def __init__(self, frame: Frame, spool: IO[bytes]) -> None:
        self._rows = to_arrow(frame)
        self.total = len(self._rows) if isinstance(self._rows, pa.Table) else None
        self._unread = chunks_of(self._rows)
        self._spool = spool
        self._spooled: list[tuple[int, int]] = []

    def __iter__(self) -> Iterator[Chunk]:
        if self.total is not None:
            yield from chunks_of(self._rows)
            return
        self._spool.seek(0)
        for size, rows in self._spooled:
            yield self._spool.read(size), rows
        for stream, rows in self._unread:
            self._spooled.append((self._spool.write(stream), rows))
            yield stream, rows


def encode_parameters(values: Sequence[object]) -> bytes:
    if not isinstance(values, list | tuple):
        raise TypeError("parameters are a list or tuple with the values of $1, $2 and so on")
    columns = {f"${n}": column_of(f"${n}", [it]) for n, it in enumerate(values, 1)}
    return serialize(pa.record_batch(columns)) if columns else b""
