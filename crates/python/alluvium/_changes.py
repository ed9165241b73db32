"""The change feed of a table."""

import weakref
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import chain
from typing import Any

import pyarrow as pa

from ._client import Client, Connection
from ._errors import OperationalError, UnavailableError
from ._protocol import Message, responses


@dataclass(frozen=True)
class Change:
    """`kind` is `insert` or `delete`; or, with an empty `row`, `create`, `schema`, `truncate` or
    `erase`. A feed that starts at `cursor` continues after this change."""

    kind: str
    index: int
    cursor: str
    row: dict[str, Any]


class ChangeFeed(Iterator[Change]):
    """Changes in log order. It reconnects by itself, without losing or repeating one.

    Attributes:
        cursor: The position after the last change that was returned. It also advances while the
            table is idle.
    """

    def __init__(
        self,
        client: Client,
        branch: str | None,
        table: str,
        cursor: str,
        end: int | None,
        where: str | None = None,
    ) -> None:
        self._client, self._branch, self._table, self._where = client, branch, table, where
        self.cursor, self._end = cursor, end
        # The rest of the last message, and the cursor after it.
        self._changes: deque[Change] = deque()
        self._next_cursor, self._is_closed = cursor, False
        # Weak, so that dropping the messages cancels their call.
        self._call: Callable[[], Any] = lambda: None
        self._messages = client.retry(self._open)

    def __next__(self) -> Change:
        while self._is_closed or not (changes := self._changes):
            if not self._is_closed:
                self.cursor = self._next_cursor
            if self._is_closed or self._is_at_end():
                self.close()
                raise StopIteration
            self._receive()
        change = changes.popleft()
        self.cursor = change.cursor
        return change

    def close(self) -> None:
        """Ends the feed, as dropping it does. That also ends the wait of another thread."""
        self._is_closed, self._changes, self._messages = True, deque(), iter(())
        if (call := self._call()) is not None:
            call.cancel()

    def _open(self, connection: Connection) -> Iterator[Message]:
        request = {"name": self._table, "cursor": self.cursor}
        if self._where is not None:
            request["filter"] = self._where
        call = connection.start("Lake/FollowChanges", request, self._branch, None)
        self._call, messages = weakref.ref(call), responses(call)
        if (first := next(messages, None)) is None:
            raise UnavailableError("the server is stopping")
        if self._where is not None and not first.is_filtered:
            raise OperationalError("the server does not support `where`; upgrade it")
        return chain([first], messages)

    def _receive(self) -> None:
        # After an exception, such as Ctrl-C, the next call opens a new stream at the cursor.
        messages, self._messages = self._messages, iter(())
        try:
            message = next(messages)
        except (StopIteration, UnavailableError):
            if self._is_closed:
                return
            messages = self._client.retry(self._open)
            message = next(messages)
        changes = deque(changes_of(message.arrow_stream))
        self._changes, self._next_cursor, self._messages = changes, message.cursor, messages

    def _is_at_end(self) -> bool:
        """A cursor is `index:skip@stamp`, and is between two writes if `skip` is zero."""
        index, _, skip = self.cursor.partition("@")[0].partition(":")
        return self._end is not None and self._end <= int(index) and not int(skip or 0)


def changes_of(stream: bytes) -> Iterator[Change]:
    for row in pa.ipc.open_stream(stream).read_all().to_pylist() if stream else ():
        kind, index, cursor = row.pop("_change"), row.pop("_index"), row.pop("_cursor")
        yield Change(kind, index, cursor, row if kind in ("insert", "delete") else {})
