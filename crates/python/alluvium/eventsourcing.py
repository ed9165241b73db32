"""A persistence module for the library `eventsourcing`.

Set `PERSISTENCE_MODULE=alluvium.eventsourcing`, and `ALLUVIUM_DATA_DIR` or `ALLUVIUM_CONNECT`.
An aggregate is a stream of a stream table, and a notification ID is an event's `_position`.
"""

import operator
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, TypeVar, cast
from uuid import UUID, uuid4

import pyarrow as pa
from eventsourcing import persistence
from eventsourcing.persistence import Notification, StoredEvent, Tracking
from eventsourcing.utils import Environment, EnvType, resolve_topic, strtobool

from . import _errors
from ._changes import ChangeFeed
from ._connect import connect
from ._events import append_small
from ._lake import Lake
from ._names import exact, literal, quoted
from ._transaction import Transaction

R = TypeVar("R", bound="Recorder")

EVENT = pa.schema(
    {
        "originator_id": pa.string(),
        "originator_version": pa.int64(),
        "topic": pa.string(),
        "state": pa.binary(),
    }
)
COLUMNS = ", ".join(EVENT.names)
PAGE_EVENTS = 1000
# The first match applies.
ERRORS: list[tuple[type[_errors.Error], type[persistence.PersistenceError]]] = [
    (_errors.IntegrityError, persistence.IntegrityError),
    (_errors.ConflictError, persistence.IntegrityError),
    (_errors.DataError, persistence.DataError),
    (_errors.ProgrammingError, persistence.ProgrammingError),
    (_errors.PermissionDeniedError, persistence.ProgrammingError),
    (_errors.Error, persistence.OperationalError),
]


@contextmanager
def translating() -> Iterator[None]:
    """Converts this package's errors to those of the library."""
    try:
        yield
    except _errors.Error as error:
        raise next(to for own, to in ERRORS if isinstance(error, own))(str(error)) from error


def refusal(table: str, fault: str) -> Exception:
    return persistence.InfrastructureFactoryError(f"table {table!r} {fault}")


class Recorder:
    """The tables of one application.

    Args:
        has_text_ids: Whether the IDs of aggregates are any text, and not UUIDs.
    """

    def __init__(
        self,
        lake: Lake,
        *,
        events_table: str = "stored_events",
        tracking_table: str = "notification_tracking",
        has_text_ids: bool = False,
    ) -> None:
        self.lake, self.has_text_ids = lake, has_text_ids
        self.events_table, self.tracking_table = exact(events_table), exact(tracking_table)

    def create_table_statements(self) -> list[str]:
        """Returns a `CREATE TABLE IF NOT EXISTS` for each table. A subclass can add its own."""
        return []

    def create_table(self) -> None:
        with translating():
            for statement in self.create_table_statements():
                try:
                    self.lake.sql(statement)
                except _errors.ConflictError:
                    # Another instance has started at the same time.
                    self.lake.sql(statement)


class AggregateRecorder(Recorder, persistence.AggregateRecorder):
    """Events in a stream table. The log refuses a version that does not follow the last."""

    # The first version of an aggregate is a setting of its class.
    TABLE_SETTINGS = " WITH (stream = 'on', first_version = 'any')"

    def create_table_statements(self) -> list[str]:
        statement = f"""CREATE TABLE IF NOT EXISTS {quoted(self.events_table)} (
            originator_id {"TEXT" if self.has_text_ids else "UUID"},
            originator_version BIGINT,
            topic TEXT NOT NULL,
            state BYTEA NOT NULL,
            PRIMARY KEY (originator_id, originator_version) ENFORCED){self.TABLE_SETTINGS}"""
        return [*super().create_table_statements(), statement]

    def insert_events(
        self, stored_events: Sequence[StoredEvent], **kwargs: Any
    ) -> Sequence[int] | None:
        if stored_events:
            lake, rows = self.lake, rows_of(stored_events)
            with translating():
                if not append_small(lake._client, lake._branch, self.events_table, rows):
                    lake.write(self.events_table, rows, progress=False)
        return None

    def select_events(
        self,
        originator_id: UUID | str,
        *,
        gt: int | None = None,
        lte: int | None = None,
        desc: bool = False,
        limit: int | None = None,
    ) -> Sequence[StoredEvent]:
        conditions = {
            "originator_id = ?": originator_id,
            "originator_version > ?": gt,
            "originator_version <= ?": lte,
        }
        rows, _ = self._select(COLUMNS, conditions, "originator_version" + " DESC" * desc, limit)
        return [StoredEvent(**self._fields(row)) for row in rows]

    def _select(
        self, columns: str, conditions: Mapping[str, object], order: str, limit: int | None
    ) -> tuple[list[dict[str, Any]], int]:
        """Returns rows and the log index of the query. A condition without a value is left out."""
        given = {text: value for text, value in conditions.items() if value is not None}
        where = " AND ".join(it.replace("?", f"${n}") for n, it in enumerate(given, 1)) or "true"
        query = f"SELECT {columns} FROM {quoted(self.events_table)} WHERE {where} ORDER BY {order}"
        query += "" if limit is None else f" LIMIT {operator.index(limit)}"
        with translating():
            result = self.lake.sql(query, list(given.values()))
            return result.to_list(), result.index

    def _fields(self, row: Mapping[str, Any]) -> dict[str, Any]:
        fields = {name: row[name] for name in EVENT.names}
        if not self.has_text_ids:
            fields["originator_id"] = UUID(row["originator_id"])
        return fields


class SnapshotRecorder(AggregateRecorder):
    """Snapshots in an ordinary table, because their versions have gaps and come in any order."""

    TABLE_SETTINGS = ""

    def clone_table(self, events_table: str) -> None:
        """Creates the table as an empty clone of the events, so that an erasure covers both."""
        with translating():
            tables = self.lake.tables()
            if self.events_table in tables or events_table not in tables:
                return
            # It gets its name once it is empty, so that no reader takes an event for a snapshot.
            clone = quoted(f"{self.events_table}_{uuid4().hex[:8]}")
            self.lake.sql(f"CREATE TABLE {clone} CLONE {quoted(events_table)}")
            try:
                self.lake.sql(f"TRUNCATE {clone}")
                self.lake.sql(f"ALTER TABLE {clone} RENAME TO {quoted(self.events_table)}")
            except _errors.Error:
                self.lake.sql(f"DROP TABLE IF EXISTS {clone}")
                # Another instance may have started at the same time.
                if self.events_table not in self.lake.tables():
                    raise


class ApplicationRecorder(AggregateRecorder, persistence.ApplicationRecorder):
    """Events with their positions. These are in commit order, so no writer takes a lock."""

    def insert_events(
        self, stored_events: Sequence[StoredEvent], **kwargs: Any
    ) -> Sequence[int] | None:
        super().insert_events(stored_events, **kwargs)
        return self._positions(stored_events)

    def _positions(self, committed: Sequence[StoredEvent]) -> list[int]:
        """The events of one write have consecutive positions, in the order of its rows."""
        if not committed:
            return []
        key = {
            "originator_id = ?": committed[0].originator_id,
            "originator_version = ?": committed[0].originator_version,
        }
        for row in self._select("_position", key, "originator_version", None)[0]:
            return list(range(row["_position"], row["_position"] + len(committed)))
        raise persistence.OperationalError("the events were recorded, but have since been erased")

    def select_notifications(
        self,
        start: int | None,
        limit: int,
        stop: int | None = None,
        topics: Sequence[str] = (),
        *,
        inclusive_of_start: bool = True,
    ) -> Sequence[Notification]:
        after = 0 if start is None else start - inclusive_of_start
        return self._page(after, stop, topics, limit)[0]

    def _page(
        self, after: int, stop: int | None, topics: Sequence[str], limit: int
    ) -> tuple[list[Notification], int]:
        conditions = {
            "_position > ?": after,
            "_position <= ?": stop,
            "topic = ANY(?)": list(topics) or None,
        }
        rows, index = self._select(f"{COLUMNS}, _position", conditions, "_position", limit)
        return list(map(self._notification, rows)), index

    def _notification(self, row: Mapping[str, Any]) -> Notification:
        return Notification(id=row["_position"], **self._fields(row))

    def max_notification_id(self) -> int | None:
        rows, _ = self._select("_position", {"_position > ?": 0}, "_position DESC", 1)
        return int(rows[0]["_position"]) if rows else None

    def subscribe(
        self, gt: int | None = None, topics: Sequence[str] = ()
    ) -> persistence.Subscription[persistence.ApplicationRecorder]:
        return Subscription(self, gt, topics)


class Subscription(persistence.Subscription[ApplicationRecorder]):
    """Reads by position until it has caught up, and then follows the change feed."""

    def __init__(
        self, recorder: ApplicationRecorder, gt: int | None = None, topics: Sequence[str] = ()
    ) -> None:
        super().__init__(recorder, gt, topics)
        self._feed: ChangeFeed | None = None
        self._page: Iterator[Notification] = iter(())
        # The log index of the last page, if that was not full.
        self._caught_up_at: int | None = None

    def __next__(self) -> Notification:
        while not self._has_been_stopped:
            with translating():
                found = next(self._page, None) or self._receive()
            # The conversion of a table sends its events again.
            if found and not self._has_been_stopped and self._after < found.id:
                self._last_notification_id = found.id
                return found
        raise StopIteration

    @property
    def _after(self) -> int:
        return self._last_notification_id or 0

    def _receive(self) -> Notification | None:
        recorder = self._recorder
        if self._caught_up_at is None:
            page, index = recorder._page(self._after, None, self._topics, PAGE_EVENTS)
            self._page, self._caught_up_at = iter(page), index if len(page) < PAGE_EVENTS else None
            return None
        try:
            if self._feed is None:
                topics = ", ".join(map(literal, self._topics))
                self._feed = recorder.lake.table(recorder.events_table).changes(
                    self._caught_up_at,
                    follow=True,
                    where=f"topic IN ({topics})" if topics else None,
                )
            change = None if self._has_been_stopped else next(self._feed, None)
        except _errors.Error as error:
            if error.kind != "OUT_OF_RANGE":
                raise
            # The history has expired, but the table still has the events.
            self._feed = self._caught_up_at = change = None
        if self._has_been_stopped:
            self.stop()
        return recorder._notification(change.row) if change and change.kind == "insert" else None

    def stop(self) -> None:
        """Also ends the wait of another thread."""
        super().stop()
        if (feed := self._feed) is not None:
            feed.close()


class TrackingRecorder(Recorder, persistence.TrackingRecorder):
    """The last processed notification of each upstream application. Subclass it for a view."""

    def create_table_statements(self) -> list[str]:
        statement = f"""CREATE TABLE IF NOT EXISTS {quoted(self.tracking_table)} (
            application_name TEXT,
            notification_id BIGINT NOT NULL,
            PRIMARY KEY (application_name) ENFORCED)"""
        return [*super().create_table_statements(), statement]

    @contextmanager
    def transaction(self, tracking: Tracking) -> Iterator[Transaction]:
        """Begins a transaction that records `tracking` together with the statements of its block.

        Raises:
            IntegrityError: That notification or a later one was recorded, or the commit conflicted.
        """
        with translating(), self.lake.transaction() as tx:
            self._track(tx, tracking)
            yield tx

    def insert_tracking(self, tracking: Tracking) -> None:
        with translating():
            self._track(self.lake, tracking)

    def _track(self, target: Lake | Transaction, tracking: Tracking) -> None:
        statement = f"""INSERT INTO {quoted(self.tracking_table)} AS tracked VALUES ($1, $2)
            ON CONFLICT (application_name) DO UPDATE SET notification_id = excluded.notification_id
            WHERE tracked.notification_id < excluded.notification_id"""
        name, number = tracking.application_name, tracking.notification_id
        if target.sql(statement, [name, number]).rowcount == 0:
            raise persistence.IntegrityError(f"notification {number} of {name!r} was processed")

    def max_tracking_id(self, application_name: str) -> int | None:
        query = f"SELECT notification_id FROM {quoted(self.tracking_table)}"
        with translating():
            found = self.lake.sql(f"{query} WHERE application_name = $1", [application_name])
            return cast(int | None, found.scalar())


class ProcessRecorder(TrackingRecorder, ApplicationRecorder, persistence.ProcessRecorder):
    """Events that commit with the tracking record of the notification that caused them."""

    def insert_events(
        self, stored_events: Sequence[StoredEvent], **kwargs: Any
    ) -> Sequence[int] | None:
        tracking: Tracking | None = kwargs.get("tracking")
        if tracking is None:
            return super().insert_events(stored_events, **kwargs)
        if stored_events:
            with self.transaction(tracking) as tx:
                tx.append(self.events_table, rows_of(stored_events))
        else:
            self.insert_tracking(tracking)
        return self._positions(stored_events)


class Factory(persistence.InfrastructureFactory[TrackingRecorder]):
    """Connects to a lake, and makes the recorders of one application."""

    def __init__(self, env: Environment | EnvType | None) -> None:
        super().__init__(env)
        get = self.env.get
        directory, urls = get("ALLUVIUM_DATA_DIR"), get("ALLUVIUM_CONNECT")
        if bool(directory) == bool(urls):
            message = "set one of ALLUVIUM_DATA_DIR and ALLUVIUM_CONNECT in the environment"
            raise persistence.InfrastructureFactoryError(message)
        id_type = get("ORIGINATOR_ID_TYPE", "uuid").lower()
        if id_type not in ("uuid", "text"):
            message = f"ORIGINATOR_ID_TYPE must be uuid or text, not {id_type!r}"
            raise persistence.InfrastructureFactoryError(message)
        self._has_text_ids = id_type == "text"
        target = directory or [it.strip() for it in (urls or "").split(",")]
        with translating():
            self.lake = connect(target, token=get("ALLUVIUM_TOKEN"), ca=get("ALLUVIUM_CA"))

    def aggregate_recorder(self, purpose: str = "events") -> AggregateRecorder:
        return self._recorder(
            AggregateRecorder if purpose == "events" else SnapshotRecorder, purpose
        )

    def application_recorder(self) -> ApplicationRecorder:
        return self._recorder(self._class(self.APPLICATION_RECORDER_TOPIC, ApplicationRecorder))

    def tracking_recorder(
        self, tracking_recorder_class: type[TrackingRecorder] | None = None
    ) -> TrackingRecorder:
        given = tracking_recorder_class
        return self._recorder(self._class(self.TRACKING_RECORDER_TOPIC, TrackingRecorder, given))

    def process_recorder(self) -> ProcessRecorder:
        return self._recorder(self._class(self.PROCESS_RECORDER_TOPIC, ProcessRecorder))

    def _class(self, setting: str, base: type[R], given: type[R] | None = None) -> type[R]:
        topic = self.env.get(setting)
        found: type[R] = given or (resolve_topic(topic) if topic else base)
        if not (isinstance(found, type) and issubclass(found, base)):
            message = f"{found!r} is not a subclass of {__name__}.{base.__name__}"
            raise persistence.InfrastructureFactoryError(message)
        return found

    def _recorder(self, kind: type[R], purpose: str = "events") -> R:
        name = self.env.name.lower()
        recorder = kind(
            self.lake,
            events_table=f"{name or 'stored'}_{purpose}",
            tracking_table=f"{name or 'notification'}_tracking",
            has_text_ids=self._has_text_ids,
        )
        events = exact(f"{name or 'stored'}_events")
        if strtobool(self.env.get("CREATE_TABLE") or "yes"):
            if isinstance(recorder, SnapshotRecorder):
                recorder.clone_table(events)
            recorder.create_table()
        if isinstance(recorder, AggregateRecorder):
            with translating():
                self._check_tables(events, recorder.events_table)
        return recorder

    def _check_tables(self, events: str, own: str) -> None:
        """Refuses tables that have lost a property, as they do in a dump."""
        if not {events, own} <= set(self.lake.tables()):
            return
        if own == events:
            query = "SELECT count(*) FROM system.stream_tables WHERE dataset = $1"
            if not self.lake.sql(query, [events]).scalar():
                raise refusal(own, "is not a stream table; convert it or load its rows into one")
            return
        query = "SELECT count(*) FROM system.clones WHERE name = $1 AND source = $2"
        if not self.lake.sql(query, [own, events]).scalar():
            fault = f"is not a clone of {events!r}, so an erasure would miss its snapshots"
            raise refusal(own, f"{fault}; drop it, and it is created again")

    def close(self) -> None:
        self.lake.close()


def rows_of(events: Sequence[StoredEvent]) -> Any:
    rows = ((str(it.originator_id), it.originator_version, it.topic, it.state) for it in events)
    return pa.table(list(map(list, zip(*rows, strict=True))), schema=EVENT)
