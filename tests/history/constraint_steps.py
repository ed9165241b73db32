"""Steps with sequences and row locks."""

from lake import Mismatch
from model import FIRST, MAIN
from steps import Step, need, step
from trial import Trial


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
    before, key = table.now, s.choose(table.now.rows)[FIRST]
    query = f"SELECT * FROM {table.name} WHERE {before.first.name} = {key} FOR UPDATE"
    trial.lake.in_session(s.branch, ["BEGIN", query])
    deleted = key if s.flag else s.keys[0]
    trial.execute(s.branch, f"DELETE FROM {table.name} WHERE {before.first.name} = {deleted}")
    table.write(before.without([deleted]))
    # Without a key, the lock covers all rows. With another one, those that share it.
    commits = False if deleted == key else True if before.key == FIRST else None
    trial.expect(commits, lambda: trial.lake.in_session(s.branch, ["COMMIT"]))
