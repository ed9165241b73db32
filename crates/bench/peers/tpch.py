"""TPC-H: makes the rows and the questions, compares the answers of others with DuckDB's, and is a contender itself.

The questions, the generator and what counts as the same are those of tests/integration/clients/tpch.py.
"""

import importlib.util
import itertools
import json
import os
import sys
import time

from exchange import ABSENT, absent, answer, files_of, median, params

CLIENTS = "../../../tests/integration/clients/tpch.py"


def load_tests():
    """Returns the module of the tests, which has the name of this one."""
    path = os.path.join(os.path.dirname(os.path.abspath(__file__)), CLIENTS)
    spec = importlib.util.spec_from_file_location("tpch_of_tests", path)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


try:
    import duckdb
    import pyarrow as pa

    tests = load_tests()
except ModuleNotFoundError as error:
    absent(error)


def generate(given):
    os.mkdir(given["dir"] + "/generated")
    try:
        tests.generate(given["dir"] + "/generated", given["scale"])
    except FileNotFoundError as error:
        print(f"tpchgen-cli ({error})", file=sys.stderr)
        sys.exit(ABSENT)
    tables = {name: key.split(", ") for name, key in tests.KEYS.items()}
    questions = [text for _, text in tests.questions(given["scale"])]
    with open(given["dir"] + "/told.json", "w", encoding="utf-8") as file:
        json.dump({"tables": tables, "questions": questions}, file)
    answer(0.0)


def connect(given):
    connection = duckdb.connect()
    connection.execute("SET threads = " + given["threads"])
    for name in tests.KEYS:
        # The link itself: what lies behind it is the directory of this table alone.
        files = files_of(os.path.realpath(f"{given['dir']}/tables/{name}"))
        files = ", ".join("'" + path + "'" for path in files)
        connection.execute(f"CREATE VIEW {name} AS SELECT * FROM read_parquet([{files}])")
    return connection


def answered_by(given, engine, number):
    """Reads an answer that src/work/tpch.rs wrote; one without rows has no file."""
    path = f"{given['dir']}/answers-{engine}/{number}.arrow"
    if not os.path.exists(path):
        return []
    with open(path, "rb") as file:
        columns = pa.ipc.open_stream(file).read_all().columns
    return list(zip(*(column.to_pylist() for column in columns)))


def with_sorted_ties(rows: list[tuple], query: str, columns: list[str]) -> list[tuple]:
    """Sorts each run of rows whose order the query's ORDER BY leaves open."""
    _, found, keys = query.lower().rpartition("order by")
    positions = [columns.index(key.split()[0]) for key in keys.split(",")] if found else []
    runs = itertools.groupby(rows, lambda row: [row[position] for position in positions])
    return [row for _, ties in runs for row in sorted(ties)]


def compare(given):
    connection = connect(given)
    wrong = []
    for number, question in tests.questions(given["scale"]):
        expected = connection.execute(question).fetchall()
        columns = [column[0] for column in connection.description]
        expected = with_sorted_ties(expected, question, columns)
        for engine in given["engines"].split(","):
            found = with_sorted_ties(answered_by(given, engine, number), question, columns)
            differs = tests.difference(found, expected)
            if differs:
                wrong.append(f"question {number} of {engine}: {differs}")
    if wrong:
        sys.exit("not answered as by DuckDB: " + "; ".join(wrong))
    answer(0.0)


def ask(given):
    connection = connect(given)
    cold, warm, rows = [], [], []
    for _, question in tests.questions(given["scale"]):
        times = []
        for _ in range(int(given["repeats"]) + 1):
            begin = time.monotonic()
            found = connection.execute(question).fetchall()
            times.append((time.monotonic() - begin) * 1000)
        cold.append(times[0])
        warm.append(median(times[1:]))
        rows.append(str(len(found)))
    each = {f"q{number}": value for number, value in enumerate(warm, 1)}
    answer(sum(warm), check=", ".join(rows) + " rows", cold=sum(cold), **each)


WORKS = {"tpch-generate": generate, "tpch-compare": compare, "tpch-ask": ask}

if __name__ == "__main__":
    WORKS[sys.argv[1]](params())
