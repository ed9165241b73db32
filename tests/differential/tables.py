"""Generated tables, and the statements that create and fill them."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import groupby
from random import Random

from values import INT, TYPES, Type, is_numeral, quoted

# PostgreSQL enforces every key, and has no keyword for it.
ENFORCED = " ENFORCED"
KEYS = ["PRIMARY KEY", "PRIMARY KEY", "PRIMARY KEY" + ENFORCED, "NOT NULL"]
# Generation expressions by the kind of their source, whose type they fit. None can fail, because
# the setup must succeed; `changes.add_generated` has arbitrary ones.
GENERATIONS = {
    "int": ["{} / 2", "coalesce({} % 7, 0)"],
    "decimal": ["- {}", "trunc({}, 0)"],
    "text": ["upper({})", "{} || 'x'"],
    "boolean": ["NOT {}"],
}
ANY_GENERATION = "CASE WHEN id % 3 <> 0 THEN {} END"


@dataclass(frozen=True)
class Column:
    name: str
    type: Type
    constraint: str = ""
    # For a generated column, the column that it uses besides `id`.
    source: str | None = None


@dataclass(frozen=True)
class Row:
    # The SQL literal of each column, by name.
    literals: dict[str, str]
    # Rows of a batch share an INSERT, and so a data file.
    batch: int
    # Inserted and then deleted, which leaves a tombstone.
    is_deleted: bool


@dataclass(frozen=True)
class Table:
    name: str
    columns: tuple[Column, ...]
    rows: tuple[Row, ...]

    def create(self) -> str:
        columns = (f"{c.name} {c.type.name} {c.constraint}".strip() for c in self.columns)
        return f"CREATE TABLE {self.name} ({', '.join(columns)})"

    def with_only(self, names: Iterable[str]) -> "Table":
        """Returns the table with these columns, and those that they are generated from."""
        kept = set(names)
        kept |= {column.source for column in self.columns if column.name in kept and column.source}
        return replace(self, columns=tuple(it for it in self.columns if it.name in kept))

    def writes(self) -> list[str]:
        writes = []
        for _, rows in groupby(self.rows, lambda row: row.batch):
            tuples = (", ".join(row.literals[c.name] for c in self.columns) for row in rows)
            writes.append(f"INSERT INTO {self.name} VALUES ({'), ('.join(tuples)})")
        if deleted := [row.literals["id"] for row in self.rows if row.is_deleted]:
            writes.append(f"DELETE FROM {self.name} WHERE id IN ({', '.join(deleted)})")
        return writes


def generate_tables(random: Random) -> tuple[Table, ...]:
    """Returns two or three tables that have every type between them."""
    count = random.choice([2, 3])
    shuffled = random.sample(TYPES, len(TYPES))
    return tuple(
        _table(random, f"t{index + 1}", [INT, *shuffled[index::count], *random.sample(TYPES, 2)])
        for index in range(count)
    )


def with_generated(random: Random, table: Table) -> Table:
    """Returns the table with a stored generated column anywhere after `id`."""
    source, columns = random.choice(table.columns), list(table.columns)
    template = random.choice([*GENERATIONS.get(source.type.kind, []), ANY_GENERATION])
    clause = f"GENERATED ALWAYS AS ({template.format(source.name)}) STORED"
    column = Column(f"c{len(columns)}", source.type, clause, source.name)
    columns.insert(random.randint(1, len(columns)), column)
    rows = (replace(row, literals=row.literals | {column.name: "DEFAULT"}) for row in table.rows)
    return Table(table.name, tuple(columns), tuple(rows))


def _table(random: Random, name: str, types: list[Type]) -> Table:
    columns = [Column("id", INT, random.choice(KEYS))]
    for index, type_ in enumerate(types, 1):
        constraint = "NOT NULL" if random.random() < 0.15 else ""
        columns.append(Column(f"c{index}", type_, constraint))
    count = random.choice([0, 1, 3, *range(5, 14), *range(5, 14)])
    keys = random.sample(range(1, count + 1), count)
    if random.random() < 0.5:
        keys.sort()
    cells = {column.name: _literals(random, column, count) for column in columns[1:]}
    cells["id"] = [str(key) for key in keys]
    rows, batch = [], 0
    for index in range(count):
        batch += random.random() < 0.45
        literals = {column: cell[index] for column, cell in cells.items()}
        rows.append(Row(literals, batch, is_deleted=random.random() < 0.08))
    return Table(name, tuple(columns), tuple(rows))


def _literals(random: Random, column: Column, count: int) -> list[str]:
    type_ = column.type
    null_share = 0 if column.constraint else random.choice([0, 0.2, 0.2, 0.3, 0.7])
    edge_share = random.choice([0, 0, 0.2, 0.5] if type_.kind in ("int", "decimal") else [0.1, 0.4])
    is_bare = type_.kind in ("int", "boolean") or (
        type_.kind in ("decimal", "real", "double") and random.random() < 0.5
    )

    def literal() -> str:
        if random.random() < null_share:
            return "NULL"
        value = type_.value(random, edge_share)
        if type_.kind == "text":
            return quoted(value)
        return value if is_bare and is_numeral(value) else f"{quoted(value)}::{type_.name}"

    return [literal() for _ in range(count)]
