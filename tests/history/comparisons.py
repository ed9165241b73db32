"""Comparisons of the lake with the model: catalogs, tables, their past, and views."""

from collections import Counter
from collections.abc import Iterable

from feed import check_changes
from lake import Mismatch
from model import FIRST, MAIN, MATERIALIZED, Column, Row, Table, View, bag, plain
from resolution import Found, Past, allowed, feed_after, if_permitted, read_table, read_view
from row_steps import literal
from steps import KEYS, Step, comparison, need
from trial import Trial

TYPES = {"INT": "int32", "BIGINT": "int64", "TEXT": "utf8", "DATE": "date32"}


def check_equal(kind: str, found, expected) -> None:
    if found != expected:
        raise Mismatch(kind, f"found {found}, expected {expected}")


def check_rows(kind: str, result: tuple, columns: tuple[Column, ...], rows: Iterable[Row]) -> None:
    check_equal(kind, result[0], [it.name for it in columns])
    found, expected = Counter(map(plain, result[1])), bag(rows, columns)
    if found != expected:
        extra, missing = (list(it.elements()) for it in (found - expected, expected - found))
        raise Mismatch(kind, f"extra rows {extra}, missing rows {missing}")


def compare_catalog(trial: Trial, branch: str, listed: list[dict] | None = None) -> None:
    trial.counts["comparisons", "catalog"] += 1
    if listed is None:
        listed = trial.lake.get("/catalog/datasets", branch)["datasets"]
    tables = trial.model.listed(branch)
    views = [MATERIALIZED] * (branch == MAIN and MATERIALIZED in trial.model.views)
    names = sorted(it["name"] for it in listed)
    check_equal(f"tables of {branch}", names, sorted([*tables, *views]))
    for found in (it for it in listed if it["name"] not in views):
        table = tables[found["name"]]
        columns = [(it["name"], it["type"]) for it in found["columns"]]
        expected = [(it.name, TYPES[it.type]) for it in table.now.columns]
        check_equal(
            "definition",
            (branch, table.name, columns, found["key_columns"], found["lance"]),
            (branch, table.name, expected, table.now.key_names, table.has_lance),
        )


def compare_users(trial: Trial) -> None:
    trial.counts["comparisons", "grants"] += 1
    targets = [*trial.model.listed(MAIN).values(), *trial.model.views.values()]
    found = {
        user["name"]: (user["role"], {it["on"]: it["role"] for it in user["grants"]})
        for user in trial.lake.get("/access/users")["users"]
    }
    expected = {
        name: (
            user.role,
            {it.name: user.grants[it.id] for it in targets if it.id in user.grants}
            | user.schema_grants,
        )
        for name, user in trial.model.users.items()
    }
    check_equal("grants", found, expected | {"admin": ("admin", {})})


def compare_rows(trial: Trial, table: Table) -> None:
    trial.counts["comparisons", "rows"] += 1
    items, columns = table.now.select_list
    result = trial.lake.query(table.branch, f"SELECT {items} FROM {table.name}")
    check_rows("rows", result, columns, table.now.rows)
    if table in trial.model.event_tables and table.branch == MAIN:
        compare_heads(trial, table)


def compare_heads(trial: Trial, table: Table) -> None:
    trial.counts["comparisons", "heads"] += 1
    state, columns = table.now, "streams, last_position, first_version"
    query = f"SELECT {columns} FROM system.stream_tables WHERE dataset = '{table.name}'"
    counts = len(state.heads), state.last_position, "any" if state.is_start_free else "1"
    check_equal("stream table", trial.lake.query(MAIN, query)[1], [counts] * state.is_stream)
    if state.is_stream:
        calls = ", ".join(f"stream_head('{table.name}', {it}) AS head{it}" for it in KEYS)
        expected = tuple(state.heads.get(it) for it in KEYS)
        check_equal("heads", trial.lake.query(MAIN, f"SELECT {calls}")[1], [expected])


def compare_consumers(trial: Trial) -> None:
    trial.counts["comparisons", "consumers"] += 1
    columns = "name, tables, index, needs_snapshot, nullif(owner, 'admin') AS owner, expired"
    query = f"SELECT {columns} FROM system.consumers"
    expected = [
        (
            name,
            ", ".join(table.name for table in it.tables),
            it.index,
            it.needs_snapshot,
            it.owner and it.owner.name,
            False,
        )
        for name, it in sorted(trial.model.named_consumers.items())
    ]
    check_equal("consumers", sorted(trial.lake.query(MAIN, query)[1]), expected)


def compare_annotations(trial: Trial, table: Table) -> None:
    """Compares defaults, comments and generation expressions."""
    trial.counts["comparisons", "annotations"] += 1
    schema, _, name = table.name.rpartition(".")
    query = f"""SELECT column_default, col_description('{table.name}'::regclass, ordinal_position),
        obj_description('{table.name}'::regclass, 'pg_class'), generation_expression
        FROM information_schema.columns
        WHERE table_schema = '{schema or "public"}' AND table_name = '{name}'"""
    found = trial.lake.in_session(table.branch, [" ".join(query.split())])[1]
    state = table.now
    expected = [
        (
            it.default and literal(it.default),
            it.comment,
            state.comment,
            state.expression(it) if it.is_generated else None,
        )
        for it in state.columns
    ]
    check_equal("annotations", found, expected)


def compare_limits(trial: Trial, table: Table) -> None:
    """Compares lengths, `NOT NULL`, constraints, the enforcement of the key, and the TTL."""
    trial.counts["comparisons", "limits"] += 1
    state, (schema, _, name) = table.now, table.name.rpartition(".")
    where = f"WHERE table_schema = '{schema or 'public'}' AND table_name = '{name}'"

    def select(text: str) -> list[tuple]:
        return trial.lake.in_session(table.branch, [f"SELECT {text}"])[1]

    found = select(f"character_maximum_length, is_nullable FROM information_schema.columns {where}")
    expected = [(it.length, "NO" if it.is_required else "YES") for it in state.columns]
    check_equal(f"lengths and NOT NULL of {table.name}", found, expected)

    listed = "information_schema.table_constraints"
    found = select(f"constraint_name, constraint_type, enforced FROM {listed} {where}")
    found = [(it[0].rpartition("_")[2], *it[1:]) for it in found]
    expected = [(it.name, "UNIQUE" if it.is_unique else "CHECK", "YES") for it in state.constraints]
    expected += [("pkey", "PRIMARY KEY", "YES" if state.is_enforced else "NO")] * state.has_key
    check_equal(f"constraints of {table.name}", sorted(found), sorted(expected))

    if any(it.type == "DATE" for it in state.columns):
        found = select(f"ttl_column FROM system.clustering WHERE dataset = '{table.name}'")
        expected = [state.by_id(state.ttl).name] if state.ttl else []
        check_equal(f"TTL of {table.name}", [it for (it,) in found if it], expected)


def compare_schemas(trial: Trial, branch: str) -> None:
    trial.counts["comparisons", "schemas"] += 1
    query = "SELECT nspname FROM pg_namespace WHERE nspname LIKE 'z_'"
    found = {name for (name,) in trial.lake.in_session(branch, [query])[1]}
    check_equal(f"schemas of {branch}", found, trial.model.schemas(branch))


def compare_all(trial: Trial) -> None:
    compare_users(trial)
    compare_consumers(trial)
    for branch in trial.model.branches:
        compare_catalog(trial, branch)
        for table in trial.model.listed(branch).values():
            compare_rows(trial, table)


def select(trial: Trial, s: Step, source: str, past: Past | None, found: Found | None):
    """Returns the result of a read that `found` allows, or False if it was refused."""
    is_request = past is not None and past.form == "request"
    text = f"SELECT * FROM {source}" + (f" AS OF {past.text}" if past and not is_request else "")
    as_of, user = past.index if is_request else None, trial.user(s)
    return trial.expect(allowed(found), lambda: trial.lake.query(s.branch, text, user, as_of))


@comparison(2, "users")
def lookup(trial: Trial, s: Step):
    table, key = trial.table(s), s.keys[0]
    found = if_permitted(Found(table, table.now), trial.user(s), s.branch)
    if result := select(trial, s, f"{s.table} WHERE {table.now.first.name} = {key}", None, found):
        rows = [row for row in table.now.rows if row[FIRST] == key]
        check_rows("lookup", result, table.now.columns, rows)
        if s.one_in(2, "corruption"):
            trial.counts["outcomes", "corrupt runs"] += trial.lake.node.corrupt_runs()
        source = f"{s.table} WHERE {table.now.first.name} BETWEEN {key} AND {key + 3}"
        rows = [row for row in table.now.rows if row[FIRST] in range(key, key + 4)]
        if result := select(trial, s, source, None, found):
            check_rows("range", result, table.now.columns, rows)


@comparison(6, "history", "names")
def table_as_of(trial: Trial, s: Step):
    need(s.branch in trial.model.branches)
    past = trial.past(s)
    found = if_permitted(read_table(trial.model, s.branch, s.table, past), trial.user(s), s.branch)
    need(found or s.one_in(4, "refusal"))
    if result := select(trial, s, s.table, past, found):
        check_rows("as of", result, found.state.columns, found.state.rows)


def check_view(result: tuple, view: View, found: Found) -> None:
    rows = found.state.rows
    if view.kind == "simple":
        check_rows("view", result, view.columns, [row for row in rows if row[FIRST] % 2 == 1])
    elif view.kind == "query":
        distinct = {tuple(row.get(it.id) for it in view.columns): row for row in rows}
        check_rows("view", result, view.columns, distinct.values())
    else:
        start = feed_after(found.table, view.after).state
        check_changes(result, view.columns, start.rows, rows)


def view_of(trial: Trial, s: Step, past: Past | None) -> tuple[View, Found | None]:
    need(s.branch in trial.model.branches)
    view = need(trial.model.views.get(s.view))
    need(not trial.model.stands_in(s.branch, view.table.name))
    found = read_view(trial.model, s.branch, view, past)
    return view, if_permitted(found, trial.user(s), s.branch, view)


@comparison(4, "views", "users")
def view_as_of(trial: Trial, s: Step):
    past = None if s.one_in(3, "present") else trial.past(s)
    view, found = view_of(trial, s, past)
    # A time stands for the last change before it, which may precede the start of the changes.
    need(not (past and past.form == "timestamp" and past.index < view.after))
    if result := select(trial, s, view.name, past, found):
        check_view(result, view, found)


@comparison(1, "views")
def view_with_search_path(trial: Trial, s: Step):
    (view, found), user = view_of(trial, s, None), trial.user(s)
    need(s.branch == MAIN)
    statements = ["SET search_path = s, public", f"SELECT * FROM {view.name}"]
    if result := trial.expect(
        allowed(found), lambda: trial.lake.in_session(MAIN, statements, user)
    ):
        trial.lake.in_session(MAIN, ["RESET search_path"], user)
        check_view(result, view, found)


@comparison(0.5, "users")
def listing(trial: Trial, s: Step):
    user = need(trial.model.users.get(s.user))
    found = sorted(it["name"] for it in trial.lake.get("/catalog/datasets", MAIN, user)["datasets"])
    views = {name: it for name, it in trial.model.views.items() if name == MATERIALIZED}
    listed = trial.model.listed(MAIN) | views
    readable = (name for name, it in listed.items() if user.can_read(it, MAIN))
    check_equal(f"tables listed for {user.name}", found, sorted(readable))


@comparison(0.3, "columns", "branches")
def annotations(trial: Trial, s: Step):
    compare_annotations(trial, trial.table(s))
    compare_limits(trial, trial.table(s))
