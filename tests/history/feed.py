"""The change feed: `changes()`, and consumers that follow a table across other steps.

The model does not predict single changes. It requires that they turn the table's earlier rows into
its later ones, and that each deleted row exists.
"""

import json
import queue
import socket
import threading
import time
from collections import Counter
from collections.abc import Iterable
from contextlib import closing, suppress
from urllib.parse import quote

from lake import WAIT_SECONDS, Lake, Mismatch, Refused, error_of
from model import MAIN, Column, Consumer, Model, Row, Table, User, bag, plain, project
from resolution import (
    Found,
    allowed,
    feed_after,
    if_permitted,
    is_rewritten,
    read_changes,
    read_feed,
)
from steps import Step, comparison, need, step
from trial import Trial

CONSUMERS = 2
# A stream that has been idle this often, for a second each, is not behind.
IDLE_EVENTS_MAX = 5


def apply(rows: list[Row], change: str, row: Row, columns: Iterable[Column]) -> None:
    if change in ("create", "truncate"):
        rows.clear()
    elif change == "insert":
        rows.append(row)
    elif change == "delete":
        same = [it for it in rows if project(it, columns) == project(row, columns)]
        if not same:
            raise Mismatch("feed", f"it deletes {list(row.values())}, which is not there")
        rows.remove(same[0])


def check_changes(
    result: tuple, columns: tuple[Column, ...], before: Iterable[Row], after: Iterable[Row]
) -> None:
    """Checks a result of `changes()`."""
    (names, changes), rows = result, list(before)
    if names != ["_index", "_change", *(it.name for it in columns)]:
        raise Mismatch("feed", f"it has the columns {names}")
    if [it[0] for it in changes] != sorted(it[0] for it in changes):
        raise Mismatch("feed", f"it is out of order: {changes}")
    for _, change, *values in map(plain, changes):
        apply(rows, change, dict(zip((it.id for it in columns), values, strict=True)), columns)
    check_copy(bag(rows, columns), bag(after, columns))


def check_copy(found: Counter, expected: Counter) -> None:
    if found != expected:
        extra, missing = (list(it.elements()) for it in (found - expected, expected - found))
        raise Mismatch("feed", f"the copy has extra rows {extra}, and misses {missing}")


@comparison(4, "feed", "names")
def changes(trial: Trial, s: Step):
    need(s.branch in trial.model.branches)
    index, user = trial.point(s).index, trial.user(s)
    found = if_permitted(read_changes(trial.model, s.branch, s.table, index), user, s.branch)
    need(found or s.table in trial.tables(s))
    text = f"SELECT * FROM changes('{s.table}', {index})"
    if result := trial.expect(allowed(found), lambda: trial.lake.query(s.branch, text, user)):
        table = found.table
        check_changes(result, table.now.columns, found.state.rows, table.now.rows)
        creations = [n for n, row in enumerate(result[1]) if row[1] == "create"]
        if creations != ([0] if index < table.created else []):
            raise Mismatch("feed", f"it has `create` at the positions {creations}")


class Stream:
    """Server-sent events. A thread receives them while other steps run."""

    def __init__(self, lake: Lake, path: str, branch: str = MAIN, user: User | None = None):
        lake.note(branch, user, f"GET {path}")
        self.connection, self.events = lake.node.connect(), queue.SimpleQueue()
        self.connection.request("GET", path, headers=lake.headers(branch, user))
        self.socket, response = self.connection.sock, self.connection.getresponse()
        if response.status != 200:
            problem = json.loads(response.read())
            self.connection.close()
            raise error_of(problem)
        self.thread = threading.Thread(target=self.receive, args=[response], daemon=True)
        self.thread.start()

    def receive(self, response) -> None:
        event = {}
        # Whatever ends the stream, `next` reports it.
        with suppress(Exception):
            for line in response:
                name, _, value = line.decode().rstrip("\n").partition(": ")
                if name:
                    event[name] = value
                elif event:
                    self.events.put(event | {"received": time.monotonic()})
                    event = {}
        self.events.put(None)

    def next(self) -> dict:
        event = self.events.get(timeout=WAIT_SECONDS)
        if event is None:
            raise Mismatch("feed", "the stream ended without an error")
        if event.get("event") == "error":
            raise Refused("error event", event["data"])
        return event

    def close(self) -> None:
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.thread.join()
        self.connection.close()


def read_consumer(lake: Lake, name: str, user: User | None = None) -> tuple[list[dict], str]:
    """Returns all changes of a named consumer, and the cursor of the idle message after them."""
    changes = []
    with closing(Stream(lake, f"/consumers/{name}/changes", MAIN, user)) as stream:
        while "data" in (event := stream.next()):
            lake.log(f"-- {event['data']}")
            changes.append(json.loads(event["data"]))
            if changes[-1]["_cursor"] != event.get("id"):
                raise Mismatch("feed", f"the ID of an event is not its cursor: {event}")
    return changes, event["id"]


def close_streams(trial: Trial, only_dropped: bool = False) -> None:
    """The events that a consumer has not applied are lost, so it resumes from its cursor."""
    for number in list(trial.streams):
        consumer = trial.model.consumers.get(number)
        if not (only_dropped and consumer and consumer.table.is_live):
            trial.streams.pop(number).close()


def continuation(model: Model, consumer: Consumer) -> Found | None:
    """A cursor continues in its table or, if that was dropped, in a newer one of the name."""
    table = consumer.table
    if table.is_live:
        # The real cursor may be above `index`, and so not below the floor.
        may_fail = table.has_retention or consumer.index - consumer.is_within_write < table.floor
        may_fail |= consumer.is_within_write and any(
            table.id in it.tables and consumer.index <= it.id for it in model.erasures
        )
        return Found(table, table.now, may_fail)
    table = model.live(consumer.branch).get(consumer.name)
    if table is None or table.created <= consumer.index - consumer.is_within_write:
        return None
    found = feed_after(table, consumer.index - consumer.is_within_write)
    # The step that created it may be the one that the cursor is in.
    is_same_step = all(
        not consumer.index <= it.index < table.created for it in model.points.values()
    )
    return found and Found(table, found.state, found.is_optional or is_same_step)


def forget_erased(model: Model, table: Table, rows: list[Row], index: int) -> None:
    """An `erase` change has no keys. A real consumer finds them by comparing with the table."""
    for erasure in model.erasures:
        if erasure.id == index and table.id in erasure.tables:
            rows[:] = [row for row in rows if row.get(erasure.column) not in erasure.keys]


def apply_event(model: Model, consumer: Consumer, table: Table, event: dict) -> None:
    change = json.loads(event["data"])
    index, kind = change.pop("_index"), change.pop("_change")
    if change.pop("_cursor") != event["id"] or index < consumer.index:
        raise Mismatch("feed", f"after index {consumer.index}, it has {event}")
    if (kind == "create") != (table is not consumer.table):
        raise Mismatch("feed", f"`create` must be exactly the first change of a table: {event}")
    end_of_step = min(it.index for it in model.points.values() if index <= it.index)
    state = table.at(end_of_step)
    if state is None or list(change) != [it.name for it in state.columns]:
        raise Mismatch("feed", f"{event['data']} does not fit {state}")
    if kind == "erase":
        forget_erased(model, table, consumer.rows, index)
    apply(consumer.rows, kind, {it.id: change[it.name] for it in state.columns}, state.columns)
    consumer.table, consumer.index, consumer.is_within_write = table, index, True


def consume(trial: Trial, consumer: Consumer, table: Table, stream: Stream, limit: int) -> None:
    """Applies `limit` changes or, if there are fewer, all up to the present."""
    began, idle_events, state = time.monotonic(), 0, table.now
    while limit:
        event = stream.next()
        trial.lake.log(f"-- {event['id']} {event.get('data', '')}")
        if "data" in event:
            apply_event(trial.model, consumer, table, event)
            consumer.cursor, limit = event["id"], limit - 1
        elif event["received"] > began:
            copy, expected = bag(consumer.rows, state.columns), bag(state.rows, state.columns)
            idle_events += 1
            if idle_events == IDLE_EVENTS_MAX:
                check_copy(copy, expected)
                raise Mismatch("feed", "the new table has no `create`")
            if copy == expected and consumer.table is table:
                consumer.cursor, consumer.index = event["id"], trial.model.index
                consumer.is_within_write = False
                return


@step(1.5, "feed")
def follow(trial: Trial, s: Step):
    """A new consumer copies a table at an index, and follows it from there."""
    table, index, number = trial.table(s), trial.point(s).index, s.pick % CONSUMERS
    need(number not in trial.model.consumers or s.one_in(4, "replace"))
    found = read_feed(trial.model, s.branch, s.table, index)
    rows = list(found.state.rows) if found else []
    copied = table if table.created <= index else None
    consumer = Consumer(s.branch, s.table, copied, str(index), index, rows)
    consumer.where = "_index > 0" if s.one_in(2, "filter") else None
    if number in trial.streams:
        trial.streams.pop(number).close()
    trial.model.consumers[number] = consumer
    advance(trial, s, number, found)


@step(3, "feed")
def resume(trial: Trial, s: Step):
    number = s.choose(sorted(trial.model.consumers))
    advance(trial, s, number, continuation(trial.model, trial.model.consumers[number]))


def advance(trial: Trial, s: Step, number: int, found: Found | None) -> None:
    """Reads some or all changes, and leaves the stream open or closes it."""
    consumer = trial.model.consumers[number]
    trial.counts["outcomes", "open stream" if number in trial.streams else "new stream"] += 1

    def read():
        if number not in trial.streams:
            path = f"/catalog/datasets/by-name/{consumer.name}/changes"
            path += f"?cursor={quote(consumer.cursor)}"
            path += f"&where={quote(consumer.where)}" if consumer.where else ""
            trial.streams[number] = Stream(trial.lake, path, consumer.branch)
        if found is None:
            return trial.streams[number].next()
        limit = len(s.keys) if s.one_in(3, "some") else -1
        return consume(trial, consumer, found.table, trial.streams[number], limit)

    is_reading = trial.expect(allowed(found), read)
    if not is_reading:
        del trial.model.consumers[number]
    if number in trial.streams and not (is_reading and s.flag):
        trial.streams.pop(number).close()


@comparison(2, "feed")
def changes_after_cursor(trial: Trial, s: Step):
    model = trial.model
    consumer = s.choose([it for it in model.consumers.values() if not it.is_within_write])
    found = continuation(model, consumer)
    if found and is_rewritten(found.table, consumer.index, found.table.now):
        found = Found(found.table, found.state, is_optional=True)
    text = f"SELECT * FROM changes('{consumer.name}', '{consumer.cursor}')"
    if result := trial.expect(allowed(found), lambda: trial.lake.query(consumer.branch, text)):
        table = found.table
        before = table.at(consumer.index).rows if table is consumer.table else []
        check_changes(result, table.now.columns, before, table.now.rows)
