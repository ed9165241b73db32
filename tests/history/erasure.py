"""Erasure: the tables that it must reach, and the check that their rows are gone."""

from lake import Mismatch, poll
from model import FIRST, Erasure, Model, State, Table
from outside_readers import stored_cells
from steps import Step, need, step
from trial import Trial


def reached_by(model: Model, named: Table) -> list[Table]:
    """Returns the tables that ever bore the name and had the same key, and their relatives."""

    def key_names(table: Table) -> set[str]:
        return {it.by_id(it.key).name for it in table.states() if it.has_key}

    # The types need no check: a first column is always an integer, and other keys are erased
    # only within one family.
    wanted = {it.by_id(it.key).name for it in named.states() if it.key == named.now.key}
    families = {
        table.family
        for table in model.stored()
        if key_names(table) & wanted and any(state.name == named.name for _, state in table.history)
    }
    return [table for table in model.tables if table.family in families]


def cells(model: Model) -> set[tuple]:
    """Returns each value that any table has ever had, with the key of its row."""
    states: list[State] = [state for table in model.tables for _, state in table.history]
    rows = (row for state in states for row in state.rows)
    return {(row[FIRST], value) for row in rows for column, value in row.items() if column != FIRST}


def wait_until_complete(trial: Trial, erasure_id: int) -> dict:
    def receipt():
        status = trial.lake.get(f"/erasures/{erasure_id}")
        return status["state"] == "complete" and status

    return poll(f"erasure {erasure_id} is complete", receipt)


def verify_erasure(trial: Trial, erasure_id: int) -> None:
    trial.lake.post(f"/erasures/{erasure_id}/verify")
    receipt = wait_until_complete(trial, erasure_id)
    trial.counts["comparisons", "erase_verify"] += 1
    if receipt["problems"] or len(receipt["checked_by"]) != len(trial.lake.nodes):
        raise Mismatch("erase verify", receipt)


def can_erase(tables: list[Table], column: int, keys: frozenset) -> bool | None:
    """An erasure may be refused only if a table has had another key, and must be without one."""
    # No write can copy the rows of a dropped table, so it needs no key.
    keyless = [it.now for it in tables if it.is_live and not it.now.has_key]
    if any(it.without(keys, column) != it for it in keyless):
        return False
    types = {it.by_id(column).type for table in tables for it in table.states() if it.by_id(column)}
    is_same = all(it.key == column for table in tables for it in table.states())
    return True if is_same and len(types) == 1 else None


def is_unambiguous(tables: list[Table], column: int, keys: frozenset) -> bool:
    """The model does not follow a row through another key to where it lacks the column."""
    states = [it for table in tables for it in table.states()]
    rows = [row for state in states for row in state.rows]
    values = {it for row in rows if row.get(column) in keys for it in row.items()}
    is_text = {it.by_id(column).type == "TEXT" for it in states if it.by_id(column)}
    is_followed = any(values & row.items() for row in rows if column not in row)
    return len({it.family for it in tables}) == len(is_text) == 1 and not is_followed


@step(0.6, "erasure", "keys")
def erase(trial: Trial, s: Step):
    model, named = trial.model, trial.table(s)
    need(named.now.has_key and named.now.rows)
    column, tables = named.now.key, reached_by(model, named)
    keys = frozenset([s.choose(named.now.rows)[column], *s.keys[: column == FIRST]])
    need(column == FIRST or is_unambiguous(tables, column, keys))
    path, body = f"/catalog/datasets/by-name/{named.name}/erase", {"keys": [[it] for it in keys]}
    allowed = can_erase([it for it in tables if not it.is_purged], column, keys)
    if not (begun := trial.expect(allowed, lambda: trial.lake.post(path, body, s.branch))):
        trial.affects_all = True
        return
    erasure_id = begun["id"]
    trial.counts["outcomes", "erased" if allowed else "erased across a change of the key"] += 1
    if s.flag and (damage := trial.lake.post("/cluster/verify")["damage"]):
        raise Mismatch("verify during an erasure", damage)
    wait_until_complete(trial, erasure_id)

    before = cells(model)
    for table in tables:
        table.history = [(index, it.without(keys, column)) for index, it in table.history]
        table.now = table.now.without(keys, column)
    model.erasures.append(Erasure(erasure_id, column, keys, frozenset(it.id for it in tables)))
    # A value that was copied into an unrelated table stays.
    erased = before - cells(model)
    for node in trial.lake.nodes:
        trial.counts["comparisons", "erased_from_bucket"] += 1
        for path, found in stored_cells(node):
            if found & erased:
                raise Mismatch("erased row in a bucket", f"{path} has {found & erased}")
    verify_erasure(trial, erasure_id)
    # The log is purged, so the steps before this one can no longer be restored.
    trial.backups, trial.restorable, trial.affects_all = None, {}, True
