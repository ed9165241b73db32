"""Backs up a running node, restores that backup, or copies the node's data files with fsync."""

import os
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path

from exchange import ABSENT, answer, peak_bytes
from servers import GIVEN, SCRATCH, Servers, attempt, run

BACKUP, RESTORED = str(SCRATCH / "backup"), str(SCRATCH / "restored")
TOTALS = ["sql", "SELECT count(*), sum(length(encode(v, 'hex'))) FROM t", "-o", "csv"]
ROWS = """
import os, sys, pyarrow, pyarrow.parquet
rows = pyarrow.table({"v": [os.urandom(1024) for _ in range(int(sys.argv[1]))]})
pyarrow.parquet.write_table(rows, sys.argv[2], row_group_size=16384, compression="none")
"""


def timed(work: Callable[[], object]) -> float:
    os.sync()
    start = time.monotonic()
    work()
    return time.monotonic() - start


def copy(files: list[Path]) -> None:
    for file in files:
        with open(shutil.copyfile(file, SCRATCH / f"copy-{file.name}"), "rb") as copied:
            os.fsync(copied.fileno())


def restore() -> None:
    run(GIVEN["binary"], "backup", "restore", BACKUP, "--data-dir", RESTORED)


def main() -> None:
    if attempt(sys.executable, "-c", "import pyarrow").returncode:
        print("pyarrow", file=sys.stderr)
        sys.exit(ABSENT)
    work, source, peak = sys.argv[1], str(SCRATCH / "rows.parquet"), None
    run(sys.executable, "-c", ROWS, GIVEN["rows"], source)
    for command in (["load", "t", source], ["compact", "t"], ["expire", "t"]):
        run(GIVEN["binary"], *command, "--data-dir", SCRATCH / "node-1")
    files = sorted((SCRATCH / "node-1/buckets").glob("local/data/*/*/*.parquet"))
    with Servers() as servers:
        _, alluvium = servers.alluvium(1)
        totals = alluvium(*TOTALS)
        if work == "copy":
            seconds = timed(lambda: copy(files))
        else:
            seconds = timed(lambda: alluvium("backup", "create", BACKUP))
            restoring = timed(restore)
            totals = run(GIVEN["binary"], *TOTALS, "--data-dir", RESTORED)
            if work == "restore":
                seconds = restoring
            else:
                peak = peak_bytes(servers.pids[0])
    megabytes = sum(file.stat().st_size for file in files) / 1e6
    answer(megabytes / seconds, check=totals.split()[-1], peak=peak, megabytes=megabytes)


main()
