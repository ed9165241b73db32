"""Name resolution: the table and state that a read must return, or that it must be refused."""

from dataclasses import dataclass

from model import MAIN, Model, State, Table, User, View, is_converted


@dataclass(frozen=True)
class Past:
    """An earlier state, as a request specifies it."""

    # "index", "tag", "timestamp", or "request" for the `as_of` of a whole request.
    form: str
    index: int
    # What follows `AS OF` or `TO`.
    text: str


@dataclass(frozen=True)
class Found:
    """What a read returns. The functions below return None for one that must be refused."""

    table: Table
    state: State
    # It may be refused instead, but cannot return anything else.
    is_optional: bool = False


def allowed(found: Found | None) -> bool | None:
    return found is not None and (None if found.is_optional else True)


def state_of(table: Table | None, past: Past | None) -> Found | None:
    if table is None:
        return None
    if past is None:
        return Found(table, table.now)
    if past.index < max(table.created, table.floor):
        # A time stands for the last change before it, which may be what the floor has kept.
        if past.form == "timestamp" and table.created <= past.index:
            return Found(table, table.at(past.index), is_optional=True)
        return None
    # With a retention, the floor rises by itself.
    return Found(table, table.at(past.index), is_optional=table.has_retention)


def read_table(model: Model, branch: str, name: str, past: Past | None) -> Found | None:
    """A name means the table that has it now. Before that was created, the one that had it then."""
    table = model.live(branch).get(name)
    if past and past.form != "timestamp" and (table is None or past.index < table.created):
        table = model.named_at(branch, name, past.index)
    return state_of(table, past) if table and table.is_live else None


def read_view(model: Model, branch: str, view: View, past: Past | None) -> Found | None:
    """A view reads the table and the columns that it named when it was defined."""
    found = state_of(model.counterpart(view.table, branch), past)
    if found is None:
        return None
    if view.kind != "simple" and view.owner and not view.owner.can_read(view.table, MAIN):
        return None
    is_optional = found.is_optional
    if view.kind != "simple" and view.owner:
        is_optional |= not view.owner.can_read(view.table, branch)
    if view.kind == "changes":
        start = feed_after(found.table, view.after)
        if start is None or (past and past.index < view.after and past.form != "timestamp"):
            return None
        is_optional |= is_rewritten(found.table, view.after, found.state)
        is_optional |= start.is_optional or bool(past and past.form == "timestamp")
    for column in (view.table.now.by_id(it.id) for it in view.columns):
        then = found.state.by_id(column.id)
        if then is None or (is_converted(then, column) and is_converted(column, then)):
            return None
        # It need not be readable where a column had another name or another integer type.
        is_optional |= (then.name, then.type) != (column.name, column.type)
    return Found(found.table, found.state, is_optional)


def feed_after(table: Table, index: int) -> Found | None:
    """Returns the state to which the changes of a table after an index apply."""
    if index < table.floor:
        return None
    if index < table.created:
        # The feed of a clone begins after its creation, and so need not reach this far.
        empty = table.history[0][1].with_rows([])
        return Found(table, empty, is_optional=table.is_clone or table.has_retention)
    return Found(table, table.at(index), is_optional=table.has_retention)


def read_feed(model: Model, branch: str, name: str, index: int) -> Found | None:
    """An index names no table, so it is refused if the client may have read another one there."""
    table = model.live(branch).get(name)
    if table is None:
        return None
    if table.created <= index and model.named_at(branch, name, index) not in (None, table):
        return None
    return feed_after(table, index)


def is_rewritten(table: Table, since: int, last: State) -> bool:
    """Returns whether a state since an index has a key, type or NULL that `last` cannot have."""
    return not all(last.can_read(it) for it in table.states(since))


def read_changes(model: Model, branch: str, name: str, index: int) -> Found | None:
    """Unlike a stream, `changes()` has one set of columns, which the earlier rows must fit."""
    found = read_feed(model, branch, name, index)
    if found and is_rewritten(found.table, index, found.table.now):
        return Found(found.table, found.state, is_optional=True)
    return found


def if_permitted(
    found: Found | None, user: User | None, branch: str, view: View | None = None
) -> Found | None:
    """The privilege that counts is the present one on the view, or else on the table found."""
    return found if found and (not user or user.can_read(view or found.table, branch)) else None
