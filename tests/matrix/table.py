"""The model of one table at one time: its definition and its rows, as plain values."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import date, timedelta

INT, BIGINT, DOUBLE, TEXT, DATE = "integer", "bigint", "double precision", "text", "date"
WIDENINGS = {(INT, BIGINT), (INT, DOUBLE)}
# The table that all foreign keys refer to.
REFERENCED = "referenced"
POSITION = "_position"
STREAM = "stream = 'on', first_version = 'any'"

# Values by column ID. A date is its ISO text.
Row = dict[str, object]


@dataclass(frozen=True)
class Column:
    # It stays when the column is renamed.
    id: str
    name: str
    type: str = INT
    length: int | None = None
    is_required: bool = False
    default: int | None = None
    comment: str | None = None
    # For a generated column, the ID of the column whose value it has, plus one.
    source: str | None = None
    is_identity: bool = False
    # Whether a `USING` has given it other values of the same type.
    is_computed: bool = False


def column(name: str, type: str = INT, **fields) -> Column:
    return Column(name, name, type, **fields)


@dataclass(frozen=True)
class Constraint:
    name: str
    # "UNIQUE", "UNIQUE INDEX", "CHECK" for `column > 0`, or "FOREIGN KEY".
    kind: str
    column: str


@dataclass(frozen=True)
class Table:
    schema: str
    name: str
    columns: tuple[Column, ...]
    key: tuple[str, ...]
    is_enforced: bool
    constraints: tuple[Constraint, ...] = ()
    comment: str | None = None
    cluster_by: tuple[str, ...] = ()
    ttl: str | None = None
    # In commit order.
    rows: tuple[Row, ...] = ()
    # A stream table lets each stream start at any version.
    is_stream: bool = False
    # Whether its rows have a `POSITION`, which is not among `columns`.
    has_positions: bool = False
    last_position: int = 0

    def __str__(self) -> str:
        return f"{self.schema}.{self.name}"

    def get(self, column_id: str) -> Column | None:
        return next((it for it in self.columns if it.id == column_id), None)

    def names(self, column_ids: Iterable[str]) -> str:
        return ", ".join(self.get(it).name for it in column_ids)

    def alter(self, column_id: str, **fields) -> "Table":
        columns = (replace(it, **fields) if it.id == column_id else it for it in self.columns)
        return replace(self, columns=tuple(columns))

    def convert(self, column_id: str, type: str, function) -> "Table":
        rows = (row | {column_id: function(row[column_id])} for row in self.rows)
        return self.alter(column_id, type=type).with_rows(rows)

    def add(self, new: Column) -> "Table":
        rows = (row | {new.id: new.default} for row in self.rows)
        return replace(self, columns=(*self.columns, new)).with_rows(rows)

    def drop(self, column_id: str) -> "Table":
        columns = tuple(it for it in self.columns if it.id != column_id)
        constraints = tuple(it for it in self.constraints if it.column != column_id)
        return replace(self, columns=columns, constraints=constraints).with_rows(self.rows)

    def with_key(self, *key: str, is_enforced: bool = True) -> "Table":
        table = replace(self, key=key, is_enforced=is_enforced and bool(key))
        for column_id in key:
            table = table.alter(column_id, is_required=True)
        return table

    def as_stream(self) -> "Table":
        """Its rows are appended again."""
        table = replace(self, is_stream=True, has_positions=True, cluster_by=self.key, rows=())
        for row in self.rows:
            table = table.plus(row)
        return table

    def copy(self, schema: str) -> "Table":
        return replace(self, schema=schema, ttl=None, is_stream=False)

    @property
    def stored(self) -> "Table":
        """The table as the change feed and the files show it: with `POSITION` as a column."""
        columns = self.columns + (column(POSITION, BIGINT),) * self.has_positions
        return replace(self, columns=columns, has_positions=False)

    def constrain(self, name: str, kind: str, column_id: str) -> "Table":
        return replace(self, constraints=(*self.constraints, Constraint(name, kind, column_id)))

    def unconstrain(self, name: str) -> "Table":
        return replace(self, constraints=tuple(it for it in self.constraints if it.name != name))

    def with_rows(self, rows: Iterable[Row]) -> "Table":
        """A column that a row lacks is NULL, and a generated one is computed."""

        def value(row: Row, it: Column):
            found = row.get(it.source or it.id)
            return found + 1 if it.source and found is not None else found

        rows = tuple({it.id: value(row, it) for it in self.stored.columns} for row in rows)
        return replace(self, rows=rows)

    def plus(self, row: Row) -> "Table":
        """A column that the row lacks gets its default."""
        table = replace(self, last_position=self.last_position + self.is_stream)
        position = {POSITION: table.last_position if self.is_stream else None}
        row = {it.id: it.default for it in self.columns} | row | position
        return table.with_rows([*self.rows, row])

    def without(self, number: int) -> "Table":
        return self.with_rows(row for row in self.rows if row["seq"] != number)

    def row(self, number: int, tag: str) -> Row:
        """Returns a row that satisfies the constraints. `seq` has its number, and never changes."""
        row = {}
        for it in self.columns:
            # The first rows have the same values in `id` and `code`, in opposite orders.
            value = 10 * (5 - number if it.id == "code" and number < 5 else number) + 5
            if it.default is None and not it.source and it.id != POSITION:
                row[it.id] = typed(value, it.type)
        return row | {"seq": number, "note": marker(tag, number)}

    def bag(self, column_ids: Iterable[str] | None = None) -> Counter:
        column_ids = column_ids or [it.id for it in self.columns]
        return Counter(tuple(row[it] for it in column_ids) for row in self.rows)

    def rule(self, constraint: Constraint) -> str:
        """Returns a constraint's SQL, as `pg_get_constraintdef` prints it."""
        name = self.get(constraint.column).name
        return {
            "UNIQUE": f"UNIQUE ({name})",
            "CHECK": f"CHECK (({name} > 0))",
            "FOREIGN KEY": f"FOREIGN KEY ({name}) REFERENCES {REFERENCED}(id)",
        }[constraint.kind]

    def create(self) -> str:
        parts = []
        for it in self.columns:
            text = f"{it.name} {f'varchar({it.length})' if it.length else it.type}"
            text += " NOT NULL" * it.is_required + f" DEFAULT {it.default}" * bool(it.default)
            parts.append(text + f" GENERATED ALWAYS AS ({it.source} + 1) STORED" * bool(it.source))
        if self.key:
            parts.append(f"PRIMARY KEY ({self.names(self.key)}) {'NOT ' * (not self.is_enforced)}")
            parts[-1] += "ENFORCED"
        parts += [f"CONSTRAINT {it.name} {self.rule(it)}" for it in self.constraints]
        ttl = f" TTL INTERVAL '100 years' ON {self.ttl}" * bool(self.ttl)
        settings = "seal_after = 'off'" + f", {STREAM}" * self.is_stream
        return f"CREATE TABLE {self} ({', '.join(parts)}){ttl} WITH ({settings})"


def marker(tag: str, number: int) -> str:
    """Returns a text that only one row of one cell has."""
    return f"canary-{tag}-{10 * number + 5}."


def typed(value: int, type: str):
    if type == DATE:
        return (date(2020, 1, 1) + timedelta(value)).isoformat()
    return {TEXT: str, DOUBLE: float}.get(type, int)(value)


def literal(value) -> str:
    return "NULL" if value is None else repr(value)


def base(schema: str) -> Table:
    """Returns the table that a cell starts from, without rows."""
    columns = (
        column("id", is_required=True),
        column("seq"),
        column("code", is_required=True),
        column("n"),
        column("level", TEXT),
        column("note", TEXT, length=40),
        column("day", DATE),
        column("u"),
        column("c"),
        column("d", default=7),
        column("visits"),
    )
    return Table(schema, "t", columns, ("id",), True)
