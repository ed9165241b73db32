"""Writes a table of every column type, and reads its exports with pyarrow and pylance."""

import csv
import datetime as dt
import json
import sys
from decimal import Decimal
from pathlib import Path

import lance
import pyarrow as pa
import pyarrow.parquet as pq

MOMENT = dt.datetime(2024, 2, 29, 12, 30, 15, tzinfo=dt.UTC)
LOCAL = MOMENT.replace(tzinfo=None)
POINT = pa.struct([("x", pa.int32()), ("label", pa.string())])

# The test deletes the last row before it exports.
TABLE = pa.table(
    {
        "id": pa.array([1, 2, 3, 4], pa.int64()),
        "flag": pa.array([True, False, None, True]),
        "big": pa.array([2**63 - 1, -(2**63), None, 0], pa.int64()),
        "unsigned": pa.array([2**64 - 1, 0, None, 0], pa.uint64()),
        "ratio": pa.array([0.1, float("-inf"), None, 0]),
        "price": pa.array([Decimal("8.80"), Decimal("-0.01"), None, None], pa.decimal128(12, 2)),
        "the text": pa.array(['Köln, "am"\nRhein', "", None, "deleted"]),
        "bytes": pa.array([b"\x00\xff", b"", None, b"x"]),
        "fixed": pa.array([b"ab", b"\0\0", None, b"cd"], pa.binary(2)),
        "day": pa.array([MOMENT.date(), dt.date(1, 1, 1), None, None]),
        "clock": pa.array([LOCAL.time(), dt.time(0), None, None], pa.time64("us")),
        "seconds": pa.array([LOCAL, LOCAL, None, None], pa.timestamp("s")),
        "instant": pa.array([MOMENT, MOMENT, None, None], pa.timestamp("us", "Europe/Berlin")),
        "list": pa.array([[1, None], [], None, [4]], pa.list_(pa.int64())),
        "point": pa.array([{"x": 1, "label": "a"}, {"x": None, "label": None}, None, None], POINT),
    }
)

CSV = (
    "id,flag,big,unsigned,ratio,price,the text,bytes,fixed,day,clock,seconds,instant,list,point\n"
    '1,true,9223372036854775807,18446744073709551615,0.1,8.80,"Köln, ""am""\nRhein",00ff,6162,'
    '2024-02-29,12:30:15,2024-02-29T12:30:15,2024-02-29T12:30:15Z,"[1,null]",'
    '"{""x"":1,""label"":""a""}"\n'
    '2,false,-9223372036854775808,0,-inf,-0.01,"","",0000,'
    "0001-01-01,00:00:00,2024-02-29T12:30:15,2024-02-29T12:30:15Z,[],"
    '"{""x"":null,""label"":null}"\n'
    "3,,,,,,,,,,,,,,\n"
)

FIRST_OBJECT = {
    "id": 1,
    "flag": True,
    "big": 2**63 - 1,
    "unsigned": 2**64 - 1,
    "ratio": 0.1,
    "price": "8.80",
    "the text": 'Köln, "am"\nRhein',
    "bytes": "00ff",
    "fixed": "6162",
    "day": "2024-02-29",
    "clock": "12:30:15",
    "seconds": "2024-02-29T12:30:15",
    "instant": "2024-02-29T12:30:15Z",
    "list": [1, None],
    "point": {"x": 1, "label": "a"},
}


def typed(stem):
    return {
        "parquet": pq.read_table(f"{stem}.parquet"),
        "arrow": pa.ipc.open_file(f"{stem}.arrow").read_all(),
        "lance": lance.dataset(f"{stem}.lance").to_table(),
    }


def check_types(stem):
    for name, table in typed(stem).items():
        assert table.sort_by("id").to_pylist() == TABLE.slice(0, 3).to_pylist(), (name, table)
        for found, field in zip(table.schema, TABLE.schema, strict=True):
            is_widened = (name, field.name) == ("parquet", "seconds")
            assert found.type == (pa.timestamp("ms") if is_widened else field.type), (name, found)
    text = Path(f"{stem}.csv").read_text(encoding="utf-8")
    assert text == CSV, text
    with open(f"{stem}.jsonl", encoding="utf-8") as lines:
        first, second, third = map(json.loads, lines)
    assert first == FIRST_OBJECT, first
    assert (second["ratio"], second["the text"], second["list"]) == ("-Infinity", "", []), second
    assert third == dict.fromkeys(TABLE.column_names) | {"id": 3}, third


def check_empty(stem):
    for name, table in typed(stem).items():
        assert (table.num_rows, table.column_names) == (0, TABLE.column_names), name
    with open(f"{stem}.csv", encoding="utf-8") as lines:
        assert list(csv.reader(lines)) == [TABLE.column_names]
    assert Path(f"{stem}.jsonl").read_bytes() == b""


def write(path):
    with pa.ipc.new_file(path, TABLE.schema) as writer:
        writer.write_table(TABLE)


def check():
    check_types("all")
    check_empty("none")


def same(parquet, dataset):
    expected, found = pq.read_table(parquet), lance.dataset(dataset).to_table()
    order = [(name, "ascending") for name in expected.column_names]
    assert found.sort_by(order).equals(expected.sort_by(order)), (found, expected)


{"write": write, "check": check, "same": same}[sys.argv[1]](*sys.argv[2:])
