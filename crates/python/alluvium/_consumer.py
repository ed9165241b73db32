"""Consumers, and their changes in batches of whole writes."""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import TYPE_CHECKING, Any, Self

import pyarrow as pa

from ._client import Client, Connection
from ._errors import NotFoundError, ProgrammingError, UnavailableError
from ._protocol import Message, responses

if TYPE_CHECKING:
    from ._lake import Lake

# Of a larger write or snapshot, the rest arrives while its batch is read.
BUFFERED_BYTES_MAX = 16 << 20


@dataclass(frozen=True)
class ConsumerChange:
    """As a `Change`, with the present name of its table."""

    kind: str
    table: str
    index: int
    row: dict[str, Any]


@dataclass(frozen=True)
class Part:
    """Consecutive changes, and the cursor after them if they end a write."""

    rows: Any
    cursor: str | None


class Batch(Iterator[ConsumerChange]):
    """The changes of one or more whole writes, or the snapshot. It can be iterated once.

    Attributes:
        consumer: The name of its consumer.
        start: The position before its changes.
    """

    def __init__(self, consumer: str, start: str, parts: Iterator[Part]) -> None:
        self.consumer, self.start, self._parts = consumer, start, parts
        self._changes: deque[ConsumerChange] = deque()
        self._end: str | None = None

    def __next__(self) -> ConsumerChange:
        while not self._changes:
            if self._end is not None:
                raise StopIteration
            if (part := next(self._parts, None)) is None:
                raise ProgrammingError("the batch was interrupted; subscribe again")
            self._changes, self._end = deque(changes_of(part.rows)), part.cursor
        return self._changes.popleft()

    @property
    def cursor(self) -> str:
        """The position after its changes. All of them must have been read."""
        if self._changes or self._end is None:
            raise ProgrammingError("the batch has changes that were not read")
        return self._end


class Subscription(Iterator[Batch]):
    """Batches in log order. It reconnects by itself, except while a large batch is being read."""

    def __init__(
        self, client: Client, branch: str | None, consumer: str, cursor: str, end: "End | None"
    ) -> None:
        self._client, self._branch, self._consumer, self._end = client, branch, consumer, end
        # Where a new call starts. Unlike the start of the next batch, it moves while all is idle.
        self._cursor = self._start = cursor
        self._batch: Batch | None = None
        self._is_closed = False
        self._parts = client.retry(self._open)

    def __next__(self) -> Batch:
        if self._batch is not None and not self._is_closed:
            self._cursor = self._start = self._batch.cursor
            self._batch = None
        while not self._is_closed and not self._has_caught_up():
            # After an exception, such as Ctrl-C, the next call opens a new stream at the cursor.
            parts, self._parts = self._parts, iter(())
            try:
                first = buffered(parts)
            except UnavailableError:
                first, parts = self._client.retry(self._reopen)
            self._parts = parts
            if any(it.rows is not None for it in first):
                self._batch = Batch(self._consumer, self._start, rest_of_write(first, parts))
                return self._batch
            self._cursor = first[-1].cursor or self._cursor
        self.close()
        raise StopIteration

    def close(self) -> None:
        """Ends the subscription, as dropping it does."""
        self._parts, self._batch, self._is_closed = iter(()), None, True

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _has_caught_up(self) -> bool:
        """A cursor is `index@stamp`, with a prefix while the snapshot is still to come."""
        index = self._cursor.partition("@")[0]
        if self._end is None or not index.isdigit():
            return False
        if self._end.last_change is not None and self._end.last_change <= int(index):
            # A new call reports at once that nothing follows, and an open one only after a second.
            self._parts, self._end.last_change = iter(()), None
        return self._end.index <= int(index)

    def _open(self, connection: Connection) -> Iterator[Part]:
        request = {"consumer": self._consumer, "cursor": self._cursor}
        messages = responses(connection.start("Lake/FollowChanges", request, self._branch, None))
        if (first := next(messages, None)) is None:
            raise UnavailableError("the server is stopping")
        return parts_of(chain([first], messages))

    def _reopen(self, connection: Connection) -> tuple[list[Part], Iterator[Part]]:
        parts = self._open(connection)
        return buffered(parts), parts


@dataclass
class End:
    """The log index at which a subscription has caught up, and that of its last change."""

    index: int
    last_change: int | None


class Consumer:
    """The consumer that has a name when a method is called."""

    def __init__(self, lake: "Lake", client: Client, branch: str | None, name: str) -> None:
        self._lake, self._client, self._branch, self.name = lake, client, branch, name

    def __repr__(self) -> str:
        return f"Consumer({self.name!r})"

    @property
    def position(self) -> str:
        """The cursor to which it was last advanced."""
        return self._state()[0]

    def subscribe(self, *, follow: bool = False) -> Subscription:
        """Returns the changes after its position. Only `Transaction.advance` moves that.

        The subscription ends when it has caught up. With `follow`, it waits for more changes.
        """
        position, end = self._state()
        return Subscription(
            self._client, self._branch, self.name, position, None if follow else end
        )

    def _state(self) -> tuple[str, End]:
        query = 'SELECT "position", "index", lag_entries FROM system.consumers WHERE name = $1'
        result = self._lake.sql(query, [self.name])
        for found in result:
            return found["position"], End(result.index, found["index"] + found["lag_entries"])
        error = NotFoundError(f"consumer {self.name!r} does not exist")
        error.sqlstate = "42704"
        raise error


def parts_of(messages: Iterator[Message]) -> Iterator[Part]:
    """Splits each message after the last write that it ends. One without rows ends any."""
    for message in messages:
        if not message.arrow_stream:
            yield Part(None, message.cursor)
            continue
        rows = pa.ipc.open_stream(message.arrow_stream).read_all()
        cursors = rows["_cursor"].to_pylist()
        while cursors and cursors[-1] is None:
            cursors.pop()
        if cursors:
            yield Part(rows.slice(0, len(cursors)), cursors[-1])
        if len(cursors) < len(rows):
            yield Part(rows.slice(len(cursors)), None)


def next_part(parts: Iterator[Part]) -> Part:
    if (part := next(parts, None)) is None:
        raise UnavailableError("the server has ended the call")
    return part


def buffered(parts: Iterator[Part]) -> list[Part]:
    """Returns the parts up to the end of a write, or as many as the buffer holds."""
    first, size = [next_part(parts)], 0
    while first[-1].cursor is None and (size := size + first[-1].rows.nbytes) < BUFFERED_BYTES_MAX:
        first.append(next_part(parts))
    return first


def rest_of_write(first: list[Part], parts: Iterator[Part]) -> Iterator[Part]:
    part = first[-1]
    yield from first
    while part.cursor is None:
        yield (part := next_part(parts))


def changes_of(rows: Any) -> Iterator[ConsumerChange]:
    for row in () if rows is None else rows.drop_columns("_cursor").to_pylist():
        kind, table, index = row.pop("_change"), row.pop("_table"), row.pop("_index")
        yield ConsumerChange(kind, table, index, row if kind in ("insert", "delete") else {})
