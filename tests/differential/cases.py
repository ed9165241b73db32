"""Test cases: tables and the statements to run on them, as a function of a seed."""

from dataclasses import dataclass
from random import Random

from changes import add_generated, alter, delete, update
from queries import Queries
from tables import Table, generate_tables, with_generated
from tree import Node, some_of, sql

STATEMENTS_PER_CASE = 50


@dataclass(frozen=True)
class Statement:
    tree: Node
    # The table that the statement changes.
    target: str | None = None

    def is_ordered(self) -> bool:
        return any(node.kind == "ordered" for node in self.tree.walk())


@dataclass(frozen=True)
class Case:
    seed: int
    tables: tuple[Table, ...]
    statements: tuple[Statement, ...]


def generate_case(seed: int, length: int = STATEMENTS_PER_CASE, has_generated: bool = True) -> Case:
    """Returns the case of a seed. A shorter one is a prefix of the whole."""
    random = Random(seed)
    tables, alterations = generate_tables(random), Random(-seed)
    generations = Random(f"{seed} generated")
    if has_generated:
        tables = tuple(
            with_generated(generations, it) if generations.random() < 0.5 else it for it in tables
        )
    statements = []
    for index in range(length):
        queries, table = Queries(random, tables), random.choice(tables)
        other = random.choice(tables)
        # Changes come late, so that most queries see full tables.
        progress = index / STATEMENTS_PER_CASE
        if progress >= 0.8 and random.random() < 0.4:
            statements.append(Statement(delete(queries, table, other), table.name))
        elif progress >= 0.5 and random.random() < 0.35:
            statements.append(Statement(update(queries, table, other, index), table.name))
        else:
            statements.append(Statement(queries.statement()))
        if progress >= 0.4 and alterations.random() < 0.1:
            statements[-1] = Statement(alter(Queries(alterations, tables), table), table.name)
        elif has_generated and progress >= 0.4 and generations.random() < 0.06:
            added = add_generated(Queries(generations, tables), table, index)
            statements[-1] = Statement(added, table.name)
    return Case(seed, tables, tuple(statements))


def scan(table: Table) -> Statement:
    """Returns a query of all rows, which checks what the INSERT statements stored."""
    columns = some_of([Node((column.name,)) for column in table.columns])
    return Statement(sql(None, "SELECT {} FROM {}", columns, table.name))
