"""The server process of a data directory, and the locks in `run/` that manage it (ADR 0083)."""

import fcntl
import json
import os
import shutil
import subprocess
import sysconfig
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any

from ._errors import OperationalError, UnavailableError
from ._servers import Endpoint

Options = Mapping[str, str | int | bool | os.PathLike[str] | Sequence[str]]

ANY_PORT = "127.0.0.1:0"
IDENTITY = "node.alluvium"
JOINED_BYTE = slice(10, 11)
# What a directory may have before its first start.
UNINITIALIZED = {"run", "lock", "lost+found", f"{IDENTITY}.tmp"}
# These configure the command line as a client.
CLIENT_VARIABLES = {f"ALLUVIUM_{name}" for name in ("BRANCH", "CONNECT", "DATA_DIR", "TOKEN")}
PEER_TLS = {"peer_ca", "peer_cert", "peer_key"}
POLL_SECONDS = 0.005


def find_binary() -> str:
    if override := os.environ.get("ALLUVIUM_BIN"):
        if found := shutil.which(override):
            return found
        raise OperationalError(f"ALLUVIUM_BIN is not an executable file: {override}")
    # Where pip puts the scripts of a wheel: with --target, beside lib/, or by the default scheme.
    packages = Path(__file__).parent.parent
    folders = [packages / "bin", packages / "../../../bin", sysconfig.get_path("scripts")]
    path = os.pathsep.join(map(str, [*folders, *os.get_exec_path()]))
    if found := shutil.which("alluvium", path=path):
        return found
    raise OperationalError(
        "the alluvium binary is not installed. Run `cargo xtask demo` in a checkout, and add "
        "debug/ in $CARGO_TARGET_DIR (by default ~/.cache/alluvium/target) to PATH. The wheel of "
        "`cargo xtask dist` includes the binary, and ALLUVIUM_BIN can name it"
    )


def flags_of(options: Options) -> Iterator[str]:
    for name, value in options.items():
        flag = "--" + name.replace("_", "-")
        if isinstance(value, bool):
            yield from [flag] * value
        else:
            yield from (
                f"{flag}={it}" for it in (value if isinstance(value, list | tuple) else [value])
            )


def server_environment() -> dict[str, str]:
    return {name: it for name, it in os.environ.items() if name not in CLIENT_VARIABLES}


def error_in(output: str) -> str:
    return f"\n{output.strip()}".rpartition("\nerror: ")[2]


def try_lock(file: IO[Any], mode: int) -> bool:
    try:
        fcntl.flock(file, mode | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


class LocalNode:
    """One client's claim on the server of a directory, which it starts if there is none."""

    count = 1

    def __init__(
        self, directory: Path, join: list[str], options: Options, token: str | None, timeout: float
    ) -> None:
        self._directory, self._run = directory, directory / "run"
        self._join, self._options, self._token, self._timeout = join, options, token, timeout
        self._release: Callable[[], object] | None = None
        self._endpoint: Endpoint | None = None
        # A node restarts as it was started, whichever client notices its crash.
        self._flags_file = self._run / "flags.json"
        self._restart_flags: list[str] | None = None

    def open(self, meanwhile: Callable[[], object]) -> None:
        """Returns once a server runs. `meanwhile` is called while a new one starts."""
        self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        names = set(os.listdir(self._directory))
        if IDENTITY not in names and names - UNINITIALIZED:
            raise OperationalError(f"{self._directory} is neither a data directory nor empty")
        self._run.mkdir(mode=0o700, exist_ok=True)
        with self._exclusive():
            if self._join and self._has_joined() is False:
                raise OperationalError(f"{self._directory} has its own lake; use a new directory")
            claim = os.open(self._run / "clients", os.O_RDWR | os.O_CREAT, 0o600)
            self._release = release = weakref.finalize(self, os.close, claim)
            # Other exit handlers may still use the lake.
            release.atexit = False
            # This waits for a server that is stopping.
            fcntl.flock(claim, fcntl.LOCK_SH)
            if not self._existing():
                self._start(self._flags(), meanwhile)
            elif self._join:
                self._check_join()

    def next(self) -> Endpoint:
        with self._exclusive():
            if self._restart_flags is not None:
                server = self._existing() or self._start(self._restart_flags, lambda: None)
            elif running := self._running():
                server = running
            elif self._endpoint:
                # A server that was started by hand is restarted by hand.
                return self._endpoint
            else:
                raise UnavailableError(f"the server of {self._directory} has stopped")
            is_embedded = "token" in server
            self._restart_flags = json.loads(self._flags_file.read_text()) if is_embedded else None
        token = self._token or server.get("token")
        with suppress(FileNotFoundError):
            token = token or (self._directory / "admin-token").read_text().strip()
        url = server["listening"].replace("//0.0.0.0:", "//localhost:")
        self._endpoint = Endpoint(url, token, server.get("postgres"), self._directory)
        return self._endpoint

    def close(self) -> None:
        """Releases the claim. The last client waits until its server has closed the directory."""
        release, self._release = self._release, None
        if release is None:
            return
        release()
        with suppress(FileNotFoundError), self._exclusive():
            with open(self._run / "clients", "r+") as clients:
                if not try_lock(clients, fcntl.LOCK_EX) and try_lock(clients, fcntl.LOCK_SH):
                    return
            while "token" in (self._running() or {}):
                time.sleep(POLL_SECONDS)

    @contextmanager
    def _exclusive(self) -> Iterator[None]:
        with open(self._run / "start", "a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            try:
                yield
            finally:
                # Closing is not enough if another thread has forked.
                fcntl.flock(file, fcntl.LOCK_UN)

    def _running(self) -> dict[str, Any] | None:
        with suppress(FileNotFoundError), open(self._run / "server.json") as file:
            if not try_lock(file, fcntl.LOCK_SH):
                return dict(json.load(file))
        return None

    def _existing(self) -> dict[str, Any] | None:
        """As `_running`, but waits for a server that is recovering, or for a command to finish."""
        deadline = time.monotonic() + self._timeout
        with suppress(FileNotFoundError), open(self._directory / "lock") as lock:
            while not self._running() and not try_lock(lock, fcntl.LOCK_SH):
                if deadline < time.monotonic():
                    raise OperationalError(f"{self._directory} is in use by another process")
                time.sleep(POLL_SECONDS)
            fcntl.flock(lock, fcntl.LOCK_UN)
        return self._running()

    def _has_joined(self) -> bool | None:
        """Returns whether the node has joined a cluster, or `None` for a new directory."""
        identity = self._directory / IDENTITY
        return identity.read_bytes()[JOINED_BYTE] == b"\1" if identity.exists() else None

    def _check_join(self) -> None:
        """Fails if the running node belongs to another cluster than the one at `join`."""
        options = {name.replace("-", "_"): value for name, value in self._options.items()}
        tls = {name: value for name, value in options.items() if name in PEER_TLS}
        flags = flags_of({**tls, "join": self._join, "peer": ANY_PORT, "data_dir": self._directory})
        # The command compares the clusters before it fails on the directory's lock.
        command = [find_binary(), "cluster", "join", "--output=table", *flags]
        ended = subprocess.run(
            command, env=server_environment(), capture_output=True, text=True, check=False
        )
        if (reason := error_in(ended.stderr)).startswith("cannot join "):
            raise OperationalError(reason)

    def _flags(self) -> list[str]:
        options: dict[str, Any] = {"listen": ANY_PORT, "postgres": ANY_PORT, "log_level": "warn"}
        if self._join:
            options |= {"join": self._join, "peer": ANY_PORT, "learner": True}
        elif self._has_joined():
            raise OperationalError(f"{self._directory} is a replica; connect with join=")
        options |= {name.replace("-", "_"): value for name, value in self._options.items()}
        return list(flags_of(options))

    def _start(self, flags: list[str], meanwhile: Callable[[], object]) -> dict[str, Any]:
        self._flags_file.write_text(json.dumps(flags))
        command = [find_binary(), "serve", "--embedded", "--output=table", *flags]
        # The marker outlives an interrupted first start, which may not have set the dialect.
        marker, log = self._run / "new", self._run / "server.log"
        is_new = marker.exists() or self._has_joined() is None
        if is_new and not any(it.startswith(("--join=", "--dialect=")) for it in flags):
            marker.touch()
            command.append("--dialect=postgresql")
        with suppress(FileNotFoundError):
            log.replace(self._run / "previous.log")
        with open(log, "wb") as errors:
            process = subprocess.Popen(
                [*command, f"--data-dir={self._directory}"],
                env=server_environment(),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=errors,
                # Ctrl-C must not reach a server that other programs share.
                start_new_session=True,
            )
        threading.Thread(target=process.wait, name="alluvium-server", daemon=True).start()
        try:
            meanwhile()
            server = self._await_start(process, log)
        except BaseException:
            process.kill()
            process.wait()
            raise
        marker.unlink(missing_ok=True)
        return server

    def _await_start(self, process: subprocess.Popen[bytes], log: Path) -> dict[str, Any]:
        deadline = time.monotonic() + self._timeout
        while not (server := self._running()):
            if process.returncode is not None:
                reason = error_in(log.read_text(errors="replace")) or f"status {process.returncode}"
                raise OperationalError(f"the node did not start: {reason}")
            # Recovery takes as long as it needs. Only the wait for a cluster is limited.
            is_joining = self._join and not (self._directory / IDENTITY).exists()
            if is_joining and deadline < time.monotonic():
                raise UnavailableError(f"cannot join {', '.join(self._join)}; see {log}")
            time.sleep(POLL_SECONDS)
        return server
