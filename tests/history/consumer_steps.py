"""Steps of named consumers, which follow ordinary tables and event tables alike.

As in `feed.py`, the model predicts no single change. Each cursor must end a write, and the changes
up to it must build the tables of that time.
"""

from itertools import pairwise
from random import Random

from comparisons import check_equal, compare_consumers
from feed import apply, check_copy, forget_erased, read_consumer
from lake import Mismatch, Refused
from model import MAIN, POSITION, Model, NamedConsumer, Row, User, bag
from row_steps import insert, is_allowed
from steps import NAMED_CONSUMERS, Step, comparison, need, step
from trial import Trial

OWN_COLUMNS = ["_cursor", "_table", "_index", "_change"]


def named_consumer(trial: Trial, s: Step) -> NamedConsumer:
    """Mostly the newest, so that the steps of a scenario meet."""
    consumers = need(list(trial.model.named_consumers.values()))
    return s.choose(consumers) if s.one_in(4, "older") else consumers[-1]


def can_follow(user: User | None, consumer: NamedConsumer) -> bool:
    return not user or all(user.can_read(it, MAIN) for it in consumer.tables)


def can_advance(model: Model, user: User, consumer: NamedConsumer) -> bool | None:
    """It needs the writer role on any table. The reference leaves open if a dropped one counts."""
    if user is not consumer.owner or not can_follow(user, consumer):
        return False
    if any(map(user.can_write, model.listed(MAIN).values())):
        return True
    return None if "writer" in (*user.grants.values(), *user.schema_grants.values()) else False


def position_of(trial: Trial, name: str) -> tuple[str, int]:
    query = f"SELECT position, index FROM system.consumers WHERE name = '{name}'"
    return trial.lake.query(MAIN, query)[1][0]


@step(1, "consumers")
def create_consumer(trial: Trial, s: Step):
    """Replaces any consumer of that name."""
    model, name, user = trial.model, s.choose(NAMED_CONSUMERS), trial.user(s)
    first = need(model.live(MAIN).get(s.table))
    others = [model.live(MAIN).get(s.other), *list(model.live_events(MAIN).values())[-2:]]
    tables = [first, *(it for it in others if it not in (None, first))]
    Random(s.pick).shuffle(tables)
    text = f"CREATE CONSUMER {name} FOR {', '.join(it.name for it in tables)}"
    text += " WITH (snapshot = 'on')" * s.flag
    if name in model.named_consumers:
        trial.execute(MAIN, text, allowed=False)
        trial.execute(MAIN, f"DROP CONSUMER {name}")
        del model.named_consumers[name]
    if trial.execute(MAIN, text, not user or user.role == "writer", user):
        index = position_of(trial, name)[1]
        if index <= model.index:
            raise Mismatch("consumer", f"it starts at {index}, before its creation")
        copies = {it.id: [] if s.flag else list(it.now.rows) for it in tables}
        model.named_consumers[name] = NamedConsumer(name, tables, user, index, s.flag, copies)
    compare_consumers(trial)


@step(0.4, "consumers")
def alter_or_drop_consumer(trial: Trial, s: Step):
    consumer, user = named_consumer(trial, s), trial.user(s)
    is_permitted = not user or (user is consumer.owner and user.role == "writer")
    if not s.flag:
        text = f"ALTER CONSUMER {consumer.name} SET (hold = '{s.keys[0]} days')"
        trial.execute(MAIN, text, is_permitted, user)
    elif trial.execute(MAIN, f"DROP CONSUMER {consumer.name}", is_permitted, user):
        del trial.model.named_consumers[consumer.name]
    compare_consumers(trial)


def check_order(consumer: NamedConsumer, changes: list[dict]) -> None:
    names = [it.name for it in consumer.tables]
    if unknown := {it["_table"] for it in changes} - set(names):
        raise Mismatch("consumer", f"it has changes of {unknown}, not of {names}")
    places = [(it["_index"], names.index(it["_table"])) for it in changes]
    check_equal("order of changes", places, sorted(places))
    indexes = [it["_index"] for it in changes]
    ends = [index != following for index, following in pairwise([*indexes, None])]
    check_equal("ends of writes", [it["_cursor"] is not None for it in changes], ends)

    snapshot = [it for it in changes if it["_index"] <= consumer.index]
    for name in names:
        own = [it for it in snapshot if it["_table"] == name]
        expected = ["truncate"] + ["insert"] * (len(own) - 1) if consumer.needs_snapshot else []
        check_equal(f"snapshot of {name}", [it["_change"] for it in own], expected)
        table = consumer.tables[names.index(name)]
        then = own and table.at(consumer.index)
        if then and then.by_id(POSITION) and then.is_stream:
            positions = [it["_position"] for it in own[1:]]
            check_equal(f"order of the snapshot of {name}", positions, sorted(positions))


def copies_after(
    model: Model, consumer: NamedConsumer, changes: list[dict]
) -> dict[int, list[Row]]:
    copies = {table_id: list(rows) for table_id, rows in consumer.copies.items()}
    for change in changes:
        table = next(it for it in consumer.tables if it.name == change["_table"])
        index, kind = change["_index"], change["_change"]
        state = table.at(min(it.index for it in model.points.values() if index <= it.index))
        check_equal("columns", list(change), OWN_COLUMNS + [it.name for it in state.columns])
        if kind == "erase":
            forget_erased(model, table, copies[table.id], index)
        row = {it.id: change[it.name] for it in state.columns}
        apply(copies[table.id], kind, row, state.columns)
    return copies


def read_all(trial: Trial, consumer: NamedConsumer, user: User | None = None):
    """Checks and returns all changes after its position, and the cursor after them."""
    changes, end = read_consumer(trial.lake, consumer.name, user)
    check_order(consumer, changes)
    copies = copies_after(trial.model, consumer, changes)
    for table in consumer.tables:
        columns = table.now.columns
        check_copy(bag(copies[table.id], columns), bag(table.now.rows, columns))
    return changes, end


@comparison(0.5, "consumers")
def consumer_changes(trial: Trial, s: Step):
    consumer, user = named_consumer(trial, s), trial.user(s)
    trial.expect(can_follow(user, consumer), lambda: read_all(trial, consumer, user))


@step(2.5, "consumers")
def advance_consumer(trial: Trial, s: Step):
    """Processes some writes or all. The position moves if and only if an insert commits with it."""
    model, consumer = trial.model, named_consumer(trial, s)
    table = need(model.live(MAIN).get(s.table))
    effect, after = insert(trial, table, table.now, s)
    effects = [effect] if is_allowed(trial, table, table.now, after) else []
    (changes, end), (start, _) = read_all(trial, consumer), position_of(trial, consumer.name)
    ends = [n + 1 for n, it in enumerate(changes) if it["_cursor"]]
    is_partial = bool(ends) and s.flag
    if is_partial:
        changes = changes[: s.choose(ends)]
        end = changes[-1]["_cursor"]
    advance = f"ALTER CONSUMER {consumer.name} ADVANCE FROM '{start}' TO '{end}'"

    if s.one_in(6, "rollback"):
        trial.transact(MAIN, [*effects, advance], "ROLLBACK")
    elif user := s.one_in(3, "user") and trial.user(s):
        if trial.execute(MAIN, advance, can_advance(model, user, consumer), user):
            move(trial, consumer, changes, is_partial)
    else:
        trial.transact(MAIN, [*effects, advance][:: s.choose([1, -1])])
        move(trial, consumer, changes, is_partial)
        if effects:
            table.write(after)
        if start != end:
            repeat(trial, [f"DELETE FROM {table.name}", advance])
    compare_consumers(trial)
    trial.affects_all = True


def move(trial: Trial, consumer: NamedConsumer, changes: list[dict], is_partial: bool) -> None:
    """The cursor of an idle message is at some index after the last step."""
    index = changes[-1]["_index"] if is_partial else position_of(trial, consumer.name)[1]
    if not is_partial and index < trial.model.index:
        raise Mismatch("consumer", f"an idle message was at {index}, not at {trial.model.index}")
    trial.counts["outcomes", "snapshot processed"] += consumer.needs_snapshot
    consumer.copies = copies_after(trial.model, consumer, changes)
    consumer.index, consumer.needs_snapshot = index, False


def repeat(trial: Trial, statements: list[str]) -> None:
    """Another instance has read the same changes, and must fail without an effect."""
    try:
        trial.lake.in_session(MAIN, ["BEGIN", *statements, "COMMIT"])
    except Refused as refusal:
        check_equal("a stale position", refusal.code, "40001")
    else:
        raise Mismatch("wrongly accepted", statements)
