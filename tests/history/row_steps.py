"""Steps that change the rows or the definition of a table, alone or in a transaction.

A statement is a function from a table's state to its SQL and the state after it.
"""

import json
from collections.abc import Iterable
from dataclasses import replace
from datetime import date, timedelta
from functools import wraps
from random import Random

from model import FIRST, Column, Row, State, Table
from steps import COLUMNS, FIRST_COLUMNS, KEYS, Inapplicable, Step, need, step
from trial import Trial

STATEMENTS = []


def statement(weight: float, *topics: str):
    """Registers a statement as a kind of step, and as a possible part of a transaction."""

    def register(function):
        @wraps(function)
        def run(trial: Trial, s: Step):
            table = trial.table(s)
            text, state = function(trial, table, table.now, s)
            if trial.execute(s.branch, text, is_allowed(trial, table, table.now, state)):
                table.write(state)

        STATEMENTS.append(function)
        step(weight, *topics)(run)
        return function

    return register


def is_allowed(trial: Trial, table: Table, before: State, after: State) -> bool | None:
    if breaks_generated(before, after) or trial.model.breaks_view(table, before, after):
        return False
    is_redefined = replace(before, rows=()) != replace(after, rows=())
    if after.is_valid and is_redefined and trial.model.lacks_view_column(table, after):
        return None
    return after.is_valid


def breaks_generated(before: State, after: State) -> bool:
    """Returns whether a generated column gets a default, loses its source, or either is retyped."""
    old, new = ({it.id: it.type for it in state.columns} for state in (before, after))
    return any(
        it.default or old[it.id] != it.type or old[it.source] != new.get(it.source)
        for it in after.generated
        if it.id in old
    )


def literal(value: int | str | None) -> str:
    return "NULL" if value is None else repr(value)


def assigned(column: Column, text: str) -> str:
    return "DEFAULT" if column.is_generated else text


def value_of(column: Column, number: int) -> int | str | None:
    if number % 7 == 0:
        return None
    if column.type == "DATE":
        # A TTL deletes the odd ones.
        return (date(1971 if number % 2 else 2200, 1, 1) + timedelta(number % 15_000)).isoformat()
    # One text in five is too long for the shorter length.
    return f"v{number:0{12 if number % 5 == 0 else 1}}" if column.type == "TEXT" else number


def new_rows(state: State, s: Step, keys: Iterable[int]) -> list[Row]:
    """Each value tells the step that wrote it."""
    return [
        {it.id: value_of(it, s.number * 100 + row * 10 + n) for n, it in enumerate(state.columns)}
        | {FIRST: key}
        for row, key in enumerate(keys)
    ]


def values(state: State, rows: list[Row]) -> str:
    lists = (", ".join(assigned(it, literal(row[it.id])) for it in state.columns) for row in rows)
    return ", ".join(f"({it})" for it in lists)


def default_row(state: State, key: int) -> Row:
    return {it.id: it.default for it in state.columns} | {FIRST: key}


def condition(state: State, s: Step) -> tuple[str, list[int]]:
    """Returns a scan or a key lookup, and the keys that it matches."""
    if s.flag:
        remainder = s.keys[0] % 3
        return f"{state.first.name} % 3 = {remainder}", [it for it in KEYS if it % 3 == remainder]
    return f"{state.first.name} IN ({', '.join(map(str, s.keys))})", s.keys


@statement(8)
def insert(_trial: Trial, _table: Table, state: State, s: Step):
    rows = new_rows(state, s, s.keys)
    text = f"INSERT INTO {state.name} VALUES {values(state, rows)}"
    return text, state.with_rows([*state.rows, *rows])


@statement(1, "columns")
def insert_defaults(_trial: Trial, _table: Table, state: State, s: Step):
    text = f"INSERT INTO {state.name} ({state.first.name}) VALUES ({s.keys[0]})"
    return text, state.with_rows([*state.rows, default_row(state, s.keys[0])])


@statement(3)
def upsert(_trial: Trial, _table: Table, state: State, s: Step):
    others = need(state.key == FIRST and [it for it in state.columns[1:] if not it.is_generated])
    rows = new_rows(state, s, sorted(set(s.keys)))
    updates = ", ".join(f"{it.name} = EXCLUDED.{it.name}" for it in others)
    text = f"INSERT INTO {state.name} VALUES {values(state, rows)}"
    text += f" ON CONFLICT ({state.first.name}) DO UPDATE SET {updates}"
    return text, state.with_rows([*state.without(s.keys).rows, *rows])


@statement(4)
def update(_trial: Trial, _table: Table, state: State, s: Step):
    (where, keys), column = condition(state, s), s.choose(state.columns[1:])
    value = value_of(column, s.number * 100 + 99)
    rows = (row | {column.id: value} if row[FIRST] in keys else row for row in state.rows)
    text = f"UPDATE {state.name} SET {column.name} = {assigned(column, literal(value))}"
    return f"{text} WHERE {where}", state.with_rows(rows)


@statement(3)
def delete(_trial: Trial, _table: Table, state: State, s: Step):
    where, keys = condition(state, s)
    return f"DELETE FROM {state.name} WHERE {where}", state.without(keys)


@statement(1)
def delete_in_with(trial: Trial, table: Table, state: State, s: Step):
    text, after = delete(trial, table, state, s)
    return f"WITH gone AS ({text} RETURNING *) SELECT count(*) FROM gone", after


@statement(1)
def merge_into(_trial: Trial, _table: Table, state: State, s: Step):
    keys, key = sorted(set(s.keys)), state.first.name
    absent = [it for it in keys if all(row[FIRST] != it for row in state.rows)]
    text = f"MERGE INTO {state.name} AS t USING (VALUES {', '.join(f'({it})' for it in keys)})"
    text += f" AS n (k) ON t.{key} = n.k WHEN MATCHED THEN DELETE"
    text += f" WHEN NOT MATCHED THEN INSERT ({key}) VALUES (n.k)"
    rows = [*state.without(keys).rows, *(default_row(state, it) for it in absent)]
    return text, state.with_rows(rows)


@statement(0.5)
def truncate(_trial: Trial, _table: Table, state: State, _s: Step):
    return f"TRUNCATE {state.name}", state.with_rows([])


@statement(1.5, "columns")
def add_column(trial: Trial, _table: Table, state: State, s: Step):
    need(not state.column(s.column))
    column = Column(trial.model.new_id(), s.column, s.choose(["INT", "TEXT"]))
    text = f"ALTER TABLE {state.name} ADD COLUMN {column.name} {column.type}"
    if s.flag:
        column = replace(column, default=value_of(column, s.number * 7 + 1))
        text += f" DEFAULT {literal(column.default)}"
    rows = [row | {column.id: column.default} for row in state.rows]
    return text, state.with_columns([*state.columns, column]).with_rows(rows)


@statement(1.5, "columns")
def add_generated(trial: Trial, _table: Table, state: State, s: Step):
    name = s.choose([it for it in COLUMNS if not state.column(it)])
    source = s.choose([it for it in state.columns if not it.is_generated and it.type != "DATE"])
    column = Column(trial.model.new_id(), name, source.type, source=source.id)
    text = f"ALTER TABLE {state.name} ADD COLUMN {state.definition(column)}"
    return text, state.with_columns([*state.columns, column])


@step(0.5, "columns")
def assign_generated(trial: Trial, s: Step):
    state = trial.table(s).now
    column = s.choose(state.generated)
    names, value = f"{state.first.name}, {column.name}", literal(value_of(column, 1))
    inserts = f"INSERT INTO {state.name} ({names}) VALUES ({s.keys[0]}, {value})"
    updates = f"UPDATE {state.name} SET {column.name} = {value}"
    trial.execute(s.branch, inserts if s.flag else updates, allowed=False)


@statement(1, "columns")
def drop_column(_trial: Trial, _table: Table, state: State, s: Step):
    column = need(state.column(s.column))
    text = f"ALTER TABLE {state.name} DROP COLUMN {column.name}"
    return text, state.with_columns(it for it in state.columns if it != column)


@statement(1, "columns", "views")
def rename_column(_trial: Trial, _table: Table, state: State, s: Step):
    is_first = s.one_in(5, "key")
    column = state.first if is_first else need(state.column(s.column))
    name = s.choose([it for it in (FIRST_COLUMNS if is_first else COLUMNS) if not state.column(it)])
    text = f"ALTER TABLE {state.name} RENAME COLUMN {column.name} TO {name}"
    return text, state.with_column(replace(column, name=name))


@statement(0.5, "columns")
def widen_column(_trial: Trial, _table: Table, state: State, s: Step):
    column = s.choose([it for it in state.columns if it.type == "INT"])
    text = f"ALTER TABLE {state.name} ALTER COLUMN {column.name} TYPE BIGINT"
    return text, state.with_column(replace(column, type="BIGINT"))


@statement(0.7, "columns", "branches")
def set_default(_trial: Trial, _table: Table, state: State, s: Step):
    column = need(state.column(s.column))
    default = None if column.default and s.flag else value_of(column, s.number * 7 + 1)
    need(column.type != "DATE" and not (column.length and len(default or "") > column.length))
    action = "DROP DEFAULT" if default is None else f"SET DEFAULT {literal(default)}"
    text = f"ALTER TABLE {state.name} ALTER COLUMN {column.name} {action}"
    return text, state.with_column(replace(column, default=default))


@statement(0.7, "columns", "branches")
def comment(_trial: Trial, _table: Table, state: State, s: Step):
    text = None if s.one_in(5, "remove") else f"note {s.number}"
    if s.flag:
        return f"COMMENT ON TABLE {state.name} IS {literal(text)}", replace(state, comment=text)
    column = need(state.column(s.column))
    after = state.with_column(replace(column, comment=text))
    return f"COMMENT ON COLUMN {state.name}.{column.name} IS {literal(text)}", after


@step(3)
def transaction(trial: Trial, s: Step):
    random, tables = Random(s.pick), [trial.table(s), trial.tables(s).get(s.other)]
    states, texts = {it: it.now for it in tables if it}, []
    for _ in range(4):
        table = random.choice(list(states))
        keys, column = random.sample(KEYS, 2), random.choice(COLUMNS)
        part = replace(s, keys=keys, column=column, pick=random.randrange(10**6))
        function = random.choice([*STATEMENTS, insert, insert, update, delete])
        try:
            text, state = function(trial, table, states[table], part)
            need(is_allowed(trial, table, states[table], state))
        except Inapplicable:
            continue
        states[table] = state
        texts.append(text)
    commits = not s.one_in(5, "rollback")
    trial.transact(s.branch, need(texts), "COMMIT" if commits else "ROLLBACK")
    for table, state in states.items() if commits else []:
        table.write(state)


@step(1)
def load(trial: Trial, s: Step):
    table = trial.table(s)
    mode = s.choose(["append", "replace"] + ["upsert"] * (table.now.key == FIRST))
    rows = new_rows(table.now, s, sorted(set(s.keys)) if mode == "upsert" else s.keys)
    kept = {"append": table.now.rows, "replace": [], "upsert": table.now.without(s.keys).rows}
    state, path = table.now.with_rows([*kept[mode], *rows]), trial.directory / "rows.jsonl"
    lines = (json.dumps({it.name: row[it.id] for it in state.columns}) + "\n" for row in rows)
    path.write_text("".join(lines))
    words = ["load", table.name, path, "--mode", mode, "--branch", s.branch]
    words += ["--connect", trial.lake.node.url]
    if trial.expect(is_allowed(trial, table, table.now, state), lambda: trial.lake.command(*words)):
        table.write(state)
