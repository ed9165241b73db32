"""Python values as Arrow columns. Parameters and the rows of a write follow the same rules."""

import datetime as dt
import json
from collections.abc import Iterable, Mapping
from decimal import Decimal
from typing import Any
from uuid import UUID

import pyarrow as pa

from ._errors import DataError

DIGITS_MAX = 38


def column_of(name: str, values: Any) -> Any:
    if isinstance(values, str | bytes | Mapping) or not isinstance(values, Iterable):
        raise TypeError("a dict maps names to columns; put a single row in a list")
    try:
        return infer(values)
    except (pa.ArrowException, OverflowError, TypeError, ValueError) as error:
        raise DataError(f"cannot convert {name!r}: {error}") from error


def infer(values: Any) -> Any:
    if getattr(values, "ndim", 1) == 2:
        return pa.FixedSizeListArray.from_arrays(values.astype("float32").ravel(), values.shape[1])
    if isinstance(values, pa.Array | pa.ChunkedArray):
        return values
    if hasattr(values, "dtype") and str(values.dtype) != "Object":
        return pa.array(values)
    values = [plain(it) for it in values]
    # pyarrow would convert them all to the kind of the first.
    dates = [it for it in values if isinstance(it, dt.date)]
    if len({it.tzinfo is None if isinstance(it, dt.datetime) else None for it in dates}) > 1:
        raise ValueError("it mixes dates, timestamps, and timestamps with a time zone")
    column = pa.array(values)
    if any(getattr(it, "nanosecond", 0) for it in dates):
        return pa.array(values, pa.timestamp("ns", column.type.tz))
    return column


def widened(column: Any) -> Any:
    """The first values of a decimal column must not limit the later ones."""
    is_decimal = pa.types.is_decimal128(column.type)
    return column.cast(pa.decimal128(DIGITS_MAX, column.type.scale)) if is_decimal else column


def plain(value: object) -> object:
    if isinstance(value, list | tuple):
        return [plain(it) for it in value]
    if isinstance(value, dict):
        return json.dumps(value, default=json_text)
    if type(value).__name__ in ("NAType", "NaTType"):
        return None
    return str(value) if isinstance(value, UUID) else value


def json_text(value: object) -> str:
    if isinstance(value, dt.date | dt.time):
        return value.isoformat()
    if isinstance(value, Decimal | UUID):
        return str(value)
    raise TypeError(f"a {type(value).__name__} has no JSON form")


def without_extension(name: str, column: Any) -> Any:
    """Converts a column of an extension type, whose stored values alone can mean something else."""
    extension = column.type.extension_name
    if extension == "arrow.uuid":
        return pa.array(map(plain, column.to_pylist()), pa.string())
    if extension == "arrow.bool8":
        return column.storage.cast(pa.bool_())
    if extension.startswith("pandas."):
        raise DataError(f"column {name!r} has the type {extension}; convert it first")
    return column.storage
