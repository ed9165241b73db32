"""Runs unmodified pgbench against a new Alluvium or PostgreSQL on loopback."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from exchange import ABSENT, answer, params, peak_bytes

GIVEN = params()
SCRATCH = Path(GIVEN["scratch"])
ROWS, NODES = int(GIVEN["rows"]), int(GIVEN["nodes"])
START_SECONDS_MAX = 60
# The user's settings could name a server or a bucket, so none of them applies.
ENVIRONMENT = {"PATH": os.environ["PATH"], "XDG_CONFIG_HOME": str(SCRATCH), "LC_ALL": "C"}

TABLE = "CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint, note text)"
FILL = f"INSERT INTO accounts SELECT n, 0, 'account ' || n FROM generate_series(1, {ROWS}) AS s(n)"
ANY_ID = f"\\set id random(1, {ROWS})\n"
SCRIPTS = {
    "select": ANY_ID + "SELECT balance FROM accounts WHERE id = :id;",
    "update": ANY_ID + "UPDATE accounts SET balance = balance + 1 WHERE id = :id;",
    "insert": f"\\set id random(1, {2**62})\nINSERT INTO accounts VALUES (:id, 0, '{'x' * 240}');",
}


def postgres_programs() -> Path:
    found = [path.parent for path in Path("/usr/lib/postgresql").glob("*/bin/pgbench")]
    if not found:
        print("postgresql", file=sys.stderr)
        sys.exit(ABSENT)
    return max(found, key=lambda path: float(path.parent.name))


PROGRAMS = postgres_programs()


def attempt(*line: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(line, env=ENVIRONMENT, capture_output=True, text=True, check=False)


def run(*line: str | Path) -> str:
    ended = attempt(*line)
    if ended.returncode != 0:
        raise SystemExit(" ".join(ended.stderr.split()))
    return ended.stdout


def sql(url: str, statement: str) -> str:
    return run(PROGRAMS / "psql", "-XAtq", "-c", statement, url).strip()


def wait_until(what: str, is_true: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_SECONDS_MAX
    while not is_true():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting for {what}")
        time.sleep(0.1)


class Servers(ExitStack):
    """Processes that are stopped on exit, and die with this one."""

    def __init__(self) -> None:
        super().__init__()
        self.pids: list[int] = []

    def start(self, *line: str | Path, under: tuple[str, ...] = ()) -> subprocess.Popen[bytes]:
        words = [*under, "setpriv", "--pdeathsig", "QUIT", *line]
        server = subprocess.Popen(words, env=ENVIRONMENT, stdout=subprocess.PIPE)
        self.enter_context(server)
        self.callback(server.send_signal, signal.SIGINT)
        self.pids.append(server.pid)
        return server


def start_alluvium(servers: Servers) -> tuple[str, Callable[[], object]]:
    """Returns the URL of the leader, and what prepares a filled table for reading."""
    first: dict[str, str] = {}

    def command(*words: str) -> str:
        return run(GIVEN["binary"], *words, "--connect", first["listening"])

    for node in range(1, NODES + 1):
        line = ["serve", "--data-dir", str(SCRATCH / str(node)), "--answer-cache", "0"]
        line += ["--listen", "127.0.0.1:0", "--postgres", "127.0.0.1:0", "--log-level", "error"]
        line += ["--peer", "127.0.0.1:0"] if NODES > 1 else []
        line += ["--join", first["peer"]] if first else []
        output = servers.start(GIVEN["binary"], *line).stdout
        assert output is not None
        announced = json.loads(output.readline())
        first = first or announced
    wait_until("all voters", lambda: f"healthy: {NODES} of {NODES} voters" in command("status"))
    url = first["postgres"].replace("//", "//bench@") + "/alluvium"
    return url, lambda: command("compact", "accounts")


def start_postgres(servers: Servers) -> tuple[str, Callable[[], object]]:
    """As `start_alluvium`. Other nodes are standbys, of which a commit waits for one."""
    # PostgreSQL refuses to run as root, and another user could not reach the directory.
    user = ("unshare", "--user", "--map-user=65534") if os.geteuid() == 0 else ()
    password = os.urandom(16).hex()
    (SCRATCH / "password").write_text(password)
    secret = f"--pwfile={SCRATCH / 'password'}"
    run(*user, PROGRAMS / "initdb", "-D", SCRATCH / "1", "-U", "bench", "--auth=password", secret)

    def start(node: int) -> str:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        settings = ["--listen_addresses=127.0.0.1", f"--port={port}", "--unix_socket_directories="]
        settings += ["--log_min_messages=panic"]
        settings += ["--synchronous_standby_names=ANY 1 (*)"] if NODES > 1 else []
        servers.start(PROGRAMS / "postgres", "-D", SCRATCH / str(node), *settings, under=user)
        url = f"postgresql://bench:{password}@127.0.0.1:{port}/postgres"
        wait_until("PostgreSQL", lambda: not attempt(PROGRAMS / "pg_isready", "-d", url).returncode)
        return url

    url = start(1)
    for node in range(2, NODES + 1):
        run(PROGRAMS / "pg_basebackup", "-R", "-c", "fast", "-d", url, "-D", SCRATCH / str(node))
        start(node)
    standbys = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'"
    wait_until("the standbys", lambda: sql(url, standbys) == str(NODES - 1))
    return url, lambda: [sql(url, step) for step in ("VACUUM ANALYZE accounts", "CHECKPOINT")]


def pgbench(url: str, seconds: str) -> tuple[int, int, float]:
    """Returns the transactions that succeeded, those that failed, and the rate of the former."""
    line = ["-n", "-M", "prepared", "-c", GIVEN["clients"], "-T", seconds]
    report = run(PROGRAMS / "pgbench", *line, "-f", SCRATCH / "script.sql", url)

    def figure(label: str) -> str:
        found = re.search(rf"{label}\W+([\d.]+)", report)
        assert found is not None, report
        return found[1]

    done, failed = figure("actually processed"), figure("failed transactions")
    return int(done), int(failed), float(figure("tps"))


def main() -> None:
    script = GIVEN["script"]
    (SCRATCH / "script.sql").write_text(SCRIPTS[script])
    with Servers() as servers:
        url, settle = {"alluvium": start_alluvium, "postgres": start_postgres}[sys.argv[1]](servers)
        sql(url, TABLE)
        if script != "insert":
            sql(url, FILL)
            settle()
        warm_up, _, _ = pgbench(url, "1")
        done, failed, rate = pgbench(url, GIVEN["seconds"])
        if script != "select":
            total = "count(*)" if script == "insert" else "sum(balance)"
            stored = int(sql(url, f"SELECT {total} FROM accounts"))
            if stored != warm_up + done:
                raise SystemExit(f"{warm_up + done} writes were acknowledged, and {stored} stored")
        answer(rate, peak=max(map(peak_bytes, servers.pids)), failed=failed)


main()
