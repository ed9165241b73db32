"""Files of named SQL statements, pgbench as their client, and their warm-up."""

import re
import time
from collections.abc import Callable
from pathlib import Path

from servers import GIVEN, SCRATCH, postgres_programs, run

SCRIPT = SCRATCH / "script.sql"


def read_workload(name: str) -> tuple[str, dict[str, str]]:
    """Returns the SQL before a file's first comment, and the SQL below each comment by its text."""
    text = Path(__file__).with_name(name).read_text().replace(":rows", GIVEN["rows"])
    setup, *parts = text.split("\n-- ")
    return setup, dict(part.split("\n", 1) for part in parts)


def statements(script: str) -> list[str]:
    return script.split(";\n")[:-1]


def pgbench(url: str, *length: str) -> tuple[int, int, float, float]:
    """Returns the transactions that succeeded and failed, the rate, and the seconds to connect."""
    line = ["-n", "-M", "prepared", "-c", GIVEN["clients"], *length]
    report = run(postgres_programs() / "pgbench", *line, "-f", SCRIPT, url)

    def figure(label: str) -> str:
        found = re.search(rf"{label}\W+([\d.]+)", report)
        assert found is not None, report
        return found[1]

    done, failed = figure("actually processed"), figure("failed transactions")
    return int(done), int(failed), float(figure("tps")), float(figure("connection time")) / 1000


def await_idle(pid: int) -> None:
    def ticks() -> int:
        return sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15]))

    while True:
        before = ticks()
        time.sleep(0.2)
        if ticks() < before + 5:
            return


def await_index(parent: Path, pid: int, send: Callable[[], object]) -> None:
    """Sends statements until they start no build of an index run, in the node below `parent`.

    Writes start one for each file that they add, so the number of rounds is limited.
    """
    for _ in range(3):
        before = set(parent.glob("node-1/index-runs/*"))
        send()
        await_idle(pid)
        if set(parent.glob("node-1/index-runs/*")) == before:
            return
