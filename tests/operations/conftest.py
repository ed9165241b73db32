"""Fixtures that start servers."""

import threading
from contextlib import ExitStack
from http.server import ThreadingHTTPServer

import pytest
from s3_server import KEYS, S3Server
from support import Server


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def serve(stack):
    def start(*flags, **options):
        server = Server(*flags, **options)
        server.env |= KEYS
        return stack.enter_context(server)

    return start


@pytest.fixture
def s3_server(stack):
    """An S3 server with the empty bucket `lake`."""
    server = stack.enter_context(S3Server())
    assert server.request("PUT", "/lake")[0] == 200
    return server


@pytest.fixture
def cluster(serve):
    def start(*flags, prefix=()):
        first = serve(*flags, peer=True, prefix=prefix)
        nodes = [first] + [serve(*flags, peer=True, first=first) for _ in range(2)]
        for node in nodes:
            node.await_voters()
        return nodes

    return start


@pytest.fixture
def mock(stack):
    def start(handler):
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    return start
