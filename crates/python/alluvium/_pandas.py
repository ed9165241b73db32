"""pandas frames as Arrow tables and back, with all their labels and digits."""

from collections.abc import Callable
from functools import partial
from typing import Any

import pyarrow as pa

from ._errors import DataError
from ._values import check_values, column_of, converting, has_containers, widened

# The server's limit.
NESTING_MAX = 8


def from_pandas(frame: Any, field_of: Callable[[str], Any]) -> Any:
    frame = with_index(frame)
    if not frame.columns.is_unique:
        raise ValueError(f"the frame has duplicate column names: {list(frame.columns)}")
    objects = [nth for nth, of in enumerate(frame.dtypes) if of == "object"]
    # pyarrow derives the names, and converts the other columns.
    blank = frame.copy(deep=False)
    for nth in objects:
        blank.isetitem(nth, False)
    table = pa.Table.from_pandas(blank, preserve_index=False).replace_schema_metadata()
    for nth in objects:
        name = table.column_names[nth]
        column = of_objects(name, frame.iloc[:, nth], partial(field_of, name))
        table = table.set_column(nth, name, widened(column))
    return table


def of_objects(name: str, values: Any, target: Callable[[], Any]) -> Any:
    """Dicts become the structs of a new column, if they can."""
    try:
        column = pa.array(values, from_pandas=True)
    except (pa.ArrowException, OverflowError):
        return column_of(name, values, target)
    if column.type.num_fields and has_containers(values) and target() is not None:
        return column_of(name, values, target)
    if pa.types.is_floating(column.type) or not is_storable(column.type):
        return column_of(name, values, target)
    with converting(name):
        check_values(values, column)
    return column


def is_storable(of: Any, depth: int = 1) -> bool:
    parts = [of.field(nth).type for nth in range(of.num_fields)]
    is_empty = pa.types.is_struct(of) and not parts
    return depth <= NESTING_MAX and not is_empty and all(is_storable(it, depth + 1) for it in parts)


def with_index(frame: Any) -> Any:
    """Makes columns of the index, unless it only counts rows or repeats columns."""
    index = frame.index
    levels = [index.get_level_values(nth) for nth in range(index.nlevels)]
    repeated = [it.name is not None and it.name in frame.columns for it in levels]
    for level, is_repeated in zip(levels, repeated, strict=True):
        if is_repeated and not is_copy(level, frame[level.name]):
            raise DataError(
                f"the index {level.name!r} differs from the column of that name; rename it"
            )
    own = [it for it, is_repeated in zip(levels, repeated, strict=True) if not is_repeated]
    # Unnamed integers are left over from filtering or sorting.
    if all(it.name is None and (it.dtype.kind in "iu" or not len(it)) for it in own):
        return frame.reset_index(drop=True)
    copies = [nth for nth, is_repeated in enumerate(repeated) if is_repeated]
    return (frame.droplevel(copies) if copies else frame).reset_index()


def is_copy(level: Any, column: Any) -> bool:
    pairs = zip(level, level.isna(), column, column.isna(), strict=True)
    return all(
        lacks == also if lacks or also else one == other for one, lacks, other, also in pairs
    )


def to_pandas(rows: Any, options: dict[str, Any]) -> Any:
    """As floats, which pyarrow makes of integers beside NULLs, large ones would be rounded."""
    import pandas

    nullable = {pa.int64(): pandas.Int64Dtype(), pa.uint64(): pandas.UInt64Dtype()}
    is_mapped = options.get("types_mapper") or (lambda _: None)
    exact = {}
    for nth, column in enumerate(rows.columns):
        is_category = rows.column_names[nth] in (options.get("categories") or ())
        if is_category or is_mapped(column.type) or not rounds_integers(column):
            continue
        if column.type.num_fields:
            exact[nth] = pandas.Series(column.to_pylist(), dtype=object)
        elif not options.get("integer_object_nulls"):
            exact[nth] = column.to_pandas(types_mapper=nullable.get)
    frame = rows.to_pandas(**options)
    for nth, values in exact.items():
        frame.isetitem(nth, values)
    return frame


def rounds_integers(column: Any) -> bool:
    """Returns whether it has NULLs among 64-bit integers, at any depth."""
    if pa.types.is_struct(column.type):
        return any(map(rounds_integers, column.flatten()))
    if column.type.num_fields:
        chunks = column.chunks if isinstance(column, pa.ChunkedArray) else [column]
        return not pa.types.is_map(column.type) and any(
            rounds_integers(it.flatten()) for it in chunks
        )
    return bool(column.null_count and column.type in (pa.int64(), pa.uint64()))
