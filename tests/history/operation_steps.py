"""Steps of an operator: maintenance, restarts, backups and verification."""

import pickle
import re
from pathlib import Path

from comparisons import compare_all
from erasure import verify_erasure
from feed import close_streams
from lake import Mismatch
from model import MAIN, Table
from steps import Step, need, step
from trial import Trial


@step(12)
def seal(trial: Trial, s: Step):
    trial.lake.post(f"/catalog/datasets/by-name/{trial.table(s).name}/seal", None, s.branch)


@step(4)
def compact(trial: Trial, s: Step):
    trial.lake.post("/query/compact", {"dataset": trial.table(s).name}, s.branch)


@step(1, "limits")
def switch_dialect(trial: Trial, _s: Step):
    trial.model.dialect = "postgresql" if trial.model.dialect == "alluvium" else "alluvium"
    trial.execute(MAIN, f"ALTER SYSTEM SET dialect = '{trial.model.dialect}'")


@step(1.5, "history")
def expire(trial: Trial, s: Step):
    expire_table(trial, trial.table(s), trial.point(s).index)


def expire_table(trial: Trial, table: Table, index: int) -> None:
    need(max(table.created, table.floor) < index and not table.has_retention)
    is_tagged = any(table.created <= it < index for it in trial.model.tags.values())
    # A merge needs the state at which its branch started.
    is_held = is_tagged or table.origin is not None
    if any(it.index < index for it in trial.model.followers(table)):
        trial.counts["outcomes", "held by a consumer"] += 1
        is_held = True
    path = f"/catalog/datasets/by-name/{table.name}/expire"
    if trial.expect(not is_held, lambda: trial.lake.post(path, {"before": index}, table.branch)):
        table.floor = index


@step(0.2, "history")
def set_retention(trial: Trial, s: Step):
    """From here on, jobs seal and expire the table between and during the steps."""
    table, settings = trial.table(s), "retention = '1 second', seal_after = '1 second'"
    need(s.branch == MAIN)
    trial.execute(s.branch, f"ALTER TABLE {table.name} SET ({settings})")
    table.has_retention = True


@step(0.4, "files")
def set_lance(trial: Trial, s: Step):
    table = need(trial.model.live(MAIN).get(s.table))
    need(not table.has_lance or s.one_in(4, "off"))
    setting = "off" if table.has_lance else "on"
    has_index = any(it.id in table.indexed for it in table.now.columns)
    if trial.execute(MAIN, f"ALTER TABLE {table.name} SET (lance = '{setting}')", not has_index):
        table.has_lance = not table.has_lance


@step(0.3, "files")
def create_index(trial: Trial, s: Step):
    table = need(trial.model.live(MAIN).get(s.table))
    column = s.choose(table.now.columns)
    method = "fts" if column.type == "TEXT" and s.flag else "btree"
    trial.execute(MAIN, f"CREATE INDEX i{s.number} ON {table.name} USING {method} ({column.name})")
    # An index is kept in the Lance table.
    table.has_lance = True
    table.indexed += (column.id,)


@step(0.6, "erasure", "files")
def restart(trial: Trial, s: Step):
    """Stops or kills a node, and verifies its directory before it starts again."""
    node = trial.lake.node
    close_streams(trial)
    trial.lake.log(f"-- {'kill' if s.flag else 'stop'} and start a node")
    if s.flag:
        node.kill()
    else:
        node.stop()
    try:
        trial.lake.command("verify", "--data-dir", node.data)
    except Mismatch as mismatch:
        # A file is attested once a majority has it, so a member may have stopped before writing it.
        only_missing = r'"damage":\[("[^"]*: data file \d+: [^"]* is missing",?)+\]'
        if len(trial.lake.nodes) == 1 or not re.search(only_missing, str(mismatch)):
            raise
    node.start()
    trial.lake.wait_until_ready()
    trial.affects_all = True


@step(0.3, "files")
def verify(trial: Trial, _s: Step | None = None):
    if damage := trial.lake.post("/cluster/verify")["damage"]:
        raise Mismatch("verify", damage)


@step(0.4, "history")
def back_up(trial: Trial, s: Step):
    trial.backups = trial.backups or trial.directory / f"backups-{s.number}"
    trial.backups.mkdir(exist_ok=True)
    trial.lake.post("/backups", {"place": {"url": trial.backups.as_uri()}})


@step(0.3, "history", "erasure")
def restore_backup(trial: Trial, s: Step):
    """Restores the newest state or an earlier step. A single node continues from there."""
    lake, target = trial.lake, []
    saved = trial.restorable.get(s.at) or pickle.dumps(trial.model)
    back_up(trial, s)
    model = pickle.loads(saved)
    if s.at in trial.restorable:
        target = ["--to", model.points[s.at].time if s.flag else model.points[s.at].index]

    def fill(directory: Path):
        lake.command("backup", "verify", trial.backups)
        lake.command("backup", "restore", trial.backups, "--data-dir", directory, *target)

    close_streams(trial)
    lake.check_logs()
    try:
        old_nodes, old_model, restored = list(lake.nodes), trial.model, lake.add(fill=fill)
    except Mismatch as mismatch:
        # The guarantees exclude a point whose file by reference lived only between two backups.
        if lake.bucket and target and "written by reference" in str(mismatch):
            return
        raise
    lake.nodes, trial.model = [restored], model
    lake.wait_until_ready()
    compare_all(trial)
    for erasure in model.erasures:
        verify_erasure(trial, erasure.id)
    if len(old_nodes) == 1:
        old_nodes[0].kill()
        trial.backups, trial.restorable = None, {}
        # Their cursors belong to the old cluster.
        model.consumers.clear()
    else:
        verify(trial)
        lake.check_logs()
        restored.kill()
        lake.nodes, lake.node, trial.model = old_nodes, old_nodes[0], old_model
