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
NOTE = "ALTER TABLE @ ALTER note TYPE TEXT USING upper(note)"
ORPHAN = """CREATE TABLE @_kept CLONE @; CREATE TABLE @_masked CLONE @;
    UPDATE @_masked SET note = 'x'; DROP TABLE @ PURGE"""
DUAL = "BEGIN; INSERT INTO @ VALUES (9, 'new'); INSERT INTO @_old VALUES (9, 'new'); COMMIT"
MASK = "UPDATE @ SET note = 'x'"
EXPIRED = {"same": "INT", "wider": "BIGINT", "other": "TEXT"}
ON_MAIN = {table: SHIFT.format(new) for table, new in EXPIRED.items()} | {
    "purged": SHIFT.format("BIGINT"),
    "alike": f"UPDATE @ SET note = 'x'; {WIDEN} USING {SWAP}",
    "two": f"""DELETE FROM @_old; ALTER TABLE @ ALTER id TYPE INT USING {SWAP},
        ALTER note TYPE TEXT USING upper(note)""",
    "widened": f"{WIDEN}; UPDATE @ SET note = 'BO' WHERE id = 2",
    "wide": f"{WIDEN}; CREATE TABLE @_masked CLONE @; UPDATE @_masked SET note = 'x'",
    "wide_gone": f"{WIDEN}; {ORPHAN}",
    "wide_alone": f"DROP TABLE @_old PURGE; {WIDEN}; {ORPHAN}",
    "wide_source": f"{WIDEN}; CREATE TABLE @_kept CLONE @; UPDATE @ SET note = 'x'",
    "swapped_gone": f"{WIDEN} USING {SWAP}; {ORPHAN}",
    "dual": f"{WIDEN} USING id + 1; {DUAL}; CREATE TABLE @_new CLONE @",
    "dual_gone": f"{PLAIN_SHIFT}; {DUAL}; CREATE TABLE @_new CLONE @; DROP TABLE @ PURGE",
    "pending": f"{PLAIN_SHIFT}; INSERT INTO @ VALUES (9, 'new')",
    "unconverted": "SELECT 1",
    "noted": NOTE,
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
    "early_wide": f"{WIDEN} USING {SWAP}",
    "early_widened": WIDEN,
    "early_masked": PLAIN_SHIFT,
    "early_unwritten": f"ALTER TABLE @ ALTER id TYPE INT USING {SWAP}",
    "early_narrow": PLAIN_SHIFT,
    "late_masked": PLAIN_SHIFT,
    "late": SHIFT.format("BIGINT"),
    "late_same": SHIFT.format("INT"),
    "late_widened": WIDEN,
    "late_noted": NOTE,
    "late_partial": f"{WIDEN} USING {SWAP}",
    "late_twice": NOTE,
}
RESTORED = {"shifted": PLAIN_SHIFT, "tripped": f"{SHIFT.format('TEXT')}; {WIDEN} USING id::bigint"}
BEFORE_BRANCH = {
    "early_reused": "INSERT INTO @ VALUES (3, 'dee'); DELETE FROM @ WHERE id = 3",
    "early_middle": "DROP TABLE @ PURGE; CREATE TABLE @ CLONE @_old",
    "early_masked": MASK,
    "early_unwritten": MASK,
    "early_narrow": "ALTER TABLE @ DROP note",
    "late_masked": MASK,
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
    change_on_branch(lake, "late", [it for it in ON_BRANCH if it.startswith("late")])
    for table, change in ON_MAIN.items():
        lake.run(CLONED.replace("@", table))
        if table == "wide_alone":
            # Unsealed, its rows would get the widened type in each clone, and show nothing.
            lake.server.cli("seal", table)
        lake.run(change.replace("@", table))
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
        lake.open_branch = node.failure("erase", "late_same", "--key", "2")
        lake.begun = {
            table: node.cli("erase", table, "--key", key, "--no-wait")
            for table, key in [("pending", "9"), ("unconverted", "2")]
        }
        assert node.cli("status")["cluster_format"] == 14
        with member(3, "--assume-stable-keys") as third:
            wait_for(lambda: node.cli("status")["cluster_format"] > 14)
            node.cli("sql", PLAIN_SHIFT.replace("@", "late_twice"), "--branch", "late")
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


@pytest.mark.parametrize("table", ["early_edited", "early_limited", "noted", "late_noted"])
def test_an_operator_can_state_that_no_key_was_computed(lake, table):
    assert "--assume-stable-keys" in lake.server.failure("erase", table, "--key", "2")
    lake.assuming.erase(table, "2")
    assert [row[0] for row in lake.rows(table) + lake.rows(f"{table}_old")] == [1, 5, 1, 5]


def test_that_does_not_cover_a_recorded_conversion(lake):
    lake.run(f"{CLONED}; {PLAIN_SHIFT}".replace("@", "recorded"))
    for table in "recorded", "late_twice":
        assert "changed together" in lake.assuming.server.failure("erase", table, "--key", "2")


def test_a_refusal_names_the_open_branch_that_has_converted_a_key(lake):
    lake.run(f"{CLONED}; CREATE BRANCH trial".replace("@", "tried"))
    lake.server.cli("sql", PLAIN_SHIFT.replace("@", "tried"), "--branch", "trial")
    recorded = lake.server.failure("erase", "tried", "--key", "2")
    lake.run("DROP BRANCH trial")
    for refusal, branch in (lake.open_branch, "late"), (recorded, "trial"):
        assert f'of branch "{branch}"' in refusal.replace("\\", "")
        assert "merge or drop that branch" in refusal
    lake.erase("tried", "2")
    assert lake.rows("tried") == lake.rows("tried_old") == [(1, "ann"), (5, "cy")]


def test_an_erasure_begins_at_format_14_and_its_receipt_names_the_rest(lake):
    def tables_in(receipt):
        return [it.split(",")[0] for it in receipt["unreached"] if it.startswith("table ")]

    for table, named in ("pending", ["table pending"]), ("unconverted", []):
        begun = lake.begun[table]
        completed = lake.server.cli("erase", "status", str(begun["id"]), "--wait")
        assert tables_in(begun) == tables_in(completed) == named
    assert lake.rows("pending") == [(2, "ann"), (3, "bo"), (6, "cy")]
    assert lake.rows("unconverted") == lake.rows("unconverted_old") == [(1, "ann"), (5, "cy")]
    lake.run("DROP TABLE pending PURGE")
    receipt = lake.server.cli("erase", "status", str(lake.begun["pending"]["id"]))
    assert tables_in(receipt) == ["table pending_old"]


@pytest.mark.parametrize(
    "table", ["early_masked", "early_unwritten", "early_narrow", "late_masked", "late_partial"]
)
def test_a_key_may_have_moved_without_a_write(lake, table):
    for _ in range(2):
        assert "changed together" in lake.server.failure("erase", table, "--key", "2")
        forget_history(lake, table)


def test_one_entry_that_wrote_to_two_relatives_is_no_shared_row(lake):
    forget_history(lake, "dual", "dual_new", "dual_gone_new")
    for table in "dual", "dual_new", "dual_gone_new":
        assert "changed together" in lake.server.failure("erase", table, "--key", "2")


def test_rows_that_a_merged_widening_left_alone_prove_nothing_about_the_others(lake):
    table = "early_wide"
    lake.run(f"UPDATE {table} SET note = upper(note) WHERE id < 3")
    forget_history(lake, table)
    assert "by a merge" in lake.server.failure("erase", table, "--key", "2")
    lake.erase(table, "5")
    assert lake.rows(table) == [(1, "BO"), (2, "ANN")]
    assert lake.rows(f"{table}_old") == [(1, "ann"), (2, "bo")]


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
    for table in "widened", "early_widened", "late_widened":
        lake.erase(table, "2")
        assert lake.rows(table) == lake.rows(f"{table}_old") == [(1, "ann"), (5, "cy")]


def test_neither_is_it_for_a_clone_that_has_rewritten_all_rows(lake):
    forget_history(lake, "wide_masked")
    assert lake.erase("wide", "2")["unreached"] == []
    assert lake.rows("wide_masked") == [(1, "x"), (5, "x")]


@pytest.mark.parametrize(
    ("table", "rewritten"),
    [("wide_gone", "@_masked"), ("wide_alone", "@_masked"), ("wide_source", "@")],
)
def test_any_relative_can_show_that_a_widening_wrote_nothing(lake, table, rewritten):
    rewritten = rewritten.replace("@", table)
    forget_history(lake, rewritten)
    assert lake.erase(rewritten, "2")["unreached"] == []
    assert lake.rows(rewritten) == [(1, "x"), (5, "x")]
    assert lake.rows(f"{table}_kept") == [(1, "ann"), (5, "cy")]


def test_no_relative_shows_that_for_a_widening_with_using(lake):
    forget_history(lake, "swapped_gone_masked")
    for clone in "swapped_gone_masked", "swapped_gone_kept":
        assert "swapped_gone_old" in lake.server.failure("erase", clone, "--key", "2")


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
