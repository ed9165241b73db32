"""Every refusal that the matrix accepts, and the rules for when each must occur.

The rules compare definitions and rows. They name no change, so that they hold for a new one too.
"""

from dataclasses import dataclass
from itertools import pairwise

from model import MAIN
from table import INT, WIDENINGS, Column, Table

ALL: list["Refusal"] = []


@dataclass(frozen=True, repr=False)
class Refusal:
    # A SQLSTATE or, for an HTTP request, the kind of the error.
    code: str
    reason: str

    def __post_init__(self):
        ALL.append(self)

    def __repr__(self) -> str:
        return f"{self.code} {self.reason}"


DUPLICATE = Refusal("23505", "rows repeat an enforced key or a unique value")
VIOLATED_CHECK = Refusal("23514", "a row violates a CHECK")
NULL = Refusal("23502", "a row violates a NOT NULL")
TOO_LONG = Refusal("22001", "a text exceeds the length of its column")
OUT_OF_RANGE = Refusal("22023", "a number exceeds the type of its column")

WRONG_VERSION = Refusal("23505", "an event does not follow the head of its stream")
IMMUTABLE = Refusal("42809", "an update, a delete or RESTORE TABLE in a stream table")
FROZEN = Refusal("42809", "an insert into a stream table on a branch")
STREAM_ON_BRANCH = Refusal("0A000", "setting `stream` on a branch")

CONSUMER_MOVED = Refusal("40001", "advancing a consumer from a position that it has left")
FOLLOWED = Refusal("2BP01", "dropping a table that a consumer follows")
HELD = Refusal("INVALID_ARGUMENT", "an expiry of history that a consumer holds")

RESTORE_ACROSS_CONVERSION = Refusal("0A000", "RESTORE TABLE across a conversion of a type")
CHANGES_ACROSS_REWRITE = Refusal("0A000", "changes() across a new key, type or NOT NULL")

USED_BY_VIEW = Refusal("42P07", "dropping or converting a column that a view uses")
WIDENED_UNDER_VIEW = Refusal("42P07", "widening a column that a view computes with")
VIEW_OF_OTHER_COLUMN = Refusal("55000", "a view where its column is missing, or has another type")
VIEW_OF_OTHER_NAME = Refusal("55000", "a view AS OF a point where its column has another name")
HIDDEN = Refusal("42501", "a table on which the user has no role")

MERGE_OF_RESHAPED = Refusal("42P07", "a merge across a new key, a conversion or a NOT NULL")
MERGE_OF_SHORTER = Refusal("42P07", "a merge of a shorter length")
MERGE_OF_DROPPED = Refusal("42P07", "a merge of values in a column that the other side dropped")
MERGE_OF_CONSTRAINT = Refusal("42P07", "a merge of a new constraint into a table with new writes")
MERGE_INTO_STREAM = Refusal("42P07", "a merge of rows into a table that became a stream table")
MERGE_OF_VIOLATION = Refusal("42P07", "a merge whose rows violate the merged definition")

ERASURE_WITHOUT_KEY = Refusal("INVALID_ARGUMENT", "an erasure in a table without a key")
ERASURE_IN_KEYLESS_CLONE = Refusal("INVALID_ARGUMENT", "an erasure of a row of a keyless clone")


def those(*rules: tuple[Refusal, object]) -> list[Refusal]:
    return [refusal for refusal, applies in rules if applies]


def of_rows(table: Table) -> list[Refusal]:
    """For a write that would leave the table with these rows."""

    def values(column_id: str) -> list:
        return [row[column_id] for row in table.rows if row[column_id] is not None]

    def constrained(kind: str) -> list[list]:
        return [values(it.column) for it in table.constraints if it.kind.startswith(kind)]

    cells = [(it, row[it.id]) for it in table.columns for row in table.rows]
    return those(
        (DUPLICATE, table.is_enforced and len(table.bag(table.key)) < len(table.rows)),
        (DUPLICATE, any(len(set(it)) < len(it) for it in constrained("UNIQUE"))),
        (VIOLATED_CHECK, any(value <= 0 for it in constrained("CHECK") for value in it)),
        (NULL, any(it.is_required and value is None for it, value in cells)),
        (TOO_LONG, any(it.length and len(value or "") > it.length for it, value in cells)),
        (OUT_OF_RANGE, any(it.type == INT and (value or 0) >= 2**31 for it, value in cells)),
        (WRONG_VERSION, table.is_stream and has_gap(table)),
    )


def has_gap(table: Table) -> bool:
    streams: dict[tuple, list[int]] = {}
    for row in table.rows:
        *stream, version = (row[it] for it in table.key)
        streams.setdefault(tuple(stream), []).append(version)
    return any(a + 1 != b for versions in streams.values() for a, b in pairwise(versions))


def of_insert(after: Table, branch: str) -> list[Refusal]:
    return those((FROZEN, after.is_stream and branch != MAIN)) or of_rows(after)


def of_rewrite(table: Table) -> list[Refusal]:
    """For a write that changes or removes rows."""
    return those((IMMUTABLE, table.is_stream))


def of_change(before: Table, after: Table, branch: str) -> list[Refusal]:
    return those((STREAM_ON_BRANCH, before.is_stream != after.is_stream and branch != MAIN))


def common(old: Table, new: Table) -> list[tuple[Column, Column]]:
    return [(old.get(it.id), it) for it in new.columns if old.get(it.id)]


def is_converted(old: Column, new: Column) -> bool:
    return old.type != new.type and (old.type, new.type) not in WIDENINGS


def can_read(new: Table, old: Table) -> bool:
    """Returns whether all rows that the old columns and key admit also fit the new ones."""
    was_required = {it.id for it in old.columns if it.is_required}
    return (
        old.key == new.key
        and not any(is_converted(*it) for it in common(old, new))
        and all(it.id in was_required for it in new.columns if it.is_required)
    )


def of_restore(now: Table, past: Table) -> list[Refusal]:
    if any(is_converted(*it) for it in common(past, now)):
        return [RESTORE_ACROSS_CONVERSION]
    return of_rewrite(now) or of_rows(now.with_rows(past.rows))


def of_changes(now: Table, written: Table | None) -> list[Refusal]:
    """`written` is the earliest definition under which the range has a change of rows."""
    return those((CHANGES_ACROSS_REWRITE, written and not can_read(now, written)))


def of_change_under_view(old: Column, new: Column | None, rewrites: bool, computes: bool):
    """`rewrites` is whether the change rewrites the values of the column."""
    return those(
        (USED_BY_VIEW, new is None or rewrites),
        (WIDENED_UNDER_VIEW, new and new.type != old.type and computes),
    )


def of_view(now: Column, then: Column | None, is_strict: bool, by_name: bool) -> list[Refusal]:
    """For a read of a view where its column was `then`. Unless strict, a widening is tolerated."""
    is_other = not then or is_converted(then, now) or (then.type != now.type and is_strict)
    is_other = is_other or then.is_computed != now.is_computed
    return those(
        (VIEW_OF_OTHER_COLUMN, is_other),
        (VIEW_OF_OTHER_NAME, then and by_name and then.name != now.name),
    )


def of_merge(base: Table, merged: Table, is_from_branch: bool, has_new_rows: bool):
    """One side has changed the definition of `base`. `has_new_rows` is about the other side."""
    pairs = common(base, merged)
    is_reshaped = not can_read(merged, base) or any(
        a.is_required != b.is_required for a, b in pairs
    )
    added = set(merged.constraints) - set(base.constraints)
    is_limited = any(it.kind != "FOREIGN KEY" for it in added)
    is_limited |= any(it.source and not base.get(it.id) for it in merged.columns)
    return those(
        (MERGE_OF_RESHAPED, is_reshaped and (is_from_branch or has_new_rows)),
        (
            MERGE_OF_SHORTER,
            is_from_branch and any(b.length and b.length < a.length for a, b in pairs),
        ),
        (MERGE_OF_DROPPED, has_new_rows and len(pairs) < len(base.columns)),
        (MERGE_OF_CONSTRAINT, is_from_branch and has_new_rows and is_limited),
        (MERGE_INTO_STREAM, has_new_rows and merged.is_stream and not base.is_stream),
    ) or those((MERGE_OF_VIOLATION, of_rows(merged)))


def of_erasure(table: Table, clone: Table | None) -> list[Refusal]:
    return those(
        (ERASURE_WITHOUT_KEY, not table.key),
        (ERASURE_IN_KEYLESS_CLONE, table.key and clone and not clone.key),
    )
