"""Readers of a node's bucket that use no server: pylance, delta-rs and pyarrow.

They are imported on first use, because that takes a second and their threads do not survive a fork.
"""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from lake import Mismatch, Node, poll
from model import MAIN, Table, bag, plain
from steps import FIRST_COLUMNS, Step, need, step
from trial import Trial


def is_current(reader: str, table: Table, index: int, content) -> bool:
    """Returns whether a version, as an Arrow table, has caught up. It must if its index has."""
    state = table.now
    rows = Counter(plain(row.values()) for row in content.to_pylist())
    if (content.column_names, rows) == (
        [it.name for it in state.columns],
        bag(state.rows, state.columns),
    ):
        return True
    if table.history[-1][0] <= index:
        found = f"{content.column_names} {sorted(rows.elements(), key=repr)}"
        raise Mismatch(reader, f"at index {index}, {table.name} has {found}, not {state}")
    return False


def describe(trial: Trial, table: Table, column: str) -> str | None:
    query = f"SELECT {column} FROM system.datasets WHERE name = '{table.name}'"
    return trial.lake.query(MAIN, query)[1][0][0]


@step(0.5, "files")
def read_lance(trial: Trial, s: Step):
    tables = {name: it for name, it in trial.model.live(MAIN).items() if it.has_lance}
    table = tables.get(s.table) or s.choose(list(tables.values()))
    import lance

    path, seen = f"/catalog/datasets/by-name/{table.name}", set()
    trial.lake.post(f"{path}/seal")

    def has_caught_up() -> bool:
        described = trial.lake.get(path)
        location, index = described["lance_location"], described["lance_index"]
        # After a rename, the location is the old one until the new one is complete.
        if index is None or index in seen or Path(location).stem != table.name:
            return False
        try:
            dataset = lance.dataset(location)
            content = dataset.to_table()
        except (OSError, ValueError):
            # The version has just been replaced, or is not complete yet.
            return False
        read_at = int(dataset.metadata["alluvium.log_index"])
        seen.add(read_at)
        return is_current("lance", table, read_at, content)

    poll(f"pylance reads the rows of {table.name}", has_caught_up)
    listed = describe(trial, table, "lance_location")
    if listed != trial.lake.get(path)["lance_location"]:
        raise Mismatch("lance", f"system.datasets has another location, {listed}")


@step(0.3, "files")
def read_delta(trial: Trial, s: Step):
    """A table has a Delta log and a manifest once it has a file, and shares none."""
    table = need(trial.model.live(MAIN).get(s.table))
    need(table.now.rows)
    if table.is_clone:
        clones = trial.lake.query(MAIN, "SELECT name, state FROM system.clones")[1]
        need((table.name, "materialized") in clones)
    import deltalake
    import pyarrow
    import pyarrow.parquet

    trial.lake.post(f"/catalog/datasets/by-name/{table.name}/seal")
    bucket, directory = trial.lake.node.bucket, describe(trial, table, "directory")
    manifest, seen = bucket / "_catalog" / "manifests" / f"{table.name}.parquet", set()

    def has_caught_up() -> bool:
        logs = (bucket / directory / "_delta_log").glob("*.json")
        version = max((int(it.stem) for it in logs), default=None)
        if version is None or version in seen:
            return False
        try:
            opened = deltalake.DeltaTable(bucket / directory)
            result = deltalake.QueryBuilder().register("t", opened).execute("SELECT * FROM t")
            content = pyarrow.table(result.read_all())
        except Exception:
            # The files of a version that is behind may have expired.
            if version < table.history[-1][0] or table.floor or table.has_retention:
                return False
            raise
        seen.add(opened.version())
        return is_current("delta", table, opened.version(), content)

    def lists_its_files() -> bool:
        files = pyarrow.parquet.ParquetFile(manifest).read().to_pylist()
        return (
            {(it["dataset"], it["delta_lake"]) for it in files} == {(table.name, directory)}
            and all((bucket / it["file"]).exists() for it in files)
            and sum(it["rows"] - it["rows_hidden"] for it in files) == len(table.now.rows)
        )

    poll(f"delta-rs reads the rows of {table.name}", has_caught_up)
    poll(f"the manifest of {table.name} is right", lambda: manifest.exists() and lists_its_files())


def stored_cells(node: Node) -> Iterator[tuple[Path, set[tuple]]]:
    """Yields the keys and values of each data file, and of each version of each Lance table."""
    import pyarrow.parquet

    def cells(content) -> set[tuple]:
        key = next((it for it in content.column_names if it in FIRST_COLUMNS), None)
        rows = content.to_pylist() if key else []
        names = [it for it in content.column_names if not it.startswith("_")]
        return {plain([row[key], row[name]]) for row in rows for name in names}

    for path in node.bucket.glob("data/**/*.parquet"):
        try:
            if "_delta_log" not in path.parts:
                yield path, cells(pyarrow.parquet.ParquetFile(path).read())
        except FileNotFoundError:
            continue
    for manifest in node.bucket.glob("**/_versions/*.manifest"):
        import lance

        path, number = manifest.parent.parent, int(manifest.stem)
        try:
            # Newer Lance tables number their manifests downwards.
            dataset = lance.dataset(path, version=min(number, 2**64 - 1 - number))
            yield manifest, cells(dataset.to_table())
        except (OSError, ValueError):
            # A version whose files are deleted shows no row.
            continue
