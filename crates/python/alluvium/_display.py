"""The first rows of a result, as text and as HTML."""

from html import escape

import pyarrow as pa

CELL_CHARS_MAX = 60


def cell(value: pa.Scalar) -> str:
    try:
        shown = str(value.as_py()) if value.is_valid else "NULL"
    except (OverflowError, ValueError):
        # Beyond the range or precision of Python's dates.
        shown = str(getattr(value, "value", value.type))
    shown = shown if shown.isprintable() else repr(shown)[1:-1]
    return shown if len(shown) <= CELL_CHARS_MAX else shown[: CELL_CHARS_MAX - 1] + "…"


def cells(rows: pa.Table) -> list[list[str]]:
    return [[cell(column[row]) for column in rows.columns] for row in range(len(rows))]


def text(rows: pa.Table, summary: str) -> str:
    if not rows.num_columns:
        return summary
    lines = [rows.column_names, *cells(rows)]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    lines.insert(1, ["-" * width for width in widths])
    return "".join("  ".join(map(str.ljust, it, widths)).rstrip() + "\n" for it in lines) + summary


def html(rows: pa.Table, summary: str) -> str:
    def line(tag: str, values: list[str]) -> str:
        return "<tr>" + "".join(f"<{tag}>{escape(it)}</{tag}>" for it in values) + "</tr>"

    head, body = line("th", rows.column_names), "".join(line("td", it) for it in cells(rows))
    table = f"<table><thead>{head}</thead><tbody>{body}</tbody></table>" if rows.num_columns else ""
    return f"{table}<small>{escape(summary)}</small>"
