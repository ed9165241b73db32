"""TPC-H at scale 0.1: Alluvium must answer each of its 22 questions as DuckDB does over the same rows.

Arguments: the ports of the servers, one or more; the questions go around them.
"""

import decimal
import itertools
import os
import re
import subprocess
import sys
import tempfile
import time

import adbc_driver_flightsql.dbapi as flight
import duckdb
import pyarrow as pa
import pyarrow.parquet as pq

KEYS = {
    "region": "r_regionkey",
    "nation": "n_nationkey",
    "supplier": "s_suppkey",
    "customer": "c_custkey",
    "part": "p_partkey",
    "partsupp": "ps_partkey, ps_suppkey",
    "orders": "o_orderkey",
    "lineitem": "l_orderkey, l_linenumber",
}
TYPES = {
    "int32": "INT",
    "int64": "BIGINT",
    "date32[day]": "DATE",
    "decimal128(15, 2)": "DECIMAL(15, 2)",
    "string_view": "TEXT",
}

# DuckDB divides in double precision, Alluvium in decimals of which an average has the fewest digits: six behind
# the point. What is no quotient is a decimal, an integer, a text or a date in both, and must be the same.
QUOTIENTS_DIFFER_BY = 1e-6


def questions(scale="0.1"):
    with open(os.path.join(os.path.dirname(__file__), "tpch.sql")) as file:
        found = re.findall(r"^-- (\d+)\n(.*?);$", file.read(), re.MULTILINE | re.DOTALL)
    assert [int(number) for number, _ in found] == list(range(1, 23)), found
    # The text has the fraction of question 11 for scale 0.1; it is smaller the more rows there are.
    assert found[10][1].count("* 0.001\n") == 1, found[10]
    fraction = decimal.Context(6).divide(decimal.Decimal("0.0001"), decimal.Decimal(scale))
    found[10] = ("11", found[10][1].replace("* 0.001\n", f"* {fraction}\n"))
    return found


def generate(directory, scale="0.1"):
    program = os.path.join(os.path.dirname(sys.executable), "tpchgen-cli")
    subprocess.run([program, "parquet", "--quiet", "-s", scale, "-o", directory], check=True)


def load(cursor, name, file):
    with pq.ParquetFile(file) as rows:
        columns = [f"{column.name} {TYPES[str(column.type)]} NOT NULL" for column in rows.schema_arrow]
        cursor.execute(f"CREATE TABLE {name} ({', '.join(columns)}, PRIMARY KEY ({KEYS[name]}))")
        # The driver sends a batch as one message, and each has a limit.
        batches = pa.RecordBatchReader.from_batches(rows.schema_arrow, rows.iter_batches(65_536))
        assert cursor.adbc_ingest(name, batches, mode="append") == rows.metadata.num_rows


def answer(cursor, question):
    """Returns the rows, and how many seconds they took."""
    begun = time.monotonic()
    cursor.execute(question)
    return cursor.fetchall(), time.monotonic() - begun


def are_same(found, expected):
    if isinstance(expected, float) and found is not None:
        return abs(float(found) - expected) <= QUOTIENTS_DIFFER_BY
    return found == expected


def difference(found, expected):
    """Says where two answers first differ, or nothing."""
    if len(found) != len(expected):
        return f"{len(found)} rows, and not {len(expected)}"
    for place, (one, other) in enumerate(zip(found, expected)):
        if len(one) != len(other) or not all(map(are_same, one, other)):
            return f"row {place} is {one!r}, and not {other!r}"
    return None


def compare(cursor, peer, number, question):
    """Prints a line about a question, and returns whether it was answered well."""
    expected, peer_s = answer(peer, question)
    try:
        found, own_s = answer(cursor, question)
    except flight.Error as error:
        print(f"{number:>2} fails: {error}", flush=True)
        return False
    wrong = difference(found, expected)
    times = f"alluvium {own_s * 1000:5.0f} ms, duckdb {peer_s * 1000:5.0f} ms"
    print(f"{number:>2} {times}, {f'differs: {wrong}' if wrong else 'same'}", flush=True)
    return wrong is None


def main(ports):
    connections = [flight.connect(f"grpc://127.0.0.1:{port}", autocommit=True) for port in ports]
    cursors = [connection.cursor() for connection in connections]
    peer = duckdb.connect()
    with tempfile.TemporaryDirectory() as directory:
        generate(directory)
        for name in KEYS:
            file = os.path.join(directory, f"{name}.parquet")
            load(cursors[0], name, file)
            peer.execute(f"CREATE VIEW {name} AS FROM '{file}'")
        asked = zip(itertools.cycle(cursors), questions())
        wrong = [number for cursor, (number, text) in asked if not compare(cursor, peer, number, text)]
    for opened in cursors + connections:
        opened.close()
    if wrong:
        sys.exit(f"not answered as by DuckDB: {', '.join(wrong)}")
    print("all is well")


if __name__ == "__main__":
    main(sys.argv[1:])
