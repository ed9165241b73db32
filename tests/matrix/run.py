"""The matrix: crosses each kind of definition change with each feature that reads across time.

A cell is a change, a feature, their order, and whether the rows are sealed. It passes if every
result equals the model's, and every refusal is listed in refusals.py.
"""

import argparse
import itertools
import re
import signal
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import NamedTuple

sys.path.append(str(Path(__file__).parent.with_name("history")))

import refusals
import variants
from cell import Batch, Cell
from changes import CHANGES
from features import FEATURES, USERS
from lake import Lake, Mismatch, Refused
from model import MAIN
from table import REFERENCED

ORDERS, LAYOUTS = ["change_first", "feature_first"], ["sealed", "unsealed"]
# The cells that wait together for a backup, an erasure or an export.
BATCH_CELLS = 40


class Coordinates(NamedTuple):
    feature: str
    change: str
    order: str
    layout: str

    def __str__(self) -> str:
        return "/".join(self)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--binary", type=lambda it: Path(it).resolve(), required=True, help="the alluvium binary")
    add("--seed", type=int, default=1, help="the seed of the sample (1)")
    add("--sample", type=int, default=1, metavar="N", help="cells of each feature (1)")
    add("--all", action="store_true", help="run all cells instead of a sample")
    add("--only", default="", metavar="REGEX", help="filter on FEATURE/CHANGE/ORDER/LAYOUT")
    add("--verbose", action="store_true", help="print each request")
    return parser.parse_args()


def select(options: argparse.Namespace) -> dict[str, list[Coordinates]]:
    """Returns the cells to run, by feature."""
    random, selected = Random(options.seed), {}
    for feature in FEATURES:
        cells = itertools.starmap(
            Coordinates, itertools.product([feature], CHANGES, ORDERS, LAYOUTS)
        )
        cells = [it for it in cells if re.search(options.only, str(it))]
        if not options.all:
            cells = random.sample(cells, min(options.sample, len(cells)))
        if cells:
            selected[feature] = cells
    return selected


class Matrix:
    def __init__(self, lake: Lake, directory: Path, is_verbose: bool):
        self.lake, self.directory, self.is_verbose = lake, directory, is_verbose
        self.refusals, self.tags, self.failed = Counter(), itertools.count(1), 0

    def run_batch(self, cells: list[Coordinates]) -> None:
        """Runs each cell up to its next `yield`, until all have ended."""
        batch = Batch(self.lake, Path(tempfile.mkdtemp(dir=self.directory)), self.refusals)
        running = {it: (self.run_cell(batch, it), []) for it in cells}
        while running:
            for coordinates, (steps, requests) in list(running.items()):
                self.lake.log = print if self.is_verbose else requests.append
                try:
                    next(steps)
                    continue
                except StopIteration:
                    pass
                except (Mismatch, Refused) as failure:
                    self.report(coordinates, str(failure), requests)
                except Exception:  # noqa: BLE001 - a crash, a hang, or a bug of the test
                    failure = traceback.format_exc(limit=-4) + self.lake.describe_nodes()
                    self.report(coordinates, failure, requests)
                del running[coordinates]
        self.lake.check_logs()
        for node in self.lake.nodes[1:]:
            node.kill()
        del self.lake.nodes[1:]

    def run_cell(self, batch: Batch, at: Coordinates) -> Iterator[None]:
        tag, is_first = f"m{next(self.tags):04}", at.order == "change_first"
        cell = Cell(batch, tag, CHANGES[at.change], is_first, at.layout == "sealed")
        try:
            yield from FEATURES[at.feature](cell, cell.start()) or ()
        finally:
            self.lake.node, self.lake.log = self.lake.nodes[0], lambda _: None
            cell.clean_up()

    def report(self, coordinates: Coordinates, failure: str, requests: list[str]) -> None:
        self.failed += 1
        lines = [f"{coordinates}: FAILED: {failure}", *(f"    {it}" for it in requests)]
        print(*lines, f"    run it alone with: --only {coordinates}", sep="\n", flush=True)


def main() -> int:
    options = parse_options()
    if problems := variants.problems():
        sys.exit("\n".join(problems))
    if not (selected := select(options)):
        sys.exit(f"no cell matches {options.only!r}")
    # An exception stops the servers and removes their directories.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with Lake(options.binary, lambda _: None) as lake:
        directory = lake.enter_context(tempfile.TemporaryDirectory(prefix="alluvium-matrix-"))
        matrix = Matrix(lake, Path(directory), options.verbose)
        lake.bootstrap(1)
        lake.execute(MAIN, "ALTER SYSTEM SET dialect = 'postgresql'")
        lake.execute(MAIN, f"CREATE TABLE {REFERENCED} (id INT PRIMARY KEY)")
        for user in USERS:
            lake.execute(MAIN, f"CREATE USER {user.name} WITH PASSWORD '{user.password}'")
        for feature, cells in selected.items():
            began, failed = time.monotonic(), matrix.failed
            for start in range(0, len(cells), BATCH_CELLS):
                matrix.run_batch(cells[start : start + BATCH_CELLS])
            passed, seconds = len(cells) - (matrix.failed - failed), time.monotonic() - began
            print(
                f"{feature}: {passed} of {len(cells)} cells passed in {seconds:.1f} s", flush=True
            )
        if damage := lake.post("/cluster/verify")["damage"]:
            raise Mismatch("verify", damage)
    for refusal in refusals.ALL:
        print(f"refused {matrix.refusals[refusal]} times: {refusal}")
    total = sum(map(len, selected.values()))
    print(f"{total - matrix.failed} of {total} cells passed")
    return int(matrix.failed > 0)


if __name__ == "__main__":
    sys.exit(main())
