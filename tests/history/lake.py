"""The system under test: its nodes on loopback, and a client with persistent connections."""

import http.client
import json
import select
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).parent.with_name("import")))

import psycopg
from index_runs import corrupt_runs
from model import MAIN, User
from ports import free_port
from servers import WAIT_SECONDS, Process

# Further variables of each server.
SERVER_ENV: dict[str, str] = {}

# The errors that are never a correct response to a step.
FAILURES = {"INTERNAL", "CORRUPT", "DEADLINE", "UNAVAILABLE", "UNAUTHENTICATED", "LIMIT"}
FAILURE_SQLSTATES = ("XX", "57", "08", "28", "53", "40003")
IDLE = psycopg.pq.TransactionStatus.IDLE


class Mismatch(Exception):
    """The lake differs from the model. Shrinking keeps the kind."""

    def __init__(self, kind: str, detail: object):
        super().__init__(f"{kind}: {detail}")
        self.kind = kind


class Refused(Exception):
    """A request failed without an effect. The code is the error's kind or its SQLSTATE."""

    def __init__(self, code: str, detail: object):
        super().__init__(f"{code} {detail}")
        self.code = code


def poll(what: str, attempt: Callable):
    """Returns the first true result of `attempt`, which it calls ever more rarely."""
    deadline, pause = time.monotonic() + WAIT_SECONDS, 0.05
    while not (result := attempt()):
        if time.monotonic() > deadline:
            raise Mismatch("timeout", f"waited {WAIT_SECONDS} s until {what}")
        time.sleep(pause)
        pause = min(pause * 1.3, 1)
    return result


class Node(Process):
    """A server with authentication. Only its peer port is the same after a restart."""

    def __init__(self, binary: Path, peer=False, first: "Node | None" = None, fill=None):
        """With `peer` it can have other members, and joins `first`. `fill` writes its directory."""
        super().__init__()
        self.binary, self.first, self.fill = binary, first, fill
        self.data = self.directory / "data"
        self.bucket = self.data / "buckets" / "local"
        self.options["env"] |= {"HOME": str(self.directory), "USER": "tester"} | SERVER_ENV
        self.peer, self.log_start = f"127.0.0.1:{free_port()}" if peer else None, 0
        self.http: http.client.HTTPConnection | None = None
        self.sessions: dict[tuple, psycopg.Connection] = {}

    def create(self):
        if self.fill:
            self.fill(self.data)

    def command(self):
        words = ["serve", "--data-dir", self.data, "--auth", "--segment-bytes", "16MiB"]
        words += ["--listen", "127.0.0.1:0", "--postgres", "127.0.0.1:0"]
        # A longer heartbeat than the default avoids elections on a busy machine.
        words += ["--peer", self.peer, "--heartbeat", "400ms"] if self.peer else []
        return [self.binary, *words, *(["--join", self.first.peer] if self.first else [])]

    def start(self):
        self.log_start = self.log.stat().st_size if self.log.exists() else 0
        super().start()

    def is_ready(self):
        for line in self.log.read_bytes()[self.log_start :].splitlines(keepends=True):
            if line.startswith(b"{") and line.endswith(b"}\n") and b'"listening"' in line:
                addresses = json.loads(line)
                self.url, self.postgres = addresses["listening"], addresses["postgres"]
                self.peer = addresses.get("peer")
                return True
        return False

    def stop(self):
        self.disconnect()
        self.process.terminate()
        if self.process.wait(WAIT_SECONDS) != 0:
            raise Mismatch("stop", self.log.read_text()[-1000:])

    def kill(self):
        self.disconnect()
        super().kill()

    def corrupt_runs(self) -> int:
        return corrupt_runs(self.data)

    def disconnect(self):
        for connection in filter(None, [self.http, *self.sessions.values()]):
            connection.close()
        self.http, self.sessions = None, {}

    def connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self.url.removeprefix("http://"), timeout=WAIT_SECONDS)

    def connection(self) -> http.client.HTTPConnection:
        # An idle connection is readable only if the server has closed it.
        if self.http and self.http.sock and select.select([self.http.sock], [], [], 0)[0]:
            self.http.close()
        self.http = self.http or self.connect()
        return self.http


class Lake(ExitStack):
    """A cluster. Its requests go to `node`, as the administrator unless they name a user."""

    def __init__(self, binary: Path, log: Callable[[str], None]):
        super().__init__()
        self.binary, self.log = binary, log
        self.nodes: list[Node] = []
        self.bucket = "shared" if "ALLUVIUM_DISTRIBUTED" in SERVER_ENV else None

    def bootstrap(self, size: int) -> None:
        self.node = self.add(peer=size > 1)
        path = self.node.data / "admin-token"
        self.token = poll("there is a token", lambda: path.exists() and path.read_text().strip())
        for _ in range(size - 1):
            self.add(peer=True, first=self.node)

        def voters():
            return sum(it["votes"] for it in self.get("/cluster/members")["members"])

        poll("all nodes vote", lambda: voters() == size)
        self.wait_until_ready()
        if self.bucket:
            directory = self.node.directory / self.bucket
            directory.mkdir()
            place = {"url": directory.as_uri()}
            self.post("/storage/buckets", {"name": self.bucket, "place": place})
            for node in self.nodes:
                node.bucket = directory

    def with_clause(self, *settings: str) -> str:
        settings += (f"bucket = '{self.bucket}'",) * bool(self.bucket)
        return f" WITH ({', '.join(settings)})" * bool(settings)

    def add(self, **options) -> Node:
        self.nodes.append(self.enter_context(Node(self.binary, **options)))
        return self.nodes[-1]

    def wait_until_ready(self) -> None:
        """Waits until each node can reach the leader, so that no write has an unknown outcome."""

        def is_ready() -> bool:
            self.node.connection().request("GET", "/readyz")
            with self.node.http.getresponse() as response:
                response.read()
                return response.status == 200

        for node in self.nodes:
            self.node = node
            poll("a node is ready", is_ready)
            self.get("/catalog/datasets")

    def check_logs(self) -> None:
        for node in self.nodes:
            _, panicked, rest = node.log.read_text().partition("panicked")
            if panicked:
                raise Mismatch("panic", rest[:1000])

    def describe_nodes(self) -> str:
        def describe(node: Node) -> str:
            lines = [it for it in node.log.read_text().splitlines() if "alluvium::audit" not in it]
            return "\n".join([f"node with exit code {node.process.poll()}:", *lines[-8:]])

        return "\n".join(map(describe, self.nodes))

    def headers(self, branch: str, user: User | None) -> dict[str, str]:
        token = f"{user.name}.{user.password}" if user else self.token
        return {"Authorization": f"Bearer {token}", "Alluvium-Branch": branch}

    def send(self, method: str, path: str, body: object, headers: dict[str, str]) -> dict:
        def attempt():
            connection = self.node.connection()
            content = None if body is None else json.dumps(body).encode()
            connection.request(
                method, path, content, headers | {"Content-Type": "application/json"}
            )
            response = connection.getresponse()
            document = json.loads(response.read())
            if response.status < 300:
                return [document]
            # A server that refuses a request before it has read the body closes the connection.
            connection.close()
            if document["kind"] == "UNAVAILABLE" and "retry_after_ms" in document:
                return None
            raise error_of(document)

        return poll(f"{path} is available", attempt)[0]

    def get(self, path: str, branch: str = MAIN, user: User | None = None) -> dict:
        return self.send("GET", path, None, self.headers(branch, user))

    def post(self, path: str, body: dict | list | None = None, branch: str = MAIN) -> dict:
        self.note(branch, None, f"POST {path} {json.dumps(body) if body else ''}")
        return self.send("POST", path, body or {}, self.headers(branch, None))

    def execute(self, branch: str, text: str, user: User | None = None) -> None:
        self.note(branch, user, text)
        self.send("POST", "/query/execute", {"sql": text}, self.headers(branch, user))

    def query(self, branch: str, text: str, user: User | None = None, as_of: int | None = None):
        """Returns the names of the columns, and the rows."""
        self.note(branch, user, text if as_of is None else f"{text} -- with as_of {as_of}")
        body = {"sql": text, "as_of": as_of}
        result = self.send("POST", "/query/sql", body, self.headers(branch, user))
        names = [column["name"] for column in result["columns"]]
        return names, [tuple(row[name] for name in names) for row in result["rows"]]

    def in_session(self, branch: str, statements: list[str], user: User | None = None):
        """Runs statements over the PostgreSQL protocol, and returns the result of the last."""
        self.note(branch, user, "; ".join(statements) + " -- over PostgreSQL")
        name, password = (user.name, user.password) if user else self.token.split(".", 1)
        key, sessions = (branch, name, password), self.node.sessions
        try:
            if key not in sessions:
                login = {"user": name, "password": password, "sslmode": "disable"}
                login |= {"options": f"-c alluvium.branch={branch}", "gssencmode": "disable"}
                url = f"{self.node.postgres}/alluvium"
                sessions[key] = psycopg.connect(url, autocommit=True, **login)
            for text in statements:
                cursor = sessions[key].execute(text, prepare=False)
        except psycopg.Error as error:
            # A statement that fails alone leaves nothing in its session.
            is_idle = key in sessions and sessions[key].info.transaction_status == IDLE
            if key in sessions and not (is_idle and len(statements) == 1):
                sessions.pop(key).close()
            if error.sqlstate is None or error.sqlstate.startswith(FAILURE_SQLSTATES):
                raise Mismatch("error", f"{error.sqlstate} {error}") from None
            raise Refused(error.sqlstate, error) from None
        return cursor.description and ([it.name for it in cursor.description], cursor.fetchall())

    def close_sessions(self, branch: str) -> None:
        for node in self.nodes:
            for key in [key for key in node.sessions if key[0] == branch]:
                node.sessions.pop(key).close()

    def command(self, *words: object) -> None:
        """Runs the command line, for what has no route."""
        self.log(" ".join(map(str, ["alluvium", *words])))
        ended = subprocess.run(
            [self.binary, *map(str, words), "-o", "json"],
            env=self.node.options["env"] | {"ALLUVIUM_TOKEN": self.token},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=WAIT_SECONDS,
            check=False,
        )
        if ended.returncode != 0:
            output = (ended.stderr + ended.stdout)[-1000:]
            if any(f'"{kind}"' in output for kind in FAILURES):
                raise Mismatch("error", output)
            raise Refused(f"exit code {ended.returncode}", output)

    def note(self, branch: str, user: User | None, text: str) -> None:
        context = ([f"on {branch}"] if branch != MAIN else []) + (
            [f"as {user.name}"] if user else []
        )
        self.log(f"[{', '.join(context)}] {text}" if context else text)


def error_of(problem: dict) -> Exception:
    if problem["kind"] in FAILURES:
        return Mismatch("error", f"{problem['kind']} {problem['detail']}")
    return Refused(problem["kind"], problem["detail"])
