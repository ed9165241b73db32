"""Transactions. Each is one gRPC call, so the server rolls it back if the program ends."""

import threading
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, Self

import pyarrow as pa

from ._client import ACTOR, STATEMENTS, Connection, Fields
from ._consumer import Batch
from ._errors import Error, IntegrityError, ProgrammingError, UnavailableError, unrepeatable
from ._events import Events, Expected, checked, keyed
from ._frames import Frame, chunks_of, encode_parameters
from ._layout import Stream
from ._names import exact, literal, quoted
from ._protocol import responses
from ._result import Result, of_statement, statement_parts
from ._targets import rows_for, with_columns
from ._upload import RequestStream


class Transaction:
    """Commits at the end of its `with` block, and rolls back if that raises an exception.

    Attributes:
        index: The log index of the commit; `None` until then.
    """

    def __init__(
        self,
        connection: Connection,
        branch: str | None,
        serializable: bool,
        events: Callable[[str], Events],
        outside: Callable[[str], Result],
    ) -> None:
        self.index: int | None = None
        self._events = events
        # Queries the columns of tables. In the transaction, that would count as a read of all rows.
        self._describe: Callable[[str], Result] | None = outside
        # For each stream, the check of the head that the first append to it has expected.
        self._expectations: dict[tuple[str, str], Callable[[], None]] = {}
        self._requests = RequestStream(connection, STATEMENTS, branch)
        self._responses = responses(self._requests.call)
        self._end = weakref.finalize(self, self._requests.close)
        self._lock, self._is_rolled_back = threading.Lock(), False
        begin = "BEGIN ISOLATION LEVEL SERIALIZABLE" if serializable else "BEGIN"
        self._run({"sql": begin, "caller": {"actor": ACTOR}})

    def _run(self, request: Fields) -> Result:
        with self._lock:
            if not self._end.alive:
                outcome = "has failed or was rolled back" if self.index is None else "has committed"
                raise ProgrammingError(f"the transaction {outcome}")
            try:
                self._requests.send(request)
                parts = list(statement_parts(self._responses))
            except BaseException as error:
                if not isinstance(error, Error) or self._requests.call.done():
                    self._end()
                raise
        return of_statement(iter(parts))

    def sql(self, statement: str, parameters: Sequence[object] = ()) -> Result:
        """As `Lake.sql`. The whole result is read before this returns."""
        values = encode_parameters(parameters)
        done = self._run({"sql": statement, "parameters": values, "no_transaction_control": True})
        if done.statement.startswith(("CREATE", "ALTER", "DROP")):
            self._describe = None
        return done

    def _rows_for(self, table: str, frame: Frame) -> Any:
        return rows_for(table, frame, self._describe or self.sql, may_create=False)

    def append(self, table: str, frame: Frame) -> None:
        """Appends rows to an existing table. If that fails, the transaction is rolled back."""
        try:
            rows = with_columns(exact(table), self._rows_for(exact(table), frame), self.sql)
            for stream, _ in chunks_of(rows):
                self._run({"append": {"name": exact(table), "arrow_stream": stream}})
        except BaseException:
            self._end()
            raise

    def append_events(
        self, table: str, events: Frame, *, stream: Stream, expected_version: Expected
    ) -> None:
        """As `Table.append`, for an existing stream table. A failure rolls the transaction back.

        Raises:
            StaleVersionError: The stream is at another version. The commit can raise it too.
        """
        name = exact(table)
        try:
            target, expected = self._events(name), checked(expected_version)
            if not (layout := target.layout()).is_stream_table:
                (layout := target.describe()).require_stream_table(name, "append_events()")
            rows = keyed(layout, pa.table(self._rows_for(name, events)), stream, expected)
            if not len(rows) and expected is not None:
                raise ValueError("a transaction cannot expect a version without appending events")
        except BaseException:
            self._end()
            raise
        if len(rows):
            check = partial(target.expect, layout, stream, expected or 0)
            key = (name, repr(layout.values_of(stream)))
            self._expectations.setdefault(key, (lambda: None) if expected is None else check)
            with self._reporting_stale_versions():
                self.append(name, rows)

    @contextmanager
    def _reporting_stale_versions(self) -> Iterator[None]:
        try:
            yield
        except IntegrityError:
            for check in self._expectations.values():
                check()
            raise

    def advance(self, batch: Batch) -> None:
        """Moves a consumer past a batch that has been read, if this transaction commits.

        Raises:
            ConflictError: The consumer is not at the batch's start. The commit can raise it too.
        """
        start, end = literal(batch.start), literal(batch.cursor)
        self.sql(f"ALTER CONSUMER {quoted(batch.consumer)} ADVANCE FROM {start} TO {end}")

    def commit(self) -> int:
        """Returns the log index of the commit."""
        try:
            if self._requests.call.done() and self._end.alive:
                raise UnavailableError("the transaction lost its connection, and was rolled back")
            with self._reporting_stale_versions(), unrepeatable():
                done = self._run({"sql": "COMMIT"})
        finally:
            self._end()
        if done.statement != "COMMIT":
            raise ProgrammingError("the transaction was rolled back, because a statement failed")
        self.index = done.index
        return done.index

    def rollback(self) -> None:
        self._is_rolled_back = True
        self._end()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not None:
            self.rollback()
        elif self.index is None and not self._is_rolled_back:
            self.commit()
