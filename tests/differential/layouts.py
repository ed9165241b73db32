"""Layouts: where Alluvium keeps the rows of a table while the statements run."""

from tables import Table

# From the cheapest to set up. In `restarted`, the earlier rows are sealed and the later ones are
# recovered from the log.
LAYOUTS = ["unsealed", "sealed", "compacted", "restarted"]

# Steps that are not SQL. A reproduction shows them as these comments, followed by the table.
SEAL, COMPACT = "-- seal ", "-- compact "
# Begins SQL that PostgreSQL must ignore.
ONLY_ALLUVIUM = "-- in Alluvium: "


def load_steps(table: Table, layout: str) -> list[str]:
    """Returns the steps that create and fill a table, up to a restart."""
    steps, writes = [table.create()], table.writes()
    sealed_writes = {"unsealed": 0, "restarted": len(writes) // 2}.get(layout, len(writes))
    for index, write in enumerate(writes):
        steps += [write, SEAL + table.name] if index < sealed_writes else [write]
    if layout in ("sealed", "restarted") and len(table.rows) % 2 == (layout == "sealed"):
        names = [it.name for it in table.columns if "[" not in it.type.name]
        lists = (", ".join(names[first : first + 2]) for first in range(1, len(names)))
        steps += [f"{ONLY_ALLUVIUM}CREATE INDEX ON {table.name} ({it})" for it in lists]
    if layout == "compacted" and len(table.rows) % 2:
        columns = ", ".join([it.name for it in table.columns if "[" not in it.type.name][-2:])
        steps += [f"{ONLY_ALLUVIUM}ALTER TABLE {table.name} CLUSTER BY ({columns})"] * bool(columns)
    return [*steps, COMPACT + table.name] if layout == "compacted" and writes else steps


def steps_after_change(table: str, layout: str) -> list[str]:
    """Returns the steps that restore the layout after an UPDATE or DELETE."""
    return {"sealed": [SEAL + table], "compacted": [COMPACT + table]}.get(layout, [])
