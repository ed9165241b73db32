"""Test cases: tables and the statements to run on them, as a function of a seed."""

from dataclasses import dataclass
from random import Random

import differences
from expressions import Scope
from queries import Queries, columns_of
from tables import Column, Table, generate_tables
from tree import Node, commas, optional, some_of, sql

STATEMENTS_PER_CASE = 50


@dataclass(frozen=True)
class Statement:
    tree: Node
    # The table that an UPDATE or DELETE changes.
    target: str | None = None

    def is_ordered(self) -> bool:
        return any(node.kind == "ordered" for node in self.tree.walk())


@dataclass(frozen=True)
class Case:
    seed: int
    tables: tuple[Table, ...]
    statements: tuple[Statement, ...]


def generate_case(seed: int, length: int = STATEMENTS_PER_CASE) -> Case:
    """Returns the case of a seed. A shorter one is a prefix of the whole."""
    random = Random(seed)
    tables = generate_tables(random)
    statements = []
    for index in range(length):
        queries, table = Queries(random, tables), random.choice(tables)
        # Changes come late, so that most queries see full tables.
        progress = index / STATEMENTS_PER_CASE
        if progress >= 0.8 and random.random() < 0.4:
            statements.append(_delete(queries, table))
        elif progress >= 0.5 and random.random() < 0.2:
            statements.append(_update(queries, table))
        else:
            statements.append(Statement(queries.statement()))
    return Case(seed, tables, tuple(statements))


def scan(table: Table) -> Statement:
    """Returns a query of all rows, which checks what the INSERT statements stored."""
    columns = some_of([Node((column.name,)) for column in table.columns])
    return Statement(sql(None, "SELECT {} FROM {}", columns, table.name))


def _delete(queries: Queries, table: Table) -> Statement:
    # Alluvium has no subqueries in DELETE.
    condition = queries.condition(Scope(columns_of(table, table.name)), 2)
    return Statement(sql(None, "DELETE FROM {} WHERE {}", table.name, condition), table.name)


def _update(queries: Queries, table: Table) -> Statement:
    columns = columns_of(table, table.name)
    # Alluvium does not update the key, which is the first column.
    targets = [c for c in table.columns[1:] if c.type.name != differences.PLAIN_NUMERIC]
    assignments = [
        optional("{} = {}", column.name, _assigned(queries, Scope(columns), column))
        for column in queries.random.sample(targets, queries.random.choice([1, 1, 2]))
    ]
    where = queries.where(Scope(columns, allows_subqueries=queries.chance(0.3)), 0.85)
    tree = sql(None, "UPDATE {} SET {}{}", table.name, commas(assignments), where)
    return Statement(tree, table.name)


def _assigned(queries: Queries, scope: Scope, column: Column) -> Node:
    kind = column.type.kind
    if queries.chance(0.2):
        return queries.expressions.constant_beside(kind)
    sources = {
        "int": differences.ASSIGNED_TO_INTEGER,
        "decimal": ["decimal", "decimal", "int"],
        "real": ["real", "double", "int", "decimal"],
        "double": ["double", "real", "int", "decimal"],
        "timestamp": ["timestamp", "timestamp", "date", "timestamptz"],
        "timestamptz": ["timestamptz", "timestamp", "date"],
    }
    return queries.expressions.value(scope, queries.random.choice(sources.get(kind, [kind])), 2)
