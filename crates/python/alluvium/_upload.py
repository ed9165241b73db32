"""The atomic write of a frame, with progress and cancellation."""

import queue
import sys
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from tempfile import SpooledTemporaryFile
from typing import Any

from ._client import Client, Connection, Fields, encode
from ._errors import ConflictError, Error, is_ambiguous
from ._frames import Chunks, Frame
from ._protocol import guarding

METHOD = "Lake/LoadTables"
MODES = ("append", "upsert", "replace")
SCHEMA_MODES = ("keep", "merge", "replace")
CONFLICTS_MAX = 3
SPOOL_MEMORY_BYTES = 32 << 20
POLL_SECONDS = 0.05
QUIET_SECONDS = 1.0


class Progress:
    """A progress bar. By default it appears after a second, in a terminal or a notebook."""

    def __init__(self, name: str, total: int | None, is_wanted: bool | None) -> None:
        is_watched = "ipykernel" in sys.modules or bool(sys.stderr and sys.stderr.isatty())
        self._is_on = is_watched if is_wanted is None else is_wanted
        self._from = time.monotonic() + (0 if is_wanted else QUIET_SECONDS)
        self._name, self._total = name, total
        self._bar: Any = None

    def show(self, rows: int) -> None:
        if self._bar is not None:
            self._bar.update(rows - self._bar.n)
        elif self._is_on and self._from <= time.monotonic():
            from tqdm import tqdm

            self._bar = tqdm(
                desc=self._name, total=self._total, initial=rows, unit=" rows", unit_scale=True
            )

    def close(self) -> None:
        if self._bar is not None:
            self._bar.close()


class RequestStream:
    """A call whose requests come from the caller's thread, where Ctrl-C and errors arise."""

    def __init__(self, connection: Connection, method: str, branch: str | None) -> None:
        self._queue: queue.Queue[bytes | None] = queue.Queue(2)
        self._method = method
        self.call = connection.start(method, iter(self._queue.get, None), branch)

    def send(self, request: Fields) -> bool:
        """Returns false if the call has ended. Its responses then have the error."""
        encoded = encode(self._method, request)
        while not self.call.done():
            with suppress(queue.Full):
                self._queue.put(encoded, timeout=POLL_SECONDS)
                return True
        return False

    def close(self) -> None:
        self.call.cancel()
        # Ends gRPC's thread, which waits only while the queue is empty.
        with suppress(queue.Full):
            self._queue.put_nowait(None)


class SourceFailed(Exception):
    """Wraps an error of a frame that is itself a query, so that the write is not retried."""


def read(chunks: Chunks) -> Iterator[tuple[bytes, int]]:
    try:
        yield from chunks
    except Error as error:
        raise SourceFailed(error) from None


def upload(
    client: Client,
    branch: str | None,
    name: str,
    frame: Frame,
    *,
    mode: str,
    key: list[str],
    enforce_key: bool = False,
    schema: str = "keep",
    update: list[str] | None = None,
    progress: bool | None = None,
) -> int:
    """Returns the log index of the write."""
    for option, value, values in (("mode", mode, MODES), ("schema", schema, SCHEMA_MODES)):
        if value not in values:
            raise ValueError(f"{option} must be one of {', '.join(values)}, not {value!r}")
    target = {"name": name, "mode": f"LOAD_MODE_{mode.upper()}", "source": "a Python frame"}
    table = {"key_columns": key, "enforce_key": enforce_key}

    def first_request(caller: Fields) -> Fields:
        plain = {"frame": table | {"target": target | {"caller": caller}}}
        if schema == "keep" and update is None:
            return plain
        names = None if update is None else {"names": update}
        return {
            "altering_frame": {**plain, "schema": f"SCHEMA_MODE_{schema.upper()}", "update": names}
        }

    # The server commits only after the end marker.
    is_sent = False

    def attempt(connection: Connection, caller: Fields) -> int:
        nonlocal is_sent
        try:
            with closing(RequestStream(connection, METHOD, branch)) as sent, guarding(sent.call):
                sent.send(first_request(caller))
                done = 0
                for stream, count in read(chunks):
                    if not sent.send({"arrow_stream": stream}):
                        break
                    bar.show(done := done + count)
                else:
                    is_sent = True
                    sent.send({"arrow_stream": b""})
                return int(next(sent.call).index)
        except Error as error:
            if is_ambiguous(error) and not is_sent:
                error.details = {**error.details, "effect": "none"}
            raise

    def commit() -> int:
        nonlocal is_sent
        for _ in range(CONFLICTS_MAX):
            # The rows depend on no read. Another client may have created the table, for example.
            with suppress(ConflictError):
                return client.write(attempt, int)
            is_sent = False
        return client.write(attempt, int)

    with SpooledTemporaryFile(SPOOL_MEMORY_BYTES) as spool:
        chunks = Chunks(frame, spool)
        try:
            with closing(Progress(name, chunks.total, progress)) as bar:
                return commit()
        except SourceFailed as failed:
            raise failed.args[0] from None
        except KeyboardInterrupt as interrupt:
            interrupt.add_note("the write may have committed" if is_sent else "nothing was written")
            raise
