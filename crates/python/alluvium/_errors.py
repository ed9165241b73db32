"""The exceptions. The class of a server's error follows from its SQLSTATE."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager


class Error(Exception):
    """The base class. `kind` and `details` are as in the error reference."""

    sqlstate: str = "XX000"
    kind: str = "INTERNAL"
    details: Mapping[str, str] = {}

    @property
    def hint(self) -> str | None:
        return self.details.get("hint")

    def __str__(self) -> str:
        hint = f"\nhint: {self.hint}" if self.hint else ""
        return f"{super().__str__()} (SQLSTATE {self.sqlstate}){hint}"


class DataError(Error):
    """A value or an argument is invalid."""

    sqlstate, kind = "22023", "INVALID_ARGUMENT"


class IntegrityError(Error):
    """A write violates a constraint."""


class ProgrammingError(Error):
    """A statement is invalid or unsupported, or an object is used in the wrong state."""

    sqlstate, kind = "55000", "INVALID_ARGUMENT"


class NotFoundError(ProgrammingError):
    """A table or another object does not exist."""

    sqlstate, kind = "42P01", "NOT_FOUND"


class AuthenticationError(Error):
    """The token is missing, wrong or expired."""


class PermissionDeniedError(Error):
    """The user lacks a privilege."""


class ConflictError(Error):
    """A concurrent write came first, and nothing was written."""

    sqlstate, kind = "40001", "PRECONDITION"


class StaleVersionError(ConflictError):
    """A stream of events is not at the expected version."""

    actual_version: int


class OperationalError(Error):
    """The node could not start, or a limit or timeout was reached."""

    sqlstate = "58000"


class UnavailableError(OperationalError):
    """No node could serve the request."""

    sqlstate, kind = "57P03", "UNAVAILABLE"


class UnknownOutcomeError(Error):
    """A write may or may not have committed. Check before you repeat it."""

    sqlstate, kind = "40003", "UNAVAILABLE"


SQLSTATES = {
    "INVALID_ARGUMENT": "22023",
    "NOT_FOUND": "42P01",
    "CONFLICT": "42P07",
    "PRECONDITION": "40001",
    "UNAUTHENTICATED": "28000",
    "PERMISSION_DENIED": "42501",
    "LIMIT": "53000",
    "UNAVAILABLE": "57P03",
    "DEADLINE": "57014",
    "STORAGE_FULL": "53100",
    "CORRUPT": "XX001",
    "OUT_OF_RANGE": "72000",
    "INTERNAL": "XX000",
}
# By prefix of the SQLSTATE; the first match applies.
_CLASSES: list[tuple[tuple[str, ...], type[Error]]] = [
    (("21", "22"), DataError),
    (("23",), IntegrityError),
    (("28",), AuthenticationError),
    (("40",), ConflictError),
    (("42501",), PermissionDeniedError),
    (("3F000", "42P01", "42704"), NotFoundError),
    (("57P03",), UnavailableError),
    (("5", "7", "X"), OperationalError),
]


def server_error(kind: str, message: str, details: Mapping[str, str]) -> Error:
    sqlstate = details.get("sqlstate") or SQLSTATES.get(kind, Error.sqlstate)
    classes = (found for prefixes, found in _CLASSES if sqlstate.startswith(prefixes))
    error = next(classes, ProgrammingError)(message)
    error.sqlstate, error.kind, error.details = sqlstate, kind, details
    return error


def is_ambiguous(error: Error) -> bool:
    """Returns whether the attempt at a write that got this error may have committed."""
    is_definite = error.details.get("effect") in ("none", "settled") or error.sqlstate == "40001"
    return error.kind in ("UNAVAILABLE", "DEADLINE", "CORRUPT", "INTERNAL") and not is_definite


def unknown_outcome(cause: Error) -> UnknownOutcomeError:
    return UnknownOutcomeError(f"the write may or may not have committed: {cause.args[0]}")


@contextmanager
def unrepeatable() -> Iterator[None]:
    """Converts the ambiguous error of a write that is not safe to retry."""
    try:
        yield
    except Error as error:
        if is_ambiguous(error):
            raise unknown_outcome(error) from error
        raise
