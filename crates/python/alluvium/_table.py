"""`Table`: search, the change feed, streams of events, and the locations of the files."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Literal, overload

from ._changes import ChangeFeed
from ._client import ACTOR, Client
from ._connect import as_list
from ._errors import NotFoundError
from ._events import Events, Expected
from ._frames import Frame
from ._layout import Stream
from ._protocol import Message, responses
from ._result import Result, of_query

if TYPE_CHECKING:
    from ._lake import Lake


class Table:
    """The table that has a name when a method is called."""

    def __init__(
        self, lake: "Lake", client: Client, branch: str | None, name: str, stream: bool = False
    ) -> None:
        self._lake, self._client, self._branch, self.name = lake, client, branch, name
        self._creates_stream_table = stream

    def __repr__(self) -> str:
        return f"Table({self.name!r})"

    def search(
        self,
        query: Iterable[float] | str,
        *,
        limit: int = 10,
        text: str | None = None,
        where: str | None = None,
        columns: Sequence[str] = (),
        metric: str | None = None,
        vector_column: str | None = None,
        text_column: str | None = None,
        exact: bool = False,
        as_of: int | None = None,
    ) -> Result:
        """Returns the best rows for a vector or a text. A vector with `text` is a hybrid search.

        Args:
            where: A SQL condition, which applies before the ranking.
            columns: By default, all except vectors. `_distance` or `_score` is added.
            metric: `l2`, `cosine` or `inner_product`; by default that of the index, or `cosine`.
        """
        if isinstance(query, str) and text is not None:
            raise ValueError("a search has one text")
        request = {
            "name": self.name,
            "vector": None if isinstance(query, str) else {"values": list(map(float, query))},
            "text": query if isinstance(query, str) else text,
            "k": limit,
            "filter": where,
            "columns": as_list(columns),
            "metric": metric,
            "vector_column": vector_column,
            "text_column": text_column,
            "exact": exact,
            "read": {"as_of": as_of},
        }
        return self._client.retry(
            lambda it: of_query(responses(it.start("Lake/Search", request, self._branch)))
        )

    def changes(
        self, cursor: str | int | None = None, *, follow: bool = False, where: str | None = None
    ) -> ChangeFeed:
        """Returns the changes after a cursor or log index: 0 is the start, and `None` is now.

        The feed ends when it has caught up. With `follow`, it waits for more changes. `where` is a
        SQL condition on the inserted or deleted row.
        """
        now = self._lake.sql("SELECT 1").index
        start = str(now if cursor is None else cursor)
        end = None if follow else now
        return ChangeFeed(self._client, self._branch, self.name, start, end, where)

    def version(self, stream: Stream) -> int:
        """Returns the head of a stream: the last version that it has had, or 0 if it is new."""
        return self._events.version(stream)

    @overload
    def append(self, events: Frame, *, stream: Stream, expected_version: int) -> int: ...

    @overload
    def append(
        self, events: Frame, *, stream: Stream, expected_version: Literal["any"]
    ) -> None: ...

    def append(self, events: Frame, *, stream: Stream, expected_version: Expected) -> int | None:
        """Appends events to a stream atomically, and returns its new version.

        The rows get the table's key columns. A missing table is created with the key
        `(stream, version)`; see `Lake.table`.

        Args:
            stream: The value of the key column before the version, or a tuple for several.
            expected_version: The stream's head. With `"any"`, the events follow whichever it has,
                and nothing is returned.

        Raises:
            StaleVersionError: The stream is at another version, and nothing was written.
        """
        return self._events.append(events, stream, expected_version, self._creates_stream_table)

    def read(
        self,
        stream: Stream,
        *,
        after: int | None = None,
        limit: int | None = None,
        reverse: bool = False,
    ) -> Result:
        """Returns a stream's events above a version, oldest first or with `reverse` newest."""
        return self._events.read(stream, after, limit, reverse)

    def read_all(self, *, after: int = 0, limit: int | None = None) -> Result:
        """Returns the events of all streams above a `_position`, in commit order."""
        return self._events.read_all(after, limit)

    @property
    def _events(self) -> Events:
        return Events(self._lake, self._client, self._branch, self.name)

    def seal(self) -> None:
        """Writes the rows that are only in the log to data files, for outside readers."""
        self._call("Lake/Seal", caller={"actor": ACTOR})

    @property
    def lance_location(self) -> str | None:
        """The URL, or the path on the node, of the Lance table. `None` if that option is off."""
        return self._call("Lake/GetDataset").lance_location or None

    @property
    def delta_location(self) -> str | None:
        """The URL or path of the Delta Lake table.

        `None` on a branch, and if only a remote node or a node's flags know the bucket's location.
        """
        query = """SELECT bucket, directory, url FROM system.datasets d
            LEFT JOIN system.buckets b ON b.name = bucket WHERE d.name = $1"""
        found = self._lake.sql(query, [self.name]).to_list()
        if not found:
            raise NotFoundError(f"table {self.name!r} does not exist")
        root, directory = found[0]["url"], self._client.connection.endpoint.directory
        if found[0]["bucket"] == "local" and directory:
            root = str(directory / "buckets/local")
        is_known = root and self._branch in (None, "main")
        return f"{root.rstrip('/')}/{found[0]['directory']}" if is_known else None

    def _call(self, method: str, **fields: object) -> Message:
        request = {"name": self.name, **fields}
        return self._client.retry(lambda it: it.call(method, request, self._branch))
