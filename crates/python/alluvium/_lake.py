"""`Lake`: statements, writes, transactions, consumers and branches."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Literal, Self
from urllib.parse import quote

from ._client import STATEMENTS, Client, Connection, Fields, encode
from ._connect import as_list
from ._consumer import Consumer
from ._errors import Error
from ._events import Events
from ._frames import Frame, chunks_of, encode_parameters, table_of
from ._names import exact, literal, quoted
from ._protocol import Message, responses
from ._result import Result, of_statement, statement_parts
from ._table import Table
from ._targets import rows_for, with_columns
from ._transaction import Transaction
from ._upload import upload

NOT_SUPPORTED = "0A000"


class Lake:
    """A connection to a lake, or to one of its branches. Threads can share it."""

    def __init__(self, client: Client, branch: str | None = None) -> None:
        self._client, self._branch = client, branch

    def sql(
        self,
        statement: str,
        parameters: Sequence[object] = (),
        *,
        frames: Mapping[str, Frame] | None = None,
        as_of: int | None = None,
        local: bool = False,
    ) -> Result:
        """Runs one statement, with values for `$1`, `$2` and so on. A write commits by itself.

        Args:
            frames: Local data that the statement can read as tables, by name.
            as_of: The log index to read. By default, a query sees all acknowledged writes.
            local: Reads this node's state, which may be stale, without contacting the leader.
        """
        if as_of is not None and not hasattr(as_of, "__index__"):
            raise TypeError("as_of is a log index; for a time or a tag, use AS OF in the query")
        request = {
            "sql": statement,
            "parameters": encode_parameters(parameters),
            "read": {"as_of": as_of, "local": local} if as_of is not None or local else None,
            "no_transaction_control": True,
        }

        tables = [
            encode(STATEMENTS, {"frame": {"name": name, "arrow_stream": stream}})
            for name, frame in (frames or {}).items()
            for stream, _ in chunks_of(table_of(name, frame))
        ]

        def send(connection: Connection, more: Fields) -> Iterator[Message]:
            last = request | more
            requests = iter([*tables, encode(STATEMENTS, last)]) if tables else last
            call = connection.start(STATEMENTS, requests, self._branch)
            return statement_parts(responses(call))

        def query(connection: Connection) -> Result | None:
            parts = send(connection, {"queries_only": True})
            first = next(parts)
            return None if first.is_write else of_statement(chain([first], parts))

        def write(connection: Connection, caller: Fields) -> Result:
            return of_statement(send(connection, {"caller": caller}))

        if result := self._client.retry(query):
            return result
        try:
            return self._client.write(write, lambda index: Result(index, None, "COMMIT"))
        except Error as error:
            if error.sqlstate != NOT_SUPPORTED:
                raise
        # A session cannot repeat returned rows, so the server refuses such a write in one.
        return self._client.write_without_session(write)

    def write(
        self,
        table: str,
        frame: Frame,
        *,
        key: str | Sequence[str] = (),
        mode: Literal["append", "upsert", "replace"] = "append",
        schema: Literal["keep", "merge", "replace"] = "keep",
        update: str | Sequence[str] | None = None,
        progress: bool | None = None,
    ) -> int:
        """Writes rows atomically and durably, and returns the log index. Creates a missing table.

        Args:
            key: The primary key of a new table. An existing table must have the same.
            mode: Whether the existing rows stay, those with the same keys go, or all go.
            schema: Whether the table's columns stay, are added to and widened, or are replaced.
            update: The columns that an upsert sets in existing rows. By default it replaces them.
            progress: By default, a long write shows a bar in a terminal or notebook.
        """
        table = exact(table)
        rows = rows_for(table, frame, self.sql, replaces_columns=schema == "replace")
        return upload(
            self._client,
            self._branch,
            table,
            with_columns(table, rows, self.sql),
            mode=mode,
            key=as_list(key),
            schema=schema,
            update=None if update is None else as_list(update),
            progress=progress,
        )

    def transaction(self, *, serializable: bool = False) -> Transaction:
        """Begins a transaction, by default with snapshot isolation."""
        events = partial(Events, self, self._client, self._branch)
        return self._client.retry(
            lambda it: Transaction(it, self._branch, serializable, events, self.sql)
        )

    def table(self, name: str, *, stream: bool = False) -> Table:
        """Returns a handle to a table, by its exact name. The table need not exist yet.

        Args:
            stream: Whether `Table.append` creates a missing table as a stream table.
        """
        return Table(self, self._client, self._branch, exact(name), stream)

    def tables(self) -> list[str]:
        listed = self._client.retry(lambda it: it.call("Lake/ListDatasets", {}, self._branch))
        return [table.name for table in listed.datasets]

    def consumer(self, name: str) -> Consumer:
        """Returns a handle to a consumer, by its exact name."""
        return Consumer(self, self._client, self._branch, name)

    def create_consumer(
        self,
        name: str,
        tables: str | Sequence[str],
        *,
        snapshot: bool = False,
        hold: str | None = None,
        exist_ok: bool = False,
    ) -> Consumer:
        """Creates a named position in the changes of some tables, which starts now.

        Args:
            snapshot: Whether it first gets the rows that the tables have.
            hold: How long a change that it has not processed is kept, as in `"30 days"`.
            exist_ok: Leaves a consumer that has this name as it is.
        """
        if not (names := [quoted(exact(it)) for it in as_list(tables)]):
            raise ValueError("a consumer needs at least one table")
        settings = f"snapshot = '{'on' if snapshot else 'off'}'"
        settings += "" if hold is None else f", hold = {literal(hold)}"
        create = f"CREATE CONSUMER {'IF NOT EXISTS ' * exist_ok}{quoted(name)}"
        self.sql(f"{create} FOR {', '.join(names)} WITH ({settings})")
        return self.consumer(name)

    def drop_consumer(self, name: str) -> None:
        self.sql(f"DROP CONSUMER {quoted(name)}")

    def branch(self, name: str) -> "Lake":
        """Returns a handle to an existing branch, which is valid until this lake is closed."""
        if not (name and name.isascii() and name.isprintable()):
            raise ValueError(f"invalid branch name {name!r}")
        branch = Lake(self._client, name)
        branch.sql("SELECT 1")
        return branch

    def create_branch(self, name: str) -> "Lake":
        Lake(self._client).sql(f"CREATE BRANCH {quoted(name)}")
        return self.branch(name)

    def merge_branch(self, name: str) -> int:
        """Merges a branch into `main`, and returns the log index."""
        return Lake(self._client).sql(f"MERGE BRANCH {quoted(name)}").index

    def drop_branch(self, name: str) -> None:
        Lake(self._client).sql(f"DROP BRANCH {quoted(name)}")

    @property
    def url(self) -> str:
        """The node's URL for gRPC, Flight SQL and HTTP."""
        return self._client.connection.endpoint.url

    @property
    def token(self) -> str | None:
        return self._client.connection.endpoint.token

    @property
    def console_url(self) -> str:
        """The URL of the admin console. Sign in with `token`."""
        return f"{self.url}/console/"

    @property
    def postgres_url(self) -> str | None:
        """A URL for PostgreSQL drivers, with the password. It is known only for a directory."""
        address = self._client.connection.endpoint.postgres
        if address is None:
            return None
        login = ":".join(quote(it, safe="") for it in (self.token or "python").split(".", 1))
        options = "?options=" + quote(f"-c alluvium.branch={self._branch}") if self._branch else ""
        return f"{address.replace('//', f'//{login}@')}/alluvium{options}"

    def close(self) -> None:
        """Disconnects, and stops a node that has no other client. Does nothing on a branch."""
        if self._branch is None:
            self._client.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
