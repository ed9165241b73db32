"""The columns of the matrix: each feature that reads across time.

A feature gets a cell and its table. It makes the change before or after its own first step, and
compares the outcome with the model. With `yield`, it lets the other cells of the batch catch up, so
that they share a slow step.
"""

import json
import re
from collections import Counter
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

import refusals
from cell import OUTLIER, UPDATED, Cell, Past, check_bag, check_equal, check_result, plain
from feed import Stream, apply, check_changes, read_consumer
from lake import Lake, Mismatch, poll
from model import MAIN, User
from table import BIGINT, DATE, DOUBLE, INT, TEXT, Row, Table, marker
from views import alter_under, check_feed, check_view, create_views

FEATURES: dict[str, Callable] = {}

# They have no global role, and get one on views, on a table, and on a schema.
USERS = GUEST, CLERK, TENANT = [
    User(name, f"the-password-of-{name}", None) for name in ("guest", "clerk", "tenant")
]
ARROW_TYPES = {INT: "int32", BIGINT: "int64", DOUBLE: "double", TEXT: "string", DATE: "date32[day]"}


def feature(function: Callable) -> Callable:
    FEATURES[function.__name__] = function
    return function


def alter_if(is_due: bool, cell: Cell, table: Table) -> Table:
    return cell.alter(table) if is_due else table


def read_views(cell: Cell, table: Table, user: User | None) -> Table:
    table = alter_if(cell.is_change_first, cell, table)
    views = create_views(cell, table, user)
    if not cell.is_change_first:
        for view in views:
            check_view(cell, view, table, None, user)
        table = alter_under(cell, table, views)
    after = cell.mark(table)
    table = cell.write(table)
    for view in views:
        for past in (None, cell.early, after):
            check_view(cell, view, table, past, user)
        for past in (None, cell.before, after) if view.kind != "query" else ():
            check_feed(cell, view, table, past, user)
    return table


@feature
def view(cell: Cell, table: Table):
    read_views(cell, table, None)


@feature
def materialized_view(cell: Cell, table: Table):
    """It keeps its rows until a refresh, whatever the change does to its source."""
    table = alter_if(cell.is_change_first, cell, table)
    views = create_views(cell, table, None, ["materialized"])
    if not cell.is_change_first:
        before, table = table, alter_under(cell, table, views)
        for view in views:
            check_view(cell, view, before, None, None)
    for step in (lambda it: it, cell.write):
        table = step(table)
        for view in views:
            cell.sql(f"REFRESH MATERIALIZED VIEW {view.name}")
            check_view(cell, view, table, None, None)


@feature
def restricted_user(cell: Cell, table: Table):
    """A grant on a view or a table follows it. One on a schema ends where the table leaves that."""
    cell.sql(f"GRANT SELECT ON {table} TO {CLERK.name}")
    cell.sql(f"GRANT SELECT ON ALL TABLES IN SCHEMA {table.schema} TO {TENANT.name}")
    now = read_views(cell, table, GUEST)
    for user, has_role in [(GUEST, False), (CLERK, True), (TENANT, now.schema == table.schema)]:
        listed = [] if has_role else [refusals.HIDDEN]
        for clause, state in [("", now), (f" AS OF {cell.early.index}", cell.early.table)]:
            if result := cell.attempt(listed, f"SELECT * FROM {now}{clause}", user=user):
                check_result(result, state)


@feature
def as_of(cell: Cell, table: Table):
    table = alter_if(cell.is_change_first, cell, table)
    tagged = table
    cell.sql(f"CREATE TAG {cell.tag}")
    cell.cleanup.append(f"DROP TAG {cell.tag}")
    cell.check_past(table, cell.early, cell.before)
    table = alter_if(not cell.is_change_first, cell, table)
    after = cell.mark(table)
    table = cell.write(table)
    if cell.is_sealed:
        cell.lake.post("/query/compact", {"dataset": str(table)})
    cell.check_past(table, cell.early, cell.before, after)
    check_result(cell.sql(f"SELECT * FROM {table} AS OF TAG {cell.tag}"), tagged)
    for past in (cell.early, after):
        check_result(cell.lake.query(MAIN, f"SELECT * FROM {table}", as_of=past.index), past.table)
        check_lookup(cell, table, past)
    cell.check(table)


def check_lookup(cell: Cell, table: Table, past: Past) -> None:
    """Looks a row up by the key of that time."""
    then, row = past.table, past.table.rows[0]
    key = then.key or ["id"]
    where = " AND ".join(f"{then.get(it).name} = {row[it]!r}" for it in key)
    found = then.with_rows(it for it in then.rows if all(it[part] == row[part] for part in key))
    check_result(cell.sql(f"SELECT * FROM {table} AS OF {past.index} WHERE {where}"), found)


@feature
def feed(cell: Cell, table: Table):
    table = alter_if(cell.is_change_first, cell, table)
    path = f"/catalog/datasets/by-name/{table}/changes?cursor=0"
    with closing(Stream(cell.lake, path)) as stream:
        table = alter_if(not cell.is_change_first, cell, table)
        after = cell.mark(table)
        table = cell.write(table)
        check_stream(cell, stream, table.stored)
    start, now = Past(0, cell.early.table.with_rows([])), cell.mark(table)
    for since, until in [(start, cell.before), (start, now), (cell.before, now), (after, now)]:
        listed = refusals.of_changes(until.table, start.table if since is start else None)
        text = f"SELECT * FROM changes('{table}', {since.index}, {until.index})"
        if result := cell.attempt(listed, text):
            result = result[0], [plain(it) for it in result[1]]
            check_changes(result, until.table.stored.columns, since.table.rows, until.table.rows)


def apply_change(rows: list[Row], change: dict, before: Past, table: Table) -> Row:
    """Returns the row of a change, which has the columns of its time."""
    then = before.table.stored if change["_index"] <= before.index else table
    has_values = change["_change"] in ("insert", "delete")
    row = {it.id: change[it.name] for it in then.columns if has_values}
    apply(rows, change["_change"], row, then.columns)
    return row


def check_copy(kind: str, rows: list[Row], table: Table) -> None:
    copy = Counter(tuple(row.get(it.id) for it in table.columns) for row in rows)
    check_bag(kind, copy, table.bag())


def check_stream(cell: Cell, stream: Stream, table: Table) -> None:
    """Builds a copy of the table, up to its last row."""
    rows = []

    def has_last_row() -> bool:
        while "data" in (event := stream.next()):
            change = json.loads(event["data"])
            cell.lake.log(f"-- {change}")
            if apply_change(rows, change, cell.before, table).get("seq") == cell.last_row:
                return True
        return False

    poll("the stream has the last row", has_last_row)
    check_copy("stream", rows, table)


@feature
def consumer(cell: Cell, table: Table):
    """It reads its snapshot only after the change and later writes, so it must hold history."""
    name, rows = cell.tag, []
    table = alter_if(cell.is_change_first, cell, table)
    cell.sql(f"CREATE CONSUMER {name} FOR {table} WITH (snapshot = 'on')")
    cell.cleanup.append(f"DROP CONSUMER IF EXISTS {name}")
    created = cell.mark(table)
    table = cell.write(alter_if(not cell.is_change_first, cell, table))
    cell.sql(f"ALTER CONSUMER {name} SET (hold = '1 day')")
    path, body = f"/catalog/datasets/by-name/{table}/expire", {"before": cell.mark(table).index}
    cell.expect([refusals.HELD], lambda: cell.lake.post(path, body))
    cell.attempt([refusals.FOLLOWED], f"DROP TABLE {table}")

    changes, end = read_consumer(cell.lake, name)
    for change in changes:
        check_equal("_table", change["_table"], str(table))
        apply_change(rows, change, created, table.stored)
    check_copy("consumer", rows, table.stored)

    ((start,),) = cell.sql(f"SELECT position FROM system.consumers WHERE name = '{name}'")[1]
    for listed in ([], [refusals.CONSUMER_MOVED]):
        cell.attempt(listed, f"ALTER CONSUMER {name} ADVANCE FROM '{start}' TO '{end}'")
    cell.lake.post(path, body)
    cell.sql(f"DROP CONSUMER {name}")
    cell.check(table)


def clone_of(cell: Cell, table: Table, suffix: str, past: Past | None = None) -> Table:
    """The clone has its source's name in another schema, and so the same constraint names."""
    clone = (past.table if past else table).copy(cell.create_schema(suffix))
    clone = replace(clone, name=table.name)
    cell.sql(f"CREATE TABLE {clone} CLONE {table}" + (f" AS OF {past.index}" if past else ""))
    return clone


@feature
def clone(cell: Cell, table: Table):
    table = alter_if(cell.is_change_first, cell, table)
    copy = clone_of(cell, table, "_copy")
    table = cell.write(alter_if(not cell.is_change_first, cell, table))
    cell.check(clone_of(cell, table, "_past", cell.early))
    cell.check_rows(copy)
    # The clone makes the change on files that it shares.
    cell.check(cell.write(alter_if(not cell.is_change_first, cell, copy)))
    cell.check(table)


def create_branch(cell: Cell) -> str:
    cell.sql(f"CREATE BRANCH {cell.tag}")
    cell.cleanup.append(f"DROP BRANCH IF EXISTS {cell.tag}")
    return cell.tag


def add_rows(cell: Cell, table: Table, branch: str) -> Table:
    """Inserts an ordinary row, and then the outlier if the table admits it."""
    table = cell.append(table, branch)
    table = cell.insert(table, cell.outlier(table, cell.next_row()), branch=branch)
    return cell.settle(table, branch)


def merge(cell: Cell, base: Table, changed: Table, other: Table, is_from_branch: bool) -> None:
    """Merges a side that has changed the table with one that has at most inserted rows."""
    merged, new_rows = changed, other.rows[len(base.rows) :]
    for row in new_rows:
        merged = merged.plus(row)
    listed = refusals.of_merge(base, merged, is_from_branch, bool(new_rows))
    if cell.attempt(listed, f"MERGE BRANCH {cell.tag}"):
        cell.check_past(merged, cell.early)
        cell.check(merged)
    elif listed == [refusals.MERGE_OF_VIOLATION]:
        other = cell.delete(other, new_rows[-1]["seq"], MAIN if is_from_branch else cell.tag)
        merge(cell, base, changed, other, is_from_branch)
    else:
        main, branch = (other, changed) if is_from_branch else (changed, other)
        cell.check_rows(branch, cell.tag)
        cell.check(main)


@feature
def merge_into_changed_table(cell: Cell, table: Table):
    base = alter_if(cell.is_change_first, cell, table)
    other = add_rows(cell, base, create_branch(cell))
    changed = cell.write(alter_if(not cell.is_change_first, cell, base))
    merge(cell, base, changed, other, is_from_branch=False)


@feature
def merge_of_change(cell: Cell, table: Table):
    """The branch makes the change. Unless that comes first, main has written by then."""
    branch = create_branch(cell)
    other = table if cell.is_change_first else add_rows(cell, table, MAIN)
    changed = cell.write(cell.alter(table, branch), branch)
    merge(cell, table, changed, other, is_from_branch=True)


def restore_to(cell: Cell, table: Table, past: Past) -> Table:
    listed = refusals.of_restore(table, past.table)
    if cell.attempt(listed, f"RESTORE TABLE {table} TO {past.index}"):
        table = table.with_rows(past.table.rows)
    cell.check_rows(cell.settle(table))
    return table


@feature
def restore(cell: Cell, table: Table):
    if not cell.is_change_first:
        table = cell.settle(cell.delete(restore_to(cell, table, cell.early), OUTLIER))
    table = cell.alter(table)
    after = cell.mark(table)
    table = cell.write(table)
    for past in (cell.early, cell.before, after):
        table = restore_to(cell, table, past)
    cell.check(table)


@feature
def undrop(cell: Cell, table: Table):
    table = cell.append(alter_if(cell.is_change_first, cell, table))
    cell.sql(f"DROP TABLE {cell.settle(table)}")
    # A table that has the name meanwhile must leave nothing behind.
    cell.sql(f"CREATE TABLE {table} (other TEXT PRIMARY KEY)")
    cell.sql(f"DROP TABLE {table} PURGE")
    cell.sql(f"UNDROP TABLE {table}")
    table = cell.write(alter_if(not cell.is_change_first, cell, table))
    cell.check_past(table, cell.early, cell.before)
    cell.check(table)


def erase(cell: Cell, table: Table, copy: Table | None):
    row = next(it for it in table.rows if it["seq"] == UPDATED)
    path = f"/catalog/datasets/by-name/{table}/erase"
    body = {"keys": [[row[it] for it in table.key or ["id"]]]}
    listed = refusals.of_erasure(table, copy)
    if preview := cell.expect(listed, lambda: cell.lake.post(f"{path}/preview", body)):
        found = sorted((it["table"], it["rows"]) for it in preview["tables"])
        check_equal("dry run", found, sorted((str(it), 1) for it in (table, copy) if it))
    return cell.expect(listed, lambda: cell.lake.post(path, body))


def completed(lake: Lake, erasure_id: int) -> dict:
    def receipt():
        status = lake.get(f"/erasures/{erasure_id}")
        return status["state"] == "complete" and status

    try:
        return poll(f"erasure {erasure_id} is complete", receipt)
    except Mismatch as failure:
        status = lake.get(f"/erasures/{erasure_id}")
        detail = f"{failure}; it is {status['state']}: {status.get('progress')}"
        raise Mismatch(failure.kind, f"{detail}\n{lake.describe_nodes()}") from None


@feature
def erasure(cell: Cell, table: Table):
    """The row has a canary in its text. A clone from before the change has the row too."""
    copy = clone_of(cell, table, "_copy")
    table = cell.write(alter_if(cell.is_change_first, cell, table))
    begun = erase(cell, table, copy)
    if not begun and table.key:
        cell.check_rows(copy)
        cell.sql(f"DROP TABLE {copy} PURGE")
        begun, copy = erase(cell, table, None), None

    def left(state: Table) -> Table:
        return state.without(UPDATED) if begun else state

    yield
    if begun:
        completed(cell.lake, begun["id"])
    table = alter_if(not cell.is_change_first, cell, left(table))
    yield
    if begun:
        cell.lake.post(f"/erasures/{begun['id']}/verify")
        check_equal("erase verify", completed(cell.lake, begun["id"])["problems"], [])
    yield
    stored = cell.batch.once("canaries", lambda: canaries(cell.lake.node.data))
    if marker(cell.tag, 1) not in stored:
        raise Mismatch("erasure", "the search of the files misses a row that was not erased")
    if begun and (paths := stored.get(marker(cell.tag, UPDATED))):
        raise Mismatch("erasure", f"the canary is in {paths}")
    cell.check_past(table, *(Past(it.index, left(it.table)) for it in (cell.early, cell.before)))
    if copy:
        cell.check_rows(left(copy))
    cell.check(table)


def canaries(directory: Path) -> dict[str, list[Path]]:
    """Returns the files that have each marker, in their bytes or in their Parquet rows."""
    import pyarrow.parquet

    found = {}
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError, IsADirectoryError):
            content = path.read_bytes()
            if path.suffix == ".parquet":
                rows = pyarrow.parquet.ParquetFile(pyarrow.BufferReader(content)).read().to_pylist()
                content += str(rows).encode()
            for text in set(re.findall(rb"canary-m\d+-\d+\.", content)):
                found.setdefault(text.decode(), []).append(path)
    return found


@feature
def backup(cell: Cell, table: Table):
    """The second backup adds to the first, and a new node is restored from it."""
    lake, place = cell.lake, cell.batch.directory

    def back_up():
        lake.post("/backups", {"place": {"url": place.as_uri()}})

    def restored():
        back_up()
        lake.command("backup", "verify", place)
        node = lake.add(fill=lambda it: lake.command("backup", "restore", place, "--data-dir", it))
        lake.wait_until_ready()
        check_equal("verify", lake.post("/cluster/verify")["damage"], [])
        return node

    table = alter_if(cell.is_change_first, cell, table)
    yield
    cell.batch.once("backup", back_up)
    table = cell.write(alter_if(not cell.is_change_first, cell, table))
    yield
    lake.node = cell.batch.once("restore", restored)
    cell.check_past(table, cell.early, cell.before)
    cell.check(clone_of(cell, table, "_past", cell.early))
    cell.check(table)


@feature
def table_from_backup(cell: Cell, table: Table):
    lake, place = cell.lake, cell.batch.directory
    saved = cell.write(alter_if(cell.is_change_first, cell, table))
    yield
    cell.batch.once("backup", lambda: lake.post("/backups", {"place": {"url": place.as_uri()}}))
    alter_if(not cell.is_change_first, cell, saved)
    copy = saved.copy(cell.create_schema("_copy")).stored
    words = ["--table", saved, "--as", copy, "--connect", lake.node.url]
    lake.command("backup", "restore", place, *words)
    cell.check(copy)


def export(cell: Cell, table: Table, enable: Callable, read: Callable):
    """Compares what `read` returns, once it has the table's last row."""

    def check(table: Table) -> None:
        def current():
            content = read(table)
            return content and cell.last_row in content["seq"].to_pylist() and content

        content = poll("the reader has the last row", current)
        rows = [tuple(row.values()) for row in content.to_pylist()]
        check_result((content.column_names, rows), table.stored)
        types = [str(it).removesuffix("_view") for it in content.schema.types]
        check_equal("types", types, [ARROW_TYPES[it.type] for it in table.stored.columns])

    if not cell.is_change_first:
        enable(table)
        table = cell.append(table)
        cell.seal(table)
        yield
        check(table)
        table = cell.settle(cell.append(table))
    table = cell.alter(table)
    if cell.is_change_first:
        enable(table)
    table = cell.write(table)
    cell.seal(table)
    yield
    check(table)


@feature
def delta(cell: Cell, table: Table):
    import deltalake
    import pyarrow

    query = f"SELECT directory FROM system.datasets WHERE name = '{table}'"

    def read(_table: Table):
        if not any((directory / "_delta_log").glob("*.json")):
            return None
        builder = deltalake.QueryBuilder().register("t", deltalake.DeltaTable(directory))
        return pyarrow.table(builder.execute("SELECT * FROM t").read_all())

    directory = cell.lake.node.bucket / cell.sql(query)[1][0][0]
    yield from export(cell, table, lambda _table: None, read)


@feature
def lance(cell: Cell, table: Table):
    import lance as pylance

    def read(table: Table):
        described = cell.lake.get(f"/catalog/datasets/by-name/{table}")
        # After a rename, the location is the old one until the new one is complete.
        if described["lance_index"] is None or Path(described["lance_location"]).stem != str(table):
            return None
        return pylance.dataset(described["lance_location"]).to_table()

    yield from export(
        cell, table, lambda it: cell.sql(f"ALTER TABLE {it} SET (lance = 'on')"), read
    )
