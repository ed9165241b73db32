"""What entries of format 14 did not record leads to a refusal, and never to a wrong result."""

import os
import subprocess

import pytest
from support import Server, wait_for
from test_erasure_scope import Lake, forget_history
from test_upgrade_window import PASSWORD, member, two_of_three

GRANT = "GRANT SELECT ON ALL TABLES IN SCHEMA {0} TO {0}_clerk"
CLONED = """CREATE TABLE @ (id INT PRIMARY KEY, note TEXT);
    INSERT INTO @ VALUES (1, 'ann'), (2, 'bo'), (5, 'cy'); CREATE TABLE @_old CLONE @"""
UPPER = "UPDATE @ SET note = upper(note)"
SHIFT = UPPER + "; ALTER TABLE @ ALTER id TYPE {0} USING (id + 1)::{0}"
PLAIN_SHIFT = "ALTER TABLE @ ALTER id TYPE INT USING id + 1"
REKEY = """ALTER TABLE @ ADD mail TEXT; UPDATE @ SET mail = note;
    ALTER TABLE @ DROP CONSTRAINT @_pkey; ALTER TABLE @ ADD PRIMARY KEY (mail)"""
WIDEN = "ALTER TABLE @ ALTER id TYPE BIGINT"
SWAP = "CASE WHEN id < 3 THEN 3 - id ELSE id END"
ADD_TWO = "ALTER TABLE @ ADD m INT; ALTER TABLE @ ADD n INT"
EXPIRED = {"same": "INT", "wider": "BIGINT", "other": "TEXT"}
ON_MAIN = {table: SHIFT.format(new) for table, new in EXPIRED.items()} | {
    "purged": SHIFT.format("BIGINT"),
    "alike": f"UPDATE @ SET note = 'x'; {WIDEN} USING {SWAP}",
    "two": f"""DELETE FROM @_old; ALTER TABLE @ ALTER id TYPE INT USING {SWAP},
        ALTER note TYPE TEXT USING upper(note)""",
    "widened": f"{WIDEN}; UPDATE @ SET note = 'BO' WHERE id = 2",
    "wide": f"{WIDEN}; CREATE TABLE @_masked CLONE @; UPDATE @_masked SET note = 'x'",
    "noted": "ALTER TABLE @ ALTER note TYPE TEXT USING upper(note)",
    "rekeyed": f"DROP TABLE @_old PURGE; {UPPER}; {PLAIN_SHIFT}; {REKEY}",
}
ON_BRANCH = {
    "early": SHIFT.format("BIGINT"),
    "early_same": SHIFT.format("INT"),
    "early_swapped": f"ALTER TABLE @ ADD n INT; ALTER TABLE @ ALTER id TYPE INT USING {SWAP}",
    "early_alike": f"UPDATE @ SET note = 'x'; {PLAIN_SHIFT}",
    "early_checked": f"{PLAIN_SHIFT}, ADD CHECK (0 < id)",
    "early_retyped": PLAIN_SHIFT,
    "early_rekeyed": PLAIN_SHIFT,
    "early_purged": PLAIN_SHIFT,
    "early_restored": PLAIN_SHIFT,
    "early_partial": f"ALTER TABLE @ ALTER id TYPE INT USING {SWAP}",
    "early_orphaned": f"ALTER TABLE @ ALTER id TYPE INT USING {SWAP}",
    "early_undone": f"ALTER TABLE @ ALTER id TYPE INT USING {SWAP}",
    "early_flat": PLAIN_SHIFT,
    "early_emptied": PLAIN_SHIFT,
    "early_vouched": PLAIN_SHIFT,
    "early_middle": PLAIN_SHIFT,
    "early_reused": "DELETE FROM @ WHERE id = 5; ALTER TABLE @ ALTER id TYPE INT USING id * 3",
    "early_twins": "ALTER TABLE @ ADD m INT; ALTER TABLE @ ADD n INT; UPDATE @ SET n = id",
    "early_edited": f"ALTER TABLE @ ADD m INT; ALTER TABLE @ ADD n INT; {UPPER}",
    "early_limited": f"ALTER TABLE @ ADD CHECK (0 < id); {UPPER}",
    "abandoned": ADD_TWO,
    "early_updated": f"{UPPER}; ALTER TABLE @ ADD n INT",
    "early_filled": "ALTER TABLE @ ADD m INT; ALTER TABLE @ ADD n INT; UPDATE @ SET n = id",
    "abandoned_too": ADD_TWO,
    "abandoned_apart": ADD_TWO,
    "abandoned_column": "ALTER TABLE @ ADD n INT",
    "early_combined": f"ALTER TABLE @ ADD n INT, ALTER id TYPE INT USING {SWAP}",
    "early_rewritten": PLAIN_SHIFT,
    "late": SHIFT.format("BIGINT"),
    "late_same": SHIFT.format("INT"),
    "late_widened": WIDEN,
}
RESTORED = {"shifted": PLAIN_SHIFT, "tripped": f"{SHIFT.format('TEXT')}; {WIDEN} USING id::bigint"}
BEFORE_BRANCH = {
    "early_reused": "INSERT INTO @ VALUES (3, 'dee'); DELETE FROM @ WHERE id = 3",
    "early_middle": "DROP TABLE @ PURGE; CREATE TABLE @ CLONE @_old",
    "abandoned_too": "DROP TABLE @_old PURGE",
    "early_twins": "UPDATE @ SET note = 'twin' WHERE id < 3",
    "abandoned": "INSERT INTO @ VALUES (6, 'cy'); INSERT INTO @_old VALUES (6, 'cy')",
}


def change_on_branch(lake, branch, tables):
    for table in tables:
        lake.run(f"{CLONED}; {BEFORE_BRANCH.get(table, 'SELECT 1')}".replace("@", table))
    lake.run(f"CREATE BRANCH {branch}")
    for table in tables:
        for statement in ON_BRANCH[table].replace("@", table).split(";"):
            lake.server.cli("sql", statement, "--branch", branch)


def change_at_format_14(lake):
    change_on_branch(lake, "early", [it for it in ON_BRANCH if it.startswith("early")])
    lake.run("CREATE TAG unmerged")
    lake.run("MERGE BRANCH early; DROP BRANCH IF EXISTS early")
    lake.run("""
        DROP TABLE early_restored_old PURGE; CREATE TABLE merged CLONE early_restored;
        DROP TABLE early_undone_old PURGE; CREATE TABLE not_undone CLONE early_undone;
        CREATE TABLE unvouched CLONE early_vouched; RESTORE TABLE early_vouched TO TAG unmerged;
        DROP TABLE early_rewritten_old PURGE; CREATE TABLE rewritten CLONE early_rewritten;
        RESTORE TABLE early_rewritten TO TAG unmerged; RESTORE TABLE early_undone TO TAG unmerged;
        RESTORE TABLE early_restored TO TAG unmerged; DROP TAG unmerged""")
    change_on_branch(lake, "abandoned", [it for it in ON_BRANCH if it.startswith("abandoned")])
    lake.run("DROP BRANCH abandoned")
    change_on_branch(lake, "late", ["late", "late_same", "late_widened"])
    for table, change in ON_MAIN.items():
        lake.run(f"{CLONED}; {change}".replace("@", table))
    for table, change in RESTORED.items():
        before = lake.run(f"{CLONED}; DROP TABLE @_old PURGE".replace("@", table))
        script = f"{change}; CREATE TABLE @_new CLONE @; RESTORE TABLE @ TO {before}"
        lake.run(script.replace("@", table))
    for schema in "kept", "reused":
        lake.run(f"""
            CREATE SCHEMA {schema}; CREATE TABLE {schema}.t (id INT);
            CREATE USER {schema}_clerk WITH PASSWORD '{PASSWORD}'; {GRANT.format(schema)};
            DROP TABLE {schema}.t""")
    lake.run(f"DROP SCHEMA reused; CREATE SCHEMA reused; {GRANT.format('reused')}")
    assert "under the grants" in lake.server.failure("sql", "UNDROP TABLE reused.t")


# Before the first use of `lake`, which keeps the samples' ports.
def test_a_cluster_that_skipped_format_14_has_no_unrecorded_conversions():
    with two_of_three("356b83f5") as (node, _):
        lake = Lake(node)
        change_on_branch(lake, "abandoned", ["abandoned"])
        lake.run(f"DROP BRANCH abandoned; {UPPER}".replace("@", "abandoned"))
        forget_history(lake, "abandoned")
        assert node.cli("status")["cluster_format"] == 13
        assert [row[3] for row in lake.preview("abandoned", "2")] == [1, 1]
        with member(3, release="356b83f5"):
            wait_for(lambda: node.cli("status")["cluster_format"] > 14)
            assert lake.erase("abandoned", "2")["unreached"] == []
        lake.db.close()


@pytest.fixture(scope="module")
def lake():
    with two_of_three() as (node, _):
        lake = Lake(node)
        change_at_format_14(lake)
        assert node.cli("status")["cluster_format"] == 14
        with member(3, "--assume-stable-keys") as third:
            wait_for(lambda: node.cli("status")["cluster_format"] > 14)
            lake.run("MERGE BRANCH late; DROP BRANCH IF EXISTS late")
            lake.assuming = Lake(third)
            yield lake
            lake.assuming.db.close()
        lake.db.close()


@pytest.mark.parametrize("table", EXPIRED)
def test_a_clone_from_before_a_rewrite_is_an_obstacle(lake, table):
    forget_history(lake, table)
    for named in table, f"{table}_old":
        assert f"{table}_old" in lake.server.failure("erase", named, "--key", "2")
    assert len(lake.rows(f"{table}_old")) == 3
    lake.run(f"DELETE FROM {table}_old")
    forget_history(lake, f"{table}_old")
    lake.erase(table, "2")
    assert [note for _, note in lake.rows(table)] == ["BO", "CY"]


@pytest.mark.parametrize("table", ["alike", "early", "late", "late_same"])
def test_it_is_one_with_the_whole_history_and_after_a_merge(lake, table):
    for _ in range(2):
        assert "changed together" in lake.server.failure("erase", table, "--key", "2")
        forget_history(lake, table)


@pytest.mark.parametrize("table", ["early_same", "early_swapped"])
def test_so_is_a_conversion_that_a_merge_stored_as_an_update(lake, table):
    for old_key in "1", "2":
        for named, key in (table, "2"), (f"{table}_old", old_key):
            assert "by a merge" in lake.server.failure("erase", named, "--key", key)
        forget_history(lake, table)
    lake.run(f"DELETE FROM {table}_old")
    forget_history(lake, f"{table}_old")
    lake.erase(table, "2")
    assert [row[1].lower() for row in lake.rows(table)] == ["bo", "cy"]


@pytest.mark.parametrize("table", ["early_alike", "early_checked", "early_combined"])
def test_no_other_change_of_the_branch_hides_it(lake, table):
    for _ in range(2):
        assert "changed together" in lake.server.failure("erase", table, "--key", "2")
        forget_history(lake, table)


def test_no_later_change_hides_it(lake):
    lake.run("ALTER TABLE early_retyped ALTER note TYPE BYTEA USING note::bytea")
    assert "by a merge" in lake.server.failure("erase", "early_retyped", "--key", "2")
    lake.run(REKEY.replace("@", "early_rekeyed"))
    assert "by a merge" in lake.server.failure("erase", "early_rekeyed", "--key", "ann")
    forget_history(lake, "early_purged")
    lake.run("""
        CREATE TABLE link CLONE early_purged; CREATE TABLE heir CLONE link;
        DROP TABLE link PURGE; DROP TABLE early_purged PURGE""")
    assert "early_purged_old" in lake.server.failure("erase", "heir", "--key", "2")


def test_a_key_that_is_new_since_a_restore_may_be_another_row_of_a_clone(lake):
    lake.run("INSERT INTO early_restored VALUES (6, 'new')")
    assert "by a RESTORE TABLE" in lake.server.failure("erase", "early_restored", "--key", "6")


@pytest.mark.parametrize(
    ("table", "clone", "change"),
    [
        ("early_restored", "merged", "SELECT 1"),
        ("early_undone", "not_undone", f"{UPPER} WHERE id < 3"),
        ("early_rewritten", "rewritten", UPPER),
        ("shifted", "shifted_new", UPPER),
        ("tripped", "tripped_new", UPPER),
    ],
)
def test_a_restored_table_has_the_earlier_rows_again(lake, table, clone, change):
    lake.run(change.replace("@", clone))
    forget_history(lake, table, clone)
    for named in table, clone:
        assert "by a RESTORE TABLE" in lake.server.failure("erase", named, "--key", "2")


def test_it_is_one_after_the_moved_rows_were_rewritten(lake):
    for table in "early_partial", "early_orphaned":
        lake.run(f"UPDATE {table} SET note = upper(note) WHERE id < 3")
    forget_history(lake, "early_partial", "early_orphaned")
    lake.run("""
        CREATE TABLE step CLONE early_orphaned; CREATE TABLE orphan CLONE step;
        DROP TABLE step PURGE; DROP TABLE early_orphaned PURGE""")
    for table in "early_partial", "early_partial_old", "orphan":
        assert "by a merge" in lake.server.failure("erase", table, "--key", "2")
    lake.erase("early_partial", "5")
    assert lake.rows("early_partial") == [(1, "BO"), (2, "ANN")]
    assert lake.rows("early_partial_old") == [(1, "ann"), (2, "bo")]


@pytest.mark.parametrize(
    ("table", "change"),
    [
        ("early_flat", "UPDATE @ SET note = 'bo'"),
        ("early_emptied", "DELETE FROM @"),
        ("unvouched", UPPER),
    ],
)
def test_no_later_write_hides_it(lake, table, change):
    lake.run(change.replace("@", table))
    forget_history(lake, table, "early_vouched")
    assert "by a merge" in lake.server.failure("erase", table, "--key", "2")


def test_no_purge_of_the_merged_table_and_its_clone_hides_it(lake):
    lake.run("""
        CREATE TABLE child CLONE early_middle; CREATE TABLE grandchild CLONE child;
        DROP TABLE child PURGE; DROP TABLE early_middle PURGE""")
    assert "by a merge" in lake.server.failure("erase", "grandchild", "--key", "2")


def test_a_later_clone_is_no_obstacle_after_a_dropped_branch(lake):
    lake.run("""
        CREATE TABLE masked CLONE abandoned_too; UPDATE masked SET note = 'x';
        INSERT INTO abandoned_too VALUES (9, 'new')""")
    forget_history(lake, "abandoned_too", "masked")
    lake.erase("abandoned_too", "9")
    assert lake.rows("abandoned_too") == [(1, "ann"), (2, "bo"), (5, "cy")]
    lake.run("CREATE TABLE unmasked CLONE abandoned_too; UPDATE abandoned_too SET note = 'y'")
    forget_history(lake, "abandoned_too")
    assert lake.erase("abandoned_too", "2")["unreached"] == []
    assert lake.rows("unmasked") == [(1, "ann"), (5, "cy")]


def test_a_dropped_branch_that_added_a_column_is_no_obstacle(lake):
    lake.run(UPPER.replace("@", "abandoned_column"))
    forget_history(lake, "abandoned_column")
    assert lake.erase("abandoned_column", "2")["unreached"] == []
    assert lake.rows("abandoned_column_old") == [(1, "ann"), (5, "cy")]


def test_rows_of_the_named_table_alone_are_erased_and_the_receipt_names_the_rest(lake):
    table, old = "abandoned_apart", "abandoned_apart_old"
    lake.run(f"""
        INSERT INTO {table} VALUES (8, 'dee'), (9, 'eve'); INSERT INTO {old} VALUES (8, 'fay');
        DELETE FROM {table} WHERE id = 1; CREATE TABLE apart CLONE {table}""")
    forget_history(lake, table, "apart")
    for key in "1", "8":
        assert "by a merge" in lake.server.failure("erase", table, "--key", key)
    for named, key in (table, "9"), (old, "1"):
        [place] = lake.erase(named, key)["unreached"]
        assert place.startswith(f"table {named}, ")
    assert lake.rows(table) == lake.rows("apart") == [(2, "bo"), (5, "cy"), (8, "dee")]
    assert lake.rows(old) == [(2, "bo"), (5, "cy"), (8, "fay")]


def test_a_deleted_row_of_the_same_key_does_not_hide_it(lake):
    assert "by a merge" in lake.server.failure("erase", "early_reused", "--key", "3")


def test_rows_that_outlasted_a_branch_are_no_obstacle(lake):
    lake.run("UPDATE abandoned SET note = 'later' WHERE id = 2")
    lake.erase("abandoned", "1")
    forget_history(lake, "abandoned")
    lake.erase("abandoned", "6")
    # This row looks like one that a merge moved and an update then rewrote.
    assert "--assume-stable-keys" in lake.server.failure("erase", "abandoned", "--key", "2")
    lake.assuming.erase("abandoned", "2")
    assert lake.rows("abandoned") == lake.rows("abandoned_old") == [(5, "cy")]


def test_equal_rows_can_be_erased_together(lake):
    assert "by a merge" in lake.server.failure("erase", "early_twins", "--key", "1")
    lake.server.cli("erase", "early_twins", "--key", "1", "--key", "2")
    assert [row[0] for row in lake.rows("early_twins") + lake.rows("early_twins_old")] == [5, 5]


@pytest.mark.parametrize("table", ["early_edited", "early_limited", "noted"])
def test_an_operator_can_state_that_no_key_was_computed(lake, table):
    assert "--assume-stable-keys" in lake.server.failure("erase", table, "--key", "2")
    lake.assuming.erase(table, "2")
    assert [row[0] for row in lake.rows(table) + lake.rows(f"{table}_old")] == [1, 5, 1, 5]


def test_that_does_not_cover_a_recorded_conversion(lake):
    lake.run(f"{CLONED}; {PLAIN_SHIFT}".replace("@", "recorded"))
    assert "changed together" in lake.assuming.server.failure("erase", "recorded", "--key", "2")


@pytest.mark.parametrize("table", ["early_updated", "early_filled"])
def test_other_merged_changes_are_no_obstacle(lake, table):
    lake.run(f"UPDATE {table} SET note = 'later' WHERE id = 2")
    lake.erase(table, "2")
    forget_history(lake, table)
    lake.erase(table, "1")
    assert [row[0] for row in lake.rows(table) + lake.rows(f"{table}_old")] == [5, 5]


def test_a_former_key_is_checked_too(lake):
    assert "values of (id)" in lake.server.failure("erase", "rekeyed", "--key", "ANN")
    forget_history(lake, "rekeyed")
    lake.erase("rekeyed", "ANN")
    assert [row[1] for row in lake.rows("rekeyed")] == ["BO", "CY"]


def test_it_is_one_for_a_later_clone_of_a_purged_table(lake):
    lake.run("CREATE TABLE purged_new CLONE purged; DROP TABLE purged PURGE")
    assert "purged_old" in lake.server.failure("erase", "purged_new", "--key", "2")


def test_the_conversion_of_another_column_hides_none_of_the_key(lake):
    forget_history(lake, "two_old")
    assert "changed together" in lake.server.failure("erase", "two", "--key", "2")


def test_a_widened_key_is_no_obstacle(lake):
    forget_history(lake, "widened")
    lake.run("CREATE TABLE widened_new CLONE widened")
    for table in "widened", "late_widened":
        lake.erase(table, "2")
        assert lake.rows(table) == lake.rows(f"{table}_old") == [(1, "ann"), (5, "cy")]


def test_neither_is_it_for_a_clone_that_has_rewritten_all_rows(lake):
    forget_history(lake, "wide_masked")
    assert lake.erase("wide", "2")["unreached"] == []
    assert lake.rows("wide_masked") == [(1, "x"), (5, "x")]


def test_only_grants_from_before_the_drop_cover_an_undropped_table(lake):
    lake.run("UNDROP TABLE kept.t")
    assert "under the grants" in lake.server.failure("sql", "UNDROP TABLE reused.t")
    lake.run("REVOKE SELECT ON ALL TABLES IN SCHEMA reused FROM reused_clerk")
    lake.run("UNDROP TABLE reused.t")


def test_a_merge_that_raises_the_format_of_a_single_node_records_the_conversion(tmp_path):
    server, rows = Server(), tmp_path / "rows.csv"
    rows.write_text("id,note\n1,ann\n2,bo\n")
    released = f"{os.environ['ALLUVIUM_RELEASED_BINARIES']}/alluvium-9db9ac46-debug"
    for words in [
        ("load", "t", rows, "--key", "id"),
        ("sql", "CREATE TABLE t_old CLONE t"),
        ("sql", "CREATE BRANCH open"),
        ("sql", "ALTER TABLE t ALTER id TYPE BIGINT USING id + 1", "--branch", "open"),
    ]:
        subprocess.run([released, *words, "--data-dir", server.data], env={}, check=True)
    with server:
        assert server.cli("status")["cluster_format"] == 14
        server.sql("MERGE BRANCH open")
        assert "changed together" in server.failure("erase", "t", "--key", "2")
