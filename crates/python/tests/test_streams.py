"""Stream tables and consumers, on one embedded node."""

import datetime as dt
import uuid
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import alluvium
import numpy as np
import pyarrow as pa
import pytest
from alluvium import _consumer, _events
from alluvium._upload import upload
from conftest import command


def column(result, name):
    return [it[name] for it in result]


def stream_tables(lake):
    return column(lake.sql("SELECT dataset FROM system.stream_tables"), "dataset")


def stale(table, stream, expected):
    with pytest.raises(alluvium.StaleVersionError) as caught:
        table.append([{"n": 0}], stream=stream, expected_version=expected)
    return caught.value.actual_version


def ordinary_event_table(lake, name, rows):
    key = ["stream", "version"]
    upload(lake._client, None, name, rows, mode="append", key=key, enforce_key=True)
    return lake.table(name)


def test_append_and_read(lake):
    lake.sql("CREATE SCHEMA shop")
    carts = lake.table("shop.Carts", stream=True)
    assert carts.version("a") == carts.append([], stream="a", expected_version=0) == 0
    assert carts.append({"n": [1, 2]}, stream="a", expected_version=0) == 2
    assert carts.append({"n": [3]}, stream="b", expected_version="any") is None
    carts.append({"n": [4]}, stream="a", expected_version="any")
    assert "shop.Carts" in stream_tables(lake)
    assert [carts.version(it) for it in "abc"] == [3, 1, 0]
    assert [stale(carts, "a", 2), stale(carts, "a", 4), stale(carts, "c", 1)] == [3, 3, 0]
    with pytest.raises(alluvium.StaleVersionError):
        carts.append([], stream="a", expected_version=2)
    assert carts.read("b").to_list() == [{"stream": "b", "version": 1, "n": 3, "_position": 3}]
    assert column(carts.read("a", after=1), "n") == [2, 4]
    assert column(carts.read("a", reverse=True, limit=2), "version") == [3, 2]
    assert column(carts.read_all(after=1, limit=2), "n") == [2, 3]
    assert "truncate" not in [it.kind for it in carts.changes(0)]
    for wrong in (None, "all", 1.0):
        with pytest.raises(TypeError):
            carts.append({"n": [5]}, stream="a", expected_version=wrong)


def test_a_small_append_is_one_log_entry_and_no_query(lake, monkeypatch):
    lake.sql("""CREATE TABLE small (cart UUID, v INT, at TIMESTAMPTZ DEFAULT now(), body JSONB,
        price NUMERIC(9, 2), note TEXT, PRIMARY KEY (cart, v)) WITH (stream = 'on')""")
    table, cart, event = lake.table("small"), uuid.uuid4(), {"price": Decimal(1), "body": {"a": 1}}
    table.append([event], stream=cart, expected_version=0)
    before = lake.sql("SELECT 1").index
    with monkeypatch.context() as patch:
        patch.setattr(alluvium.Lake, "sql", None)
        table.append([event], stream=cart, expected_version=1)
        table.append([event | {"note": "x"}], stream=cart, expected_version="any")
    own = "SELECT count(*) FROM system.log WHERE index > $1 AND actor = 'python'"
    assert lake.sql(own, [before]).scalar() == 2
    assert table.version(cart) == 3 and all(column(table.read(cart), "at"))


def test_a_new_table_has_the_columns_that_a_write_would_infer(lake):
    at = dt.datetime(2026, 1, 2, 3, 4, 5, 6)
    values = [True, 1.5, "a", b"\0", None, Decimal("1.10"), [[1], []], {"a": 1}, uuid.uuid4()]
    values += [at, at.replace(tzinfo=dt.UTC), at.date(), at.time(), dt.timedelta(1)]
    frame = {f'Column "{n}"': [it] for n, it in enumerate(values)}
    frame |= {"small": np.array([1], "uint8"), "vector": np.eye(1, 3, dtype="float32")}
    lake.write("inferred", frame)
    lake.table("declared", stream=True).append(frame, stream="a", expected_version=0)
    found = lake.sql("SELECT * FROM declared").to_arrow().drop_columns(["stream", "version"])
    assert found == lake.sql("SELECT * FROM inferred").to_arrow()
    assert "declared" in stream_tables(lake)


def test_an_append_converts_as_a_write_does(lake):
    lake.sql("""CREATE TABLE exact (stream TEXT, version BIGINT, n SMALLINT CHECK (n > 0),
        day DATE, pad TEXT, PRIMARY KEY (stream, version)) WITH (stream = 'on')""")
    table = lake.table("exact")
    for version, event in enumerate([{"n": 1}, {"N": 2.0}, {"n": 3, "pad": "x" * 300_000}]):
        table.append([event], stream="a", expected_version=version)
    for bad in ({"n": 1.5}, {"n": 70_000}, {"n": "1.5"}, {"day": "01/02/2026"}, {"other": 1}):
        with pytest.raises(alluvium.DataError):
            table.append([bad], stream="a", expected_version=3)
    with pytest.raises(alluvium.IntegrityError, match="23514"):
        table.append([{"n": 0}], stream="a", expected_version=3)
    lake.sql("ALTER TABLE exact ALTER n SET DEFAULT 4")
    table.append([{"pad": "x"}], stream="a", expected_version=3)
    assert column(table.read("a"), "n") == [1, 2, 3, 4]


def test_a_stream_has_any_number_of_columns(lake, monkeypatch):
    monkeypatch.setattr(_events, "LAYOUT_SECONDS", 1000)
    table = lake.table("keys")
    for key, stream in [("a, b, v", (7, dt.date(2026, 1, 2))), ("v", ()), ("a, v", 7)]:
        lake.sql("DROP TABLE IF EXISTS keys")
        columns = f"a INT, b DATE, v BIGINT, n INT, PRIMARY KEY ({key})"
        lake.sql(f"CREATE TABLE keys ({columns}) WITH (stream = 'on')")
        assert table.append({"n": [1, 2]}, stream=stream, expected_version=0) == 2
        assert table.version(stream) == stale(table, stream, 0) == 2
        assert column(table.read(stream), "v") == [1, 2]
    with pytest.raises(TypeError, match=r"each of \(a\)"):
        table.version((7, 8))


@pytest.mark.parametrize("is_ordinary", [False, True])
def test_appends_at_any_version_all_succeed(lake, is_ordinary):
    name = f"racing_{is_ordinary}"
    if is_ordinary:
        ordinary_event_table(lake, name, {"stream": ["b"], "version": [1], "n": [0]})

    def append(n):
        lake.table(name, stream=True).append({"n": [n, n]}, stream="a", expected_version="any")

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(append, range(12)))
    events = lake.table(name).read("a").to_arrow().to_pydict()
    assert events["version"] == list(range(1, 25))
    assert events["n"][::2] == events["n"][1::2] and set(events["n"]) == set(range(12))


def test_an_ordinary_table_works_before_and_after_its_conversion(lake):
    table = ordinary_event_table(lake, "old", {"stream": ["a"], "version": [1], "n": [1]})
    assert table.append({"n": [2]}, stream="a", expected_version=1) == 2
    assert [stale(table, "a", 0), stale(table, "a", 3), stale(table, "b", 1)] == [2, 2, 0]
    assert column(table.read("a"), "n") == [1, 2]
    with pytest.raises(alluvium.ProgrammingError, match="needs a stream table"):
        table.read_all()
    lake.sql("ALTER TABLE old SET (stream = 'on')")
    assert table.append({"n": [3]}, stream="a", expected_version=2) == 3
    assert column(table.read_all(), "_position") == [1, 2, 3]
    assert table.append({"n": [4]}, stream="a", expected_version=3) == 4
    assert [stale(table, "a", 3), stale(table, "a", 5), table.version("a")] == [4, 4, 4]


def test_a_stream_table_is_created_only_on_request(lake):
    assert lake.table("mutable").append({"n": [1]}, stream="a", expected_version=0) == 1
    lake.sql("DELETE FROM mutable")
    nested, draft = pa.table({"n": [1], "point": [{"x": 1}]}), lake.create_branch("draft")
    with pytest.raises(TypeError, match="struct"):
        lake.table("nested", stream=True).append(nested, stream="a", expected_version=0)
    with pytest.raises(alluvium.Error, match="on a branch"):
        draft.table("drafted", stream=True).append({"n": [1]}, stream="a", expected_version=0)
    for table in (lake.table("nested"), draft.table("drafted")):
        assert table.append(nested, stream="a", expected_version=0) == 1
        assert [stale(table, "a", 0), stale(table, "a", 2)] == [1, 1]
    assert "nested" not in stream_tables(lake)


def test_no_event_and_no_expected_version_is_ignored(lake):
    table = lake.table("empty", stream=True)
    table.append({"n": [1]}, stream="a", expected_version=0)
    with pytest.raises(ValueError, match="no columns"):
        table.append([{}], stream="a", expected_version=1)
    with pytest.raises(ValueError, match="without appending"), lake.transaction() as tx:
        tx.append_events("empty", [], stream="a", expected_version=7)


def test_a_head_outlives_the_erasure_of_its_stream(lake, monkeypatch):
    table = lake.table("erased", stream=True)
    table.append({"n": [1, 2]}, stream="a", expected_version=0)
    monkeypatch.setenv("ALLUVIUM_TOKEN", lake.token)
    erased = command("erase", "erased", "--connect", lake.url, "--key", "a", "--no-wait")
    assert erased.returncode == 0, erased.stderr
    assert table.read("a").to_list() == []
    assert table.version("a") == stale(table, "a", 0) == 2


def test_events_commit_with_their_transaction(lake):
    table = lake.table("moves", stream=True)
    table.append({"n": [1]}, stream="a", expected_version=0)
    with lake.transaction() as tx:
        tx.append_events("moves", {"n": [2]}, stream="a", expected_version=1)
        tx.append_events("moves", {"n": [3]}, stream="a", expected_version=2)
        tx.append_events("moves", {"n": [4]}, stream="b", expected_version="any")
    with pytest.raises(alluvium.StaleVersionError), lake.transaction() as tx:
        tx.append_events("moves", {"n": [0]}, stream="a", expected_version=1)
    with pytest.raises(alluvium.StaleVersionError) as caught, lake.transaction() as tx:
        tx.append_events("moves", {"n": [0]}, stream="b", expected_version=1)
        tx.append_events("moves", {"n": [0]}, stream="a", expected_version=3)
        table.append({"n": [5]}, stream="a", expected_version=3)
    assert caught.value.actual_version == 4
    assert column(table.read_all(), "n") == [1, 2, 3, 4, 5]


def process(lake, batch):
    with lake.transaction() as tx:
        seen = [(it.kind, it.table, it.row.get("n")) for it in batch]
        tx.advance(batch)
    return seen


def test_a_consumer_gets_its_snapshot_and_then_whole_writes(lake):
    lake.table("orders", stream=True).append({"n": [1]}, stream="a", expected_version=0)
    lake.write("items", {"n": [2]}, key="n")
    consumer = lake.create_consumer("Order-Mail", ["orders", "items"], snapshot=True, hold="1 day")
    with lake.transaction() as tx:
        tx.sql("DELETE FROM items")
        tx.append_events("orders", {"n": [3]}, stream="a", expected_version=1)
    snapshot, write = (process(lake, it) for it in consumer.subscribe())
    assert snapshot == [
        ("truncate", "orders", None),
        ("insert", "orders", 1),
        ("truncate", "items", None),
        ("insert", "items", 2),
    ]
    assert write == [("insert", "orders", 3), ("delete", "items", 2)]
    assert list(lake.create_consumer("Order-Mail", "orders", exist_ok=True).subscribe()) == []
    with consumer.subscribe(follow=True) as batches:
        for n in (4, 5):
            lake.write("items", {"n": [n]})
            assert process(lake, batch := next(batches)) == [("insert", "items", n)]
            assert consumer.position == batch.cursor
    lake.drop_consumer("Order-Mail")
    with pytest.raises(alluvium.NotFoundError):
        consumer.subscribe()


def test_one_of_two_instances_processes_a_batch(lake):
    lake.write("jobs", {"n": [0]})
    consumer = lake.create_consumer("worker", "jobs")
    lake.write("jobs", {"n": [1, 2]})
    mine, other = (next(consumer.subscribe()) for _ in range(2))
    with pytest.raises(alluvium.ProgrammingError, match="not read"), lake.transaction() as tx:
        tx.advance(mine)
    assert len(process(lake, mine)) == 2
    with pytest.raises(alluvium.ConflictError), lake.transaction() as tx:
        tx.append("jobs", [change.row for change in other])
        tx.advance(other)
    assert lake.sql("SELECT count(*) FROM jobs").scalar() == 3


def test_a_write_that_exceeds_the_buffer_is_one_batch(lake, monkeypatch):
    monkeypatch.setattr(_consumer, "BUFFERED_BYTES_MAX", 1)
    lake.write("bulk", {"n": [0]})
    consumer = lake.create_consumer("bulk", "bulk")
    lake.write("bulk", {"n": range(30_000)})
    (seen,) = (process(lake, it) for it in consumer.subscribe())
    assert sorted(n for _, _, n in seen) == list(range(30_000))
