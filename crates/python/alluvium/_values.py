"""Python values as Arrow columns. Parameters and the rows of a write follow the same rules."""

import datetime as dt
import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from decimal import Decimal
from typing import Any
from uuid import UUID

import pyarrow as pa

from ._errors import DataError

DIGITS_MAX = 38
MISSING = ("NoneType", "NAType", "NaTType")
# Each type, with whether its values have a time zone.
EXACT_TIMES = {(dt.date, False), (dt.time, False), (dt.datetime, False), (dt.datetime, True)}


def column_of(name: str, values: Any) -> Any:
    if isinstance(values, str | bytes | Mapping) or not isinstance(values, Iterable):
        raise TypeError("a dict maps names to columns; put a single row in a list")
    with converting(name):
        return infer(values)


@contextmanager
def converting(name: str) -> Iterator[None]:
    try:
        yield
    except (pa.ArrowException, OverflowError, TypeError, ValueError) as error:
        raise DataError(f"cannot convert {name!r}: {error}") from error


def infer(values: Any) -> Any:
    if getattr(values, "ndim", 1) == 2:
        elements = values.astype("float32") if values.dtype.kind == "f" else values
        return pa.FixedSizeListArray.from_arrays(elements.ravel(), values.shape[1])
    if isinstance(values, pa.Array | pa.ChunkedArray):
        return values
    if hasattr(values, "dtype") and str(values.dtype).lower() != "object":
        return pa.array(values)
    # In pandas, a NaN among objects is a missing value.
    from_pandas = hasattr(values, "isna")
    values = [plain(it) for it in values]
    column = pa.array(values, from_pandas=from_pandas)
    if pa.types.is_timestamp(column.type) and any(getattr(it, "nanosecond", 0) for it in values):
        column = pa.array(values, pa.timestamp("ns", column.type.tz), from_pandas=from_pandas)
    check_times(values, column)
    return column


def has_times(of: Any) -> bool:
    fields = (of.field(nth).type for nth in range(of.num_fields))
    return bool(pa.types.is_temporal(of)) or any(map(has_times, fields))


def times_in(value: Any) -> Iterator[object]:
    if isinstance(value, dt.datetime) and value.tzinfo:
        # Local times of two zones never compare equal within a change of daylight saving time.
        yield value.astimezone(dt.UTC)
    elif isinstance(value, dt.date | dt.time | dt.timedelta | int):
        # An integer among times would be taken for one.
        yield from [value] if plain(value) is not None else []
    elif isinstance(value, Iterable) and not isinstance(value, str | bytes):
        for part in value.values() if isinstance(value, dict) else value:
            yield from times_in(part)


def is_uniform(objects: Iterable[object]) -> bool:
    """Returns whether all have the same standard type, which Arrow has too."""
    kinds = {(type(it), getattr(it, "tzinfo", None) is not None) for it in objects}
    kinds = {it for it in kinds if it[0].__name__ not in MISSING}
    return len(kinds) == 1 and kinds <= EXACT_TIMES


def check_times(objects: Iterable[object], column: Any) -> None:
    """pyarrow silently drops the time, zone or nanoseconds that its inferred type lacks."""
    if has_times(column.type) and not is_uniform(objects):
        for given, stored in zip(objects, column.to_pylist(), strict=True):
            if not set(times_in(given)) <= set(times_in(stored)):
                raise ValueError(f"{given!r} would become {stored!r}")


def widened(column: Any) -> Any:
    """The first values of a decimal column must not limit the later ones."""
    is_decimal = pa.types.is_decimal128(column.type)
    return column.cast(pa.decimal128(DIGITS_MAX, column.type.scale)) if is_decimal else column


def plain(value: object) -> object:
    if isinstance(value, list | tuple):
        return [plain(it) for it in value]
    if isinstance(value, dict):
        return json.dumps(value, default=json_text)
    if type(value).__name__ in MISSING:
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
