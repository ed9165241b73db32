"""`Table`: search, the change feed, streams of events, and the locations of the files."""

import operator
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

import pyarrow as pa

from ._changes import ChangeFeed
from ._client import ACTOR, Client
from ._connect import as_list
from ._errors import ConflictError, IntegrityError, NotFoundError, StaleVersionError
from ._frames import Frame, to_arrow
from ._names import quoted
from ._protocol import Message, responses
from ._result import Result, of_query
from ._upload import upload

if TYPE_CHECKING:
    from ._lake import Lake

EVENT_KEY = ["stream", "version"]


class Table:
    """The table that has a name when a method is called."""

    def __init__(self, lake: "Lake", client: Client, branch: str | None, name: str) -> None:
        self._lake, self._client, self._branch, self.name = lake, client, branch, name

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

    def version(self, stream: str) -> int:
        """Returns the version of the last event of a stream, or 0 if it has none."""
        if not isinstance(stream, str):
            raise TypeError(f"the name of a stream is a str, not {type(stream).__name__}")
        query = f"SELECT max(version) FROM {quoted(self.name)} WHERE stream = $1"
        try:
            return int(self._lake.sql(query, [stream]).scalar() or 0)
        except NotFoundError:
            return 0

    def append(self, events: Frame, *, stream: str, expected_version: int) -> int:
        """Appends events to a stream atomically, and returns its new version.

        The rows get the columns `stream` and `version`, which are the table's enforced key.

        Raises:
            StaleVersionError: The stream is at another version, and nothing was written.
        """
        rows, expected = pa.table(to_arrow(events)), operator.index(expected_version)
        if {name.lower() for name in rows.column_names} & set(EVENT_KEY):
            raise ValueError("events cannot have a column named stream or version")
        # The key refuses a version that is taken, but not one that would leave a gap.
        self._expect(stream, expected)
        if not len(rows):
            return expected
        versions = range(expected + 1, expected + 1 + len(rows))
        rows = rows.add_column(0, "stream", pa.repeat(pa.scalar(stream, pa.string()), len(rows)))
        rows = rows.add_column(1, "version", pa.array(versions, pa.int64()))
        try:
            upload(
                self._client,
                self._branch,
                self.name,
                rows,
                mode="append",
                key=EVENT_KEY,
                enforce_key=True,
            )
        except (IntegrityError, ConflictError):
            self._expect(stream, expected)
            raise
        return versions[-1]

    def _expect(self, stream: str, expected: int) -> None:
        if (actual := self.version(stream)) != expected:
            if actual == 0:
                # Raises `NotFoundError` after a rename or a drop, where no retry would help.
                self._call("Lake/GetDataset")
            error = StaleVersionError(f"stream {stream!r} is at version {actual}, not {expected}")
            error.actual_version = actual
            raise error from None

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
