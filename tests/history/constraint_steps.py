"""Steps with constraints, sequences and locks. A constraint or lock lasts for one step."""

from dataclasses import replace
from random import Random

from lake import Mismatch
from model import KEY, MAIN, State
from row_steps import delete, insert, insert_defaults, is_allowed, merge_into, update, upsert
from steps import KEYS, Inapplicable, Step, need, step
from trial import Trial


@step(1.5, "columns", "branches")
def constrain(trial: Trial, s: Step):
    """Adds a constraint, tries some writes, and drops it."""
    table = trial.table(s)
    # A retention could make the check of the existing rows conflict.
    need(not table.has_retention)
    column = s.choose(table.now.columns)
    is_unique = s.flag or column.type == "TEXT"

    def holds(state: State) -> bool:
        found = [row[column.id] for row in state.rows if column.id in row]
        return len(set(found)) == len(found) if is_unique else all(it % 100 != 99 for it in found)

    rule = f"UNIQUE ({column.name})" if is_unique else f"CHECK ({column.name} % 100 <> 99)"
    alter, name = f"ALTER TABLE {table.name}", f"rule{s.number}"
    if not trial.execute(s.branch, f"{alter} ADD CONSTRAINT {name} {rule}", holds(table.now)):
        return
    random = Random(s.pick)
    for write in random.sample([insert, insert_defaults, upsert, update, delete, merge_into], 4):
        try:
            text, state = write(trial, table, table.now, replace(s, keys=random.sample(KEYS, 2)))
        except Inapplicable:
            continue
        allowed = holds(state) and is_allowed(trial, table, table.now, state)
        if trial.execute(s.branch, text, allowed):
            table.write(state)
    trial.execute(s.branch, f"{alter} DROP CONSTRAINT {name}")
    table.write(table.now)


@step(1, "branches")
def draw_values(trial: Trial, s: Step):
    """No node and no branch gets a value of the sequence that another has had."""
    need(s.branch in trial.model.branches)
    if not trial.model.drawn:
        trial.execute(MAIN, "CREATE SEQUENCE numbers")
    text = f"SELECT nextval('numbers') FROM generate_series(1, {s.keys[0]})"
    for (value,) in trial.lake.in_session(s.branch, [text])[1]:
        if value in trial.model.drawn:
            raise Mismatch("sequence", f"{value} was handed out twice")
        trial.model.drawn.add(value)


@step(1, "branches", "names")
def lock_rows(trial: Trial, s: Step):
    """A transaction that has locked a key cannot commit once another client has deleted it."""
    table = trial.table(s)
    need(not table.has_retention)
    before, key = table.now, s.choose(table.now.rows)[KEY]
    query = f"SELECT * FROM {table.name} WHERE {before.key.name} = {key} FOR UPDATE"
    trial.lake.in_session(s.branch, ["BEGIN", query])
    deleted = key if s.flag else s.keys[0]
    trial.execute(s.branch, f"DELETE FROM {table.name} WHERE {before.key.name} = {deleted}")
    table.write(before.without([deleted]))
    # Without a key, the lock covers all rows.
    commits = False if deleted == key else True if table.key else None
    trial.expect(commits, lambda: trial.lake.in_session(s.branch, ["COMMIT"]))
