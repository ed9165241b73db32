"""The two servers under comparison: child processes on loopback, with temporary directories."""

import contextlib
import json
import os
import pwd
import select
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.with_name("import")))

import differences
import psycopg
from index_runs import corrupt_runs
from ports import free_port
from results import Result

# Further variables of each Alluvium server.
SERVER_ENV: dict[str, str] = {}

START_TIMEOUT_SECONDS = 120
STOP_TIMEOUT_SECONDS = 30
STATEMENT_TIMEOUT_SECONDS = 60


class Server:
    """A context manager that starts a server, and always stops it and removes its files."""

    stop_signal = signal.SIGTERM
    time_zone = "UTC"

    def __init__(self):
        self.process: subprocess.Popen | None = None
        self.connection: psycopg.Connection | None = None

    def __enter__(self):
        self.temporary = tempfile.TemporaryDirectory(prefix="alluvium-differential-")
        self.directory = Path(self.temporary.name)
        self.log = self.directory / "server.log"
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        try:
            self.stop()
        finally:
            self.temporary.cleanup()

    def start(self) -> None:
        raise NotImplementedError

    def stop(self) -> None:
        if self.connection is not None:
            self.connection.close()
        if self.process is None:
            return
        self.process.send_signal(self.stop_signal)
        try:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(STOP_TIMEOUT_SECONDS)
        finally:
            self.process.kill()
            self.process.communicate()
            self.process = None

    def connect(self, url: str) -> None:
        self.connection = psycopg.connect(
            url, autocommit=True, prepare_threshold=None, connect_timeout=START_TIMEOUT_SECONDS
        )
        self.execute(f"SET statement_timeout = {STATEMENT_TIMEOUT_SECONDS * 1000}")
        self.set_time_zone(self.time_zone)

    def set_time_zone(self, zone: str) -> None:
        self.time_zone = zone
        self.execute(f"SET TIME ZONE '{zone}'")

    def execute(self, text: str) -> Result:
        cursor = self.connection.execute(text)
        raw = cursor.pgresult
        columns = range(raw.nfields)

        def cell(row: int, column: int) -> str | None:
            value = raw.get_value(row, column)
            return None if value is None else bytes(value).decode(errors="backslashreplace")

        rows = [tuple(cell(row, column) for column in columns) for row in range(raw.ntuples)]
        names = [raw.fname(column).decode() for column in columns]
        return Result(names, [raw.ftype(column) for column in columns], rows, cursor.rowcount)

    def start_failure(self) -> SystemExit:
        return SystemExit(f"{type(self).__name__} did not start:\n{self.log.read_text()[-4000:]}")


class Postgres(Server):
    # The fast shutdown, which does not wait for clients.
    stop_signal = signal.SIGINT

    def start(self) -> None:
        found = Path("/usr/lib/postgresql").glob("*/bin/initdb")
        initdb = max(found, key=lambda path: float(path.parts[-3]), default=None)
        if initdb is None:
            raise SystemExit("no initdb in /usr/lib/postgresql; install the package postgresql")
        options = {"cwd": self.directory, "env": {}, "stdin": subprocess.DEVNULL}
        if os.geteuid() == 0:
            # PostgreSQL refuses to run as root.
            user = pwd.getpwnam("nobody")
            os.chown(self.directory, user.pw_uid, user.pw_gid)
            options |= {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
        # Other users of the machine can reach the port, so the superuser has a password.
        password = os.urandom(16).hex()
        (self.directory / "password").write_text(password)
        (self.directory / "password").chmod(0o644)
        create = [initdb, "-D", "data", "-U", "tester", "--pwfile=password", "--auth=password"]
        create += ["--no-sync", "--encoding=UTF8", "--locale=C"]
        create += [f"--lc-collate={differences.COLLATION}"]
        create += [f"--lc-ctype={differences.CHARACTER_CLASSES}"]
        with self.log.open("a") as log:
            options |= {"stdout": log, "stderr": log}
            if subprocess.run(create, check=False, **options).returncode != 0:
                raise self.start_failure()
            port = free_port()
            settings = ["listen_addresses=127.0.0.1", f"port={port}", "unix_socket_directories="]
            settings += ["TimeZone=UTC", "fsync=off", "jit=off", "log_min_messages=fatal"]
            command = [initdb.with_name("postgres"), "-D", "data", *(f"--{s}" for s in settings)]
            self.process = subprocess.Popen(command, **options)
        self.wait_until_ready()
        self.connect(f"postgresql://tester:{password}@127.0.0.1:{port}/postgres")

    def wait_until_ready(self) -> None:
        status = self.directory / "data/postmaster.pid"
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while not (status.exists() and "ready" in status.read_text().split()):
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise self.start_failure()
            time.sleep(0.02)


class Alluvium(Server):
    flags: tuple[str, ...] = ()

    def __init__(self, binary: Path):
        super().__init__()
        self.binary = binary.resolve()
        self.http = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def start(self) -> None:
        command = [self.binary, "serve", "--data-dir", self.directory / "data", "-o", "json"]
        command += ["--listen", "127.0.0.1:0", "--postgres", "127.0.0.1:0"]
        # The result cache would hide a result that changes with the layout.
        command += ["--answer-cache", "0", "--segment-bytes", "16MiB", *self.flags]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                command,
                env={"HOME": str(self.directory), "USER": "tester"} | SERVER_ENV,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
            )
        is_ready = select.select([self.process.stdout], [], [], START_TIMEOUT_SECONDS)[0]
        line = self.process.stdout.readline() if is_ready else b""
        if not line:
            raise self.start_failure()
        addresses = json.loads(line)
        self.url = addresses["listening"]
        self.connect(f"{addresses['postgres']}/alluvium?user=tester")

    def restart(self) -> None:
        self.stop()
        self.start()

    def corrupt_runs(self) -> None:
        corrupt_runs(self.directory / "data")

    def seal(self, table: str) -> None:
        self.post(f"/catalog/datasets/by-name/{table}/seal", {})

    def compact(self, table: str) -> None:
        self.post("/query/compact", {"dataset": table})

    def post(self, path: str, document: dict[str, str]) -> None:
        body, headers = json.dumps(document).encode(), {"Content-Type": "application/json"}
        request = urllib.request.Request(self.url + path, body, headers)
        self.http.open(request, timeout=STATEMENT_TIMEOUT_SECONDS).close()
