"""New Alluvium, PostgreSQL and MariaDB servers on loopback, in the scratch directory."""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from exchange import ABSENT, params

GIVEN = params()
SCRATCH = Path(GIVEN["scratch"])
START_SECONDS_MAX = 60
PASSWORD = os.urandom(16).hex()
PASSWORD_FILE = SCRATCH / "password"
PASSWORD_FILE.write_text(PASSWORD)
# The user's settings could name a server or a bucket, so none of them applies.
ENVIRONMENT = {"PATH": os.environ["PATH"], "XDG_CONFIG_HOME": str(SCRATCH), "LC_ALL": "C"}
ENVIRONMENT |= {"PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD}
# The databases refuse to run as root, and another user could not reach the directory.
UNPRIVILEGED = ("unshare", "--user", "--map-user=65534") if os.geteuid() == 0 else ()


def postgres_programs() -> Path:
    found = [path.parent for path in Path("/usr/lib/postgresql").glob("*/bin/pgbench")]
    if not found:
        print("postgresql", file=sys.stderr)
        sys.exit(ABSENT)
    return max(found, key=lambda path: float(path.parent.name))


def installed(path: str, variable: str = "") -> Path:
    """Returns a path in xtask's cache directory, or the one that an environment variable has."""
    cache = Path(os.environ.get("ALLUVIUM_CACHE") or Path.home() / ".cache/alluvium")
    found = Path(os.environ.get(variable, cache / path))
    if not found.exists():
        print(path.partition("/")[0], file=sys.stderr)
        sys.exit(ABSENT)
    return found


def attempt(*line: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(line, env=ENVIRONMENT, capture_output=True, text=True, check=False)


def run(*line: str | Path) -> str:
    ended = attempt(*line)
    if ended.returncode != 0:
        raise SystemExit(" ".join(ended.stderr.split()))
    return ended.stdout


def sql(url: str, statement: str) -> str:
    return run(postgres_programs() / "psql", "-XAtq", "-c", statement, url).strip()


def wait_until(what: str, is_true: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_SECONDS_MAX
    while not is_true():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting for {what}")
        time.sleep(0.1)


_RESERVED: list[socket.socket] = []


def free_port() -> int:
    """Returns a port that stays bound, so that only a server that names it can get it."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    _RESERVED.append(holder)
    return int(holder.getsockname()[1])


class Servers(ExitStack):
    """Processes that are stopped on exit, and die with this one."""

    def __init__(self) -> None:
        super().__init__()
        self.pids: list[int] = []

    def start(
        self, *line: str | Path, under: tuple[str, ...] = (), stop: int = signal.SIGINT
    ) -> subprocess.Popen[bytes]:
        words = [*under, "setpriv", "--pdeathsig", "QUIT", *line]
        server = subprocess.Popen(words, env=ENVIRONMENT, stdout=subprocess.PIPE)
        self.enter_context(server)
        self.callback(server.send_signal, stop)
        self.pids.append(server.pid)
        return server

    def alluvium(self, nodes: int, parent: Path = SCRATCH) -> tuple[str, Callable[..., str]]:
        """Returns the PostgreSQL URL of the leader, and what runs a command against it."""
        first: dict[str, str] = {}

        def command(*words: str) -> str:
            return run(GIVEN["binary"], *words, "--connect", first["listening"])

        for node in range(1, nodes + 1):
            line = ["serve", "--data-dir", str(parent / f"node-{node}"), "--answer-cache", "0"]
            line += ["--listen", "127.0.0.1:0", "--postgres", "127.0.0.1:0", "--log-level", "error"]
            line += ["--peer", "127.0.0.1:0"] if nodes > 1 else []
            line += ["--memory", GIVEN["memory"]] if "memory" in GIVEN else []
            line += ["--join", first["peer"]] if first else []
            output = self.start(GIVEN["binary"], *line).stdout
            assert output is not None
            announced = json.loads(output.readline())
            first = first or announced
        wait_until("all voters", lambda: f"healthy: {nodes} of {nodes} voters" in command("status"))
        return first["postgres"].replace("//", "//bench@") + "/alluvium", command

    def postgres(
        self,
        name: str | Path,
        *settings: str,
        standby_of: str | None = None,
        programs: Path | None = None,
    ) -> str:
        """Returns the URL of a server, without the password, which is in `NAME/password`."""
        programs, data, port = programs or postgres_programs(), SCRATCH / name, free_port()
        if standby_of is not None:
            run(programs / "pg_basebackup", "-R", "-c", "fast", "-d", standby_of, "-D", data)
        elif not data.exists():
            secret = ["--auth=password", f"--pwfile={PASSWORD_FILE}"]
            run(*UNPRIVILEGED, programs / "initdb", "-D", data, "-U", "bench", "-EUTF8", *secret)
            shutil.copy(PASSWORD_FILE, data)
        line = ["--listen_addresses=127.0.0.1", f"--port={port}", "--unix_socket_directories="]
        line += ["--log_min_messages=panic", *settings]
        self.start(programs / "postgres", "-D", data, *line, under=UNPRIVILEGED)
        url = f"postgresql://bench@127.0.0.1:{port}/postgres"
        wait_until("PostgreSQL", lambda: not attempt(programs / "pg_isready", "-d", url).returncode)
        return url

    def mariadb(self, server_id: int) -> str:
        """As `postgres`. The server writes a binlog."""
        program = shutil.which("mariadbd", path=f"{ENVIRONMENT['PATH']}:/usr/sbin")
        if program is None:
            print("mariadb", file=sys.stderr)
            sys.exit(ABSENT)
        data, port = SCRATCH / f"mariadb-{server_id}", free_port()
        common = ["--no-defaults", f"--datadir={data}", "--skip-name-resolve"]
        run(*UNPRIVILEGED, "mariadb-install-db", *common, "--skip-test-db")
        (data / "init.sql").write_text(
            "SET sql_log_bin = 0;\nCREATE DATABASE bench;\n"
            f"GRANT ALL ON *.* TO bench@'127.0.0.1' IDENTIFIED BY '{PASSWORD}';\n"
        )
        line = ["--bind-address=127.0.0.1", f"--port={port}", "--socket=socket", "--log-error=log"]
        line += ["--log-bin=binlog", "--binlog-format=ROW", f"--server-id={server_id}"]
        line += [f"--init-file={data / 'init.sql'}", "--secure-file-priv="]
        self.start(program, *common, *line, under=UNPRIVILEGED, stop=signal.SIGKILL)
        url = f"mysql://bench@127.0.0.1:{port}/bench"
        ping = ["mariadb", *mariadb_flags(url), "-e", "DO 1"]
        wait_until("MariaDB", lambda: not attempt(*ping).returncode)
        return url


def port_of(url: str) -> int:
    return int(url.rpartition(":")[2].partition("/")[0])


def mariadb_flags(url: str) -> list[str]:
    return ["--no-defaults", "-h127.0.0.1", f"-P{port_of(url)}", "-ubench", "bench"]
