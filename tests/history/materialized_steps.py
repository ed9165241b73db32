"""A materialized view. It constrains its table as any view does, and every step refreshes it."""

from comparisons import check_view
from model import MAIN, MATERIALIZED, View
from resolution import allowed, read_view
from steps import Step, comparison, need, step
from trial import Trial

QUERIES = [
    "SELECT DISTINCT {0}, {1} FROM {2}",
    "SELECT {0}, {1} FROM {2} GROUP BY 1, 2",
    "SELECT DISTINCT ON ({0}, {1}) {0}, {1} FROM {2}",
]


@step(1, "views", "erasure")
def create_materialized_view(trial: Trial, s: Step):
    """Replaces the one that exists."""
    model, table = trial.model, need(trial.model.live(MAIN).get(s.table))
    columns = (table.now.first, need(table.now.column(s.column)))
    query = s.choose(QUERIES).format(*(it.name for it in columns), table.name)
    trial.execute(MAIN, f"DROP MATERIALIZED VIEW IF EXISTS {MATERIALIZED}")
    trial.execute(MAIN, f"CREATE MATERIALIZED VIEW {MATERIALIZED} AS {query}")
    model.views[MATERIALIZED] = View(model.new_id(), MATERIALIZED, "query", table, columns, None, 0)


def refresh(trial: Trial) -> None:
    if MATERIALIZED in trial.model.views:
        trial.execute(MAIN, f"REFRESH MATERIALIZED VIEW {MATERIALIZED}")


def compare_materialized(trial: Trial, branch: str) -> None:
    if view := trial.model.views.get(MATERIALIZED):
        trial.counts["comparisons", "materialized view"] += 1
        found, text = read_view(trial.model, branch, view, None), f"SELECT * FROM {view.name}"
        if result := trial.expect(allowed(found), lambda: trial.lake.query(branch, text)):
            check_view(result, view, found)


@comparison(1, "views", "branches")
def materialized_view_on_branch(trial: Trial, s: Step):
    view = need(trial.model.views.get(MATERIALIZED))
    need(s.branch in trial.model.branches and not trial.model.stands_in(s.branch, view.table.name))
    compare_materialized(trial, s.branch)
