"""The steps of the search benchmark, which are the same for Alluvium, pylance and pgvector.

Each step is a process. `fill` writes the table `loaded`, `build` indexes a copy of it as `clean`,
and `change` makes `changed` from that. `calibrate` finds the ef_search that `search` then times.
"""

import os
import shutil
import sys
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

import numpy as np
from exchange import answer, median, params, percentile
from numpy.typing import NDArray

Vector = NDArray[np.float32]

GIVEN = params()
INPUT = Path(GIVEN["dir"])
ROWS, K, REFINE = int(GIVEN["rows"]), int(GIVEN["k"]), int(GIVEN["refine"])
RECALL = float(GIVEN["recall"])
EF_SEARCH_MAX = 1000

# Before Lance is imported or a server started.
os.environ["LANCE_CPU_THREADS"] = GIVEN["threads"]


class Table(Protocol):
    """A table of `id` and `embedding`, opened by one contender."""

    def fill(self) -> None:
        """Loads the rows and builds a btree on `id`."""

    def build(self) -> None:
        """Builds the vector index, and returns when searches can use it."""

    def settle(self) -> None:
        """Waits for the background work that follows a build."""

    def change(self) -> None:
        """Appends and deletes rows without updating the indexes."""

    def set_ef_search(self, ef_search: int) -> None: ...

    def search(self, query: Vector) -> list[int]: ...

    def fetch(self, key: int) -> Vector: ...

    def check_search(self, query: Vector) -> None:
        """Fails unless a search uses the index, which covers exactly the loaded rows."""

    def check_fetch(self, key: int) -> None:
        """Fails unless a fetch uses the btree."""

    def segments(self) -> int:
        """Returns the number of segments of the vector index."""

    def peak_bytes(self) -> int: ...


def require(condition: bool, problem: str) -> None:
    if not condition:
        # Only the last line of standard error is reported.
        sys.exit(" ".join(problem.split()))


def copy_table(source: Path, target: Path) -> None:
    """Replaces `target`, and syncs it so that no write-back runs during a measurement."""

    def copy(old: str, new: str) -> None:
        with open(shutil.copy2(old, new), "rb") as file:
            os.fsync(file.fileno())

    if target.exists():
        shutil.rmtree(target)
    shutil.copytree(source, target, copy_function=copy)


def searched(table: Table, state: str, ef_search: int) -> tuple[float, list[float]]:
    """Runs every query once; returns the recall, and the milliseconds of each."""
    stored = np.load(INPUT / "queries.npz")
    deleted = set(stored["deleted"].tolist()) if state == "changed" else set()
    table.set_ef_search(ef_search)
    hits, millis = 0, []
    for query, exact in zip(stored["queries"], stored[state].tolist(), strict=True):
        begin = time.perf_counter()
        found = table.search(query)
        millis.append((time.perf_counter() - begin) * 1000)
        require(len(set(found)) == K, f"a search returned {found}, not {K} distinct rows")
        require(deleted.isdisjoint(found), f"a search returned a deleted row: {found}")
        hits += len(set(found) & set(exact))
    return hits / (K * len(millis)), millis


def calibrate(table: Table, state: str) -> int:
    """Returns the smallest ef_search that reaches the recall, by doubling and bisection."""
    # Lance needs an ef_search of at least the number of candidates.
    low, high = K * REFINE - 1, K * REFINE
    while (recall := searched(table, state, high)[0]) < RECALL:
        require(high < EF_SEARCH_MAX, f"recall is {recall} at ef_search {high}, below {RECALL}")
        low, high = high, min(2 * high, EF_SEARCH_MAX)
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (low, middle) if searched(table, state, middle)[0] >= RECALL else (middle, high)
    return high


def report(table: Table, millis: list[float], **extra: float) -> None:
    answer(median(millis), None, table.peak_bytes(), p99=percentile(millis, 990), **extra)


def time_search(table: Table, state: str, ef_search: int) -> None:
    warm_up = np.load(INPUT / "queries.npz")["warm_up"]
    table.set_ef_search(ef_search)
    for query in warm_up:
        table.search(query)
    recall, millis = searched(table, state, ef_search)
    require(recall >= RECALL, f"recall is {recall} at ef_search {ef_search}, below {RECALL}")
    report(table, millis, recall=100 * recall, ef_search=ef_search)
    table.check_search(warm_up[0])


def time_fetch(table: Table) -> None:
    stored = np.load(INPUT / "queries.npz")
    keys, millis = stored["fetched_ids"].tolist(), []
    for key, expected in zip(keys, stored["fetched_vectors"], strict=True):
        begin = time.perf_counter()
        found = table.fetch(key)
        millis.append((time.perf_counter() - begin) * 1000)
        require(np.array_equal(found, expected), f"the vector of id {key} is wrong")
    # The first half is the warm-up.
    report(table, millis[len(millis) // 2 :])
    table.check_fetch(keys[0])


def time_build(table: Table) -> None:
    begin = time.perf_counter()
    table.build()
    seconds, peak = time.perf_counter() - begin, table.peak_bytes()
    table.settle()
    answer(seconds, None, peak, segments=table.segments())


def main(side: str, open_table: Callable[[Path], AbstractContextManager[Table]]) -> None:
    step, state = sys.argv[1], GIVEN["state"]
    directory = INPUT / f"{side}-{state}"
    calibrated = INPUT / f"{side}-{state}.ef_search"
    if source := {"build": "loaded", "change": "clean"}.get(step):
        copy_table(INPUT / f"{side}-{source}", directory)
    with open_table(directory) as table:
        if step == "build":
            time_build(table)
        elif step == "search":
            time_search(table, state, int(calibrated.read_text()))
        elif step == "fetch":
            time_fetch(table)
        elif step == "calibrate":
            calibrated.write_text(str(calibrate(table, state)))
            answer(0.0)
        else:
            {"fill": table.fill, "change": table.change}[step]()
            answer(0.0)
