"""Erasure: the tables that it must reach, and the check that their rows are gone."""

from lake import Mismatch, poll
from model import KEY, Erasure, Model, State, Table
from outside_readers import stored_cells
from steps import Step, need, step
from trial import Trial


def reached_by(model: Model, named: Table) -> list[Table]:
    """Returns the tables that ever bore the name and have the same key, and their relatives."""

    def key_names(table: Table) -> set[str]:
        # The types need no check: every key here is an INT, or was widened from one.
        return {state.key.name for _, state in table.history if table.key}

    families = {
        table.family
        for table in model.stored()
        if key_names(table) & key_names(named)
        and any(state.name == named.name for _, state in table.history)
    }
    return [table for table in model.tables if table.family in families]


def cells(model: Model) -> set[tuple]:
    """Returns each value that any table has ever had, with the key of its row."""
    states: list[State] = [state for table in model.tables for _, state in table.history]
    rows = (row for state in states for row in state.rows)
    return {(row[KEY], value) for row in rows for column, value in row.items() if column != KEY}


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


@step(0.6, "erasure")
def erase(trial: Trial, s: Step):
    model, named = trial.model, trial.table(s)
    need(named.key and named.now.rows)
    keys = frozenset([s.choose(named.now.rows)[KEY], s.keys[0]])
    path, body = f"/catalog/datasets/by-name/{named.name}/erase", {"keys": [[it] for it in keys]}
    erasure_id = trial.lake.post(path, body, s.branch)["id"]
    if s.flag and (damage := trial.lake.post("/cluster/verify")["damage"]):
        raise Mismatch("verify during an erasure", damage)
    wait_until_complete(trial, erasure_id)

    before, tables = cells(model), reached_by(model, named)
    for table in tables:
        table.history = [(index, state.without(keys)) for index, state in table.history]
        table.now = table.now.without(keys)
    model.erasures.append(Erasure(erasure_id, keys, frozenset(it.id for it in tables)))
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
