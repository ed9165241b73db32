"""Where a client sends its requests."""

from itertools import cycle
from pathlib import Path
from typing import NamedTuple, Protocol
from urllib.parse import urlsplit


class Endpoint(NamedTuple):
    url: str
    token: str | None
    postgres: str | None = None
    directory: Path | None = None


class Servers(Protocol):
    count: int

    def next(self) -> Endpoint:
        """Returns the first endpoint, or the one to try after a failure."""

    def close(self) -> None: ...


class RemoteServers:
    """Nodes of one cluster, which are tried in turn."""

    def __init__(self, urls: list[str], token: str | None) -> None:
        if not urls:
            raise ValueError("no URL given")
        for parts in map(urlsplit, urls):
            has_more = parts.username or parts.path.strip("/") or parts.query
            if parts.scheme not in ("http", "https") or not parts.hostname or has_more:
                raise ValueError("a server's URL has the form http[s]://HOST:PORT")
        self.count = len(urls)
        self._endpoints = cycle([Endpoint(url.rstrip("/"), token) for url in urls])

    def next(self) -> Endpoint:
        return next(self._endpoints)

    def close(self) -> None:
        """Remote servers keep running."""
