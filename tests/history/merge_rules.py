"""What a merge does to main, as docs/reference/branches.md specifies it."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from model import MAIN, Branch, Column, Model, Row, State, Table, bag, project


class Conflict(Exception):
    pass


@dataclass
class Merge:
    # Tables of main, with their new states.
    changed: dict[Table, State] = field(default_factory=dict)
    dropped: list[Table] = field(default_factory=list)
    # Tables of the branch.
    created: list[Table] = field(default_factory=list)
    # The guide also allows a conflict.
    may_conflict: bool = False


def three_way(what: str, base, ours, theirs):
    """`ours` is the branch's value, and `theirs` that of main."""
    if ours in (base, theirs):
        return theirs
    if theirs == base:
        return ours
    raise Conflict(f"both sides changed {what}")


def plan_merge(model: Model, branch: str) -> Merge:
    merge = Merge()
    for table in model.tables:
        if table.branch == branch and table.origin:
            plan_pair(model, table, table.origin, merge)
        elif table.branch == branch and table.is_live:
            merge.created.append(table)
    kept = (it for it in model.live(MAIN).values() if it not in merge.dropped)
    names = [merge.changed.get(it, it.now).name for it in kept] + [it.name for it in merge.created]
    if len(set(names)) < len(names):
        raise Conflict("two tables would have one name")
    check_schemas(model, model.branches[branch])
    return merge


def check_schemas(model: Model, branch: Branch) -> None:
    for name in branch.schemas_at_start:
        is_replaced = branch.schemas[name] and name in branch.created
        if name not in model.schemas(MAIN):
            if is_replaced:
                raise Conflict(f"the schema {name} was replaced on the branch, and dropped on main")
        elif (is_replaced or not branch.schemas[name]) and name in branch.created_on_main:
            raise Conflict(f"the schema {name} was dropped on the branch, and replaced on main")


def plan_pair(model: Model, ours: Table, theirs: Table, merge: Merge) -> None:
    base = ours.history[0][1]
    is_erased = any(ours.id in it.tables for it in model.erasures)
    if not ours.is_live:
        if not theirs.is_live:
            return
        has_new_policy = theirs.has_retention != ours.has_retention
        if not is_same(theirs.now, base) or has_new_policy or model.views_of(theirs):
            raise Conflict(f"{theirs.name} was dropped on the branch, and changed on main")
        if model.followers(theirs):
            raise Conflict(f"{theirs.name} was dropped on the branch, and has a consumer")
        # Writes that had no effect, or were undone.
        merge.may_conflict |= theirs.writes != ours.writes_of_origin
        merge.dropped.append(theirs)
    elif not is_same(ours.now, base):
        if not theirs.is_live:
            raise Conflict(f"{ours.name} was changed on the branch, and dropped on main")
        if is_reshaped(base, ours.now) or is_reshaped(base, theirs.now):
            raise Conflict(f"the key, a type or a NOT NULL of {ours.name} was changed")
        merge.changed[theirs] = merge_states(base, ours.now, theirs.now)
        new = {it.name for it in ours.now.generated if not by_id(base, it)}
        new -= {it.name for it in theirs.now.generated if not by_id(base, it)}
        if new or ours.now.constraints - base.constraints:
            if bag(theirs.now.rows, base.columns) != bag(base.rows, base.columns):
                raise Conflict(f"{ours.name} got a constraint, and was written to on main")
            merge.may_conflict |= theirs.writes != ours.writes_of_origin or is_erased
        if model.breaks_view(theirs, theirs.now, merge.changed[theirs], is_merge=True):
            raise Conflict(f"a view uses a changed column of {theirs.name}")
    elif theirs.is_live and is_reshaped(base, theirs.now):
        # The rows cannot be compared, so a write without an effect counts too.
        merge.may_conflict |= bool(ours.writes) or is_erased


def is_reshaped(base: State, side: State) -> bool:
    is_relaxed = (it.is_required and not (by_id(side, it) or it).is_required for it in base.columns)
    return not side.can_read(base) or any(is_relaxed)


def is_same(one: State, other: State) -> bool:
    has_same_rows = bag(one.rows, one.columns) == bag(other.rows, one.columns)
    return has_same_rows and replace(one, rows=()) == replace(other, rows=())


def merge_states(base: State, ours: State, theirs: State) -> State:
    name = three_way("the name", base.name, ours.name, theirs.name)
    comment = three_way("the comment", base.comment, ours.comment, theirs.comment)
    if shape(base) not in (shape(ours), shape(theirs)):
        ours = pair_added_columns(base, ours, theirs)
    columns = ours.columns if shape(theirs) == shape(base) else theirs.columns
    columns = tuple(merge_annotations(it, base, ours, theirs) for it in columns)
    for column in base.columns:
        for side in (ours, theirs):
            if by_id(side, column) and all(it.id != column.id for it in columns):
                check_unused(column, base, side)
    sides = [replace(it, ttl=kept_ttl(it, base, columns)) for it in (base, ours, theirs)]
    merged = State(
        name,
        columns,
        comment=comment,
        key=base.key,
        is_enforced=three_way("the enforcement", *(it.is_enforced for it in sides)),
        constraints=merge_constraints(base, ours, theirs, columns),
        ttl=three_way("the TTL", *(it.ttl for it in sides)),
    )
    merge_rows = merge_keyed if base.has_key else merge_keyless
    merged = merged.with_rows(merge_rows(base, ours, theirs, columns))
    if not merged.is_valid:
        raise Conflict("the merged rows violate the merged definition")
    return merged


def kept_ttl(side: State, base: State, columns: tuple[Column, ...]) -> int | None:
    if side.ttl is None or any(it.id == side.ttl for it in columns):
        return side.ttl
    if side.ttl != base.ttl:
        raise Conflict("one side dropped a column, and the other gave it a TTL")
    return None


def merge_constraints(base: State, ours: State, theirs: State, columns: tuple[Column, ...]):
    ids = {it.id for it in columns}
    added = (ours.constraints | theirs.constraints) - base.constraints
    if any(it.column not in ids for it in added):
        raise Conflict("one side dropped a column, and the other gave it a constraint")
    return added | (ours.constraints & theirs.constraints)


def shape(state: State) -> set[tuple]:
    return {(it.id, it.name, it.type, it.source) for it in state.columns}


def by_id(state: State, column: Column) -> Column | None:
    return state.by_id(column.id)


def pair_added_columns(base: State, ours: State, theirs: State) -> State:
    """Returns `ours` with main's IDs for the columns that both sides added."""
    ids = {}
    for column in ours.columns:
        twin = theirs.column(column.name)
        is_pair = twin and not by_id(base, column) and not by_id(base, twin)
        ids[column.id] = twin.id if is_pair else column.id
    columns = tuple(replace(it, id=ids[it.id], source=ids.get(it.source)) for it in ours.columns)
    rows = tuple({ids[column]: value for column, value in row.items()} for row in ours.rows)
    constraints = frozenset(replace(it, column=ids[it.column]) for it in ours.constraints)
    paired = replace(ours, columns=columns, rows=rows, constraints=constraints)
    paired = replace(paired, ttl=ids.get(ours.ttl))
    if shape(paired) != shape(theirs):
        raise Conflict("both sides changed the columns")
    return paired


def merge_annotations(column: Column, *states: State) -> Column:
    versions = [by_id(state, column) for state in states]
    default = three_way("a default", *(it and it.default for it in versions))
    comment = three_way("a comment", *(it and it.comment for it in versions))
    base, ours, theirs = versions
    length = three_way("a length", *(it and it.length for it in versions))
    if ours and theirs and not base and ours.length != theirs.length:
        raise Conflict("both sides added a column, with different lengths")
    if theirs and theirs.length and length and length < theirs.length:
        raise Conflict("the branch shortened a column")
    return replace(column, default=default, comment=comment, length=length)


def check_unused(column: Column, base: State, side: State) -> None:
    """Checks that a side loses no change with a column that the other one dropped."""
    if base.has_key:
        before = {(row[base.key], row.get(column.id)) for row in base.rows}
        written = [row for row in side.rows if (row[base.key], row.get(column.id)) not in before]
    else:
        written = subtract(side.rows, base.rows, base.columns)
    if by_id(side, column) != column or any(column.id in row for row in written):
        raise Conflict(f"one side dropped the column {column.name}, and the other changed it")


def subtract(rows: Iterable[Row], others: Iterable[Row], columns: tuple[Column, ...]) -> list[Row]:
    left: Counter = bag(rows, columns) - bag(others, columns)
    ids = [it.id for it in columns]
    return [project(dict(zip(ids, it, strict=True)), columns) for it in left.elements()]


def missing_defaults(side: State, columns: tuple[Column, ...]) -> Row:
    """Returns the defaults of the columns that only the other side added."""
    return {it.id: it.default for it in columns if it.default and not by_id(side, it)}


def merge_keyed(base: State, ours: State, theirs: State, columns: tuple[Column, ...]) -> list[Row]:
    merged = []
    for key in sorted({row[base.key] for side in (base, ours, theirs) for row in side.rows}):
        rows = [[row for row in side.rows if row[base.key] == key] for side in (base, ours, theirs)]
        bags = [bag(it, columns) for it in rows]
        is_theirs = three_way(f"the key {key}", *bags) == bags[2]
        side, taken, other = (theirs, rows[2], rows[1]) if is_theirs else (ours, rows[1], rows[2])
        defaults = {} if rows[0] or other else missing_defaults(side, columns)
        merged += [row | defaults for row in taken]
    return merged


def merge_keyless(base: State, ours: State, theirs: State, columns: tuple[Column, ...]):
    if missing_defaults(theirs, columns) and subtract(theirs.rows, base.rows, columns):
        raise Conflict("main's new rows lack the default of a new column")
    if not subtract(base.rows, ours.rows, columns):
        defaults = missing_defaults(ours, columns)
        return [*theirs.rows, *(it | defaults for it in subtract(ours.rows, base.rows, columns))]
    three_way("the rows", *(bag(side.rows, columns) for side in (base, ours, theirs)))
    return ours.rows
