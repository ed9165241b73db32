"""Both sides of the Python benchmark. Imports are late, because one case times them."""

import json
import os
import shutil
import sys
import time
from importlib import import_module
from pathlib import Path
from typing import Any

from exchange import absent, answer, params, peak_bytes

GIVEN = params()
ROOT = Path(__file__).parents[3]
SIDE, ROWS = GIVEN["side"], int(GIVEN["rows"])
DIRECTORY = Path(GIVEN["dir"]) / SIDE
IS_OURS = SIDE == "alluvium"


def connect() -> Any:
    return import_module(SIDE).connect(DIRECTORY / "db")


def flights() -> Any:
    import pyarrow as pa
    import pyarrow.parquet as pq

    some = pq.read_table(ROOT / "tests/testdata/flights-200k.parquet")
    rows = pa.concat_tables([some] * -(-ROWS // len(some))).slice(0, ROWS).combine_chunks()
    return rows.add_column(0, "id", pa.array(range(ROWS), pa.int64()))


def report(seconds: float) -> None:
    peak = peak_bytes()
    if IS_OURS:
        peak += peak_bytes(json.loads((DIRECTORY / "db/run/server.json").read_text())["pid"])
    answer(1000 * seconds, peak=peak)


def write() -> None:
    if DIRECTORY.exists():
        shutil.rmtree(DIRECTORY)
    DIRECTORY.mkdir()
    frame = flights()
    with connect() as db:
        begin = time.perf_counter()
        if IS_OURS:
            db.write("flights", frame)
        else:
            db.from_arrow(frame).create("flights")
        report(time.perf_counter() - begin)


def read() -> None:
    expected = flights()
    with connect() as db:
        begin = time.perf_counter()
        result = db.sql("SELECT * FROM flights")
        rows = result.to_arrow() if IS_OURS else result.to_arrow_table()
        report(time.perf_counter() - begin)
    if not rows.cast(expected.schema).sort_by("id").equals(expected):
        raise SystemExit("the rows differ from those that were written")


def first_result() -> None:
    begin = time.perf_counter()
    with connect() as db:
        result = db.sql("SELECT count(*) FROM flights")
        count = result.scalar() if IS_OURS else result.fetchall()[0][0]
        report(time.perf_counter() - begin)
    if count != ROWS:
        raise SystemExit(f"the table has {count} rows, not {ROWS}")


# The user's settings could name a bucket, so none of them applies.
for name in [it for it in os.environ if it.startswith(("ALLUVIUM_", "OTEL_"))]:
    del os.environ[name]
os.environ.update(ALLUVIUM_BIN=GIVEN["binary"], XDG_CONFIG_HOME=GIVEN["dir"])
sys.path.insert(0, str(ROOT / "crates/python"))
try:
    {"write": write, "read": read, "open": first_result}[sys.argv[1]]()
except ModuleNotFoundError as error:
    absent(error)
