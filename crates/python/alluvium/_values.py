"""Python values as Arrow columns. Parameters and the rows of a write follow the same rules."""

import datetime as dt
import json
import math
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from decimal import Decimal
from typing import Any
from uuid import UUID

import pyarrow as pa

from ._errors import DataError

DIGITS_MAX = 38
MISSING = ("NoneType", "NAType", "NaTType")
# Each type, with whether its values have a time zone.
EXACT_TIMES = {(dt.date, False), (dt.time, False), (dt.datetime, False), (dt.datetime, True)}
FORMAT_KEY = b"alluvium.type"
JSON_FORMATS = (b"json", b"jsonb")

# Returns the field of the table for a column, if there is one. That may take a request, so it is
# called only for values that have several forms in Arrow.
Target = Callable[[], Any]


def no_target() -> None:
    return None


def column_of(name: str, values: Any, target: Target = no_target) -> Any:
    if isinstance(values, str | bytes | Mapping) or not isinstance(values, Iterable):
        raise TypeError("a dict maps names to columns; put a single row in a list")
    with converting(name):
        return infer(values, target)


@contextmanager
def converting(name: str) -> Iterator[None]:
    try:
        yield
    except (pa.ArrowException, OverflowError, TypeError, ValueError) as error:
        raise DataError(f"cannot convert {name!r}: {error}") from error


def infer(values: Any, target: Target) -> Any:
    if getattr(values, "ndim", 1) == 2:
        # Floats become vectors, unless the table has another type for them.
        is_vector = values.dtype.kind == "f" and values.dtype != "float32" and target() is None
        elements = values.astype("float32") if is_vector else values
        return pa.FixedSizeListArray.from_arrays(elements.ravel(), values.shape[1])
    if isinstance(values, pa.Array | pa.ChunkedArray):
        return values
    # In pandas, a NaN among objects is a missing value.
    from_pandas = hasattr(values, "isna")
    if hasattr(values, "dtype") and str(values.dtype).lower() != "object":
        if hasattr(values, "__arrow_c_stream__") and not from_pandas:
            # Arrow lacks some types of polars.
            with suppress(pa.ArrowException):
                return pa.chunked_array(values)
        return pa.array(values)
    values = [None if from_pandas and is_nan(it) else it for it in values]
    if dict in (kinds := set(map(type, values))) and kinds <= {dict, type(None)}:
        # The server reads this text for a struct too.
        with suppress(TypeError, ValueError):
            return json_column(values)
    has_booleans = 1 < len(kinds - {type(None)}) and bool in kinds
    field = target() if has_booleans or has_containers(values) else None
    if field is not None and is_json(field):
        return json_column(values)
    keeps_dicts = field is not None and has_structs(field.type)
    values = [plain(it, keeps_dicts) for it in values]
    try:
        column = pa.array(values, from_pandas=from_pandas)
    except OverflowError:
        # Only an unsigned or decimal column has such integers.
        column = pa.array(map(with_decimals, values), from_pandas=from_pandas)
    if pa.types.is_timestamp(column.type) and any(getattr(it, "nanosecond", 0) for it in values):
        column = pa.array(values, pa.timestamp("ns", column.type.tz), from_pandas=from_pandas)
    if pa.types.is_duration(column.type) and any(getattr(it, "nanoseconds", 0) for it in values):
        column = pa.array(values, pa.duration("ns"), from_pandas=from_pandas)
    check_values(values, column)
    return column


def is_json(field: Any) -> bool:
    return (field.metadata or {}).get(FORMAT_KEY) in JSON_FORMATS


def is_nan(value: object) -> bool:
    return isinstance(value, float) and math.isnan(value)


def has_containers(values: Iterable[object]) -> bool:
    kinds = set(map(type, values))
    return any(issubclass(it, dict | list | tuple) or it.__name__ == "ndarray" for it in kinds)


def children(of: Any) -> Iterator[Any]:
    """Yields a type and all that it contains."""
    yield of
    parts = [of.field(nth).type for nth in range(of.num_fields)]
    for part in [of.value_type] if pa.types.is_dictionary(of) else parts:
        yield from children(part)


def has_structs(of: Any) -> bool:
    return any(map(pa.types.is_struct, children(of)))


def with_decimals(value: object) -> object:
    if isinstance(value, list):
        return [with_decimals(it) for it in value]
    if isinstance(value, dict):
        return {key: with_decimals(it) for key, it in value.items()}
    return Decimal(value) if type(value) is int else value


def json_column(values: Iterable[object]) -> Any:
    """A `str` is JSON already, as in a result."""

    def text(value: object) -> object:
        if isinstance(value, str) or type(value).__name__ in MISSING:
            return plain(value)
        return dumps(value, allow_nan=False)

    return pa.array(map(text, values), pa.string())


def has_times(of: Any) -> bool:
    return any(map(pa.types.is_temporal, children(of)))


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


def has_boolean(values: Collection[object]) -> bool:
    kinds = set(map(type, values))
    parts = (it for it in values if isinstance(it, list | tuple)) if kinds & {list, tuple} else ()
    return bool in kinds or any(map(has_boolean, parts))


def check_values(objects: Collection[object], column: Any) -> None:
    """pyarrow makes floats of booleans, and drops the part of a time that its type lacks."""
    has_floats = any(map(pa.types.is_floating, children(column.type)))
    if has_floats and has_boolean(objects):
        raise ValueError("a boolean would become a number")
    if has_times(column.type) and not is_uniform(objects):
        for given, stored in zip(objects, column.to_pylist(), strict=True):
            if not set(times_in(given)) <= set(times_in(stored)):
                raise ValueError(f"{given!r} would become {stored!r}")


def widened(column: Any) -> Any:
    """The first values of a decimal column must not limit the later ones."""
    is_decimal = pa.types.is_decimal128(column.type)
    return column.cast(pa.decimal128(DIGITS_MAX, column.type.scale)) if is_decimal else column


def plain(value: object, keeps_dicts: bool = False) -> object:
    if isinstance(value, list | tuple):
        return [plain(it, keeps_dicts) for it in value]
    if isinstance(value, dict) and keeps_dicts:
        return {key: plain(it, True) for key, it in value.items()}
    if isinstance(value, dict):
        return dumps(value, allow_nan=True)
    if type(value).__name__ in MISSING:
        return None
    return str(value) if isinstance(value, UUID) else value


def dumps(value: object, *, allow_nan: bool) -> str:
    """Keys become text, so those of one dict, such as `1` and `"1"`, can become the same."""
    text = json.dumps(value, default=json_text, allow_nan=allow_nan)
    json.loads(text, object_pairs_hook=check_keys)
    return text


def check_keys(members: list[tuple[str, object]]) -> None:
    if len(dict(members)) < len(members):
        raise ValueError("two keys of a dict are the same as JSON text")


def json_text(value: object) -> object:
    if type(value).__name__ in MISSING:
        return None
    # A number or an array of numpy.
    if getattr(getattr(value, "dtype", None), "kind", "M") in "biufOU" and hasattr(value, "tolist"):
        return value.tolist()
    if isinstance(value, dt.date | dt.time):
        return value.isoformat()
    if isinstance(value, Decimal | UUID):
        return str(value)
    raise TypeError(f"a {type(value).__name__} has no JSON form")


def without_extension(name: str, column: Any) -> Any:
    """Converts a column of an extension type, whose stored values alone can mean something else."""
    for part in children(column.type):
        if (extension := getattr(part, "extension_name", "")).startswith("pandas."):
            raise DataError(f"column {name!r} has the type {extension}; convert it first")
    if not isinstance(column.type, pa.BaseExtensionType):
        return column
    extension = column.type.extension_name
    if extension == "arrow.uuid":
        return pa.array(map(plain, column.to_pylist()), pa.string())
    if extension == "arrow.bool8":
        return column.storage.cast(pa.bool_())
    return column.storage
