"""The result of a statement: a stream of Arrow batches."""

from collections.abc import Iterator
from itertools import chain
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from . import _display
from ._errors import ProgrammingError, UnavailableError
from ._pandas import to_pandas
from ._protocol import Message, error_of

if TYPE_CHECKING:
    import pandas
    import polars

SHOWN_ROWS = 20


class ChunkReader:
    """A file over the chunks of one IPC stream. A read within a chunk copies nothing."""

    closed = False

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks, self._rest = chunks, memoryview(b"")

    def read(self, size: int) -> bytes | memoryview:
        parts = []
        while len(self._rest) < size:
            parts += [self._rest] if self._rest else []
            size -= len(self._rest)
            if (chunk := next(self._chunks, None)) is None:
                raise UnavailableError("the result ended early")
            self._rest = memoryview(chunk)
        last, self._rest = self._rest[:size], self._rest[size:]
        return b"".join([*parts, last]) if parts else last


class Result:
    """Rows that arrive as they are read.

    The `to_` methods keep the rows, and can be repeated. `batches`, iteration and
    `__arrow_c_stream__` keep none, and so consume a result that has more than has been kept.

    Attributes:
        index: The log index that a query read, or at which a write committed.
        rowcount: The number of rows that a write changed; `None` for a query.
        statement: The command tag, such as `INSERT`.
        schema: The Arrow schema. A write without `RETURNING` has no columns.
    """

    def __init__(
        self,
        index: int,
        chunks: Iterator[bytes] | None,
        statement: str = "SELECT",
        rowcount: int | None = None,
    ) -> None:
        self.index, self.statement, self.rowcount = index, statement, rowcount
        self._reader = (
            pa.ipc.open_stream(pa.PythonFile(ChunkReader(chunks), "r")) if chunks else None
        )
        self.schema: pa.Schema = self._reader.schema if self._reader else pa.schema([])
        self._kept: list[pa.RecordBatch] = []
        self._unusable: str | None = None
        # So that most errors arise in the call that ran the statement.
        self._keep(SHOWN_ROWS + 1)

    def _keep(self, rows: float) -> None:
        if self._unusable:
            raise ProgrammingError(f"the result {self._unusable}; run the query again")
        rows -= sum(map(len, self._kept))
        # An exception leaves this set, so that a part is never taken for the whole.
        self._unusable = "was interrupted"
        reader, self._reader = self._reader, None
        while reader and 0 < rows:
            if (batch := next(reader, None)) is None:
                reader = None
            else:
                self._kept.append(batch)
                rows -= len(batch)
        self._reader, self._unusable = reader, None

    def close(self) -> None:
        """Cancels the query, as dropping the result does."""
        self._reader, self._kept, self._unusable = None, [], "was consumed or closed"

    def batches(self) -> Iterator[pa.RecordBatch]:
        self._keep(0)
        batches = chain(self._kept, self._reader or ())
        if self._reader:
            self.close()
        return batches

    def __iter__(self) -> Iterator[dict[str, Any]]:
        self._check_names()
        return (row for batch in self.batches() for row in batch.to_pylist())

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        # Lazily: a consumer may request one stream for the schema, and another for the rows.
        def batches() -> Iterator[pa.RecordBatch]:
            yield from self.batches()

        reader = pa.RecordBatchReader.from_batches(self.schema, batches())
        return reader.__arrow_c_stream__(requested_schema)

    def to_arrow(self) -> pa.Table:
        self._keep(float("inf"))
        return pa.Table.from_batches(self._kept, self.schema)

    def to_pandas(self, **options: Any) -> "pandas.DataFrame":
        """The options are those of `pyarrow.Table.to_pandas`."""
        frame: pandas.DataFrame = to_pandas(self.to_arrow(), options)
        return frame

    def to_polars(self) -> "polars.DataFrame":
        import polars

        return polars.DataFrame(self.to_arrow())

    def to_list(self) -> list[dict[str, Any]]:
        self._check_names()
        return list(self.to_arrow().to_pylist())

    def scalar(self) -> Any:
        """Returns the only value, or `None` if there is no row."""
        self._keep(2)
        rows = pa.Table.from_batches(self._kept, self.schema)
        if 1 < len(rows) or rows.num_columns != 1:
            raise ProgrammingError("scalar() needs a result of one column and at most one row")
        return rows[0][0].as_py() if len(rows) else None

    def _check_names(self) -> None:
        if len(set(self.schema.names)) < len(self.schema):
            raise ProgrammingError("the result has duplicate column names; rename them with AS")

    def _preview(self) -> tuple[pa.Table, str]:
        rows = pa.Table.from_batches(self._kept, self.schema)
        if self._unusable:
            return rows, f"the result {self._unusable}"
        if self.rowcount is not None:
            summary = f"{self.statement} {self.rowcount}"
        elif self._reader:
            summary = f"the first {SHOWN_ROWS} rows"
        else:
            summary = f"{len(rows):,} row{'s' * (len(rows) != 1)}"
        return rows.slice(0, SHOWN_ROWS), f"{summary}, at index {self.index}"

    def __repr__(self) -> str:
        return _display.text(*self._preview())

    def _repr_html_(self) -> str:
        return _display.html(*self._preview())


def of_query(messages: Iterator[Message]) -> Result:
    """Reads a stream of `QueryResponse` messages."""
    first = next(messages)
    return Result(first.index, (it.arrow_stream for it in chain([first], messages)))


def statement_parts(messages: Iterator[Message]) -> Iterator[Message]:
    """Yields the `StatementResponse` messages of one statement, and raises its error."""
    for message in messages:
        if message.HasField("error"):
            raise error_of(message.error.message, message.error.details)
        yield message
        if not message.HasField("rows"):
            return
    raise UnavailableError("the server has ended the call")


def of_statement(parts: Iterator[Message]) -> Result:
    first = next(parts)
    if first.HasField("rows"):
        return of_query(part.rows for part in chain([first], parts))
    done = first.done
    returned = iter([done.arrow_stream]) if done.arrow_stream else None
    return Result(done.index, returned, done.statement, done.count)
