"""Statements that change a table's key, types, lengths, constraints and TTL, which all last."""

from dataclasses import replace

from lake import poll
from model import FIRST, MAIN, Column, Constraint, State, Table
from row_steps import statement
from steps import COLUMNS, TTL, Step, need, step
from trial import Trial

# The shorter one refuses the long texts of `value_of`.
LENGTHS = [9, 9, 200, None]


def some_column(state: State, s: Step):
    return state.first if s.flag else need(state.column(s.column))


def can_rewrite(table: Table) -> None:
    """A retention could make the statement conflict with an expiry."""
    need(not table.has_retention)


@statement(2, "keys", "erasure")
def change_key(_trial: Trial, table: Table, state: State, s: Step):
    """Adds, drops or replaces the key, or changes its enforcement."""
    can_rewrite(table)
    column = None if state.has_key and s.one_in(5, "drop") else some_column(state, s)
    is_enforced = s.one_in(2, "enforced")
    if column and column.id == state.key:
        is_enforced = not state.is_enforced
    actions = [f"DROP CONSTRAINT {state.name.rpartition('.')[2]}_pkey"] * state.has_key
    if column:
        actions.append(f"ADD PRIMARY KEY ({column.name}) {'NOT ' * (not is_enforced)}ENFORCED")
    return f"ALTER TABLE {state.name} {', '.join(actions)}", state.with_key(column, is_enforced)


@statement(1.5, "columns", "keys")
def convert_column(trial: Trial, table: Table, state: State, s: Step):
    """Changes a type to one that is not wider. The first column stays an integer."""
    can_rewrite(table)
    column = state.first if s.one_in(4, "first") else need(state.column(s.column))
    to = {"BIGINT": "INT", "TEXT": "INT", "INT": "TEXT"}.get(column.type)
    need(to == "INT" or (to and column.id != FIRST and not state.is_checked(column)))
    need(column.default is None and all(column.id not in it.indexed for it in trial.model.tables))
    text = f"ALTER TABLE {state.name} ALTER COLUMN {column.name} TYPE {to}"
    text += f" USING CAST(ltrim({column.name}, 'vV') AS INT)" * (column.type == "TEXT")

    def converted(value: int | str) -> int | str:
        return str(value) if to == "TEXT" else int(str(value).lstrip("vV"))

    rows = (
        row | {column.id: converted(row[column.id])} if column.id in row else row
        for row in state.rows
    )
    return text, state.with_column(replace(column, type=to, length=None)).with_rows(rows)


@statement(2.5, "limits")
def set_length(trial: Trial, table: Table, state: State, s: Step):
    can_rewrite(table)
    # The other dialect reads `VARCHAR(n)` as `TEXT`.
    need(trial.model.dialect == "postgresql")
    column = s.choose([it for it in state.columns if it.type == "TEXT" and not it.is_generated])
    length = s.choose([it for it in LENGTHS if it != column.length])
    need(not (length and len(column.default or "") > length))
    need(all(column.id not in it.indexed for it in trial.model.tables))
    text = f"ALTER TABLE {state.name} ALTER COLUMN {column.name} TYPE "
    text += f"VARCHAR({length})" if length else "TEXT"
    return text, state.with_column(replace(column, length=length))


@statement(0.7, "limits", "keys")
def set_or_drop_not_null(_trial: Trial, table: Table, state: State, s: Step):
    can_rewrite(table)
    column = some_column(state, s)
    action = f"{'DROP' if column.is_required else 'SET'} NOT NULL"
    after = state.with_column(replace(column, is_required=not column.is_required))
    return f"ALTER TABLE {state.name} ALTER COLUMN {column.name} {action}", after


@statement(1.5, "limits", "branches")
def add_constraint(trial: Trial, table: Table, state: State, s: Step):
    can_rewrite(table)
    column = s.choose(state.columns)
    is_unique = s.flag or column.type in ("TEXT", "DATE")
    new = Constraint(f"rule{trial.model.new_id()}", column.id, is_unique)
    rule = f"UNIQUE ({column.name})" if is_unique else f"CHECK ({column.name} % 100 <> 99)"
    text = f"ALTER TABLE {state.name} ADD CONSTRAINT {new.name} {rule}"
    return text, replace(state, constraints=state.constraints | {new})


@statement(1, "limits")
def drop_constraint(trial: Trial, table: Table, state: State, s: Step):
    old = s.choose(sorted(state.constraints & table.now.constraints, key=lambda it: it.name))
    query = f"SELECT conname FROM pg_constraint WHERE conrelid = '{table.name}'::regclass"
    names = trial.lake.in_session(table.branch, [query])[1]
    name = next((it for (it,) in names if it.endswith(old.name)), old.name)
    text = f"ALTER TABLE {state.name} DROP CONSTRAINT {name}"
    return text, replace(state, constraints=state.constraints - {old})


@statement(0.5, "limits")
def add_date_column(trial: Trial, _table: Table, state: State, s: Step):
    name = s.choose([it for it in COLUMNS if not state.column(it)])
    column = Column(trial.model.new_id(), name, "DATE")
    text = f"ALTER TABLE {state.name} ADD COLUMN {name} DATE"
    return text, state.with_columns([*state.columns, column])


@statement(1, "limits")
def set_or_reset_ttl(_trial: Trial, _table: Table, state: State, s: Step):
    if state.ttl:
        return f"ALTER TABLE {state.name} RESET TTL", replace(state, ttl=None)
    column = s.choose([it for it in state.columns if it.type == "DATE"])
    return f"ALTER TABLE {state.name} SET {TTL} ON {column.name}", replace(state, ttl=column.id)


def expired(state: State) -> set[str]:
    return {row[state.ttl] for row in state.rows if row.get(state.ttl, "9") < "2100"}


@step(1.5, "limits")
def run_ttl(trial: Trial, _s: Step):
    """The job is paused in all other steps. It deletes no row of a branch, or of a plain clone."""
    lake, tables = trial.lake, trial.model.listed(MAIN).values()
    tables = need([it for it in tables if expired(it.now)])

    def is_done(table: Table) -> bool:
        column = table.now.by_id(table.now.ttl).name
        return not lake.query(MAIN, f"SELECT 1 FROM {table.name} WHERE {column} < '2100-01-01'")[1]

    def is_idle() -> bool:
        states = []
        for node in lake.nodes:
            lake.node = node
            states += lake.query(MAIN, "SELECT state FROM system.jobs WHERE name = 'ttl'")[1]
        return ("running",) not in states

    trial.execute(MAIN, "ALTER SYSTEM RESUME JOB ttl")
    poll("the expired rows are deleted", lambda: all(map(is_done, tables)))
    trial.execute(MAIN, "ALTER SYSTEM PAUSE JOB ttl")
    poll("the job has ended", is_idle)
    for table in tables:
        table.write(table.now.without(expired(table.now), table.now.ttl))
    trial.affects_all = True
