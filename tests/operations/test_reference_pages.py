"""The page on system tables matches those of a running server."""

import os
import re
from itertools import groupby
from pathlib import Path

PAGE = Path(__file__).parents[2] / "docs/reference/system-tables.md"
COLUMNS = """
    SELECT c.relname, a.attname, format_type(a.atttypid, a.atttypmod)
    FROM pg_attribute a
    JOIN pg_class c ON c.oid = a.attrelid
    JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = 'system' AND a.attnum > 0
    ORDER BY c.relname, a.attnum
"""
# A table's heading, and the description below it.
SECTION = re.compile(r"^## `system\.(\w+)`\n\n([^|#\n].*?)\n(?:\n|\Z)", re.MULTILINE | re.DOTALL)
HEADER = "| column | type |\n|---|---|\n"


def section(table, description, columns):
    """Returns the section of a table. Adjacent columns of one type share a row."""
    rows = [
        f"| {', '.join(f'`{name}`' for _, name, _ in run)} | `{sql_type}` |\n"
        for sql_type, run in groupby(columns, key=lambda column: column[2])
    ]
    return f"\n## `system.{table}`\n\n{description}\n\n{HEADER}{''.join(rows)}"


def test_quick_the_page_on_system_tables_is_current(serve):
    with serve("--dialect=postgresql").connect() as client:
        columns = client.execute(COLUMNS).fetchall()
    tables = {table: list(own) for table, own in groupby(columns, key=lambda column: column[0])}
    page = PAGE.read_text()
    descriptions = dict(SECTION.findall(page))
    assert tables, "the catalog lists no system table"
    missing = sorted(tables.keys() - descriptions.keys())
    assert not missing, f"add a heading and a sentence to {PAGE.name} for {missing}"

    introduction = page.partition("\n## ")[0]
    current = introduction + "".join(
        section(table, descriptions[table], own) for table, own in tables.items()
    )
    if "ALLUVIUM_WRITE_PAGES" in os.environ:
        PAGE.write_text(current)
    assert PAGE.read_text() == current, f"{PAGE.name} is stale: rerun with ALLUVIUM_WRITE_PAGES=1"
