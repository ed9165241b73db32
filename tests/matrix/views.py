"""Views over the column that a change is about, and the rows that each must show."""

from collections import Counter
from dataclasses import dataclass

import refusals
from cell import Cell, Past, check_bag, plain
from feed import check_changes
from model import User
from table import BIGINT, DATE, DOUBLE, INT, TEXT, Row, Table

# By type, the condition that hides a row. It hides none if the column is NULL, and hides other rows
# if it is evaluated for another type.
HIDES = {
    INT: ("{} / 10 = 2", lambda it: it // 10 == 2),
    BIGINT: ("{} / 10 = 2", lambda it: it // 10 == 2),
    DOUBLE: ("{} / 10 = 2.5", lambda it: it == 25),
    TEXT: ("{} LIKE '%25%'", lambda it: "25" in it),
    DATE: ("{} = DATE '2020-01-26'", lambda it: it == "2020-01-26"),
}
# `query` is not a simple view, and `projection` has no filter. `materialized` stores a `query`.
KINDS = ["query", "filter", "projection"]


@dataclass(frozen=True)
class View:
    name: str
    kind: str
    # The table when the view was created, and the ID of its column.
    table: Table
    subject: str

    @property
    def computes(self) -> bool:
        return self.kind != "projection"

    @property
    def noun(self) -> str:
        return "MATERIALIZED VIEW" if self.kind == "materialized" else "VIEW"

    def definition(self) -> str:
        column, is_distinct = self.table.get(self.subject), self.kind in ("query", "materialized")
        text = f"SELECT {'DISTINCT ' * is_distinct}seq, {column.name}, visits"
        text += f" FROM {self.table}"
        text += f" WHERE ({HIDES[column.type][0].format(column.name)}) IS NOT TRUE" * self.computes
        return text + " WITH REDACTION (visits NULL)" * (self.kind == "filter")

    def rows(self, table: Table) -> list[Row]:
        hides = HIDES[self.table.get(self.subject).type][1]
        return [
            row | ({"visits": None} if self.kind == "filter" else {})
            for row in table.rows
            if not (self.computes and row[self.subject] is not None and hides(row[self.subject]))
        ]

    @property
    def column_ids(self) -> list[str]:
        return ["seq", self.subject, "visits"]


def create_views(cell: Cell, table: Table, user: User | None, kinds=KINDS) -> list[View]:
    """Without the change's column, they use the one that has taken its name, or else `d`."""
    namesakes = (it.id for it in table.columns if it.name == cell.change.subject)
    subject = cell.change.subject if table.get(cell.change.subject) else next(namesakes, "d")
    views = [View(f"{cell.tag}_{kind}", kind, table, subject) for kind in kinds]
    for view in views:
        cell.sql(f"CREATE {view.noun} {view.name} AS {view.definition()}")
        cell.cleanup.append(f"DROP {view.noun} IF EXISTS {view.name}")
        if user:
            cell.sql(f"GRANT SELECT ON {view.name} TO {user.name}")
    return views


def alter_under(cell: Cell, table: Table, views: list[View]) -> Table:
    """Makes the change. Each view that must refuse it does so once, and is dropped."""
    after, rewrites = cell.change.apply(table), cell.change.rewrites_subject
    for view in list(views):
        old, new = table.get(view.subject), after.get(view.subject)
        # A materialized view follows new values of the same type, by a full refresh.
        follows = view.kind == "materialized" and new and new.type == old.type
        listed = refusals.of_change_under_view(old, new, rewrites, view.computes)
        if listed and not follows:
            cell.alter(table, listed=listed)
            cell.sql(f"DROP {view.noun} {view.name}")
            views.remove(view)
    return cell.alter(table)


def refusals_at(cell: Cell, view: View, now: Table, then: Table, by_name: bool) -> list:
    is_strict = view.computes or cell.change.rewrites_subject
    return refusals.of_view(now.get(view.subject), then.get(view.subject), is_strict, by_name)


def check_view(cell: Cell, view: View, now: Table, past: Past | None, user: User | None) -> None:
    then = past.table if past else now
    text = f"SELECT * FROM {view.name}" + (f" AS OF {past.index}" if past else "")
    if result := cell.attempt(refusals_at(cell, view, now, then, True), text, user=user):
        expected = Counter(tuple(row[it] for it in view.column_ids) for row in view.rows(then))
        check_bag(view.name, Counter(map(plain, result[1])), expected)


def check_feed(cell: Cell, view: View, now: Table, past: Past | None, user: User | None) -> None:
    """Reads the changes after a point that the change or its writes follow, or else all."""
    then = past.table if past else cell.early.table
    listed = refusals_at(cell, view, now, then, False)
    listed += refusals.of_changes(now, None if past else then)
    text = f"SELECT * FROM changes('{view.name}', {past.index if past else 0})"
    if result := cell.attempt(listed, text, user=user):
        columns = [view.table.get(it) for it in view.column_ids]
        changes = [plain(it) for it in result[1]]
        before = view.rows(then) if past else []
        check_changes((result[0], changes), columns, before, view.rows(now))
        # No change may show a row that the view hides at all times.
        states = then, cell.change.apply(cell.before.table), now
        visible = {row["seq"] for it in states for row in view.rows(it)}
        shown = {it[2] for it in changes} - {None}
        check_bag(f"hidden rows of {view.name}", Counter(shown - visible), Counter())
