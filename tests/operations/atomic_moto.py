"""moto's S3 server with atomic requests.

moto has no locks: a listing fails with status 500 if an object is deleted while it runs.
"""

from io import BytesIO
from threading import Lock

from moto.moto_server.werkzeug_app import DomainDispatcherApplication
from moto.server import ThreadedMotoServer
from werkzeug.wsgi import get_input_stream

__all__ = ["ThreadedMotoServer"]

_LOCK, _dispatch = Lock(), DomainDispatcherApplication.__call__


def _dispatch_atomically(application, environ, start_response):
    # Outside the lock, so that a client that is paused during an upload blocks no other.
    environ["wsgi.input"] = BytesIO(get_input_stream(environ).read())
    with _LOCK:
        return _dispatch(application, environ, start_response)


DomainDispatcherApplication.__call__ = _dispatch_atomically
