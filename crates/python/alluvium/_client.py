"""Connections, failover, and the sessions that make a retried write take effect once."""

import os
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, TypeVar
from urllib.parse import urlsplit

import grpc

from ._errors import (
    Error,
    ProgrammingError,
    UnknownOutcomeError,
    is_ambiguous,
    unknown_outcome,
    unrepeatable,
)
from ._protocol import Message, classes_of, responses
from ._servers import Servers

if TYPE_CHECKING:
    from ._layout import Layout

T = TypeVar("T")
Fields = dict[str, Any]

ACTOR = "python"
STATEMENTS = "Admin/RunStatements"
# The longest deadline that a server accepts. Its statement timeout still applies.
DEADLINE_SECONDS = 24 * 60 * 60
CHECK_SECONDS = 10
BACKOFF_SECONDS_MAX = 1.0


class Connection:
    """A channel to one node."""

    def __init__(self, servers: Servers, ca: bytes | None) -> None:
        self._servers, endpoint = servers, servers.next()
        url = urlsplit(endpoint.url)
        options = {
            "grpc.max_receive_message_length": -1,
            "grpc.max_metadata_size": 1 << 20,
            "grpc.enable_retries": 0,
            "grpc.enable_http_proxy": 0,
            "grpc.use_local_subchannel_pool": 1,
            "grpc.keepalive_time_ms": 10_000,
            "grpc.http2.ping_timeout_ms": 20_000,
            "grpc.http2.max_pings_without_data": 0,
            # A fixed window: the adaptive one starts small, which slows the first large result.
            "grpc.http2.bdp_probe": 0,
            "grpc.http2.lookahead_bytes": 8 << 20,
            "grpc.http2.max_frame_size": 4 << 20,
        }
        self.endpoint = endpoint
        if url.scheme == "https":
            credentials = grpc.ssl_channel_credentials(ca)
            self.channel = grpc.secure_channel(url.netloc, credentials, list(options.items()))
        else:
            address = url.netloc if url.port else f"{url.netloc}:80"
            self.channel = grpc.insecure_channel(address, list(options.items()))

    def start(
        self,
        method: str,
        requests: Fields | Iterator[bytes],
        branch: str | None,
        timeout: float | None = DEADLINE_SECONDS,
    ) -> Any:
        """Starts a call with one request or a stream of them. The responses are always a stream."""
        token = self.endpoint.token
        metadata = [("authorization", f"Bearer {token}")] if token else []
        metadata += [("alluvium-branch", branch)] if branch else []
        is_single = isinstance(requests, dict)
        stub = (self.channel.unary_stream if is_single else self.channel.stream_stream)(
            f"/alluvium.v1.{method}", response_deserializer=classes_of(method)[1].FromString
        )
        sent = encode(method, requests) if isinstance(requests, dict) else requests
        call = stub(sent, timeout=timeout, metadata=metadata)
        # An open result, feed or transaction keeps an embedded node running.
        call.servers = self._servers
        return call

    def call(self, method: str, request: Fields, branch: str | None) -> Message:
        (response,) = responses(self.start(method, request, branch))
        return response


def encode(method: str, request: Fields) -> bytes:
    return bytes(classes_of(method)[0](**request).SerializeToString())


@dataclass
class Session:
    id: int
    sequence: int = 0


class Client:
    """What the handles of one `connect` share. It is thread-safe."""

    def __init__(self, servers: Servers, ca: bytes | None, retry_timeout: float) -> None:
        self._servers, self._ca, self._retry_timeout = servers, ca, retry_timeout
        self._lock, self._pid, self._is_closed = threading.Lock(), os.getpid(), False
        self._connection = Connection(servers, ca)
        # A session has one write at a time, so that no other ages its sequence number.
        self._idle_sessions: list[Session] = []
        # Event tables by branch and name, each with the time until which it is used.
        self.layouts: dict[tuple[str | None, str], tuple[float, Layout]] = {}

    @property
    def connection(self) -> Connection:
        if self._is_closed:
            raise ProgrammingError("the lake is closed")
        if self._pid != os.getpid():
            raise ProgrammingError("a lake cannot be used after fork; use the spawn start method")
        return self._connection

    def check(self) -> None:
        """Fails at once for a wrong token, or if no server responds. It needs no quorum."""
        for left in reversed(range(self._servers.count)):
            try:
                list(responses(self.connection.start(STATEMENTS, iter(()), None, CHECK_SECONDS)))
                return
            except Error as error:
                if not left or error.kind not in ("UNAVAILABLE", "DEADLINE"):
                    raise
                self._fail_over(self.connection)

    def close(self) -> None:
        if self._pid == os.getpid():
            with self._lock:
                self._is_closed = True
                self._connection.channel.close()
                self._servers.close()

    def _fail_over(self, failed: Connection) -> None:
        with self._lock:
            if self.connection is failed:
                self._connection = Connection(self._servers, self._ca)

    def retry(self, attempt: Callable[[Connection], T]) -> T:
        """Repeats a request until a node serves it. The timeout starts at the first failure."""
        deadline, pause = None, 0.02
        while True:
            connection = self.connection
            try:
                return attempt(connection)
            except Error as error:
                if error.kind != "UNAVAILABLE" or isinstance(error, UnknownOutcomeError):
                    raise
                deadline = deadline or time.monotonic() + self._retry_timeout
                time.sleep(pause)
                self._fail_over(connection)
                if deadline <= time.monotonic():
                    raise
                pause = min(2 * pause, BACKOFF_SECONDS_MAX)

    def write(self, attempt: Callable[[Connection, Fields], T], committed: Callable[[int], T]) -> T:
        """As `retry`, with the same `Caller` message for each attempt.

        `committed` makes a result of the log index, if the server cannot repeat its first response.
        """
        with self._lock:
            idle = self._idle_sessions.pop() if self._idle_sessions else None
        session, cause = idle or self._open_session(), None
        try:
            return self._write_in(session, attempt)
        except Error as error:
            cause = error.details.get("cause")
            if cause == "answered":
                return committed(int(error.details["index"]))
            if cause == "session-expired" and idle:
                return self.write(attempt, committed)
            raise
        finally:
            if cause != "session-expired":
                self._idle_sessions.append(session)

    def write_without_session(self, attempt: Callable[[Connection, Fields], T]) -> T:
        """Retries only an attempt that is known to have had no effect."""

        def once(connection: Connection) -> T:
            with unrepeatable():
                return attempt(connection, {"actor": ACTOR})

        return self.retry(once)

    def _open_session(self) -> Session:
        opened = self.retry(lambda it: it.call("Lake/OpenSession", {"actor": ACTOR}, None))
        return Session(opened.session_id)

    def _write_in(self, session: Session, attempt: Callable[[Connection, Fields], T]) -> T:
        session.sequence += 1
        caller = {"actor": ACTOR, "session": {"id": session.id, "sequence": session.sequence}}
        may_have_committed = False

        def tracked(connection: Connection) -> T:
            nonlocal may_have_committed
            try:
                return attempt(connection, caller)
            except Error as error:
                may_have_committed |= is_ambiguous(error)
                raise

        try:
            return self.retry(tracked)
        except Error as error:
            # An earlier attempt can still commit, unless the log has decided the sequence number.
            details = error.details
            is_decided = details.get("effect") == "settled" or details.get("cause") == "answered"
            if may_have_committed and not is_decided:
                raise unknown_outcome(error) from error
            raise
