"""Steps that create, rename, drop and restore tables, and those of views and tags."""

from dataclasses import replace

from model import FIRST, MAIN, Column, State, Table, View, is_converted
from resolution import Found, allowed, read_changes, read_table, state_of
from row_steps import new_rows, values
from steps import FIRST_COLUMNS, TTL, Step, need, step
from trial import Trial

KEY_CLAUSES = {
    "alluvium": {"plain": ", PRIMARY KEY ({})", "enforced": ", PRIMARY KEY ({}) ENFORCED"},
    "postgresql": {"plain": ", PRIMARY KEY ({}) NOT ENFORCED", "enforced": ", PRIMARY KEY ({})"},
}


def build(trial: Trial, s: Step, name: str) -> Table:
    """Creates a table with some rows."""
    key = s.choose([None, "plain", "plain", "enforced"])
    key_name, new_id = FIRST_COLUMNS[s.one_in(4, "key name")], trial.model.new_id
    columns = Column(FIRST, key_name, "INT"), Column(new_id(), "p", "INT")
    length = 200 if trial.model.dialect == "postgresql" else None
    state = State(name, (*columns, Column(new_id(), "q", "TEXT", length=length)))
    state = state.with_key(state.first if key else None, key == "enforced")
    if s.one_in(4, "generated"):
        source = s.choose(state.columns)
        column = Column(new_id(), "r", source.type, source=source.id)
        state = state.with_columns([*state.columns, column])
    elif s.one_in(5, "ttl"):
        column = Column(new_id(), "r", "DATE")
        state = replace(state.with_columns([*state.columns, column]), ttl=column.id)
    last = "".join(f", {state.definition(it)}" for it in state.generated)
    last += ", r DATE" * bool(state.ttl)
    has_lance = s.branch == MAIN and s.one_in(6, "lance")
    key_clause = KEY_CLAUSES[trial.model.dialect].get(key, "").format(key_name)
    text = f"CREATE TABLE {name} ({key_name} INT, p INT, q VARCHAR(200){last}{key_clause})"
    text += f" CLUSTER BY (p, {key_name})" * s.one_in(2, "clustered")
    text += f" {TTL} ON r" * bool(state.ttl)
    trial.execute(s.branch, text + trial.lake.with_clause(*["lance = 'on'"] * has_lance))
    rows = new_rows(state, s, sorted({1, *s.keys}))
    trial.execute(s.branch, f"INSERT INTO {name} VALUES {values(state, rows)}")
    table = trial.model.create(s.branch, state.with_rows(rows))
    table.has_lance = has_lance
    return table


def is_in_public(*names: str) -> bool:
    """A rename cannot move a table to another schema."""
    return all("." not in name for name in names)


def renames(*moves: tuple[str, str]) -> list[str]:
    return [f"ALTER TABLE {old} RENAME TO {new}" for old, new in moves]


@step(3)
def create(trial: Trial, s: Step):
    need(s.other not in trial.tables(s))
    build(trial, s, s.other)


def source_of(trial: Trial, s: Step) -> tuple[str, Found | None]:
    need(s.other not in trial.tables(s))
    past = trial.past(s) if s.flag else None
    need(past or trial.table(s))
    text = f"{s.table} AS OF {past.text}" if past else s.table
    return text, read_table(trial.model, s.branch, s.table, past)


def without_annotations(state: State, name: str) -> State:
    columns = tuple(Column(it.id, it.name, it.type, length=it.length) for it in state.columns)
    return State(name, columns, state.rows)


@step(1)
def create_as(trial: Trial, s: Step):
    source, found = source_of(trial, s)
    text = f"CREATE TABLE {s.other}{trial.lake.with_clause()} AS SELECT * FROM {source}"
    if trial.execute(s.branch, text, allowed(found)):
        trial.model.create(s.branch, without_annotations(found.state, s.other))


@step(2, "history", "erasure")
def clone(trial: Trial, s: Step):
    source, found = source_of(trial, s)
    if trial.execute(s.branch, f"CREATE TABLE {s.other} CLONE {source}", allowed(found)):
        state = replace(found.state, name=s.other, is_dropped=False, ttl=None)
        trial.model.clone(found.table, s.branch, state)


@step(0.5, "files")
def materialize(trial: Trial, s: Step):
    table = trial.table(s)
    trial.execute(s.branch, f"ALTER TABLE {table.name} MATERIALIZE", table.is_clone)


@step(2, "names", "feed", "erasure", "files", "views")
def rename(trial: Trial, s: Step):
    table = trial.table(s)
    need(is_in_public(s.table, s.other) and s.other not in trial.tables(s))
    trial.execute(s.branch, *renames((s.table, s.other)))
    table.change(name=s.other)


@step(1, "names", "feed", "files", "users", "views")
def exchange_names(trial: Trial, s: Step):
    one, other = trial.table(s), need(trial.tables(s).get(s.other))
    need(one is not other and is_in_public(s.table, s.other))
    need(not trial.model.stands_in(s.branch, s.other))
    trial.transact(s.branch, renames((s.table, "tmp"), (s.other, s.table), ("tmp", s.other)))
    one.change(name=s.other)
    other.change(name=s.table)


@step(1, "names", "feed", "erasure")
def rebuild(trial: Trial, s: Step):
    """What dbt does: a new table takes the name, and the old one is renamed or dropped."""
    old = trial.table(s)
    need(is_in_public(s.table))
    drops = s.flag and not (trial.model.views_of(old) or trial.model.followers(old))
    need(drops or (is_in_public(s.other) and s.other not in trial.tables(s)))
    new, backup = build(trial, s, "tmp"), f"old{s.number}" if drops else s.other
    trial.transact(s.branch, renames((s.table, backup), ("tmp", s.table)))
    old.change(name=backup)
    new.change(name=s.table)
    if drops:
        trial.execute(s.branch, f"DROP TABLE {backup}")
        trial.model.drop(old, s.number)


@step(2, "names", "users", "erasure")
def drop(trial: Trial, s: Step):
    table, purges = trial.table(s), s.one_in(4, "purge")
    views = trial.model.views_of(table)
    cascades = bool(views) and s.flag and s.branch == MAIN and not purges
    text = f"DROP TABLE {table.name}{' CASCADE' * cascades}{' PURGE' * purges}"
    if trial.execute(s.branch, text, (cascades or not views) and not trial.model.followers(table)):
        trial.model.drop(table, s.number, purges)
        for view in views if cascades else []:
            del trial.model.views[view.name]


@step(3, "names", "users", "erasure")
def undrop(trial: Trial, s: Step):
    name = s.choose([it.name for it in trial.model.stored() if not it.is_live])
    is_free = name not in trial.model.live(MAIN)
    need(is_free or s.one_in(4, "conflict"))
    if trial.execute(MAIN, f"UNDROP TABLE {name}", is_free):
        trial.model.dropped(name)[-1].change(is_dropped=False)


@step(2, "history", "names")
def restore_table(trial: Trial, s: Step):
    table, past = trial.table(s), trial.past(s)
    found = state_of(table, past)
    for old in found.state.columns if found else []:
        if (new := table.now.by_id(old.id)) and is_converted(old, new):
            found = None
    if found and not table.now.with_rows(found.state.rows).is_valid:
        found = None
    if trial.execute(s.branch, f"RESTORE TABLE {table.name} TO {past.text}", allowed(found)):
        table.write(table.now.with_rows(found.state.rows))


@step(2, "history", "names")
def create_tag(trial: Trial, s: Step):
    need(s.tag not in trial.model.tags)
    trial.execute(MAIN, f"CREATE TAG {s.tag}")
    query = f"SELECT * FROM system.tags WHERE name = '{s.tag}'"
    names, (row,) = trial.lake.query(MAIN, query)
    trial.model.tags[s.tag] = row[names.index("index")]


@step(0.5, "history")
def drop_tag(trial: Trial, s: Step):
    need(s.tag in trial.model.tags)
    trial.execute(MAIN, f"DROP TAG {s.tag}")
    del trial.model.tags[s.tag]


@step(2, "views", "users")
def create_view(trial: Trial, s: Step):
    model, kind = trial.model, s.choose(["simple", "query", "changes"])
    need(s.view not in model.views)
    table, after = need(model.live(MAIN).get(s.table)), trial.point(s).index
    columns = (table.now.first, need(table.now.column(s.column)))
    if kind == "changes":
        need(allowed(read_changes(model, MAIN, table.name, after)))
    owner = next((it for it in model.users.values() if it.role == "writer"), None)
    names = ", ".join(it.name for it in columns)
    query = {
        "simple": f"SELECT {names} FROM {table.name} WHERE {table.now.first.name} % 2 = 1",
        "query": f"SELECT DISTINCT {names} FROM {table.name}",
        "changes": f"SELECT _index, _change, {names} FROM changes('{table.name}', {after})",
    }[kind]
    trial.execute(MAIN, f"CREATE VIEW {s.view} AS {query}", user=owner)
    model.views[s.view] = View(model.new_id(), s.view, kind, table, columns, owner, after)


@step(0.5, "views")
def drop_view(trial: Trial, s: Step):
    need(s.view in trial.model.views)
    trial.execute(MAIN, f"DROP VIEW {s.view}")
    del trial.model.views[s.view]
