"""Steps that create, merge and drop branches, and those of schemas, which belong to a branch."""

from dataclasses import replace

from comparisons import compare_annotations, compare_schemas
from merge_rules import Conflict, plan_merge
from model import MAIN, Branch
from steps import BRANCHES, SCHEMAS, Step, need, step
from trial import Trial


@step(0.7, "branches")
def create_branch(trial: Trial, s: Step):
    model = trial.model
    name = s.choose([it for it in BRANCHES if it not in model.branches])
    trial.execute(MAIN, f"CREATE BRANCH {name}")
    schemas = frozenset(model.schemas(MAIN))
    model.branches[name] = Branch(schemas, dict.fromkeys(schemas, True))
    for table in model.listed(MAIN).values():
        clone = model.clone(table, name, table.now)
        clone.origin, clone.writes_of_origin = table, table.writes


def on_a_branch(trial: Trial, s: Step) -> Step:
    """A step of main means the newest branch."""
    name = list(trial.model.branches)[-1] if s.branch == MAIN else s.branch
    need(name != MAIN and name in trial.model.branches)
    return replace(s, branch=name)


def forget_branch(trial: Trial, s: Step) -> None:
    """A later branch of the same name is another one."""
    model = trial.model
    for table in model.tables + model.event_tables:
        if table.branch == s.branch:
            model.drop(table, s.number)
            table.branch = f"{s.branch}, until step {s.number}"
    model.consumers = {n: it for n, it in model.consumers.items() if it.branch != s.branch}
    del model.branches[s.branch]
    trial.lake.close_sessions(s.branch)


@step(0.2, "branches")
def drop_branch(trial: Trial, s: Step):
    s = on_a_branch(trial, s)
    trial.execute(MAIN, f"DROP BRANCH {s.branch}")
    forget_branch(trial, s)


@step(1.5, "branches")
def merge_branch(trial: Trial, s: Step):
    model, s = trial.model, on_a_branch(trial, s)
    branch, text = model.branches[s.branch], f"MERGE BRANCH {s.branch}"
    try:
        merge = plan_merge(model, s.branch)
    except Conflict as conflict:
        trial.lake.log(f"-- a conflict is expected: {conflict}")
        trial.execute(MAIN, text, allowed=False)
        trial.counts["outcomes", "merge conflict"] += 1
        if not s.one_in(3, "keep"):
            drop_branch(trial, s)
        return
    need(merge.changed or merge.dropped or merge.created or s.one_in(20, "empty"))
    if not trial.execute(MAIN, text, None if merge.may_conflict else True):
        return
    trial.counts["outcomes", "merged"] += 1
    for table in merge.dropped:
        model.drop(table, s.number)
    for table, state in merge.changed.items():
        table.write(state)
    created = [model.clone(table, MAIN, table.now) for table in merge.created]
    before = model.schemas(MAIN)
    for name, exists in branch.schemas.items():
        if exists != (name in branch.schemas_at_start):
            model.branches[MAIN].schemas[name] = exists
        # Where both sides have created a schema, main keeps its own.
        if exists and name in branch.created - (before - branch.schemas_at_start):
            model.note_new_schema(MAIN, name)
    forget_branch(trial, s)
    for table in [*merge.changed, *created]:
        if any(state.is_annotated for state in [table.now, *(it for _, it in table.history)]):
            compare_annotations(trial, table)
    if branch.schemas:
        compare_schemas(trial, MAIN)


@step(0.3, "branches")
def create_or_drop_schema(trial: Trial, s: Step):
    branch, name = need(trial.model.branches.get(s.branch)), s.choose(SCHEMAS)
    exists = name in trial.model.schemas(s.branch)
    need(not exists or name in branch.schemas)
    trial.execute(s.branch, f"{'DROP' if exists else 'CREATE'} SCHEMA {name}")
    branch.schemas[name] = not exists
    if not exists:
        trial.model.note_new_schema(s.branch, name)
    for other in trial.model.branches:
        compare_schemas(trial, other)
