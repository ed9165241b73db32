"""Generated statements that change a table's rows or definition. Each keeps `id` unique."""

import differences
from expressions import Scope
from queries import Queries, columns_of
from tables import Column, Table
from tree import Node, commas, optional, sql


def delete(queries: Queries, table: Table, other: Table) -> Node:
    if queries.chance(0.05):
        return sql(None, "TRUNCATE {}", table.name)
    if queries.chance(0.3):
        condition = queries.condition(_joined(table, other), 1)
        template = "DELETE FROM {} USING {} AS s WHERE {}"
        return sql(None, template, table.name, other.name, condition)
    scope = Scope(columns_of(table, table.name), allows_subqueries=queries.chance(0.4))
    return sql(None, "DELETE FROM {} WHERE {}", table.name, queries.condition(scope, 2))


def update(queries: Queries, table: Table, other: Table, position: int) -> Node:
    columns = columns_of(table, table.name)
    where = queries.where(Scope(columns, allows_subqueries=queries.chance(0.3)), 0.85)
    form = queries.random.choice(["plain"] * 3 + ["key", "from", "merge", "conflict"])
    if form == "key":
        return sql(None, f"UPDATE {table.name} SET id = id + {100 * position}{{}}", where)
    if form == "from":
        scope = _joined(table, other)
        assigned, rest = _assignments(queries, table, scope), queries.condition(scope, 1)
        template = f"UPDATE {{0}} SET {{}} FROM {other.name} AS s WHERE s.id = {{0}}.id AND ({{}})"
        return sql(None, template.replace("{0}", table.name), assigned, rest)
    if form == "merge":
        return _merge(queries, table, other)
    if form == "conflict" and "PRIMARY KEY" in table.columns[0].constraint:
        return _upsert(queries, table)
    assignments = _assignments(queries, table, Scope(columns))
    return sql(None, "UPDATE {} SET {}{}", table.name, assignments, where)


def alter(queries: Queries, table: Table) -> Node:
    column, other = queries.random.sample(table.columns[1:], 2)
    scope = Scope(columns_of(table, table.name))
    value = queries.expressions.value(scope, "int", 1)
    action = queries.random.choice(
        [
            sql(None, "ADD CHECK ({})", queries.condition(scope, 1)),
            Node((f"ADD UNIQUE ({column.name})",)),
            Node((f"ADD UNIQUE ({column.name}, {other.name})",)),
            Node((f"ALTER COLUMN {column.name} SET NOT NULL",)),
            Node((f"ALTER COLUMN {column.name} DROP NOT NULL",)),
            sql(None, "ALTER COLUMN c1 TYPE INT USING {}", value),
        ]
    )
    return Node((f"ALTER TABLE {table.name} ", action))


def add_generated(queries: Queries, table: Table, position: int) -> Node:
    """No statement names the new column, but it is compared after each later change."""
    ordinary = [column for column in table.columns if not column.source]
    scope = Scope(tuple(Node((it.name,), it.type.kind) for it in ordinary))
    like = queries.random.choice([it for it in ordinary if _is_assignable(it)])
    head = f"ALTER TABLE {table.name} ADD COLUMN added{position} {like.type.name}"
    return sql(None, "{} GENERATED ALWAYS AS ({}) STORED", head, _assigned(queries, scope, like))


def _merge(queries: Queries, table: Table, other: Table) -> Node:
    both = _joined(table, other)
    names = ", ".join(column.name for column in table.columns)
    source = Scope(columns_of(other, "s"))
    values = [
        _assigned(queries, source, column) if _is_assignable(column) else Node(("0",))
        for column in table.columns[1:]
    ]
    clauses = (
        optional(" WHEN MATCHED AND ({}) THEN DELETE", queries.condition(both, 1)),
        optional(" WHEN MATCHED THEN UPDATE SET {}", _assignments(queries, table, both)),
        optional(f" WHEN NOT MATCHED THEN INSERT ({names}) VALUES (s.id, {{}})", commas(values)),
    )
    head = f"MERGE INTO {table.name} USING {other.name} AS s ON s.id = {table.name}.id"
    return Node((head, *clauses))


def _upsert(queries: Queries, table: Table) -> Node:
    names = ", ".join(column.name for column in table.columns[1:] if not column.source)
    head = f"INSERT INTO {table.name} (id, {names})"
    head += f" SELECT id + 1, {names} FROM {table.name} ON CONFLICT (id) "
    if queries.chance(0.3):
        return Node((head, "DO NOTHING"))
    scope = Scope(columns_of(table, table.name) + columns_of(table, "excluded"))
    assignments = _assignments(queries, table, scope)
    return Node((head, "DO UPDATE SET ", assignments, queries.where(scope, 0.5)))


def _joined(table: Table, other: Table) -> Scope:
    return Scope(columns_of(table, table.name) + columns_of(other, "s"))


def _is_assignable(column: Column) -> bool:
    return bool(column.source) or column.type.name != differences.PLAIN_NUMERIC


def _assignments(queries: Queries, table: Table, scope: Scope) -> Node:
    targets = [column for column in table.columns[1:] if _is_assignable(column)]
    chosen = queries.random.sample(targets, queries.random.choice([1, 1, 2]))
    return commas([optional("{} = {}", it.name, _assigned(queries, scope, it)) for it in chosen])


def _assigned(queries: Queries, scope: Scope, column: Column) -> Node:
    if column.source:
        return Node(("DEFAULT",))
    kind = column.type.kind
    if queries.chance(0.2):
        return queries.expressions.constant_beside(kind)
    sources = {
        "int": ["int", "int", "decimal"],
        "decimal": ["decimal", "decimal", "int"],
        "real": ["real", "double", "int", "decimal"],
        "double": ["double", "real", "int", "decimal"],
        "timestamp": ["timestamp", "timestamp", "date", "timestamptz"],
        "timestamptz": ["timestamptz", "timestamp", "date"],
    }
    return queries.expressions.value(scope, queries.random.choice(sources.get(kind, [kind])), 2)
