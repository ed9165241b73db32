"""History test: applies random steps to a lake and to a model, and compares them after each.

Each seed has a lake of its own. The steps of a seed that fails are written to a file that --replay
reads, and the exit code is 1.
"""

import argparse
import json
import os
import signal
import sys
import tempfile
from collections import Counter
from dataclasses import asdict
from functools import partial
from multiprocessing import Pool
from pathlib import Path

from execution import Execution
from lake import SERVER_ENV
from shrinking import shrink
from steps import KINDS, Step

REQUESTS_SHOWN = 12


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--binary", type=lambda it: Path(it).resolve(), required=True, help="the alluvium binary")
    add("--seed", type=int, default=1, help="the first seed (1)")
    add("--seeds", type=int, default=1, help="how many seeds (1)")
    add("--steps", type=int, default=50, help="steps per seed, without comparisons (50)")
    add("--nodes", type=int, default=1, help="nodes per lake (1)")
    add("--jobs", type=int, default=1, help="seeds that run at once (1)")
    add("--skip", nargs="+", default=[], choices=sorted(KINDS), metavar="KIND", help="leave out")
    add("--shrink", type=float, default=0, metavar="SECONDS", help="budget for each failure (0)")
    add("--replay", type=Path, metavar="FILE", help="run these steps instead of a seed's")
    add("--out", type=Path, default=Path(tempfile.gettempdir()), help="directory for failures")
    add("--verbose", action="store_true", help="print each request")
    add("--scale-out", action="store_true", help="a shared bucket, and distribution forced")
    parser.add_argument("--tiny-writes", action="store_true", help="treat every write as large")
    options = parser.parse_args()
    if options.scale_out:
        if options.nodes == 1:
            parser.error("--scale-out needs --nodes")
        SERVER_ENV["ALLUVIUM_DISTRIBUTED"] = "on"
    if options.tiny_writes:
        SERVER_ENV["ALLUVIUM_TINY_WRITES"] = "1"
    return options


def run_seed(options: argparse.Namespace, seed: int) -> tuple[bool, str, Counter]:
    """Returns whether it passed, its report and its counts."""
    execution = Execution(options.binary, options.nodes, options.verbose)
    if options.replay:
        name = options.replay.stem
        execution.replay([Step(**json.loads(it)) for it in options.replay.read_text().splitlines()])
    else:
        name = f"seed-{seed}"
        execution.generate(seed, options.steps, options.skip)
    if not execution.failure:
        return True, f"{name}: passed", execution.counts
    smallest = shrink(execution, options.shrink)
    path = options.out / f"history-{name.removeprefix('history-')}.jsonl"
    path.write_text("".join(json.dumps(asdict(it)) + "\n" for it in smallest.steps))
    requests = smallest.requests if options.shrink else smallest.requests[-REQUESTS_SHOWN:]
    lines = [f"{name}: FAILED: {smallest.failure}", *(f"    {it}" for it in requests)]
    lines.append(f"    replay with: --nodes {options.nodes} --replay {path} --shrink 120")
    return False, "\n".join(lines), execution.counts


def print_counts(counts: Counter) -> None:
    for name, kind in KINDS.items():
        counts["comparisons" if kind.is_comparison else "steps", name] += 0
    for group in ("steps", "comparisons", "outcomes"):
        items = sorted((name, count) for (it, name), count in counts.items() if it == group)
        print(f"{group}: " + ", ".join(f"{name} {count}" for name, count in items))


def exit_on_signal(number: int, _frame: object) -> None:
    """Exits by an exception, which stops the servers and removes their directories."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    sys.exit(128 + number)


def main() -> int:
    options, counts, passed = parse_options(), Counter(), 0
    seeds = range(options.seed, options.seed + (1 if options.replay else options.seeds))
    signal.signal(signal.SIGTERM, exit_on_signal)
    with Pool(options.jobs) as pool:
        for has_passed, report, more in pool.imap_unordered(partial(run_seed, options), seeds):
            print(report, flush=True)
            passed += has_passed
            counts.update(more)
        pool.close()
        pool.join()
    print_counts(counts)
    print(f"{passed} of {len(seeds)} seeds passed, in {sum(os.times()[:4]):.0f} s of CPU")
    return 0 if passed == len(seeds) else 1


if __name__ == "__main__":
    sys.exit(main())
