"""The API, on one embedded node."""

import datetime as dt
import pickle
import re
import uuid
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path
from urllib.request import urlopen

import alluvium
import numpy as np
import pandas as pd
import polars as pl
import psycopg
import pyarrow as pa
import pytest
from alluvium._errors import SQLSTATES
from conftest import until


def rows(lake, table, **options):
    return [tuple(it.values()) for it in lake.sql(f"SELECT * FROM {table} ORDER BY 1", **options)]


def test_modes_and_history(lake):
    first = lake.write("modes", {"id": [1, 2], "v": ["a", "b"]}, key="id")
    lake.write("modes", [{"v": "c", "id": 2}, {"id": 3}], key="id", mode="upsert")
    assert rows(lake, "modes") == [(1, "a"), (2, "c"), (3, None)]
    with pytest.raises(alluvium.IntegrityError, match="23505"):
        lake.write("modes", {"id": [4, 1]})
    with pytest.raises(alluvium.DataError, match=r"has the key \(id\)"):
        lake.write("modes", {"id": [4], "v": ["a"]}, key="v", mode="upsert")
    lake.write("modes", {"id": []}, mode="replace")
    assert rows(lake, "modes") == []
    assert rows(lake, "modes", as_of=first) == [(1, "a"), (2, "b")]


def test_polars_types_round_trip(lake):
    frame = pl.DataFrame(
        {
            "text": ["a string that is not inlined", None],
            "tag": pl.Series(["x", "y"], dtype=pl.Categorical),
            "nested": [{"names": ["é"]}, None],
            "at": [dt.datetime(2026, 1, 2, tzinfo=dt.UTC), None],
            "time": [dt.time(1, 2), None],
            "price": [Decimal("1.10"), None],
            "nothing": [None, None],
        }
    )
    lake.write("typed", frame)
    assert lake.sql("SELECT * FROM typed ORDER BY tag").to_polars().rows() == frame.rows()


def test_python_objects_keep_their_values_or_are_refused(lake):
    key, at = uuid.UUID(int=7), pd.Timestamp("2024-01-01 00:00:00.123456789")
    lake.sql("CREATE TABLE objects (id UUID, doc JSONB, n BIGINT)")
    lake.write("objects", [{"id": key, "doc": {"a": [key]}, "n": 2**60 + 1}])
    for frame in (pl.DataFrame({"id": [key]}), pd.DataFrame({"id": [key]}), []):
        lake.write("public.objects", frame)
    found = lake.sql("SELECT doc->'a'->>0, n FROM objects WHERE id = $1 ORDER BY n", [key])
    assert found.to_pandas().shape == (3, 2)
    assert found.to_pandas().iloc[0].tolist() == [str(key), 2**60 + 1]
    for price in ("1.5", "123.5"):
        lake.write("fine", [{"at": at, "price": Decimal(price)}])
    assert lake.sql("SELECT at FROM fine WHERE price > 2").scalar() == at
    assert lake.sql("SELECT count(*) FROM fine WHERE at = $1", [at]).scalar() == 2
    for bad in ({"at": [at.date(), at]}, pd.DataFrame({"at": [pd.Period("2024-01")]})):
        with pytest.raises(alluvium.DataError, match="'at'"):
            lake.write("refused", bad)
    with pytest.raises(alluvium.NotFoundError, match="3F000"):
        lake.write("nowhere.t", {"n": [1]})


def test_inference_loses_no_part_of_a_value(lake):
    mixed = [dt.date(2024, 1, 1), pd.Timestamp("2024-01-01 12:00")]
    columns = [[mixed], [dt.time(1, tzinfo=dt.UTC)], [[pd.Timedelta(1001)]], [mixed[0], 5]]
    for frame in [pd.DataFrame({"x": mixed}), *({"x": it} for it in columns)]:
        with pytest.raises(alluvium.DataError, match="would become"):
            lake.write("lossy", frame)
    lake.write("spans", {"x": [pd.Timedelta(1001)]})
    assert rows(lake, "spans") == [(pd.Timedelta(1001),)]
    lake.write("days", pd.DataFrame({"x": [mixed[0], None, pd.NaT]}))
    assert rows(lake, "days") == [(mixed[0],), (None,), (None,)]
    lake.write("integers", {"x": np.array([[2**24 + 1, 1]])})
    assert rows(lake, "integers") == [([2**24 + 1, 1],)]


def test_nan_among_pandas_objects_is_null(lake):
    values = {"n": 1, "s": "a", "d": dt.date(2024, 1, 1)}
    lake.write("gaps", {k: pd.Series([v, np.nan], dtype=object) for k, v in values.items()})
    assert rows(lake, "gaps") == [tuple(values.values()), (None, None, None)]


def test_the_last_instant_can_follow_one_in_another_zone(lake):
    east = dt.datetime(2024, 1, 1, tzinfo=dt.timezone(dt.timedelta(hours=1)))
    last = dt.datetime.max.replace(tzinfo=dt.UTC)
    lake.write("periods", {"until": [east, last]})
    assert lake.sql("SELECT count(*) FROM periods WHERE until = $1", [last]).scalar() == 1


def test_an_empty_list_is_checked_as_any_frame_is(lake):
    lake.write("kept", {"id": [1], "n": [1]}, key="id")
    with pytest.raises(alluvium.DataError, match="has the key"):
        lake.write("kept", [], key="n", mode="replace")
    with pytest.raises(alluvium.NotFoundError):
        lake.write("missing", [])
    lake.write("kept", [], mode="upsert")
    with lake.transaction() as tx:
        tx.append("kept", [])
    assert rows(lake, "kept") == [(1, 1)]
    lake.write("kept", [], mode="replace")
    assert rows(lake, "kept") == []


def test_a_pandas_index_is_kept_only_if_it_is_data(lake):
    frame = pd.DataFrame({"id": [1, 2, 3, 4], "v": list("abcd")}).iloc[[0, 1, 3]]
    for name, given in [("filtered", frame), ("indexed", frame.set_index("id"))]:
        lake.write(name, given)
        found = lake.sql(f"SELECT * FROM {name} ORDER BY id").to_pandas()
        assert found.to_dict("list") == frame.to_dict("list")


def test_defaults_apply_and_no_value_is_rounded(lake):
    lake.sql("CREATE TABLE d (id SERIAL, n SMALLINT, g INT GENERATED ALWAYS AS (n * 2) STORED)")
    lake.write("d", {"n": [1.0]})
    with lake.transaction() as tx:
        tx.append("d", {"n": [2]})
    for bad in ({"n": [3, 1.5]}, {"n": [70_000]}, {"other": [1]}):
        with pytest.raises(alluvium.DataError):
            lake.write("d", bad)
    assert rows(lake, "d") == [(1, 1, 2), (2, 2, 4)]
    assert lake.sql("INSERT INTO d (n) VALUES ($1) RETURNING g", [5]).scalar() == 10
    with pytest.raises(alluvium.IntegrityError, match="23502"):
        lake.write("d", {"id": [9, None]})


@pytest.mark.parametrize("failure", [ValueError, KeyboardInterrupt])
def test_a_failing_stream_writes_nothing(lake, failure):
    batch = pa.record_batch({"n": [1]})

    def batches():
        yield batch
        raise failure

    with pytest.raises(failure):
        lake.write("partial", pa.RecordBatchReader.from_batches(batch.schema, batches()))
    assert "partial" not in lake.tables()


def test_parameters_keep_their_values(lake):
    values = [2**62, 0.1, "it's", b"\0", True, None, Decimal("1.10"), dt.date(2026, 1, 2), [1, 2]]
    query = "SELECT " + ", ".join(f"${n} AS c{n}" for n in range(1, len(values) + 1))
    assert list(lake.sql(query, values).to_list()[0].values()) == values
    at = dt.datetime(2026, 1, 2, 3, 4, 5, 6, tzinfo=dt.UTC)
    for span in (dt.timedelta(1, 3, 4), -dt.timedelta(0, 0, 4), -dt.timedelta(2, 3_700, 4)):
        assert lake.sql("SELECT $1 + $2", [at, span]).scalar() == at + span


def test_a_result_is_shown_without_being_consumed_and_streams_once(lake, capsys):
    result = lake.sql("SELECT n, '<b>' AS tag FROM generate_series(1, 30000) s (n)")
    assert "<td>&lt;b&gt;</td>" in result._repr_html_()
    assert "the first 20 rows" in repr(result)
    lake.write("copied", result, progress=True)
    assert "30.0k rows" in capsys.readouterr().err
    assert lake.sql("SELECT count(*) FROM copied").scalar() == 30_000
    with pytest.raises(alluvium.ProgrammingError, match="consumed"):
        result.to_arrow()


def test_a_late_error_is_never_a_short_result(lake):
    result = lake.sql("SELECT 1 / (200000 - n) FROM generate_series(1, 200000) s (n)")
    with pytest.raises(alluvium.DataError, match="22012"):
        result.to_arrow()
    with pytest.raises(alluvium.ProgrammingError, match="interrupted"):
        result.to_arrow()


def test_errors_have_classes_and_sqlstates(lake):
    for statement, kind, sqlstate in [
        ("SELEC 1", alluvium.ProgrammingError, "42601"),
        ("SELECT * FROM missing", alluvium.NotFoundError, "42P01"),
        ("BEGIN", alluvium.DataError, "22023"),
    ]:
        with pytest.raises(kind) as caught:
            lake.sql(statement)
        assert pickle.loads(pickle.dumps(caught.value)).sqlstate == sqlstate
    page = (Path(__file__).parents[3] / "docs/reference/errors.md").read_text()
    assert dict(re.findall(r"`(\w+)` \| \w+ \| \d+ \| (\w+)", page)) == SQLSTATES


def test_a_transaction_that_fails_or_conflicts_changes_nothing(lake):
    lake.write("accounts", {"id": [1], "n": [0]}, key="id")
    add = "UPDATE accounts SET n = n + $1"
    with pytest.raises(KeyError), lake.transaction() as tx:
        assert tx.sql(add, [10]).rowcount == 1
        raise KeyError
    with pytest.raises(alluvium.ProgrammingError, match="rolled back"), lake.transaction() as tx:
        tx.sql(add, [100])
        with pytest.raises(alluvium.DataError):
            tx.sql("SELECT 1 / 0")
    with pytest.raises(alluvium.ConflictError), lake.transaction() as tx:
        tx.sql(add, [1000])
        lake.sql(add, [1])
    assert rows(lake, "accounts") == [(1, 1)]


def test_a_branch_is_separate_also_through_postgres(lake):
    lake.write("stock", {"id": [1]}, key="id")
    dev = lake.create_branch("dev")
    dev.write("stock", {"id": [2]})
    for handle, count in [(lake, 1), (dev, 2)]:
        with psycopg.connect(handle.postgres_url) as db:
            assert db.execute("SELECT count(*) FROM stock").fetchone() == (count,)
    lake.merge_branch("dev")
    assert rows(lake, "stock") == [(1,), (2,)]


def test_the_node_requires_its_token_or_a_user(lake):
    for token in (None, lake.token[:-1] + "x"):
        with pytest.raises(alluvium.AuthenticationError):
            alluvium.connect(lake.url, token=token)
    assert urlopen(lake.console_url).status == 200
    lake.write("shown", {"n": [1]})
    lake.sql("CREATE USER ada PASSWORD 'a-long-enough-secret'")
    lake.sql("GRANT SELECT ON shown TO ada")
    with alluvium.connect(lake.url, token="ada.a-long-enough-secret") as reader:
        assert rows(reader, "shown") == [(1,)]
        with pytest.raises(alluvium.PermissionDeniedError):
            reader.write("shown", {"n": [2]})


def test_search_and_outside_locations(lake):
    lake.write("docs", {"id": [1, 2, 3], "v": np.eye(3, dtype="float32")}, key="id")
    docs = lake.table("docs")
    assert [it["id"] for it in docs.search([1, 2, 3], limit=1, where="id < 3")] == [2]
    assert docs.lance_location is None
    lake.sql("ALTER TABLE docs SET (lance = true)")
    docs.seal()
    until(lambda: Path(docs.lance_location, "_versions").exists())
    until(lambda: Path(docs.delta_location, "_delta_log").exists())


def test_a_feed_resumes_within_a_write(lake):
    lake.write("fed", {"id": [1, 2]}, key="id")
    table = lake.table("fed")
    _, first, second = table.changes(0)
    assert list(table.changes(first.cursor)) == [second]
    assert list(table.changes(0, where="id > 1"))[1:] == [second]
    feed = table.changes(follow=True)
    index = lake.sql("DELETE FROM fed WHERE id = 1").index
    change = next(feed)
    assert (change.kind, change.index, change.row) == ("delete", index, {"id": 1})


def test_one_of_several_writers_of_a_stream_wins(lake):
    events = lake.table("events")

    def append(stream, expected):
        try:
            return events.append({"n": [1, 2]}, stream=stream, expected_version=expected)
        except alluvium.StaleVersionError as error:
            return -error.actual_version

    with ThreadPoolExecutor(4) as pool:
        assert sorted(pool.map(append, "aabc", [0] * 4)) == [-2, 2, 2, 2]
        assert sorted(pool.map(append, "aaaa", [2] * 4)) == [-4, -4, -4, 4]
    assert append("a", 9) == -4
    assert len(rows(lake, "events")) == 8
    lake.sql("ALTER TABLE events RENAME TO old_events")
    with pytest.raises(alluvium.NotFoundError):
        append("a", 4)
    lake.sql(
        "CREATE TABLE lax (stream TEXT, version INT, PRIMARY KEY (stream, version) NOT ENFORCED)"
    )
    with pytest.raises(alluvium.DataError, match="enforced"):
        lake.table("lax").append({"n": [1]}, stream="a", expected_version=0)
