"""`connect`: from a directory or URLs to a `Lake`."""

import os
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from ._node import LocalNode, Options
from ._servers import RemoteServers, Servers

if TYPE_CHECKING:
    from ._lake import Lake


def connect(
    target: str | os.PathLike[str] | Sequence[str],
    *,
    join: str | Sequence[str] = (),
    options: Options | None = None,
    token: str | None = None,
    ca: str | os.PathLike[str] | None = None,
    retry_timeout: float = 60.0,
) -> "Lake":
    """Opens a data directory, or connects to the URLs of one or more nodes of a cluster.

    Args:
        join: Peer addresses of a cluster, of which the directory is a non-voting replica.
        options: Flags of `alluvium serve`, as in `{"memory": "2GiB"}`, if this call starts a node.
        token: `USER.SECRET`. For URLs, the default is `$ALLUVIUM_TOKEN`.
        ca: The CA certificate for `https` URLs, as a PEM file.
        retry_timeout: The seconds for which a request is retried while no node can serve it.
    """
    servers: Servers
    if isinstance(target, os.PathLike) or (isinstance(target, str) and "://" not in target):
        if target in ("", ":memory:"):
            raise ValueError("a lake needs a directory or a URL")
        directory = Path(target).expanduser().resolve()
        servers = LocalNode(directory, as_list(join), options or {}, token, retry_timeout)
    elif join or options:
        raise ValueError("join and options apply only to a directory")
    else:
        servers = RemoteServers(as_list(target), token or os.environ.get("ALLUVIUM_TOKEN"))
    try:
        if isinstance(servers, LocalNode):
            servers.open(meanwhile=lambda: import_module("._lake", __package__))
        from ._client import Client
        from ._lake import Lake

        client = Client(servers, Path(ca).read_bytes() if ca else None, retry_timeout)
        client.check()
        return Lake(client)
    except BaseException:
        servers.close()
        raise


def as_list(values: str | Sequence[str]) -> list[str]:
    return [values] if isinstance(values, str) else list(values)
