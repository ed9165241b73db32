"""The gRPC messages and errors. The classes come from the server's own descriptors."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from ._errors import Error, server_error

Message = Any

_POOL = descriptor_pool.DescriptorPool()
_DESCRIPTORS = Path(__file__).with_name("protocol.bin").read_bytes()
for _file in descriptor_pb2.FileDescriptorSet.FromString(_DESCRIPTORS).file:
    _POOL.Add(_file)

# The kinds of errors that come from gRPC itself, and so have no details.
_KINDS = {
    grpc.StatusCode.DEADLINE_EXCEEDED: "DEADLINE",
    grpc.StatusCode.OUT_OF_RANGE: "LIMIT",
    grpc.StatusCode.RESOURCE_EXHAUSTED: "LIMIT",
    grpc.StatusCode.PERMISSION_DENIED: "PERMISSION_DENIED",
    grpc.StatusCode.UNAUTHENTICATED: "UNAUTHENTICATED",
}


@cache
def classes_of(method: str) -> tuple[Any, Any]:
    """Returns the request and response classes of a method such as `Lake/Search`."""
    found = _POOL.FindMethodByName("alluvium.v1." + method.replace("/", "."))
    request, response = map(message_factory.GetMessageClass, (found.input_type, found.output_type))
    return request, response


def error_of(message: str, status: bytes, kind: str = "INTERNAL") -> Error:
    """Converts an encoded `google.rpc.Status`. `kind` applies if it has no `ErrorInfo`."""
    from google.rpc import error_details_pb2, status_pb2

    info = error_details_pb2.ErrorInfo(reason=kind)
    for detail in status_pb2.Status.FromString(status).details:
        detail.Unpack(info)
    return server_error(info.reason, message, dict(info.metadata))


@contextmanager
def guarding(call: Any) -> Iterator[None]:
    """Converts the error of a call, and cancels it on any other exception, such as Ctrl-C."""
    try:
        yield
    except grpc.RpcError:
        if call.code() == grpc.StatusCode.UNIMPLEMENTED:
            message = "the server is older than this package, or is not Alluvium"
            raise server_error("INVALID_ARGUMENT", message, {"sqlstate": "0A000"}) from None
        status = dict(call.trailing_metadata() or ()).get("grpc-status-details-bin", b"")
        raise error_of(call.details(), status, _KINDS.get(call.code(), "UNAVAILABLE")) from None
    except BaseException:
        call.cancel()
        raise


def responses(call: Any) -> Iterator[Message]:
    """Yields the messages of a call. Dropping the iterator cancels it."""
    with guarding(call):
        yield from call
