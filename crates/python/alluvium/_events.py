"""Appends to streams, and reads of them.

The log checks the versions of a stream table. In an ordinary table the enforced key refuses a
version that is taken, and a query before the append one that would leave a gap.
"""

import operator
import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import TYPE_CHECKING, Any, Literal, TypeVar

import pyarrow as pa

from ._client import Client, Connection, Fields
from ._errors import (
    ConflictError,
    DataError,
    Error,
    IntegrityError,
    NotFoundError,
    ProgrammingError,
    StaleVersionError,
    UnavailableError,
    UnknownOutcomeError,
)
from ._frames import Frame, serialize
from ._layout import EVENT_KEY, POSITION, Layout, Stream, declaration
from ._names import no_rows_of, quoted
from ._protocol import Message, error_of, responses
from ._result import Result
from ._targets import rows_for
from ._upload import upload
from ._values import column_of

if TYPE_CHECKING:
    from ._lake import Lake

T = TypeVar("T")
Expected = int | Literal["any"]

# The limit of `AppendPipelined`.
SMALL_BYTES_MAX = 256 << 10
LAYOUT_SECONDS = 1.0


def append_small(client: Client, branch: str | None, name: str, rows: Any) -> bool:
    """Appends rows that have the table's columns in one log entry, which others may share.

    Returns false, and writes nothing, if they are too large for that.
    """
    if SMALL_BYTES_MAX < rows.nbytes:
        return False
    stream = serialize(rows.combine_chunks().to_batches()[0])
    if SMALL_BYTES_MAX < len(stream):
        return False

    def attempt(connection: Connection, caller: Fields) -> int:
        request = {"target": {"caller": caller, "name": name}, "arrow_stream": stream}
        for result in list(responses(connection.start("Lake/AppendPipelined", request, branch))):
            if result.HasField("error"):
                raise error_of(result.error.message, result.error.details)
            return int(result.written.index)
        raise UnavailableError("the server has ended the call")

    client.write(attempt, int)
    return True


def checked(expected: Expected) -> int | None:
    """Returns an expected version, or `None` for any."""
    return None if expected == "any" else operator.index(expected)


def keyed(layout: Layout, rows: Any, stream: Stream, after: int | None) -> Any:
    """Returns events with their stream, and with the versions after one if that is given."""
    if {name.lower() for name in rows.column_names} & {name.lower() for name in layout.key}:
        raise ValueError(f"events cannot have a column named {' or '.join(layout.key)}")
    values = layout.values_of(stream)
    for nth, (name, value) in enumerate(values.items()):
        rows = rows.add_column(nth, name, pa.repeat(column_of(name, [value])[0], len(rows)))
    if after is None:
        return rows
    versions = pa.array(range(after + 1, after + 1 + len(rows)), pa.int64())
    return rows.add_column(len(values), layout.version, versions)


class Events:
    """The streams of the table that has a name."""

    def __init__(self, lake: "Lake", client: Client, branch: str | None, name: str) -> None:
        self._lake, self._client, self._branch, self._name = lake, client, branch, name

    def describe(self) -> Layout:
        """Returns the present layout, which the client then keeps for `LAYOUT_SECONDS`."""
        _, before = self._client.layouts.pop((self._branch, self._name), (0, None))
        until, request = time.monotonic() + LAYOUT_SECONDS, {"name": self._name}
        table = self._client.retry(lambda it: it.call("Lake/GetDataset", request, self._branch))
        layout = self._layout_of(table, before)
        self._client.layouts[self._branch, self._name] = until, layout
        return layout

    def _layout_of(self, table: Message, before: Layout | None) -> Layout:
        key, defaulted = tuple(table.key_columns), frozenset(table.defaulted_columns)
        # A branch has no heads.
        if not key or not {key[-1], POSITION} <= defaulted or self._branch not in (None, "main"):
            return Layout()
        identity = (table.dataset_id, table.incarnation, table.schema_version)
        if before and before.identity == identity:
            return Layout(key, before.schema, defaulted, identity)
        return Layout(key, self._lake.sql(no_rows_of(self._name)).schema, defaulted, identity)

    def _kept(self) -> Layout | None:
        until, layout = self._client.layouts.get((self._branch, self._name), (0, None))
        return layout if time.monotonic() < until else None

    def layout(self) -> Layout:
        return self._kept() or self.describe()

    def _with_layout(self, action: Callable[[Layout], T]) -> T:
        """Repeats an action that has failed with a layout that turns out to be outdated."""
        if (kept := self._kept()) is None:
            return action(self.describe())
        try:
            return action(kept)
        except (UnknownOutcomeError, UnavailableError, ConflictError):
            raise
        except (Error, TypeError, ValueError):
            if (layout := self.describe()) == kept:
                raise
        return action(layout)

    def version(self, stream: Stream) -> int:
        try:
            return self._with_layout(lambda layout: self._head(layout, stream))
        except NotFoundError:
            Layout().values_of(stream)
            return 0

    def _head(self, layout: Layout, stream: Stream) -> int:
        values = list(layout.values_of(stream).values())
        if layout.is_stream_table:
            values.insert(0, quoted(self._name))
            query = f"SELECT stream_head({', '.join(f'${n + 1}' for n in range(len(values)))})"
        else:
            query = f"SELECT max(version) FROM {quoted(self._name)} WHERE stream = $1"
        return int(self._lake.sql(query, values).scalar() or 0)

    def expect(self, layout: Layout, stream: Stream, expected: int) -> None:
        if (actual := self._head(layout, stream)) != expected:
            error = StaleVersionError(f"stream {stream!r} is at version {actual}, not {expected}")
            error.actual_version = actual
            raise error from None

    def append(
        self, events: Frame, stream: Stream, expected_version: Expected, creates_stream_table: bool
    ) -> int | None:
        rows = pa.table(rows_for(self._name, events, self._lake.sql))
        expected = checked(expected_version)

        def append(layout: Layout) -> None:
            if layout.is_stream_table:
                self._append_to_stream_table(layout, rows, stream, expected)
            else:
                self._append_to_ordinary_table(rows, stream, expected)

        try:
            self._with_layout(append)
        except NotFoundError:
            first = keyed(Layout(), rows, stream, 0)
            # After a rename or a drop no retry would help, so this is not a stale version.
            if expected:
                raise
            if len(rows):
                # The load of a first event creates an ordinary table.
                append(self._create(first) if creates_stream_table else Layout())
        return None if expected is None else expected + len(rows)

    def _create(self, rows: Any) -> Layout:
        """Creates a stream table, unless another client comes first."""
        if not (sql := declaration(self._name, rows)):
            raise TypeError("CREATE TABLE cannot declare a type of the events, such as a struct")
        try:
            self._lake.sql(sql)
        except (DataError, ProgrammingError, ConflictError):
            with suppress(NotFoundError):
                return self.describe()
            raise
        return self.describe()

    def _append_to_stream_table(
        self, layout: Layout, rows: Any, stream: Stream, expected: int | None
    ) -> None:
        rows = keyed(layout, rows, stream, expected)
        if not len(rows):
            return None if expected is None else self.expect(layout, stream, expected)
        try:
            if not self._append_fitted(layout, rows):
                self._load(rows, layout.key)
        except (IntegrityError, ConflictError):
            if expected is not None:
                self.expect(layout, stream, expected)
            raise

    def _append_fitted(self, layout: Layout, rows: Any) -> bool:
        # A NULL must not take the place of a default that is newer than the layout.
        if layout.missing(rows) and self.describe() != layout:
            return False
        if (fitted := layout.fitted(rows)) is None:
            return False
        try:
            return append_small(self._client, self._branch, self._name, fitted)
        except DataError:
            # A load converts more, and its error is that of `Lake.write`.
            return False

    def _append_to_ordinary_table(self, rows: Any, stream: Stream, expected: int | None) -> None:
        while expected is None:
            try:
                return self._append_to_ordinary_table(rows, stream, self.version(stream))
            except StaleVersionError:
                continue
        rows = keyed(Layout(), rows, stream, expected)
        # The load of a first event creates a missing table.
        with suppress(NotFoundError) if expected == 0 else nullcontext():
            self.expect(Layout(), stream, expected)
        try:
            if len(rows):
                self._load(rows, EVENT_KEY)
        except (IntegrityError, ConflictError):
            self.expect(self.describe(), stream, expected)
            raise

    def _load(self, rows: Any, key: tuple[str, ...]) -> None:
        client, branch, name = self._client, self._branch, self._name
        upload(client, branch, name, rows, mode="append", key=list(key), enforce_key=True)

    def read(self, stream: Stream, after: int | None, limit: int | None, reverse: bool) -> Result:
        def read(layout: Layout) -> Result:
            given = {f"{quoted(name)} =": it for name, it in layout.values_of(stream).items()}
            if after is not None:
                given[f"{quoted(layout.version)} >"] = operator.index(after)
            order = quoted(layout.version) + " DESC" * reverse
            return self._select(layout, given, order, limit)

        return self._with_layout(read)

    def read_all(self, after: int, limit: int | None) -> Result:
        def read(layout: Layout) -> Result:
            layout.require_stream_table(self._name, "read_all()")
            return self._select(layout, {f"{POSITION} >": operator.index(after)}, POSITION, limit)

        return self._with_layout(read)

    def _select(
        self, layout: Layout, conditions: dict[str, object], order: str, limit: int | None
    ) -> Result:
        columns = f"*, {POSITION}" if layout.is_stream_table else "*"
        where = " AND ".join(f"{it} ${n}" for n, it in enumerate(conditions, 1)) or "true"
        query = f"SELECT {columns} FROM {quoted(self._name)} WHERE {where} ORDER BY {order}"
        query += "" if limit is None else f" LIMIT {operator.index(limit)}"
        return self._lake.sql(query, list(conditions.values()))
