"""Frames as Arrow rows for the table that they are written to."""

from collections.abc import Callable
from functools import cache
from typing import Any

import pyarrow as pa

from ._errors import NotFoundError
from ._frames import Frame, to_arrow
from ._names import no_rows_of
from ._result import Result
from ._values import is_json


def rows_for(
    table: str,
    frame: Frame,
    sql: Callable[[str], Result],
    *,
    may_create: bool = True,
    replaces_columns: bool = False,
) -> Any:
    """As `to_arrow`. The server converts the values, so any lossless form will do."""

    @cache
    def fields() -> dict[str, Any]:
        try:
            schema = sql(no_rows_of(table)).schema
        except NotFoundError:
            if may_create:
                return {}
            raise
        return {it.name.strip().lower(): it for it in schema if is_json(it) or not replaces_columns}

    return to_arrow(frame, lambda name: fields().get(name.strip().lower()))


def with_columns(table: str, rows: Any, sql: Callable[[str], Result]) -> Any:
    """An empty list or frame has no columns of its own."""
    is_blank = isinstance(rows, pa.Table) and rows.shape == (0, 0)
    return sql(no_rows_of(table)).to_arrow() if is_blank else rows
