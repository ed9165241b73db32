"""Steps and comparisons of event tables: stream tables, and what they are converted from and to.

On a branch, only the refusals of a stream table are tried, so that no merge changes one.
"""

import json
from contextlib import suppress
from dataclasses import replace
from random import Random

from comparisons import check_equal, check_rows
from erasure import verify_erasure, wait_until_complete
from lake import Mismatch, Node
from model import BODY, DAY, FIRST, MAIN, POSITION, VERSION, Column, Erasure, EventState, Row, Table
from operation_steps import expire_table
from resolution import allowed, state_of
from row_steps import literal, value_of
from steps import KEYS, TTL, Step, comparison, need, step
from trial import Trial

TABLES_MAX = 3
COLUMNS = (
    Column(FIRST, "cart", "INT"),
    Column(VERSION, "version", "INT"),
    Column(BODY, "body", "TEXT"),
    Column(DAY, "day", "DATE"),
)
POSITIONS = Column(POSITION, "_position", "BIGINT")
# The versions of a clone's own rows begin above this, where no stream of its source gets.
CLONE_VERSIONS = 1000


def event_table(trial: Trial, s: Step, branch: str = MAIN) -> Table:
    """Mostly the newest, so that the steps of a scenario meet."""
    tables = need(list(trial.model.live_events(branch).values()))
    return s.choose(tables) if s.one_in(3, "older") else tables[-1]


def table_to_write(trial: Trial, s: Step) -> Table:
    table = event_table(trial, s, s.branch)
    need(s.branch == MAIN or table.now.is_stream)
    return table


def new_events(table: Table, state: EventState, s: Step, part: int = 0) -> list[Row]:
    """Most versions are right, or omitted. Each body tells the step that wrote it."""
    random, rows, last = Random(f"{s.pick} {part}"), [], dict(state.heads)
    if table.is_clone and not state.is_stream:
        last = dict.fromkeys(KEYS, CLONE_VERSIONS)
    for row in () if state.is_stream else state.rows:
        last[row[FIRST]] = max(last.get(row[FIRST], 0), row[VERSION])
    for n in range(random.randint(1, 4)):
        stream, number = random.choice(s.keys), s.number * 100 + part * 10 + n
        following = last.get(stream, 0) + 1
        last[stream] = following + random.choice([0] * 16 + [-1, 1])
        if state.is_start_free and stream not in state.heads and following == 1:
            last[stream] = random.choice([-2, 0, 1, 50])
        is_omitted = state.is_stream and last[stream] == following and random.random() < 0.4
        row = {it.id: value_of(it, number) for it in state.columns if it.id != POSITION}
        row |= {FIRST: stream, VERSION: None if is_omitted else last[stream]}
        rows.append(row | {BODY: f"event-{number}."})
    return rows


def insert_of(state: EventState, rows: list[Row]) -> str:
    """Without a column list, unless it leaves out the version."""
    omitted = [POSITION] + [VERSION] * all(it[VERSION] is None for it in rows)
    columns = [it for it in state.columns if it.id not in omitted]
    names = f" ({', '.join(it.name for it in columns)})" * (VERSION in omitted)
    lists = (", ".join(literal(row[it.id]) for it in columns) for row in rows)
    return f"INSERT INTO {state.name}{names} VALUES {', '.join(f'({it})' for it in lists)}"


@step(1, "streams")
def create_events(trial: Trial, s: Step):
    need(len(trial.model.live_events(MAIN)) < TABLES_MAX)
    is_stream = not s.one_in(3, "ordinary")
    state = EventState(f"e{s.number}", COLUMNS + (POSITIONS,) * is_stream, is_stream=is_stream)
    state = replace(state, is_start_free=is_stream and s.one_in(4, "any"))
    state = replace(state, ttl=DAY if s.flag else None)
    columns = ", ".join(f"{it.name} {it.type}" for it in COLUMNS)
    text = f"CREATE TABLE {state.name} ({columns}, PRIMARY KEY (cart, version) ENFORCED)"
    text += " CLUSTER BY (body)" * s.one_in(4, "clustered") + f" {TTL} ON day" * s.flag
    settings = ["stream = 'on'"] * is_stream + ["first_version = 'any'"] * state.is_start_free
    trial.execute(MAIN, text + trial.lake.with_clause(*settings))
    trial.model.create(MAIN, state)


@step(5, "streams", "consumers")
def append_events(trial: Trial, s: Step):
    table, lake = table_to_write(trial, s), trial.lake
    state, rows = table.now, new_events(table, table.now, s)
    after = state.appended(rows) if s.branch == MAIN else None
    objects = [
        {it.name: row[it.id] for it in state.columns if row.get(it.id) is not None} for row in rows
    ]

    def load():
        path = trial.directory / "events.jsonl"
        path.write_text("".join(json.dumps(it) + "\n" for it in objects))
        words = ["load", table.name, path, "--mode", "append", "--branch", s.branch]
        lake.command(*words, "--connect", lake.node.url)

    requests = [
        lambda: lake.execute(s.branch, insert_of(state, rows)),
        lambda: lake.in_session(s.branch, [insert_of(state, rows)]),
        lambda: lake.post(f"/catalog/datasets/by-name/{table.name}/rows", objects, s.branch),
        load,
    ]
    trial.counts["outcomes", "events appended" if after else "events refused"] += 1
    if trial.expect(bool(after), Random(s.pick).choice(requests)):
        table.write(after)


@step(2, "streams", "consumers")
def append_events_in_transaction(trial: Trial, s: Step):
    """Several statements append to several tables, and one wrong version undoes all of them."""
    need(s.branch == MAIN)
    tables, states, texts = [event_table(trial, s), *trial.model.live_events(MAIN).values()], {}, []
    for part in range(3):
        table = Random(s.pick + part).choice(tables)
        state = states.get(table, table.now)
        rows = new_events(table, state, s, part)
        texts.append(insert_of(state, rows))
        states[table] = state.appended(rows)
        if not states[table]:
            break
    is_valid = all(states.values())
    commits = not (is_valid and s.one_in(5, "rollback"))
    statements = ["BEGIN", *texts, "COMMIT" if commits else "ROLLBACK"]
    if trial.expect(is_valid, lambda: trial.lake.in_session(MAIN, statements)) and commits:
        for table, state in states.items():
            table.write(state)


@step(0.5, "streams")
def repeat_events(trial: Trial, s: Step):
    """`DO NOTHING` skips an event that the table has, but not one that it has lost."""
    table = event_table(trial, s)
    state, stream = table.now, s.choose(sorted(table.now.heads))
    old, new = (
        dict.fromkeys(it.id for it in state.columns)
        | {FIRST: stream, VERSION: state.heads[stream] + n, BODY: f"event-{s.number * 100 + n}."}
        for n in range(2)
    )
    has_it = any((it[FIRST], it[VERSION]) == (stream, old[VERSION]) for it in state.rows)
    if trial.execute(MAIN, f"{insert_of(state, [old, new])} ON CONFLICT DO NOTHING", has_it):
        table.write(state.appended([new]))


@step(1.5, "streams")
def rewrite_events(trial: Trial, s: Step):
    """A stream table refuses each of these, also where it would change no row."""
    table, key = table_to_write(trial, s), s.keys[0]
    name, delete = table.name, f"DELETE FROM {table.name} WHERE cart = {key}"
    if not table.now.is_stream:
        trial.execute(MAIN, delete)
        table.write(table.now.without([key]))
        return
    insert = f"INSERT INTO {name} (cart, version) VALUES ({key}, {table.now.heads.get(key, 0) + 1})"
    merge = f"MERGE INTO {name} AS t USING (VALUES ({key})) AS n (k) ON t.cart = n.k"
    texts = [
        delete,
        f"UPDATE {name} SET body = 'other' WHERE cart = {key}",
        f"TRUNCATE {name}",
        f"RESTORE TABLE {name} TO {trial.model.index}",
        f"{insert} ON CONFLICT (cart, version) DO UPDATE SET body = 'other'",
        f"{merge} WHEN MATCHED THEN DELETE",
        f"INSERT INTO {name} (cart, _position) VALUES ({key}, {table.now.last_position + 1})",
        f"ALTER TABLE {name} ALTER body SET NOT NULL",
        f"ALTER TABLE {name} ALTER cart TYPE TEXT",
        f"ALTER TABLE {name} ADD filled INT DEFAULT 1",
        f"ALTER TABLE {name} DROP CONSTRAINT {name}_pkey",
        f"ALTER TABLE {name} DROP _position",
        f"ALTER TABLE {name} RENAME _position TO place",
    ]
    trial.execute(s.branch, Random(s.pick).choice(texts), allowed=False)


@step(1.5, "streams")
def alter_events(trial: Trial, s: Step):
    """Makes a change that a stream table allows, and that must keep its heads and positions."""
    table = event_table(trial, s)
    state, changes = table.now, {}
    for it in state.columns[:2]:
        if it.type == "INT":
            changes[f"ALTER {it.name} TYPE BIGINT"] = state.with_column(replace(it, type="BIGINT"))
    if extra := next((it for it in state.columns if it.id > FIRST), None):
        renamed = replace(extra, name=f"x{s.number}")
        changes[f"RENAME {extra.name} TO {renamed.name}"] = state.with_column(renamed)
        changes[f"DROP {extra.name}"] = state.with_columns(
            it for it in state.columns if it != extra
        )
    else:
        extra = Column(trial.model.new_id(), f"x{s.number}", "INT")
        changes[f"ADD {extra.name} INT"] = state.with_columns([*state.columns, extra])
    if state.is_stream:
        setting = f"SET (first_version = {1 if state.is_start_free else repr('any')})"
        changes[setting] = replace(state, is_start_free=not state.is_start_free)
    changes[f"RENAME TO e{s.number}"] = replace(state, name=f"e{s.number}")
    action = Random(s.pick).choice(list(changes))
    trial.execute(MAIN, f"ALTER TABLE {table.name} {action}")
    table.write(changes[action])


@step(1, "streams")
def switch_stream(trial: Trial, s: Step):
    table = event_table(trial, s)
    state, alter = table.now, f"ALTER TABLE {table.name}"
    if state.is_stream:
        user = trial.user(s)
        if trial.execute(MAIN, f"{alter} SET (stream = 'off')", user is None, user):
            table.write(state.as_ordinary())
        return
    settings = "stream = 'on'" + ", first_version = 'any'" * s.flag
    if state.by_id(POSITION):
        trial.execute(MAIN, f"{alter} SET ({settings})", allowed=False)
        trial.execute(MAIN, f"{alter} DROP _position")
        table.write(state.with_columns(it for it in state.columns if it.id != POSITION))
        return
    empty = replace(state, columns=(*state.columns, POSITIONS), rows=())
    empty = replace(empty, is_stream=True, is_start_free=s.flag)
    is_valid = bool(empty.appended(sorted(state.rows, key=lambda it: it[VERSION])))
    trial.counts["outcomes", "converted" if is_valid else "not converted"] += 1
    if trial.execute(MAIN, f"{alter} SET ({settings})", is_valid):
        table.write(converted(trial, empty, state.rows))


def converted(trial: Trial, empty: EventState, rows: tuple[Row, ...]) -> EventState:
    """The order within a write is open, and a row follows the lower versions of its stream."""

    def step_number(row: Row) -> int:
        earlier = (it for it in rows if it[FIRST] == row[FIRST] and it[VERSION] <= row[VERSION])
        return max(int(it[BODY].removeprefix("event-").rstrip(".")) // 100 for it in earlier)

    found = trial.lake.query(MAIN, f"SELECT body FROM {empty.name} ORDER BY _position")[1]
    check_equal("converted rows", sorted(found), sorted((it[BODY],) for it in rows))
    ordered = sorted(rows, key=lambda it: found.index((it[BODY],)))
    state, numbers = empty.appended(ordered), list(map(step_number, ordered))
    if not state or numbers != sorted(numbers):
        raise Mismatch("conversion", f"the positions are not in commit order: {found}")
    return state


@step(3, "streams")
def seal_events(trial: Trial, s: Step):
    table = event_table(trial, s, s.branch)
    trial.lake.post(f"/catalog/datasets/by-name/{table.name}/seal", None, s.branch)
    if s.flag:
        trial.lake.post("/query/compact", {"dataset": table.name}, s.branch)
    trial.affects_all = True


@step(0.7, "streams", "consumers")
def expire_events(trial: Trial, s: Step):
    expire_table(trial, event_table(trial, s), trial.point(s).index)
    trial.affects_all = True


@step(0.6, "streams")
def clone_events(trial: Trial, s: Step):
    need(len(trial.model.live_events(MAIN)) <= TABLES_MAX)
    table, past = event_table(trial, s), trial.past(s) if s.flag else None
    found, name = need(state_of(table, past)), f"e{s.number}"
    text = f"CREATE TABLE {name} CLONE {table.name}" + (f" AS OF {past.text}" if past else "")
    if trial.execute(MAIN, text, allowed(found)):
        state = replace(found.state.as_ordinary(), name=name, is_dropped=False, ttl=None)
        trial.model.clone(table, MAIN, state)


@step(0.6, "streams")
def drop_events(trial: Trial, s: Step):
    """A table that is undropped has its heads."""
    table = s.choose(list(trial.model.live_events(MAIN).values()))
    text = f"DROP TABLE {table.name}{' PURGE' * s.flag}"
    if not trial.execute(MAIN, text, not trial.model.followers(table)):
        return
    if s.flag:
        trial.model.drop(table, s.number, purges=True)
    else:
        trial.execute(MAIN, f"UNDROP TABLE {table.name}")
        trial.affects_all = True


def stored_bodies(node: Node) -> set[str]:
    import pyarrow.parquet

    found = set()
    for path in node.bucket.glob("data/**/*.parquet"):
        with suppress(FileNotFoundError):
            content = pyarrow.parquet.ParquetFile(path).read()
            found.update(content["body"].to_pylist() if "body" in content.column_names else [])
    return found


@step(0.5, "streams", "erasure")
def erase_events(trial: Trial, s: Step):
    """Erases an event or a stream, also from clones and branches. The head stays."""
    model, named = trial.model, event_table(trial, s)
    event, is_whole = s.choose(named.now.rows), s.flag and named.now.is_stream
    key = [event[FIRST]] + [event[VERSION]] * (not is_whole)
    tables = [it for it in model.event_tables if it.family == named.family]

    def rows_of(*tables: Table) -> list[Row]:
        rows = (row for table in tables for state in table.states() for row in state.rows)
        return [it for it in rows if it[FIRST] == event[FIRST]]

    versions = {it[VERSION] for it in rows_of(named)} if is_whole else {event[VERSION]}
    bodies = frozenset(it[BODY] for it in rows_of(*tables) if it[VERSION] in versions)
    begun = trial.lake.post(f"/catalog/datasets/by-name/{named.name}/erase", {"keys": [key]})
    trial.counts["outcomes", "stream erased" if is_whole else "event erased"] += 1
    wait_until_complete(trial, begun["id"])
    for table in tables:
        table.history = [(index, it.without(bodies, BODY)) for index, it in table.history]
        table.now = table.now.without(bodies, BODY)
    model.erasures.append(Erasure(begun["id"], BODY, bodies, frozenset(it.id for it in tables)))
    for node in trial.lake.nodes:
        if left := stored_bodies(node) & bodies:
            raise Mismatch("erased row in a bucket", left)
    verify_erasure(trial, begun["id"])
    trial.backups, trial.restorable, trial.affects_all = None, {}, True


@comparison(2, "streams")
def events_as_of(trial: Trial, s: Step):
    table, past = event_table(trial, s, s.branch), trial.past(s)
    found = state_of(table, past)
    need(found or s.one_in(4, "refusal"))
    items, columns = (found.state if found else table.now).select_list
    text = f"SELECT {items} FROM {table.name} AS OF {past.text}"
    if result := trial.expect(allowed(found), lambda: trial.lake.query(s.branch, text)):
        check_rows("as of", result, columns, found.state.rows)


@comparison(2, "streams")
def read_events(trial: Trial, s: Step):
    """Reads a stream by its key, and a page of the table by position."""
    state, stream = event_table(trial, s, s.branch).now, s.keys[0]

    def check(clauses: str, rows: list[Row]) -> None:
        found = trial.lake.query(s.branch, f"SELECT body FROM {state.name} {clauses}")[1]
        check_equal("events", found, [(it[BODY],) for it in rows])

    rows = sorted((it for it in state.rows if it[FIRST] == stream), key=lambda it: it[VERSION])
    check(f"WHERE cart = {stream} ORDER BY version", rows)
    if state.by_id(POSITION):
        after, limit = s.pick % (len(state.rows) + 1), s.choose(KEYS)
        rows = [it for it in state.rows if it.get(POSITION, 0) > after]
        check(f"WHERE _position > {after} ORDER BY _position LIMIT {limit}", rows[:limit])
