"""Frames: their conversion for a table, changes of its columns, and frames in a statement."""

import datetime as dt
import gc
import json
import random
import time
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import alluvium
import duckdb
import lance
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from conftest import command

BIG = 1234567890123456789
BITS = (8, 16, 32, 64)


@pytest.fixture
def t(lake):
    yield lake
    lake.sql("DROP TABLE IF EXISTS t CASCADE")


def rows(lake, query="SELECT * FROM t ORDER BY 1", **options):
    return [tuple(it.values()) for it in lake.sql(query, **options)]


def types(lake):
    return {it.name: str(it.type) for it in lake.sql("SELECT * FROM t").schema}


def of(*values):
    return pd.DataFrame({"v": list(values)})


@pytest.mark.parametrize(
    ("column", "frame", "stored"),
    [
        ("DATE", of(pd.Timestamp("2024-03-01")), dt.date(2024, 3, 1)),
        ("DATE", of("2024-03-01"), dt.date(2024, 3, 1)),
        ("DATE", of("2024-03-01").astype("category"), dt.date(2024, 3, 1)),
        ("TIMESTAMP", of(dt.date(2024, 3, 1)), dt.datetime(2024, 3, 1)),
        ("REAL", of(0.1), np.float32(0.1)),
        ("REAL", of(Decimal("0.1")), np.float32(0.1)),
        ("NUMERIC", of(1234567.89), Decimal("1234567.89")),
        ("NUMERIC", of(2.0**60), 2**60),
        ("TEXT", of(501), "501"),
        ("JSONB", of({"a": BIG, "b": np.int64(1)}), f'{{"a": {BIG}, "b": 1}}'),
        ("JSONB", [{"v": [1.5, True]}], "[1.5, true]"),
        ("JSONB", [{"v": [{"a": 1}, "b"]}], '[{"a": 1}, "b"]'),
        ("JSONB", pl.DataFrame({"v": [{"a": [Decimal("1.50"), None]}]}), '{"a": [1.50, null]}'),
        ("INTERVAL", duckdb.sql("SELECT INTERVAL 1 DAY AS v").to_arrow_table(), dt.timedelta(1)),
        ("DOUBLE PRECISION[]", {"v": np.array([[52.520008123]])}, [52.520008123]),
        ("DATE[]", [{"v": ["2024-03-01"]}], [dt.date(2024, 3, 1)]),
    ],
)
def test_a_value_is_converted_for_its_column(t, column, frame, stored):
    t.sql(f"CREATE TABLE t (v {column})")
    t.write("t", frame)
    with t.transaction() as tx:
        tx.append("t", frame)
    assert rows(t, "SELECT v FROM t") == [(stored,)] * 2


@pytest.mark.parametrize(
    ("column", "values"),
    [
        ("DATE", [pd.Timestamp("2024-03-01"), pd.Timestamp("2024-03-01 00:00:01")]),
        ("DATE", ["2024-03-01", "03/04/2024"]),
        ("NUMERIC(5, 2)", [0.5, 0.125]),
        ("NUMERIC(5, 2)", ["0.5", "0.125"]),
        ("REAL", [1.0, 1e300]),
        ("INT", ["1", "1.5"]),
        ("JSONB", pa.array([[1.0], [float("nan")]])),
        ("INTERVAL", pa.array([(0, 1, 0), (1, 0, 0)], pa.month_day_nano_interval())),
    ],
)
def test_a_value_that_would_change_is_refused_with_its_row(t, column, values):
    t.sql(f"CREATE TABLE t (v {column})")
    with pytest.raises(alluvium.DataError, match="row 2"):
        t.write("t", {"v": values})
    assert rows(t, "SELECT v FROM t") == []


def test_structs_take_dicts_and_missing_fields_but_lose_no_key(t):
    t.write("t", pd.DataFrame({"id": [1], "v": [{"a": BIG, "b": b"\0"}]}))
    t.write("t", [{"id": 2, "v": {"b": b"\1"}}])
    t.write("t", pl.DataFrame({"id": [3, 4], "v": [{"a": 3, "c": None}, None]}))
    stored = [{"a": BIG, "b": b"\0"}, {"a": None, "b": b"\1"}, {"a": 3, "b": None}, None]
    assert rows(t) == list(enumerate(stored, 1))
    with pytest.raises(alluvium.DataError, match="has a key"):
        t.write("t", [{"id": 4, "v": {"c": 1}}])


def test_the_hint_for_a_new_nested_key_works(t):
    first = {"a": BIG, "all": [{"c": "x"}, None]}
    t.write("t", of(first, None))
    with pytest.raises(alluvium.DataError) as caught:
        t.write("t", of({"b": 2}))
    remedy = caught.value.hint.partition(": ")[2]
    t.sql(remedy.replace("TABLE name", "TABLE t").replace("name", "v"))
    t.write("t", of({"b": 2}))
    stored = [it and json.loads(it) for (it,) in rows(t, "SELECT v FROM t ORDER BY v::text")]
    assert stored == [first, {"b": 2}, None]


@pytest.mark.parametrize(
    "values",
    [[{"a": 1, "A": 2}], [{"": 1}], [{"a": 1}, {"a": "b"}], [{}], [{"a": [[[[[[[[1]]]]]]]]}]],
)
def test_dicts_that_no_struct_holds_are_stored_as_json(t, values):
    t.write("t", of(*values))
    assert [json.loads(it) for (it,) in rows(t, "SELECT v FROM t")] == values


def test_first_values_limit_no_later_ones(t):
    for frame in (of(Decimal("1.50")), of(Decimal("12.50")), pd.DataFrame([])):
        t.write("t", frame)
    assert rows(t) == [(Decimal("1.50"),), (Decimal("12.50"),)]


def test_the_labels_of_pandas_are_stored_or_refused(t):
    sales = pd.DataFrame({"city": ["Oslo", "Lima"], "units": [1, 2]})
    months = pd.Categorical(pd.period_range("2024-01", periods=2, freq="M"))
    for frame in (sales.groupby("city").agg({"city": "count"}), pd.DataFrame({"month": months})):
        with pytest.raises(alluvium.DataError):
            t.write("t", frame)
    t.write("t", pd.concat({"plan": sales.iloc[:1]}))
    assert rows(t) == [("plan", 0, "Oslo", 1)]
    t.write("t", sales.set_index("city", drop=False), mode="replace", schema="replace")
    assert rows(t) == [("Lima", 2), ("Oslo", 1)]


def test_options_of_pandas_and_series_of_polars_round_nothing(t):
    t.write("t", {"n": [BIG, None], "at": pl.Series([BIG, BIG]).cast(pl.Datetime("ns"))})
    frame = t.sql("SELECT * FROM t").to_pandas(date_as_object=False)
    assert (int(frame.n.max()), frame["at"][0].value) == (BIG, BIG)


def random_table(rng, count):
    def integer(low, high):
        return lambda: rng.choice([low, high, 0, rng.randint(low, high)])

    def text():
        return rng.choice(["", " ", "1.10", "007", "NULL", "NA", 'a,"b"\n', "é", "{}", "1e5"])

    def number():
        return rng.choice([0.1, -0.0, 1e-30, float("inf"), rng.uniform(-1e9, 1e9)])

    def maybe(value):
        return lambda: value() if rng.random() < 0.8 else None

    def several(value):
        return lambda: [maybe(value)() for _ in range(rng.randrange(3))]

    long, micros = integer(-(2**63), 2**63 - 1), integer(-(10**15), 10**15)
    columns = [
        (pa.bool_(), lambda: rng.random() < 0.5),
        *((getattr(pa, f"int{n}")(), integer(-(2 ** (n - 1)), 2 ** (n - 1) - 1)) for n in BITS),
        *((getattr(pa, f"uint{n}")(), integer(0, 2**n - 1)) for n in BITS),
        (pa.float32(), number),
        (pa.float64(), number),
        (pa.decimal128(38, 9), lambda: Decimal(f"{rng.randint(-(10**37), 10**37)}e-9")),
        (pa.string(), text),
        (pa.binary(), lambda: rng.randbytes(rng.randrange(3))),
        (pa.binary(2), lambda: rng.randbytes(2)),
        (pa.date32(), integer(-50_000, 50_000)),
        (pa.time64("us"), integer(0, 86_400 * 10**6 - 1)),
        (pa.timestamp("s"), integer(-(10**9), 10**9)),
        (pa.timestamp("ns"), integer(-(10**18), 10**18)),
        (pa.timestamp("us", "UTC"), micros),
        (pa.timestamp("us", "Europe/Oslo"), integer(0, 10**15)),
        (pa.duration("us"), micros),
        (pa.duration("ns"), micros),
        (pa.list_(pa.float32(), 2), lambda: [rng.random(), rng.random()]),
        (pa.list_(pa.int64()), several(long)),
        (pa.list_(pa.string()), several(text)),
        (pa.list_(pa.timestamp("us")), several(micros)),
        (
            pa.struct({"n": pa.int64(), "all": pa.list_(pa.struct({"s": pa.string()}))}),
            lambda: {"n": maybe(long)(), "all": several(lambda: {"s": text()})()},
        ),
    ]
    arrays = (pa.array([maybe(value)() for _ in range(count)], of) for of, value in columns)
    return pa.table({"id": range(count)} | {f"c{n}": it for n, it in enumerate(arrays)})


@pytest.mark.parametrize("seed", range(3))
def test_a_result_of_any_type_can_be_written_back(t, seed, tmp_path):
    t.write("t", random_table(random.Random(seed), 1 + 20 * seed))
    t.sql("ALTER TABLE t ADD COLUMN u UUID, ADD COLUMN j JSONB")
    t.sql("UPDATE t SET u = gen_random_uuid(), j = to_jsonb(c12) WHERE id % 3 <> 1")
    result = t.sql("SELECT * FROM t ORDER BY id")
    table = result.to_arrow()

    def check(form):
        found = t.sql("SELECT * FROM t ORDER BY id").to_arrow()
        assert [it for it in table.column_names if found[it] != table[it]] == [], form

    for form in ("to_arrow", "to_polars", "to_pandas", "to_list"):
        t.write("t", getattr(result, form)(), mode="replace")
        check(form)
    server, path = ["--connect", t.url], str(tmp_path / "t.csv")
    for words in (["export", "t", path], ["load", "t", path, "--mode", "replace"]):
        ended = command(*server, *words, ALLUVIUM_TOKEN=t.token)
        assert ended.returncode == 0, ended.stderr
    check("CSV")


def test_merge_adds_and_widens_columns_in_the_commit_of_its_rows(t):
    t.sql("CREATE TABLE t (id INT PRIMARY KEY, n SMALLINT, x REAL, p NUMERIC(3, 1))")
    first = t.write("t", {"id": [1], "n": [1], "x": [0.5]}, schema="merge")
    assert types(t) == {"id": "int32", "n": "int16", "x": "float", "p": "decimal128(3, 1)"}
    with pytest.raises(alluvium.IntegrityError):
        t.write("t", {"id": [1], "n": [BIG], "lost": [1]}, schema="merge")
    small = {"id": 2, "n": 2, "x": 0.5, "p": Decimal("1.5"), "tag": "a"}
    large = {"id": BIG, "n": BIG, "x": 1 / 3, "p": Decimal("1234.5"), "tag": None}
    batches = pa.Table.from_pylist([small, large]).to_reader(1)
    index = t.write("t", batches, mode="upsert", schema="merge")
    assert rows(t) == [(1, 1, 0.5, None, None), tuple(small.values()), tuple(large.values())]
    assert rows(t, as_of=index - 1) == rows(t, as_of=first) == [(1, 1, 0.5, None)]
    loads = "SELECT rows FROM system.lineage WHERE index = $1"
    assert t.sql(loads, [index]).scalar() == 2
    with pytest.raises(alluvium.DataError):
        t.write("t", {"id": [3], "n": ["many"]}, schema="merge")


def test_merge_widens_no_further_than_a_value_needs(t):
    t.sql("CREATE TABLE t (x REAL, n SMALLINT)")
    t.write("t", pd.DataFrame({"x": [0.2, 0.1], "n": [100_000, None]}), schema="merge")
    assert types(t) == {"x": "float", "n": "int64"}


def test_keys_that_are_the_same_in_json_are_refused(t):
    t.sql("CREATE TABLE t (v JSONB)")
    both = {1: "a", "1": "b"}
    for frame in (of(both), [{"v": both}], [{"v": [{"in": both}]}]):
        with pytest.raises(alluvium.DataError, match="two keys"):
            t.write("t", frame)
    assert rows(t, "SELECT v FROM t") == []


def test_a_boolean_does_not_become_a_float(t):
    for frame in (of(1.5, True), {"v": [1.5, True]}, {"v": [[1.5, True]]}):
        with pytest.raises(alluvium.DataError, match="boolean"):
            t.write("t", frame)


def test_a_column_that_gets_another_type_keeps_its_place_and_constraints(t):
    t.sql(
        "CREATE TABLE t (n INT NOT NULL CHECK (n > 0), at TEXT, all_of INT[], p TEXT, e vector(1))"
    )
    frame = {"n": [BIG], "at": [dt.datetime(2024, 1, 1)], "all_of": [["a"]], "p": [Decimal("1.5")]}
    t.write("t", frame | {"e": [[1.0]]}, mode="replace", schema="replace")
    assert rows(t) == [(*(it for (it,) in frame.values()), [1.0])]
    assert types(t)["e"].startswith("fixed_size_list")
    with pytest.raises(alluvium.IntegrityError):
        t.write("t", {"n": [-1]}, mode="replace", schema="replace")


def test_a_widened_column_keeps_its_check(t):
    t.sql("CREATE TABLE t (x REAL CHECK (x::text = '0.1' OR x > 0.15))")
    t.write("t", {"x": [0.1]})
    with pytest.raises(alluvium.IntegrityError):
        t.write("t", {"x": [1 / 3]}, schema="merge")
    assert types(t) == {"x": "float"}


def test_concurrent_merges_keep_all_columns_and_rows(t):
    t.write("t", {"id": [0]})
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda n: t.write("t", {"id": [n], f"c{n}": [n]}, schema="merge"), [1, 2, 3]))
    assert rows(t, "SELECT id, coalesce(c1, c2, c3, 0) FROM t ORDER BY 1") == [
        (n, n) for n in range(4)
    ]


def test_replace_takes_the_columns_of_the_frame_and_keeps_the_history(t):
    first = t.write("t", {"id": [1], "kept": [1], "old": [1], "v": [1]}, key="id")
    frame = {"id": [2], "kept": [2], "v": ["two"], "new": [2.5]}
    with pytest.raises(alluvium.DataError, match="requires the mode"):
        t.write("t", frame, schema="replace")
    t.sql("CREATE VIEW of_old AS SELECT old + 1 AS n FROM t")
    with pytest.raises(alluvium.Error, match="of_old"):
        t.write("t", frame, mode="replace", schema="replace")
    assert rows(t) == [(1, 1, 1, 1)]
    t.sql("CREATE OR REPLACE VIEW of_old AS SELECT kept + 1 AS n FROM t")
    t.write("t", frame, mode="replace", schema="replace")
    assert t.sql("SELECT * FROM t").to_arrow().to_pydict() == frame
    assert (rows(t, as_of=first), rows(t, "SELECT * FROM of_old")) == ([(1, 1, 1, 1)], [(3,)])


def test_replace_keeps_the_columns_whose_type_arrow_lacks(t):
    t.sql("CREATE TABLE t (e vector(2), j JSONB, name TEXT NOT NULL)")
    before = t.sql("SELECT * FROM t").schema
    frame = {"e": np.ones((1, 2)), "j": [[{"a": 1}]], "Name": ["a"]}
    t.write("t", frame, mode="replace", schema="replace")
    assert t.sql("SELECT * FROM t").schema.equals(before, check_metadata=True)
    assert rows(t, "SELECT j FROM t") == [('[{"a": 1}]',)]


def test_a_list_of_dicts_is_json_in_a_transaction_and_in_an_event(t):
    t.sql("CREATE TABLE t (stream TEXT, version BIGINT, j JSONB, PRIMARY KEY (stream, version))")
    with t.transaction(serializable=True) as tx:
        tx.append("t", [{"stream": "a", "version": 1, "j": [{"a": 1}]}])
        t.table("t").append([{"j": [{"a": 1}]}], stream="b", expected_version=0)
    assert rows(t, "SELECT j FROM t") == [('[{"a": 1}]',)] * 2


def test_a_result_with_computed_columns_can_update_its_table(t):
    identity = "id INT GENERATED ALWAYS AS IDENTITY PRIMARY KEY"
    t.sql(f"CREATE TABLE t ({identity}, n INT, g INT GENERATED ALWAYS AS (2 * n) STORED)")
    t.write("t", {"n": [1]})
    t.write("t", t.sql("SELECT id, 5 AS n, g FROM t"), mode="upsert", update="n")
    assert rows(t) == [(1, 5, 10)]


def test_replace_does_not_drop_a_column_to_change_its_type(t):
    t.write("t", of({"a": 1}))
    t.write("t", of({"a": 2}), mode="replace", schema="replace")
    with pytest.raises(alluvium.Error, match="drop it first"):
        t.write("t", of({"b": 3}), mode="replace", schema="replace")
    assert rows(t, "SELECT v FROM t") == [({"a": 2},)]


def test_replace_can_change_the_only_column(t):
    for frame in ({"v": [1]}, {"v": ["a"]}, {"w": [True]}):
        t.write("t", frame, mode="replace", schema="replace")
        assert t.sql("SELECT * FROM t").to_arrow().to_pydict() == frame


@pytest.mark.parametrize("key", ["PRIMARY KEY (id)", "PRIMARY KEY (id) NOT ENFORCED"])
def test_an_upsert_sets_only_the_named_columns(t, key):
    t.sql(f"CREATE TABLE t (id INT, name TEXT NOT NULL, n INT, d INT DEFAULT 7, {key})")
    t.write("t", {"id": [1, 2], "name": ["a", "b"], "n": [1, 2], "d": [0, 0]})
    t.write("t", {"id": [1], "N": [10]}, mode="upsert", update="N")
    t.write("t", {"id": [2, 3], "name": ["x", "c"], "n": [20, 30]}, mode="upsert", update=["n"])
    t.write("t", {"id": [3, 4], "name": ["x", "d"]}, mode="upsert", update=[])
    stored = [(1, "a", 10, 0), (2, "b", 20, 0), (3, "c", 30, 7), (4, "d", None, 7)]
    assert rows(t) == stored
    for frame, options in [
        ({"id": [1, 5], "n": [0, 0]}, {"update": "n"}),
        ({"id": [5, 5], "name": ["e", "f"]}, {"update": "name"}),
        ({"id": [1], "n": [0.5]}, {"update": "n"}),
        ({"id": [1], "n": [0]}, {"update": "name"}),
        ({"id": [1], "n": [0]}, {"update": "id"}),
        ({"id": [1], "n": [0]}, {"update": "n", "mode": "append"}),
    ]:
        with pytest.raises(alluvium.Error):
            t.write("t", frame, **{"mode": "upsert"} | options)
    assert rows(t) == stored
    t.write("t", {"id": [1], "tag": ["new"]}, mode="upsert", update="tag", schema="merge")
    assert rows(t)[:2] == [(1, "a", 10, 0, "new"), (2, "b", 20, 0, None)]


def test_a_statement_reads_local_frames(t):
    first = t.write("t", {"id": [1, 2], "n": [10, 20]}, key="id")
    frames = {"f": pd.DataFrame({"id": [2, 3], "tag": ["b", "c"]}), "many": {"n": range(10**6)}}
    join = "SELECT n, tag, (SELECT count(*) FROM many) FROM t JOIN f USING (id)"
    assert t.sql("UPDATE t SET n = 0 FROM f WHERE f.id = t.id", frames=frames).rowcount == 1
    assert rows(t, join, frames=frames) == [(0, "b", 10**6)]
    assert rows(t, join, frames=frames, as_of=first) == [(20, "b", 10**6)]
    # Neither a plan nor a result is cached under the name of a frame.
    for value in (5, "six"):
        assert rows(t, frames={"t": [{"v": value}]}, local=True) == [(value,)]
    assert rows(t) == [(1, 10), (2, 0)]
    with pytest.raises(alluvium.NotFoundError):
        t.sql("SELECT * FROM f")
    for change in ("INSERT INTO t VALUES (9)", "DELETE FROM t", "DROP TABLE t"):
        with pytest.raises(alluvium.ProgrammingError, match="cannot change frame"):
            t.sql(change, frames={"t": {"id": [9]}})
    with pytest.raises(ValueError, match="no columns"):
        t.sql("SELECT 1", frames={"f": []})
    with pytest.raises(alluvium.DataError):
        t.sql("DELETE FROM t", frames={"f": {"a": [1], "A": [2]}})
    assert len(rows(t)) == 2


def test_a_reader_has_frames_but_cannot_change_columns(t):
    t.write("t", {"id": [1]}, key="id")
    for user, privileges in (("ann", "SELECT"), ("bob", "ALL")):
        t.sql(f"CREATE USER {user} PASSWORD 'a-long-enough-secret'")
        t.sql(f"GRANT {privileges} ON t TO {user}")
        with alluvium.connect(t.url, token=f"{user}.a-long-enough-secret") as other:
            assert rows(other, "SELECT * FROM t JOIN f USING (id)", frames={"f": {"id": [1]}})
            with pytest.raises(alluvium.PermissionDeniedError):
                other.write("t", {"id": [2], "n": [2]}, schema="merge")
    assert types(t) == {"id": "int64"}


def test_a_branch_merges_columns_of_its_own(t):
    t.write("t", {"id": [1]}, key="id")
    t.create_branch("wider").write("t", {"id": [2], "n": [2]}, schema="merge")
    assert rows(t) == [(1,)]
    t.merge_branch("wider")
    assert rows(t) == [(1, None), (2, 2)]


def test_a_result_and_a_transaction_keep_their_node_running(tmp_path):
    result = alluvium.connect(tmp_path / "a").sql("SELECT * FROM generate_series(1, 20000000)")
    tx = alluvium.connect(tmp_path / "b").transaction()
    gc.collect()
    for directory in ("a", "b"):
        with open(tmp_path / directory / "run/clients") as claim:
            assert not alluvium._node.try_lock(claim, alluvium._node.fcntl.LOCK_EX)
    assert sum(map(len, result.batches())) == 20_000_000
    tx.commit()


def test_a_short_run_publishes_what_is_sealed_or_due(tmp_path):
    def published():
        return pl.read_delta(delta).height, lance.dataset(twin).count_rows()

    with alluvium.connect(tmp_path) as lake:
        lake.sql("CREATE TABLE t (id BIGINT) WITH (lance = 'on')")
        lake.write("t", {"id": [1]})
        lake.table("t").seal()
        delta, twin = lake.table("t").delta_location, lake.table("t").lance_location
        lake.sql("ALTER TABLE t SET (seal_after = '2 seconds')")
        lake.write("t", {"id": [2]})
    assert published() in [(1, 1), (2, 2)]
    time.sleep(2)
    alluvium.connect(tmp_path).close()
    assert published() == (2, 2)
