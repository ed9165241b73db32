"""The columns of an event table: how it is declared, and how rows are fitted to it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import pyarrow as pa

from ._errors import ProgrammingError
from ._frames import chunks_of
from ._names import quoted

POSITION = "_position"
# The key of a table that an append creates.
EVENT_KEY = ("stream", "version")
SQL_TYPES = {
    pa.bool_(): "BOOLEAN",
    pa.int8(): "TINYINT",
    pa.int16(): "SMALLINT",
    pa.int32(): "INT",
    pa.int64(): "BIGINT",
    pa.uint8(): "TINYINT UNSIGNED",
    pa.uint16(): "SMALLINT UNSIGNED",
    pa.uint32(): "INT UNSIGNED",
    pa.uint64(): "BIGINT UNSIGNED",
    pa.float32(): "REAL",
    pa.float64(): "DOUBLE PRECISION",
    pa.string(): "TEXT",
    pa.large_string(): "TEXT",
    pa.binary(): "BYTEA",
    pa.large_binary(): "BYTEA",
    pa.date32(): "DATE",
    pa.time64("us"): "TIME",
    pa.time64("ns"): "TIME",
    pa.duration("us"): "INTERVAL",
}
FRACTION_DIGITS = {"s": 0, "ms": 3, "us": 6, "ns": 9}

# The name of a stream: a value, or a tuple with one for each of the table's stream columns.
Stream = object


@dataclass(frozen=True)
class Layout:
    """What an append or a read must know of its table."""

    key: tuple[str, ...] = EVENT_KEY
    # The columns without `_position`; `None` unless it is a stream table.
    schema: Any = None
    defaulted: frozenset[str] = frozenset()
    # Differs if the table was replaced, or its columns have changed.
    identity: tuple[object, ...] = ()

    @property
    def is_stream_table(self) -> bool:
        return self.schema is not None

    @property
    def version(self) -> str:
        return self.key[-1]

    def values_of(self, stream: Stream) -> dict[str, object]:
        """Returns the value of each column that names a stream."""
        if not self.is_stream_table and not isinstance(stream, str):
            raise TypeError(f"the name of a stream is a str, not {type(stream).__name__}")
        names, values = self.key[:-1], stream if isinstance(stream, tuple) else (stream,)
        if len(names) != len(values) or any(it is None for it in values):
            raise TypeError(f"the name of a stream needs a value for each of ({', '.join(names)})")
        return dict(zip(names, values, strict=True))

    def require_stream_table(self, name: str, call: str) -> None:
        if not self.is_stream_table:
            error = ProgrammingError(f"{call} needs a stream table, which {name!r} is not")
            error.details = {"hint": f"ALTER TABLE {quoted(name)} SET (stream = 'on') converts it"}
            raise error

    def missing(self, rows: Any) -> set[str]:
        """Returns the columns that the rows lack, and that have no default."""
        return set(self.schema.names) - self.defaulted - set(rows.column_names)

    def fitted(self, rows: Any) -> Any:
        """Returns the rows with the table's columns, or `None` if the server must convert them."""
        given: Mapping[str, Any] = dict(zip(rows.column_names, rows.columns, strict=True))
        if len(given) < rows.num_columns or given.keys() - set(self.schema.names):
            return None
        columns = {}
        for field in self.schema:
            if field.name not in given and field.name in self.defaulted:
                continue
            column = given.get(field.name, pa.nulls(len(rows)))
            if not is_castable(column.type, field.type):
                return None
            try:
                columns[field.name] = column.cast(field.type)
            except pa.ArrowException:
                return None
        return pa.table(columns)


def is_castable(own: Any, to: Any) -> bool:
    """Returns whether pyarrow's checked cast gives the values that the server's conversion does."""
    types = pa.types
    if own == to or types.is_null(own):
        return True
    if types.is_timestamp(own) and types.is_timestamp(to):
        return (own.tz is None) == (to.tz is None)
    if types.is_list(to) and (types.is_list(own) or types.is_large_list(own)):
        return is_castable(own.value_type, to.value_type)
    return bool(
        (types.is_integer(own) and (types.is_integer(to) or types.is_floating(to)))
        or (types.is_decimal128(own) and types.is_decimal128(to))
        or (is_text(own) and is_text(to))
    )


def is_text(of: Any) -> bool:
    return of in (pa.string(), pa.large_string(), pa.string_view())


def sql_type(of: Any) -> str | None:
    if pa.types.is_timestamp(of):
        return f"{'TIMESTAMPTZ' if of.tz else 'TIMESTAMP'}({FRACTION_DIGITS[of.unit]})"
    if pa.types.is_decimal128(of):
        return f"DECIMAL({of.precision}, {of.scale})"
    if pa.types.is_fixed_size_list(of):
        return f"VECTOR({of.list_size})" if of.value_type == pa.float32() else None
    if pa.types.is_list(of) or pa.types.is_large_list(of):
        element = sql_type(of.value_type)
        return element and f"{element}[]"
    return SQL_TYPES.get(of)


def declaration(name: str, rows: Any) -> str | None:
    """Returns the statement that creates a stream table for rows, if SQL has all their types."""
    sent, _ = next(chunks_of(rows))
    columns = []
    for field in pa.ipc.open_stream(sent).schema:
        if (declared := sql_type(field.type)) is None:
            return None
        columns.append(f"{quoted(field.name)} {declared}{'' if field.nullable else ' NOT NULL'}")
    columns.append(f"PRIMARY KEY ({', '.join(EVENT_KEY)}) ENFORCED")
    return f"CREATE TABLE IF NOT EXISTS {quoted(name)} ({', '.join(columns)}) WITH (stream = 'on')"
