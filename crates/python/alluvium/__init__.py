"""Alluvium for Python. Start with `connect`."""

from importlib import import_module
from typing import TYPE_CHECKING

from ._connect import connect
from ._errors import (
    AuthenticationError,
    ConflictError,
    DataError,
    Error,
    IntegrityError,
    NotFoundError,
    OperationalError,
    PermissionDeniedError,
    ProgrammingError,
    StaleVersionError,
    UnavailableError,
    UnknownOutcomeError,
)

# pyarrow and gRPC are imported while the node starts, which takes about as long.
_LAZY = {
    "Batch": "._consumer",
    "Change": "._changes",
    "ChangeFeed": "._changes",
    "Consumer": "._consumer",
    "ConsumerChange": "._consumer",
    "Lake": "._lake",
    "Result": "._result",
    "Subscription": "._consumer",
    "Table": "._table",
    "Transaction": "._transaction",
}

if TYPE_CHECKING:
    from ._changes import Change, ChangeFeed
    from ._consumer import Batch, Consumer, ConsumerChange, Subscription
    from ._lake import Lake
    from ._result import Result
    from ._table import Table
    from ._transaction import Transaction
else:

    def __getattr__(name: str) -> object:
        if name not in _LAZY:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_LAZY[name], __name__), name)


__all__ = [
    "AuthenticationError",
    "Batch",
    "Change",
    "ChangeFeed",
    "ConflictError",
    "Consumer",
    "ConsumerChange",
    "DataError",
    "Error",
    "IntegrityError",
    "Lake",
    "NotFoundError",
    "OperationalError",
    "PermissionDeniedError",
    "ProgrammingError",
    "Result",
    "StaleVersionError",
    "Subscription",
    "Table",
    "Transaction",
    "UnavailableError",
    "UnknownOutcomeError",
    "connect",
]
