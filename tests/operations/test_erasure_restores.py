"""A restore across a conversion of the key gives keys to other rows, as the conversion did."""

import pytest
from support import Server
from test_erasure_scope import Lake, forget_history

LINEAGE_MAX = 1024


@pytest.fixture(scope="module")
def lake():
    with Server("--dialect", "postgresql") as server:
        lake = Lake(server)
        yield lake
        lake.db.close()


def swap_keys(lake, table):
    """Returns the indexes before the conversion, and after a clone that follows it."""
    before = lake.run(f"""
        CREATE TABLE {table} (id INT PRIMARY KEY, note TEXT);
        INSERT INTO {table} VALUES (1, 'ann'), (2, 'bo'), (5, 'cy')""")
    return before, lake.run(f"""
        ALTER TABLE {table} ALTER id TYPE INT USING CASE WHEN id < 3 THEN 3 - id ELSE id END;
        CREATE TABLE {table}_swapped CLONE {table}""")


def is_refused(lake, table):
    return "RESTORE TABLE" in lake.server.failure("erase", table, "--key", "2")


def test_a_clone_from_between_the_two_keeps_its_row(lake):
    before, _ = swap_keys(lake, "t")
    lake.run(f"RESTORE TABLE t TO {before}; INSERT INTO t VALUES (9, 'new')")
    forget_history(lake, "t")
    assert is_refused(lake, "t")
    assert is_refused(lake, "t_swapped")
    assert lake.erase("t", "5")["unreached"] == []
    for _ in range(2):
        assert "under another key" in lake.erase("t", "9")["unreached"][0]
    assert lake.rows("t_swapped") == [(1, "bo"), (2, "ann")]
    lake.run("DROP TABLE t_swapped PURGE")
    assert lake.erase("t", "2")["unreached"] == []
    assert lake.rows("t") == [(1, "ann")]


@pytest.mark.parametrize("table", ["sealed", "unsealed"])
def test_so_does_the_history_from_between_the_two(lake, table):
    before, _ = swap_keys(lake, table)
    lake.server.cli("seal", table)
    if table == "unsealed":
        lake.run("TRUNCATE unsealed; INSERT INTO unsealed SELECT * FROM unsealed_swapped")
    between = lake.run(f"DROP TABLE {table}_swapped PURGE")
    lake.run(f"RESTORE TABLE {table} TO {before}")
    lake.server.cli("seal", table)
    lake.server.cli("expire", table, "--before", str(between))
    assert is_refused(lake, table)
    forget_history(lake, table)
    lake.erase(table, "2")
    assert lake.rows(table) == [(1, "ann"), (5, "cy")]


def test_a_restore_that_crosses_no_conversion_is_no_obstacle(lake):
    _, after = swap_keys(lake, "near")
    lake.run(f"RESTORE TABLE near TO {after}; UPDATE near SET note = upper(note)")
    forget_history(lake, "near")
    assert lake.erase("near", "2")["unreached"] == []
    assert lake.rows("near_swapped") == [(1, "bo"), (5, "cy")]


def test_a_purge_of_the_restored_table_does_not_hide_it(lake):
    before, _ = swap_keys(lake, "gone")
    lake.run(f"""
        UPDATE gone SET note = 'ANN' WHERE id = 2; CREATE TABLE gone_updated CLONE gone;
        RESTORE TABLE gone TO {before}; CREATE TABLE gone_restored CLONE gone;
        DROP TABLE gone PURGE; BEGIN; INSERT INTO gone_updated VALUES (9, 'x');
        INSERT INTO gone_restored VALUES (9, 'x'); COMMIT""")
    assert is_refused(lake, "gone_restored")
    assert [row[3] for row in lake.preview("gone_restored", "5")] == [1, 1, 1]
    lake.run("DROP TABLE gone_restored PURGE")
    assert lake.erase("gone_updated", "2")["unreached"] == []
    assert lake.rows("gone_swapped") == [(1, "bo"), (5, "cy")]


def test_neither_do_the_loads_that_replace_its_lineage_record(lake):
    before, _ = swap_keys(lake, "busy")
    lake.run(f"RESTORE TABLE busy TO {before}")
    forget_history(lake, "busy")
    restored = lake.index()
    for _ in range(LINEAGE_MAX):
        lake.db.execute(f"RESTORE TABLE busy TO {restored}")
    forget_history(lake, "busy")
    assert "shares no row" in lake.server.failure("erase", "busy", "--key", "2")
    lake.run("DROP TABLE busy_swapped PURGE")
    lake.erase("busy", "2")
    assert lake.rows("busy") == [(1, "ann"), (5, "cy")]


def test_a_purged_clone_that_inherited_the_conversion_is_no_obstacle(lake):
    swap_keys(lake, "mid")
    lake.run("""
        CREATE TABLE masked CLONE mid_swapped; DROP TABLE mid_swapped PURGE;
        UPDATE masked SET note = 'x'""")
    forget_history(lake, "mid", "masked")
    assert lake.erase("mid", "2")["unreached"] == []
    assert lake.rows("masked") == [(1, "x"), (5, "x")]


def test_the_rows_of_a_large_restore_do_not_count_as_older_after_a_compaction():
    server = Server("--dialect", "postgresql")
    server.env["ALLUVIUM_TINY_WRITES"] = "1"
    with server:
        lake = Lake(server)
        before, _ = swap_keys(lake, "t")
        lake.run(f"RESTORE TABLE t TO {before}; INSERT INTO t VALUES (9, 'new')")
        forget_history(lake, "t")
        assert is_refused(lake, "t")
        lake.db.close()
