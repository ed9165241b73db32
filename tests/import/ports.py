"""Loopback ports that a test can name before its servers listen on them."""

import socket

_RESERVED: list[socket.socket] = []


def free_port() -> int:
    """Returns a port on which nothing listens, and reserves it until this process ends.

    Linux gives a bound port to no outgoing connection and to no server that asks for any port. A
    server that names it and sets SO_REUSEADDR can still listen there, also after a restart.
    """
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    _RESERVED.append(holder)
    return int(holder.getsockname()[1])
