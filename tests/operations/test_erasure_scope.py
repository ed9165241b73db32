"""Which tables and rows an erasure covers, across changes of the key."""

import json

import pytest
from support import Server, wait_for

REKEY = "ALTER TABLE {0} DROP CONSTRAINT {0}_pkey, ADD PRIMARY KEY ({1})"


class Lake:
    def __init__(self, server):
        self.server, self.db = server, server.connect()

    def run(self, script):
        """Runs each statement as a transaction of its own, and returns the last index."""
        for statement in script.split(";"):
            self.db.execute(statement)
        return self.index()

    def index(self):
        return self.server.cli("sql", "SELECT 1")["index"]

    def rows(self, table):
        return sorted(self.db.execute(f"SELECT * FROM {table}").fetchall(), key=repr)

    def erase(self, table, key):
        receipt = self.server.cli("erase", table, "--key", key)
        assert self.server.cli("erase", "verify", str(receipt["id"]))["problems"] == []
        return receipt

    def preview(self, table, key):
        listed = self.server.cli("erase", table, "--key", key, "--dry-run")
        fields = "table", "branch", "dropped", "rows", "versions"
        return [tuple(it[field] for field in fields) for it in listed]

    def files_with(self, text):
        def has_it(path):
            try:
                return text.encode() in path.read_bytes()
            except OSError:
                return False

        return [it for it in self.server.data.rglob("*") if has_it(it)]


@pytest.fixture(scope="module")
def lake():
    with Server("--dialect", "postgresql") as server:
        lake = Lake(server)
        yield lake
        assert server.cli("verify")["damage"] == []
        lake.db.close()


def test_quick_a_dry_run_lists_the_covered_tables_and_changes_nothing(lake):
    lake.run("""
        CREATE TABLE d (bill INT); ALTER TABLE d ADD PRIMARY KEY (bill); INSERT INTO d VALUES (7);
        ALTER TABLE d RENAME TO d_bills; CREATE TABLE d (id INT); DROP TABLE d;
        CREATE TABLE d (id INT, n INT); ALTER TABLE d ADD PRIMARY KEY (id);
        INSERT INTO d VALUES (7, 1), (8, 1); UPDATE d SET n = 2; CREATE TABLE d_copy CLONE d;
        DELETE FROM d_copy WHERE id = 7; CREATE TABLE d_gone CLONE d; DROP TABLE d_gone""")
    assert lake.preview("d", "7") == [
        ("d", None, False, 1, 2),
        ("d_copy", None, False, 0, 2),
        ("d_gone", None, True, 1, 2),
    ]
    path = "/catalog/datasets/by-name/d/erase/preview"
    status, body = lake.server.http(path, body={"keys": [[7], [8]]})
    assert (status, [it["rows"] for it in json.loads(body)["tables"]]) == (200, [2, 1, 2])
    assert lake.rows("d") == [(7, 2), (8, 2)]
    assert lake.rows("system.erasures WHERE dataset = 'd'") == []


def test_a_namesake_is_covered_only_by_a_key_that_it_had(lake):
    lake.run("""
        CREATE TABLE n (bill INT, id INT); ALTER TABLE n ADD PRIMARY KEY (bill);
        INSERT INTO n VALUES (7, 7); ALTER TABLE n RENAME TO n_other;
        CREATE TABLE n (id INT); INSERT INTO n VALUES (7); ALTER TABLE n RENAME TO n_keyless;
        CREATE TABLE n (id INT CONSTRAINT n_old_pkey PRIMARY KEY, bill INT);
        INSERT INTO n VALUES (7, 8), (8, 7); ALTER TABLE n RENAME TO n_old""")
    lake.run(REKEY.format("n_old", "bill"))
    lake.run("CREATE TABLE n (id INT); ALTER TABLE n ADD PRIMARY KEY (id)")
    lake.erase("n", "7")
    assert [lake.rows(it) for it in ("n_other", "n_keyless", "n_old")] == [
        [(7, 7)],
        [(7,)],
        [(8, 7)],
    ]


@pytest.mark.parametrize("then", [(), ("seal",), ("seal", "compact", "expire")], ids=len)
def test_a_replaced_key_leaves_no_value_and_keeps_other_rows(lake, then):
    t, canary = f"r{len(then)}", f"qzx-{len(then)}-canary"
    first = lake.run(f"""
        CREATE TABLE {t} (id INT, mail TEXT PRIMARY KEY, n INT);
        INSERT INTO {t} VALUES (7, '{canary}', 1), (8, '7', 1); UPDATE {t} SET n = 2""")
    lake.run(f"CREATE TABLE {t}_old CLONE {t}; {REKEY.format(t, 'id')}")
    lake.run(f"CREATE TABLE {t}_new CLONE {t}; CREATE BRANCH {t}")
    for command in then:
        lake.server.cli(command, t)
    lake.erase(t, "7")
    tables = [t, f"{t}_old", f"{t}_new"] + ([] if "expire" in then else [f"{t} AS OF {first}"])
    assert [lake.rows(it) for it in tables] == [[(8, "7", 2)]] * len(tables)
    on_branch = lake.server.cli("sql", f"SELECT id FROM {t}_old", "--branch", t)
    assert on_branch["rows"] == [{"id": 8}]
    assert lake.files_with(canary) == []
    lake.run(f"DROP BRANCH {t}")


def test_equal_bytes_under_a_former_key_are_another_row(lake):
    before = lake.run("""
        CREATE TABLE e (a INT PRIMARY KEY, b INT, n INT); INSERT INTO e VALUES (1, 2, 0), (2, 1, 0);
        UPDATE e SET n = 1""")
    lake.run(REKEY.format("e", "b"))
    lake.erase("e", "1")
    assert lake.rows("e") == lake.rows(f"e AS OF {before}") == [(1, 2, 1)]


def test_a_former_key_that_an_erased_row_took_over_stays_with_its_first_row(lake):
    before = lake.run("""
        CREATE TABLE o (id INT, mail TEXT PRIMARY KEY); INSERT INTO o VALUES (7, 'a'), (8, 'b')""")
    lake.run(REKEY.format("o", "id") + "; UPDATE o SET mail = 'b' WHERE id = 7")
    lake.erase("o", "7")
    assert lake.rows("o") == lake.rows(f"o AS OF {before}") == [(8, "b")]


def test_rows_from_before_the_key_column_are_found_by_the_former_key(lake):
    before = lake.run("""
        CREATE TABLE s (mail TEXT PRIMARY KEY); INSERT INTO s VALUES ('qzx-surrogate'), ('bo')""")
    lake.run("""
        ALTER TABLE s ADD COLUMN id INT; UPDATE s SET id = CASE mail WHEN 'bo' THEN 8 ELSE 7 END""")
    lake.run(REKEY.format("s", "id") + "; ALTER TABLE s DROP COLUMN mail")
    lake.erase("s", "7")
    assert (lake.rows("s"), lake.rows(f"s AS OF {before}")) == ([(8,)], [("bo",)])
    assert lake.files_with("qzx-surrogate") == []


def test_a_table_loaded_before_its_key_keeps_its_history(lake):
    lake.run("CREATE TABLE p (id INT, name TEXT)")
    with lake.db.cursor().copy("COPY p FROM STDIN") as copy:
        copy.write("\\N\tnobody\n7\tqzx-dumped\n8\tbo\n")
    loaded = lake.index()
    lake.run("DELETE FROM p WHERE id IS NULL; CREATE TABLE p_gone CLONE p; DROP TABLE p_gone")
    lake.run("ALTER TABLE p ADD PRIMARY KEY (id)")
    lake.erase("p", "7")
    lake.run("UNDROP TABLE p_gone")
    assert lake.rows("p") == lake.rows("p_gone") == [(8, "bo")]
    assert lake.rows(f"p AS OF {loaded}") == [(8, "bo"), (None, "nobody")]
    assert lake.files_with("qzx-dumped") == []


@pytest.mark.parametrize(
    ("old", "new"), [("INT", "TEXT"), ("TEXT", "INT"), ("INT", "NUMERIC(9,2)")]
)
def test_a_retyped_key_is_erased_under_both_types(lake, old, new):
    t = f"y_{new[:3].lower()}"
    before = lake.run(f"""
        CREATE TABLE {t} (id {old} PRIMARY KEY, name TEXT); INSERT INTO {t} VALUES ('007', 'x'),
        ('8', 'x'); UPDATE {t} SET name = 'qzx-{t}' WHERE id = '007'""")
    lake.run(f"CREATE TABLE {t}_old CLONE {t}; ALTER TABLE {t} ALTER id TYPE {new} USING id::{new}")
    lake.erase(t, "7")
    for table in t, f"{t}_old", f"{t} AS OF {before}":
        assert [(int(key), name) for key, name in lake.rows(table)] == [(8, "x")]
    assert lake.files_with(f"qzx-{t}") == []


AMBIGUOUS = {
    "no primary key": """CREATE TABLE @ (id INT, n INT); INSERT INTO @ VALUES (7, 1);
        CREATE TABLE @_copy CLONE @; ALTER TABLE @ ADD PRIMARY KEY (id)""",
    "both an erased key and another": """CREATE TABLE @ (id INT, n INT PRIMARY KEY);
        INSERT INTO @ VALUES (3, 1); UPDATE @ SET id = 7;"""
    + REKEY.format("@", "id"),
    "changed together with their type": """CREATE TABLE @ (id INT PRIMARY KEY, n INT);
        INSERT INTO @ VALUES (6, 1), (7, 2);
        ALTER TABLE @ ALTER id TYPE TEXT USING (id + 1)::text""",
    "lack the columns": """CREATE TABLE @ (n INT); INSERT INTO @ VALUES (1);
        ALTER TABLE @ ADD COLUMN id INT; UPDATE @ SET id = 7; ALTER TABLE @ ADD PRIMARY KEY (id)""",
    "had NULL": """CREATE TABLE @ (id INT, n INT); INSERT INTO @ VALUES (NULL, 1);
        UPDATE @ SET id = 7; ALTER TABLE @ ADD PRIMARY KEY (id)""",
    "may have had NULL": """CREATE TABLE @ (id INT, n INT, junk INT);
        INSERT INTO @ VALUES (NULL, 1, 1); ALTER TABLE @ DROP junk; UPDATE @ SET id = 7, n = 2;
        ALTER TABLE @ ADD PRIMARY KEY (id)""",
    "another row may have had": """CREATE TABLE @ (mail TEXT PRIMARY KEY);
        INSERT INTO @ VALUES ('a'), ('b'); DELETE FROM @ WHERE mail = 'b';
        ALTER TABLE @ ADD id INT; UPDATE @ SET id = 7;"""
    + REKEY.format("@", "id")
    + "; UPDATE @ SET mail = 'b'",
    "values of (id)": """CREATE TABLE @ (id INT PRIMARY KEY, n INT);
        INSERT INTO @ VALUES (6, 1), (7, 2);
        ALTER TABLE @ ALTER id TYPE INT USING 13 - id, ALTER n TYPE INT USING n + 5""",
    "values of (code)": """CREATE TABLE @ (code INT PRIMARY KEY); INSERT INTO @ VALUES (6), (7);
        ALTER TABLE @ ALTER code TYPE INT USING code + 1; ALTER TABLE @ ADD id INT;
        UPDATE @ SET id = code;"""
    + REKEY.format("@", "id"),
}


@pytest.mark.parametrize("reason", AMBIGUOUS)
def test_an_ambiguous_erasure_is_refused_until_the_obstacle_is_gone(lake, reason):
    t = f"a{list(AMBIGUOUS).index(reason)}"
    lake.run(AMBIGUOUS[reason].replace("@", t))
    before = lake.rows(t)
    for flags in ["--dry-run"], []:
        assert reason in lake.server.failure("erase", t, "--key", "7", *flags)
    assert lake.rows(t) == before
    if reason == "no primary key":
        lake.run(f"DELETE FROM {t}_copy")
    else:
        lake.server.cli("seal", t)
        lake.server.cli("expire", t)
    lake.erase(t, "7")
    assert lake.rows(f"{t} WHERE id = '7'") == []


@pytest.mark.parametrize(
    ("old", "values", "new", "key"),
    [
        ("TIMESTAMP", ("2024-01-01 00:00", "2024-01-01 09:00"), "DATE", "2024-01-01"),
        ("NUMERIC(9,2)", ("1.2", "1.4"), "INT", "1"),
        ("TEXT", ("2", "01"), "INT", "1"),
    ],
)
def test_a_lossy_cast_takes_no_other_row(lake, old, values, new, key):
    t = f"l_{old[:3].lower()}"
    lake.run(f"""
        CREATE TABLE {t} (id {old} PRIMARY KEY, note TEXT);
        INSERT INTO {t} VALUES ('{values[0]}', 'kept'), ('{values[1]}', 'other');
        CREATE TABLE {t}_new CLONE {t}; DELETE FROM {t}_new WHERE note = 'other';
        ALTER TABLE {t}_new ALTER id TYPE {new} USING id::{new}""")
    assert "cast to an erased key" in lake.server.failure("erase", f"{t}_new", "--key", key)
    assert len(lake.rows(t)) == 2
    lake.run(f"DELETE FROM {t} WHERE note = 'other'")
    forget_history(lake, t, f"{t}_new")
    lake.erase(f"{t}_new", key)


def forget_history(lake, *tables):
    for table in tables:
        for command in "seal", "compact", "expire":
            lake.server.cli(command, table)


@pytest.mark.parametrize(
    ("new", "using"),
    [("INT", "id + 1"), ("INT", "3 - id"), ("BIGINT", "id + 1"), ("TEXT", "(id + 1)::text")],
)
def test_keys_that_using_changed_are_refused_in_the_table_and_its_clone(lake, new, using):
    t = f"u_{new.lower()}{len(using)}{using[0]}".replace("(", "")
    lake.run(f"""
        CREATE TABLE {t} (id INT PRIMARY KEY, note TEXT);
        INSERT INTO {t} VALUES (1, 'qzx-{t}'), (2, 'bo'); CREATE TABLE {t}_old CLONE {t};
        ALTER TABLE {t} ALTER id TYPE {new} USING {using}""")
    assert "changed together" in lake.server.failure("erase", t, "--key", "2")
    forget_history(lake, t)
    for table, key in (t, "2"), (f"{t}_old", "1"):
        assert f"{t}_old" in lake.server.failure("erase", table, "--key", key)
    lake.run(f"DELETE FROM {t}_old")
    forget_history(lake, f"{t}_old")
    lake.erase(t, "2")
    assert [note for _, note in lake.rows(t)] == ["bo"]
    assert lake.files_with(f"qzx-{t}") == []


def test_a_merge_carries_the_record_of_a_computed_key(lake):
    lake.run("""
        CREATE TABLE mc (id INT PRIMARY KEY, note TEXT); INSERT INTO mc VALUES (1, 'a'), (2, 'b');
        CREATE BRANCH mc""")
    lake.server.cli("sql", "ALTER TABLE mc ALTER id TYPE INT USING id + 1", "--branch", "mc")
    lake.run("MERGE BRANCH mc")
    assert "changed together" in lake.server.failure("erase", "mc", "--key", "2")
    forget_history(lake, "mc")
    lake.erase("mc", "2")
    assert lake.rows("mc") == [(3, "b")]


def test_a_cast_in_another_time_zone_computes_the_key(lake):
    lake.run("""
        CREATE TABLE z (at TIMESTAMP PRIMARY KEY, note TEXT);
        INSERT INTO z VALUES ('2024-01-01 00:00', 'ann'), ('2024-01-01 09:00', 'bo');
        CREATE TABLE z_old CLONE z; UPDATE z SET note = upper(note); SET TIME ZONE 'Asia/Tokyo';
        ALTER TABLE z ALTER at TYPE TIMESTAMPTZ; SET TIME ZONE 'UTC'""")
    forget_history(lake, "z")
    assert "z_old" in lake.server.failure("erase", "z", "--key", "2024-01-01T00:00:00Z")


def test_computed_keys_are_refused_in_a_clone_whose_rows_resemble_no_other(lake):
    lake.run("""
        CREATE TABLE shifted (id INT PRIMARY KEY, note TEXT);
        INSERT INTO shifted VALUES (1, 'ann'), (2, 'bo'); CREATE TABLE shifted_old CLONE shifted;
        UPDATE shifted SET note = upper(note); ALTER TABLE shifted ALTER id TYPE INT USING id + 1;
        CREATE TABLE shifted_new CLONE shifted""")
    forget_history(lake, "shifted", "shifted_new")
    for table in "shifted", "shifted_old", "shifted_new":
        assert "changed together" in lake.server.failure("erase", table, "--key", "2")
    lake.run("DROP TABLE shifted PURGE")
    assert "shifted_old" in lake.server.failure("erase", "shifted_new", "--key", "2")
    assert lake.rows("shifted_old") == [(1, "ann"), (2, "bo")]
    lake.run("DROP TABLE shifted_old PURGE")
    lake.erase("shifted_new", "2")
    assert lake.rows("shifted_new") == [(3, "BO")]


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE @ ALTER n TYPE INT USING n + 1",
        "ALTER TABLE @ ALTER id TYPE BIGINT USING id::bigint",
        "BEGIN; ALTER TABLE @ ALTER id TYPE BIGINT; INSERT INTO @ VALUES (5, 1); COMMIT",
        "ALTER TABLE @ ALTER id TYPE BIGINT; DELETE FROM @ WHERE id = 3",
    ],
    ids=len,
)
def test_a_conversion_that_keeps_the_keys_is_no_obstacle(lake, change):
    t = f"k{len(change)}"
    lake.run(f"""
        CREATE TABLE {t} (id INT PRIMARY KEY, n INT); INSERT INTO {t} VALUES (1, 1), (2, 2), (3, 3);
        CREATE TABLE {t}_old CLONE {t}; INSERT INTO {t} VALUES (4, 1)""")
    lake.run(change.replace("@", t))
    lake.erase(t, "1")
    assert lake.rows(f"{t}_old") == [(2, 2), (3, 3)]


def test_an_erasure_that_cannot_finish_blocks_no_other_and_names_its_obstacle(serve):
    lake = Lake(serve())
    server = lake.server
    lake.run("CREATE TABLE bad (id INT PRIMARY KEY); INSERT INTO bad VALUES (1), (2)")
    # It purges the log, from which the file could be rebuilt.
    lake.erase("bad", "9")
    (path,) = server.data.rglob("0-*.parquet")
    intact = path.read_bytes()
    path.write_bytes(bytes(len(intact)))
    stuck = server.cli("erase", "bad", "--key", "1", "--key", "60", "--no-wait")["id"]
    lake.run("CREATE TABLE good (id INT PRIMARY KEY); INSERT INTO good VALUES (1), (2)")
    lake.erase("good", "1")
    # A key outside the bounds of the file, in the same table.
    assert server.cli("erase", "bad", "--key", "50")["unreached"] == []
    shared = server.cli("erase", "bad", "--key", "60")
    assert shared["unreached"] == [f"erasure {stuck}: it has the same key until it is complete"]

    def alarm():
        return str([it for it in server.cli("status")["alarms"] if it["object"] == "job erase"])

    wait_for(lambda: f"erasure {stuck} of table bad is rewriting: reading file 1" in alarm())
    path.write_bytes(intact)
    server.cli("erase", "status", str(stuck), "--wait")
    wait_for(alarm, "[]")
    assert server.cli("erase", "verify", str(shared["id"]))["unreached"] == []
    assert lake.rows("bad") == lake.rows("good") == [(2,)]


def test_a_follower_erases_across_a_key_change_from_every_member(cluster):
    lakes = [Lake(node) for node in cluster()]
    before = lakes[0].run("""
        CREATE TABLE m (id INT, mail TEXT PRIMARY KEY); INSERT INTO m VALUES (7, 'qzx-m'), (8, 'b');
        UPDATE m SET id = id""")
    lakes[0].run(REKEY.format("m", "id"))
    lakes[2].erase("m", "7")
    for lake in lakes:
        assert lake.rows("m") == lake.rows(f"m AS OF {before}") == [(8, "b")]
        assert lake.files_with("qzx-m") == []
