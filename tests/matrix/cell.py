"""A cell of the matrix: one change and one feature, on a table of its own, and its model."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path

import refusals
from changes import TAKEN, Change
from lake import Lake, Mismatch, Refused
from model import MAIN, User
from refusals import Refusal
from table import POSITION, TEXT, Row, Table, base, literal, typed

# The numbers of rows. Those of `write` and of the probes follow.
FIRST_ROWS, UPDATED, DELETED, OUTLIER = range(1, 5), 2, 4, 5


@dataclass
class Batch:
    """What the cells that run together share."""

    lake: Lake
    directory: Path
    # How often each refusal occurred.
    refusals: Counter
    results: dict[str, object] = field(default_factory=dict)

    def once(self, name: str, action: Callable):
        """Runs an action for the first cell that asks, and gives its result to all."""
        if name not in self.results:
            self.results[name] = action()
        return self.results[name]


@dataclass(frozen=True)
class Past:
    index: int
    table: Table


class Cell:
    def __init__(self, batch: Batch, tag: str, change: Change, is_first: bool, is_sealed: bool):
        self.batch, self.lake, self.tag, self.change = batch, batch.lake, tag, change
        # Whether the change comes before the feature's first use.
        self.is_change_first, self.is_sealed = is_first, is_sealed
        self.last_row = OUTLIER
        self.schemas: list[str] = []
        # The statements that remove its views, tags, branches and consumers.
        self.cleanup: list[str] = []

    def sql(self, text: str, branch: str = MAIN, user: User | None = None):
        return self.lake.in_session(branch, [text], user)

    def expect(self, listed: list[Refusal], request: Callable):
        """Sends a request that must be refused for one of these reasons, or else succeed.

        Returns its result, or True if it has none; False if it was refused.
        """
        try:
            result = request()
        except Refused as refused:
            self.lake.log(f"-- refused: {refused}")
            matching = [it for it in listed if it.code == refused.code]
            if not matching:
                raise Mismatch("unlisted refusal", f"{refused}; listed: {listed}") from None
            self.batch.refusals.update(matching)
            return False
        if listed:
            raise Mismatch("wrongly accepted", f"{listed}: {result}")
        return result or True

    def attempt(self, listed: list[Refusal], text: str, branch: str = MAIN, user=None):
        return self.expect(listed, lambda: self.sql(text, branch, user))

    def mark(self, table: Table) -> Past:
        # `now()` bypasses the result cache, whose entries keep their index.
        body, headers = {"sql": "SELECT now()"}, self.lake.headers(MAIN, None)
        index = self.lake.send("POST", "/query/sql", body, headers)["index"]
        self.lake.log(f"-- index {index}")
        return Past(index, table)

    def seal(self, table: Table, branch: str = MAIN) -> None:
        self.lake.post(f"/catalog/datasets/by-name/{table}/seal", None, branch)

    def settle(self, table: Table, branch: str = MAIN) -> Table:
        if self.is_sealed:
            self.seal(table, branch)
        return table

    def create_schema(self, suffix: str = "") -> str:
        name = self.tag + suffix
        self.sql(f"CREATE SCHEMA {name}")
        self.schemas.append(name)
        return name

    def start(self) -> Table:
        """Creates the table, with a history of two points. `early` has the change's outlier."""
        table = self.change.setup(base(self.create_schema()))
        self.sql(table.create())
        rows, outlier = [table.row(it, self.tag) for it in FIRST_ROWS], self.outlier(table, OUTLIER)
        is_valid = not refusals.of_rows(table.with_rows(rows).plus(outlier))
        table = self.insert(table, *rows, outlier if is_valid else table.row(OUTLIER, self.tag))
        self.early = self.mark(self.settle(table))
        table = self.update(self.delete(table, OUTLIER), UPDATED)
        self.before = self.mark(self.settle(table))
        return table

    def outlier(self, table: Table, number: int) -> Row:
        return self.unusual(table, number, self.change.outlier)

    def unusual(self, table: Table, number: int, values: Row) -> Row:
        row = table.row(number, self.tag)
        for name, value in values.items():
            if column := table.get(name):
                row[name] = typed(value, column.type) if isinstance(value, int) else value
        return row

    def next_row(self) -> int:
        self.last_row += 1
        return self.last_row

    def insert(self, table: Table, *rows: Row, branch: str = MAIN) -> Table:
        """Returns the table unchanged if its definition does not admit the rows."""
        after = table
        for row in rows:
            after = after.plus(row)
        values = ", ".join(f"({', '.join(map(literal, row.values()))})" for row in rows)
        text = f"INSERT INTO {table} ({table.names(rows[0])}) VALUES {values}"
        return after if self.attempt(refusals.of_insert(after, branch), text, branch) else table

    def update(self, table: Table, number: int, branch: str = MAIN) -> Table:
        text = f"UPDATE {table} SET visits = visits + 1 WHERE seq = {number}"
        if not self.attempt(refusals.of_rewrite(table), text, branch):
            return table
        rows = (it | {"visits": it["visits"] + 1} for it in table.rows if it["seq"] == number)
        return table.with_rows([*table.without(number).rows, *rows])

    def delete(self, table: Table, number: int, branch: str = MAIN) -> Table:
        text = f"DELETE FROM {table} WHERE seq = {number}"
        is_deleted = self.attempt(refusals.of_rewrite(table), text, branch)
        return table.without(number) if is_deleted else table

    def append(self, table: Table, branch: str = MAIN) -> Table:
        return self.insert(table, table.row(self.next_row(), self.tag), branch=branch)

    def write(self, table: Table, branch: str = MAIN) -> Table:
        """Deletes, updates and inserts a row, in this order."""
        table = self.update(self.delete(table, DELETED, branch), UPDATED, branch)
        return self.settle(self.append(table, branch), branch)

    def alter(self, table: Table, branch: str = MAIN, listed: list[Refusal] | None = None) -> Table:
        """Makes the change. Returns the table unchanged if that is refused."""
        first, *others = self.change.statements(table)
        after = self.change.apply(table)
        if not self.attempt(listed or refusals.of_change(table, after, branch), first, branch):
            return table
        for text in others:
            self.sql(text, branch)
        return after

    def check_rows(self, table: Table, branch: str = MAIN, user: User | None = None) -> None:
        check_result(self.sql(f"SELECT * FROM {table}", branch, user), table)
        if table.has_positions:
            text = f"SELECT *, {POSITION} FROM {table}"
            check_result(self.sql(text, branch, user), table.stored)

    def check_past(self, table: Table, *points: Past) -> None:
        for past in points:
            check_result(self.sql(f"SELECT * FROM {table} AS OF {past.index}"), past.table)
            if past.table.has_positions:
                text = f"SELECT *, {POSITION} FROM {table} AS OF {past.index}"
                check_result(self.sql(text), past.table.stored)

    def check(self, table: Table) -> Table:
        """Compares a table's rows and definition, and tries rows that test each constraint."""
        self.check_rows(table)
        self.check_definition(table)
        probes = [{"id": TAKEN}]
        probes += [{it.column: -1 if it.kind == "CHECK" else TAKEN} for it in table.constraints]
        probes += [self.change.outlier] * (self.change.outlier not in [{}, *probes])
        before = table
        for values in probes:
            table = self.insert(table, self.unusual(table, self.next_row(), values))
        if table != before:
            self.check_rows(table)
        return table

    def check_definition(self, table: Table) -> None:
        own = f"'{table}'::regclass"
        _, columns = self.sql(
            "SELECT column_name, data_type, character_maximum_length, is_nullable, column_default,"
            f" generation_expression, is_identity, col_description({own}, ordinal_position),"
            f" obj_description({own}, 'pg_class') FROM information_schema.columns"
            f" WHERE table_schema = '{table.schema}' AND table_name = '{table.name}'"
        )
        # Only the table that owns the sequence lists an identity. A clone shows it as a default.
        columns = [
            (*it[:4], None, it[5], "YES", *it[7:]) if str(it[4]).startswith("nextval(") else it
            for it in columns
        ]
        expected = [
            (
                it.name,
                "character varying" if it.type == TEXT and it.length else it.type,
                it.length,
                "NO" if it.is_required else "YES",
                it.default and str(it.default),
                it.source and f"{table.get(it.source).name} + 1",
                "YES" if it.is_identity else "NO",
                it.comment,
                table.comment,
            )
            for it in table.columns
        ]
        differences = [it for it in zip(columns, expected, strict=False) if it[0] != it[1]]
        check_equal("columns", (len(columns), differences), (len(expected), []))

        query = f"SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = {own}"
        rules = [table.rule(it) for it in table.constraints if it.kind != "UNIQUE INDEX"]
        rules += [f"PRIMARY KEY ({table.names(table.key)})"] if table.key else []
        check_equal("constraints", sorted(it for (it,) in self.sql(query)[1]), sorted(rules))

        query = f"SELECT cluster_by, ttl_column FROM system.clustering WHERE dataset = '{table}'"
        layout = table.names(table.cluster_by) or None, table.ttl and table.get(table.ttl).name
        check_equal("clustering and TTL", self.sql(query)[1], [layout] * any(layout))

        query = f"SELECT last_position FROM system.stream_tables WHERE dataset = '{table}'"
        check_equal("last position", self.sql(query)[1], [(table.last_position,)] * table.is_stream)

    def clean_up(self) -> None:
        """Keeps the catalog small: a branch clones all tables, and `pg_catalog` lists them."""
        self.lake.close_sessions(self.tag)
        for text in self.cleanup:
            self.sql(text)
        for (name,) in self.sql(f"SELECT name FROM system.datasets WHERE name LIKE '{self.tag}%'")[
            1
        ]:
            self.sql(f"DROP TABLE {name} PURGE")
        self.sql(f"DROP SCHEMA IF EXISTS {', '.join(f'{it}, {it}_moved' for it in self.schemas)}")


def plain(row) -> tuple:
    return tuple(it.isoformat() if isinstance(it, date) else it for it in row)


def check_equal(kind: str, found, expected) -> None:
    if found != expected:
        raise Mismatch(kind, f"found {found}, expected {expected}")


def check_bag(kind: str, found: Counter, expected: Counter) -> None:
    if found != expected:
        extra, missing = (list(it.elements()) for it in (found - expected, expected - found))
        raise Mismatch(kind, f"extra rows {extra}, missing rows {missing}")


def check_result(result: tuple, table: Table) -> None:
    check_equal("column names", result[0], [it.name for it in table.columns])
    check_bag("rows", Counter(map(plain, result[1])), table.bag())
