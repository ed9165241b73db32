"""Materialized views: their statements and catalog, and how they work with the other features."""

import threading
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import psycopg
import pytest
from support import Server, wait_for

PASSWORD = "a-long-password"
INTERNAL_COLUMNS = """_alluvium_group bytea NOT NULL, _alluvium_serial bigint NOT NULL,
    _alluvium_state bytea, PRIMARY KEY (_alluvium_group, _alluvium_serial)"""
LATEST = "SELECT DISTINCT ON (account) account, amount FROM events ORDER BY account, id DESC"
BALANCES = "SELECT account, sum(amount) AS balance FROM events GROUP BY account"


@pytest.fixture
def node(serve):
    return serve("--dialect=postgresql")


@pytest.fixture
def db(node):
    with node.connect(prepare_threshold=None) as db:
        fill(db)
        yield db


def fill(db):
    run(db, "CREATE TABLE events (id int PRIMARY KEY, account text, amount int)")
    run(db, "INSERT INTO events VALUES (1, 'ada', 10), (2, 'ada', 5), (3, 'bob', 7)")
    run(db, f"CREATE MATERIALIZED VIEW balances AS {BALANCES}")


def run(client, script):
    """Returns the rows of the last statement."""
    result = [client.execute(statement) for statement in script.split(";")][-1]
    return result.fetchall() if result.description else None


def value(db, query):
    ((found,),) = run(db, query)
    return found


def balances(db, source="balances"):
    return dict(run(db, f"SELECT * FROM {source}"))


def status(db, columns, name="balances"):
    return run(db, f"SELECT {columns} FROM system.materialized_views WHERE name = '{name}'")[0]


def refusal(db, statement):
    with pytest.raises(psycopg.Error) as error:
        run(db, statement)
    return error.value.sqlstate


@contextmanager
def notices(db):
    found = []

    def note(notice):
        found.append(notice.message_primary)

    db.add_notice_handler(note)
    yield found
    db.remove_notice_handler(note)


def files_with(node, text):
    found = []
    for path in Path(node.data).rglob("*"):
        try:
            found += [path] * (text.encode() in path.read_bytes())
        except OSError:
            continue
    return found


def test_quick_a_view_follows_its_source_and_a_reader_waits_for_its_write(db):
    run(db, "ALTER MATERIALIZED VIEW balances SET (refresh = '1 second')")
    run(
        db,
        """CREATE MATERIALIZED VIEW rich WITH (refresh = '1 second')
            AS SELECT * FROM balances WHERE balance > 9""",
    )
    start = value(db, "SELECT log_index()")
    run(db, "INSERT INTO events VALUES (4, 'bob', 30); SELECT wait_for_view('rich', log_index())")
    assert balances(db, "rich") == {"ada": 15, "bob": 37}
    assert status(db, "last_method, last_rows_read, lag_entries") == ("incremental", 2, 0)
    changes = run(db, f"SELECT * FROM changes('balances', {start})")
    assert [it[1:] for it in changes] == [("delete", "bob", 7), ("insert", "bob", 37)]
    assert balances(db, f"balances AS OF {start}") == {"ada": 15, "bob": 7}


@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("INSERT INTO balances VALUES ('eve', 1)", "42809"),
        ("INSERT INTO balances SELECT * FROM balances RETURNING *", "42809"),
        ("UPDATE balances SET balance = 0 WHERE false", "42809"),
        ("DELETE FROM balances", "42809"),
        ("MERGE INTO balances b USING events e ON true WHEN MATCHED THEN DELETE", "42809"),
        ("TRUNCATE balances", "42809"),
        ("RESTORE TABLE balances TO TIMESTAMP '2200-01-01'", "42809"),
        ("ALTER TABLE balances ADD note text", "42809"),
        ("ALTER TABLE balances DROP balance", "42809"),
        ("ALTER TABLE balances ALTER balance TYPE text", "42809"),
        ("ALTER TABLE balances ALTER balance SET DEFAULT 1", "42809"),
        ("ALTER TABLE balances ADD CHECK (balance > 0)", "42809"),
        ("ALTER TABLE balances ADD PRIMARY KEY (account)", "42809"),
        ("CREATE TABLE copy CLONE balances", "42809"),
        ("DROP TABLE balances", "42809"),
        ("DROP VIEW balances", "42809"),
        ("DROP MATERIALIZED VIEW events", "42809"),
        ("REFRESH MATERIALIZED VIEW events", "42809"),
        ("SELECT wait_for_view('events', 1)", "42809"),
        ("DROP TABLE events", "2BP01"),
        ("ALTER TABLE events DROP amount", "42P07"),
        ("ALTER TABLE events ALTER amount TYPE bigint", "42P07"),
        ("SELECT _alluvium_group FROM balances", "42703"),
        ("CREATE MATERIALIZED VIEW balances AS SELECT 1", "42P07"),
        ("CREATE MATERIALIZED VIEW other AS SELECT 1 / (amount - 5) FROM events", "22012"),
        ("CREATE MATERIALIZED VIEW other AS SELECT * FROM system.files", "0A000"),
        ("CREATE MATERIALIZED VIEW other AS SELECT * FROM files", "0A000"),
        (f"CREATE TEMP TABLE other (n int, {INTERNAL_COLUMNS})", "22023"),
        ("CREATE MATERIALIZED VIEW other AS SELECT * FROM events AS OF 5", "0A000"),
        ("CREATE MATERIALIZED VIEW other WITH (refresh = '1 ms') AS SELECT 1", "42601"),
        ("SELECT wait_for_view('balances', 1), * FROM balances", "0A000"),
    ],
)
def test_refusals_change_nothing(shared, statement, sqlstate):
    assert refusal(shared, statement) == sqlstate
    assert run(shared, "SELECT matviewname FROM pg_matviews") == [("balances",)]
    assert balances(shared) == {"ada": 15, "bob": 7}


@pytest.fixture(scope="module")
def shared():
    with Server("--dialect=postgresql") as node, node.connect() as db:
        fill(db)
        run(db, "CREATE VIEW files AS SELECT * FROM system.files")
        yield db


def test_other_protocols_show_no_internal_column_and_cannot_write(node, db):
    (node.directory / "rows.csv").write_text("account,balance\neve,1\n")
    assert "materialized view" in node.failure("load", "balances", "rows.csv")
    assert "no key" in node.failure("erase", "balances", "--key", "ada")
    with (
        pytest.raises(psycopg.errors.WrongObjectType),
        db.cursor().copy("COPY balances FROM STDIN"),
    ):
        pass
    shown = [node.http(f"/catalog/datasets{it}")[1] for it in ["", "/by-name/balances"]]
    for query in [
        "SELECT to_json(c) FROM changes('balances', 0) c",
        "SELECT attname FROM pg_attribute",
        "SELECT column_name FROM information_schema.columns",
        "SELECT pg_get_constraintdef(oid) FROM pg_constraint",
        "SELECT indexdef FROM pg_indexes",
        "SELECT * FROM system.datasets",
        "SELECT b FROM balances b",
        "SELECT to_json(b) FROM balances b",
        "CREATE TABLE copy (LIKE balances INCLUDING ALL); DESCRIBE copy",
    ]:
        shown.append(str(run(db, query)))
    assert all("balance" in it for it in shown[:3])
    assert [it for it in shown if "_alluvium" in it] == []


def test_the_statements_of_postgresql(db):
    run(db, "CREATE SCHEMA s; CREATE MATERIALIZED VIEW IF NOT EXISTS balances AS SELECT 1")
    run(db, f"CREATE MATERIALIZED VIEW s.last (who) AS {LATEST} WITH NO DATA")
    assert refusal(db, "SELECT count(*) FROM s.last") == "55000"
    run(db, "REFRESH MATERIALIZED VIEW s.last; CREATE UNIQUE INDEX ON s.last (who)")
    run(
        db,
        """ALTER MATERIALIZED VIEW s.last RENAME TO newest;
            COMMENT ON MATERIALIZED VIEW s.newest IS 'x'""",
    )
    run(
        db,
        """ALTER MATERIALIZED VIEW s.newest SET SCHEMA public;
            INSERT INTO events VALUES (4, 'bob', 1)""",
    )
    run(db, "REFRESH MATERIALIZED VIEW CONCURRENTLY newest")
    assert run(db, "SELECT who, amount FROM newest ORDER BY 1") == [("ada", 5), ("bob", 1)]
    listed = "SELECT schemaname, matviewname, hasindexes, ispopulated FROM pg_matviews ORDER BY 2"
    assert run(db, listed) == [
        ("public", "balances", False, True),
        ("public", "newest", True, True),
    ]
    assert run(
        db, "SELECT relkind, obj_description(oid) FROM pg_class WHERE relname = 'newest'"
    ) == [("m", "x")]
    assert run(db, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'") == [("events",)]
    run(
        db,
        "REFRESH MATERIALIZED VIEW newest WITH NO DATA; CREATE VIEW above AS SELECT * FROM newest",
    )
    assert refusal(db, "SELECT * FROM above") == "55000"
    assert refusal(db, "DROP MATERIALIZED VIEW newest") == "2BP01"
    run(db, "DROP TABLE events CASCADE; DROP MATERIALIZED VIEW IF EXISTS newest")
    assert (
        run(db, "SELECT relname FROM pg_class WHERE relname IN ('above', 'newest', 'balances')")
        == []
    )


def test_a_full_refresh_says_why_and_writes_only_what_differs(db):
    with notices(db) as found:
        run(db, f"CREATE MATERIALIZED VIEW last AS {LATEST}")
        run(
            db,
            """CREATE MATERIALIZED VIEW top
                AS SELECT account FROM events ORDER BY amount DESC LIMIT 3""",
        )
    assert [("top" in it, "LIMIT" in it) for it in found] == [(True, True)]
    start = value(db, "INSERT INTO events VALUES (4, 'eve', 6); SELECT log_index()")
    changes = run(
        db, f"REFRESH MATERIALIZED VIEW top; SELECT _change, account FROM changes('top', {start})"
    )
    assert changes == [("delete", "ada"), ("insert", "eve")]
    assert status(db, "last_method, reason", "top") == ("full", "it has LIMIT or OFFSET")


def test_a_refresh_looks_up_deleted_rows_that_were_sealed_since(node, db):
    run(db, "INSERT INTO events SELECT g, 'eve', 1 FROM generate_series(4, 2000) g")
    run(db, "REFRESH MATERIALIZED VIEW balances")
    node.cli("seal", "events")
    run(db, "UPDATE events SET amount = 2 WHERE id = 50; REFRESH MATERIALIZED VIEW balances")
    assert (balances(db)["eve"], status(db, "last_rows_read")) == (1998, (3,))


def test_a_refresh_is_part_of_its_transaction(node, db):
    with node.connect() as other:
        run(
            db, "BEGIN; INSERT INTO events VALUES (4, 'eve', 1); REFRESH MATERIALIZED VIEW balances"
        )
        assert "eve" in balances(db) and "eve" not in balances(other)
        run(
            db,
            """ROLLBACK; BEGIN; INSERT INTO events VALUES (4, 'eve', 2);
                REFRESH MATERIALIZED VIEW balances""",
        )
        run(other, "INSERT INTO events VALUES (5, 'eve', 3)")
        assert balances(db, "balances")["eve"] == 2
        run(db, "COMMIT; REFRESH MATERIALIZED VIEW balances")
        assert balances(db)["eve"] == 5

        run(db, "DELETE FROM events WHERE id = 5; BEGIN; REFRESH MATERIALIZED VIEW balances")
        run(other, "REFRESH MATERIALIZED VIEW balances")
        assert refusal(db, "COMMIT") == "40001"
        assert run(db, "SELECT balance FROM balances WHERE account = 'eve'") == [(2,)]

        run(
            db,
            """BEGIN; CREATE TABLE fresh AS SELECT 1 AS n;
                CREATE MATERIALIZED VIEW one AS SELECT * FROM fresh""",
        )
        run(
            db,
            """INSERT INTO fresh VALUES (2); REFRESH MATERIALIZED VIEW one;
                REFRESH MATERIALIZED VIEW one; COMMIT""",
        )
        assert run(other, "SELECT * FROM one ORDER BY n") == [(1,), (2,)]


def test_refreshes_do_not_fail_beside_the_job_and_writers(node, db):
    run(db, "ALTER MATERIALIZED VIEW balances SET (refresh = '1 second')")

    def work(first):
        with node.connect() as own:
            for key in range(first, first + 25):
                run(
                    own,
                    f"""INSERT INTO events VALUES ({key}, 'ada', 1);
                        REFRESH MATERIALIZED VIEW balances""",
                )

    threads = [threading.Thread(target=work, args=[it]) for it in (100, 200, 300)]
    for action in (threading.Thread.start, threading.Thread.join):
        list(map(action, threads))
    assert balances(db) == {"ada": 90, "bob": 7}


def test_a_failing_refresh_keeps_its_rows_and_raises_an_alarm(node, db):
    run(
        db,
        """CREATE MATERIALIZED VIEW shares WITH (refresh = '1 second')
            AS SELECT 70 / amount FROM events""",
    )
    run(db, "INSERT INTO events VALUES (4, 'eve', 0)")
    wait_for(node.alarms, {("refresh_failing", "materialized view shares")})
    assert "by zero" in status(db, "last_error", "shares")[0]
    assert value(db, "SELECT count(*) FROM shares") == 3
    assert (
        refusal(db, "SET statement_timeout = 300; SELECT wait_for_view('shares', log_index())")
        == "57014"
    )
    run(db, "RESET statement_timeout; UPDATE events SET amount = 70 WHERE id = 4")
    run(db, "SELECT wait_for_view('shares', log_index())")
    assert (value(db, "SELECT count(*) FROM shares"), node.alarms()) == (4, set())


def test_a_unique_index_is_checked_by_each_refresh(db):
    run(db, "CREATE UNIQUE INDEX ON balances (balance); UPDATE events SET amount = 15 WHERE id = 3")
    assert refusal(db, "REFRESH MATERIALIZED VIEW balances") == "23505"
    run(db, "UPDATE events SET amount = 2 WHERE id = 1; REFRESH MATERIALIZED VIEW balances")
    assert run(db, "SELECT account FROM balances WHERE balance = 15") == [("bob",)]


def test_a_wait_in_a_transaction_renews_its_snapshot_or_fails(db):
    run(
        db,
        """ALTER MATERIALIZED VIEW balances SET (refresh = '1 second');
            DELETE FROM events WHERE id = 1""",
    )
    assert (
        value(
            db,
            """BEGIN; SELECT wait_for_view('balances', log_index());
                SELECT min(balance) FROM balances""",
        )
        == 5
    )
    run(db, "COMMIT; DELETE FROM events WHERE id = 2; BEGIN; SELECT * FROM events")
    assert refusal(db, "SELECT wait_for_view('balances', log_index())") == "25001"


def test_a_view_holds_the_history_that_it_needs(node, db):
    run(db, "INSERT INTO events VALUES (4, 'eve', 1)")
    assert "materialized view" in node.failure("expire", "events")
    run(db, "REFRESH MATERIALIZED VIEW balances; CREATE TABLE unrelated (n int)")
    node.cli("expire", "events")
    run(db, "DELETE FROM events WHERE id = 4; REFRESH MATERIALIZED VIEW balances")
    assert (status(db, "last_method"), balances(db)) == (("incremental",), {"ada": 15, "bob": 7})


def test_a_branch_evaluates_the_query_and_a_merge_reaches_the_view(node, db):
    run(db, "CREATE BRANCH trial")
    with node.connect(options="-c alluvium.branch=trial") as branch:
        run(branch, "INSERT INTO events VALUES (4, 'eve', 1)")
        assert balances(branch) == {"ada": 15, "bob": 7, "eve": 1}
        for statement in [
            "REFRESH MATERIALIZED VIEW balances",
            "CREATE MATERIALIZED VIEW v AS SELECT 1",
        ]:
            assert refusal(branch, statement) == "0A000"
        run(branch, "DELETE FROM events WHERE id = 3")
    run(db, "MERGE BRANCH trial; REFRESH MATERIALIZED VIEW balances")
    assert balances(db) == {"ada": 15, "eve": 1}


def test_a_branch_keeps_the_zone_the_name_and_the_columns_of_a_view(node, db):
    run(db, "CREATE TABLE visits AS SELECT TIMESTAMPTZ '2026-01-01 23:30+00' AS at")
    run(
        db,
        "SET TIME ZONE 'Asia/Tokyo'; CREATE MATERIALIZED VIEW days AS SELECT at::date FROM visits",
    )
    run(db, "CREATE VIEW names AS SELECT account FROM balances; CREATE BRANCH trial")
    with node.connect(options="-c alluvium.branch=trial") as branch:
        assert run(branch, "SELECT * FROM days") == run(db, "SELECT * FROM days")
        for statement in ["CREATE TABLE days (n int)", "ALTER TABLE events RENAME amount TO n"]:
            assert refusal(branch, statement) == "42P07"
        with pytest.raises(psycopg.Error, match="no simple view of materialized view"):
            run(branch, "SELECT * FROM names")


@pytest.mark.parametrize(
    "query",
    [
        "SELECT id, n FROM events LEFT JOIN LATERAL unnest(ARRAY[amount, id]) n ON true",
        "SELECT id FROM events e WHERE EXISTS (SELECT FROM events WHERE id = e.amount)",
        """WITH w
            AS (SELECT id, amount FROM events) SELECT a.id FROM w a JOIN w b ON a.amount = b.id""",
    ],
)
def test_a_plan_that_reads_a_table_twice_is_incremental(db, query):
    run(db, f"CREATE MATERIALIZED VIEW twice AS {query}; INSERT INTO events VALUES (5, 'eve', 1)")
    run(db, "DELETE FROM events WHERE id = 3; REFRESH MATERIALIZED VIEW twice")
    assert Counter(run(db, "SELECT * FROM twice")) == Counter(run(db, query))
    assert status(db, "last_method", "twice") == ("incremental",)


@pytest.mark.parametrize(
    "query",
    [
        "SELECT max({0}) = '25 hours' FROM events GROUP BY account",
        "SELECT count(*) FROM events GROUP BY {0}",
        "SELECT count(*) OVER (PARTITION BY {0}) FROM events",
        "SELECT DISTINCT ON (account) id FROM events ORDER BY account, {0} DESC",
    ],
)
def test_a_day_equals_24_hours(db, query):
    query = query.format("make_interval(days => (id = 1)::int, hours => amount)")
    run(db, "UPDATE events SET amount = 0 WHERE id = 1")
    run(db, f"CREATE MATERIALIZED VIEW spans (x) AS {query}")
    run(
        db,
        "INSERT INTO events VALUES (4, 'ada', 25), (5, 'bob', 24); REFRESH MATERIALIZED VIEW spans",
    )
    assert Counter(run(db, "SELECT * FROM spans")) == Counter(run(db, query))


def test_slow_views_yield_to_an_erasure_and_end_with_their_drop(serve, stack):
    node = serve("--dialect=postgresql", "--statement-timeout=20s")
    fill(db := stack.enter_context(node.connect(prepare_threshold=None)))
    run(db, "CREATE TABLE pauses AS SELECT 0 AS seconds")
    for name in ("one", "two"):
        query = "SELECT pg_sleep(seconds)::text FROM pauses"
        run(db, f"CREATE MATERIALIZED VIEW {name} WITH (refresh = '1 second') AS {query}")
    run(db, "INSERT INTO pauses VALUES (3600)")
    running = "SELECT count(*) - 1 FROM system.queries"
    wait_for(lambda: value(db, running), 2)
    node.cli("erase", "events", "--key", "3")
    assert balances(db) == {"ada": 15}
    wait_for(lambda: value(db, running), 2)
    run(db, "DROP MATERIALIZED VIEW one, two")
    wait_for(lambda: value(db, running), 0)


def test_a_view_over_busy_views_gets_its_turn(db):
    names, every = [f"busy{it}" for it in range(4)], "WITH (refresh = '1 second')"
    for name in names:
        run(db, f"CREATE MATERIALIZED VIEW {name} {every} AS SELECT pg_sleep(1)::text")
    run(db, f"CREATE MATERIALIZED VIEW above {every} AS SELECT id FROM events, {', '.join(names)}")
    run(db, "INSERT INTO events VALUES (4, 'eve', 1)")
    wait_for(lambda: value(db, "SELECT max(id) FROM above"), 4)


def test_a_source_view_is_replaced_and_refreshed_in_one_transaction(db):
    run(db, "CREATE VIEW open AS SELECT id FROM events WHERE id > 2")
    run(db, "CREATE MATERIALIZED VIEW ids AS SELECT * FROM open; BEGIN")
    run(db, "CREATE OR REPLACE VIEW open AS SELECT id FROM events WHERE id < 2")
    assert run(db, "REFRESH MATERIALIZED VIEW ids; COMMIT; SELECT * FROM ids") == [(1,)]


def test_a_source_without_a_change_feed_gets_a_notice(db):
    run(db, "CREATE TABLE audit (_change text)")
    with notices(db) as found:
        run(db, "CREATE MATERIALIZED VIEW kinds AS SELECT count(*) FROM audit")
    assert "no change feed" in found[0]


def test_a_replaced_source_view_rebuilds_the_view_without_its_history(node, db):
    run(
        db,
        """CREATE VIEW open AS SELECT id, account FROM events;
            CREATE MATERIALIZED VIEW names AS SELECT * FROM open""",
    )
    run(db, "INSERT INTO events VALUES (4, 'eve', 1); REFRESH MATERIALIZED VIEW names")
    before = value(db, "SELECT log_index()")
    assert status(db, "last_method", "names") == ("incremental",)
    redacted = """CREATE OR REPLACE VIEW open
        AS SELECT id, account FROM events WITH REDACTION (account NULL)"""
    assert refusal(db, redacted) == "42809"
    run(db, "CREATE OR REPLACE VIEW open AS SELECT id, account FROM events WHERE account <> 'ada'")
    wait_for(lambda: run(db, "SELECT account FROM names ORDER BY 1"), [("bob",), ("eve",)])
    wait_for(lambda: node.attempt("sql", f"SELECT * FROM names AS OF {before}").returncode != 0)


def test_an_erasure_reaches_files_indexes_history_and_consumers(node, db):
    secret = "Qx7vK2wZp9"
    run(db, f"INSERT INTO events VALUES (4, '{secret}', 1); REFRESH MATERIALIZED VIEW balances")
    run(db, "CREATE MATERIALIZED VIEW names WITH (lance = 'on') AS SELECT account FROM balances")
    run(
        db,
        """CREATE MATERIALIZED VIEW ratio AS SELECT max(account), 1 / (count(*) - 3)
            AS n FROM events""",
    )
    run(db, "CREATE INDEX ON balances (account); CREATE TAG kept; CREATE CONSUMER reader FOR names")
    for name in ("balances", "names"):
        node.cli("seal", name)
    assert files_with(node, secret)
    receipt = node.cli("erase", "events", "--key", "4")
    assert sorted(receipt["views"]) == ["balances", "names", "ratio"]
    assert files_with(node, secret) == []
    assert run(db, "SELECT * FROM names ORDER BY 1") == [("ada",), ("bob",)]
    assert refusal(db, "SELECT * FROM names AS OF TAG kept")
    assert refusal(db, "SELECT * FROM ratio") == "55000"
    changes = run(db, "SELECT needs_snapshot, expired FROM system.consumers")
    assert changes == [(True, False)]
    node.cli("erase", "verify", str(receipt["id"]))
    assert node.cli("verify")


def test_delta_and_lance_readers_see_the_rows_of_a_view(node, db):
    import deltalake
    import lance
    import pyarrow

    run(db, "ALTER MATERIALIZED VIEW balances SET (lance = 'on')")
    node.cli("seal", "balances")
    run(db, "UPDATE events SET amount = 8 WHERE id = 3; REFRESH MATERIALIZED VIEW balances")
    node.cli("seal", "balances")
    expected = [{"account": "ada", "balance": 15}, {"account": "bob", "balance": 8}]
    directory = value(db, "SELECT directory FROM system.datasets WHERE name = 'balances'")
    directory = node.data / "buckets" / "local" / directory

    def from_delta():
        if not any((directory / "_delta_log").glob("*.json")):
            return None
        builder = deltalake.QueryBuilder().register("t", deltalake.DeltaTable(directory))
        return pyarrow.table(builder.execute("SELECT * FROM t ORDER BY 1").read_all()).to_pylist()

    def from_lance():
        found = list((node.data / "buckets").rglob("balances.lance/_versions/*.manifest"))
        return (
            found and lance.dataset(found[0].parents[1]).to_table().sort_by("account").to_pylist()
        )

    wait_for(from_delta, expected)
    wait_for(from_lance, expected)


def test_a_view_can_be_searched(db):
    run(db, "CREATE MATERIALIZED VIEW notes AS SELECT id, account || ' paid' AS body FROM events")
    run(
        db, "CREATE INDEX ON notes USING fts (body); UPDATE events SET account = 'eve' WHERE id = 3"
    )
    found = run(
        db, "REFRESH MATERIALIZED VIEW notes; SELECT * FROM text_search('notes', 'body', 'eve')"
    )
    assert [it[:-1] for it in found] == [(3, "eve paid")]


def test_a_restored_cluster_goes_on_incrementally(node, db, serve):
    place = str(node.directory / "backup")
    run(db, "INSERT INTO events VALUES (4, 'eve', 1)")
    node.cli("backup", "create", place)
    node.cli("backup", "restore", place, "--table", "balances", "--as", "copy")
    run(db, "INSERT INTO copy VALUES ('eve', 0)")
    assert balances(db, "copy") == {"ada": 15, "bob": 7, "eve": 0}

    restored = Server()
    restored.run(restored.binary, "backup", "restore", place, "--data-dir", restored.data)
    with restored, restored.connect() as other:
        run(other, "REFRESH MATERIALIZED VIEW balances")
        assert (status(other, "last_method"), balances(other)["eve"]) == (("incremental",), 1)


def test_a_grant_on_a_view_opens_no_source(serve):
    node = serve("--auth", "--dialect=postgresql")
    node.sql(f"CREATE USER maker WITH PASSWORD '{PASSWORD}' IN ROLE writer")
    node.sql(f"CREATE USER guest WITH PASSWORD '{PASSWORD}'")
    maker, guest = (node.connect(user=it, password=PASSWORD) for it in ("maker", "guest"))
    with maker, guest:
        fill(maker)
        assert run(guest, "SELECT * FROM system.materialized_views") == []
        assert refusal(guest, "SELECT wait_for_view('balances', 1)") == "42501"
        node.sql("GRANT ALL ON balances TO guest")
        assert balances(guest) == {"ada": 15, "bob": 7}
        assert status(guest, "sources, last_rows_read, owner") == (None, None, None)
        assert value(guest, "SELECT definition FROM pg_matviews") is None
        for statement in [
            "SELECT * FROM events",
            "REFRESH MATERIALIZED VIEW balances",
            "ALTER MATERIALIZED VIEW balances SET (refresh = '1 second')",
            "CREATE MATERIALIZED VIEW own AS SELECT * FROM balances",
        ]:
            assert refusal(guest, statement) == "42501", statement
        node.sql("REVOKE writer FROM maker")
        assert status(guest, "is_failing, last_error") == (True, None)
        for source in ["balances", "changes('balances', 0)", "balances WHERE account = 'ada'"]:
            assert refusal(guest, f"SELECT count(*) FROM {source}") == "55000"


def test_large_results_and_changes(serve):
    node = serve("--dialect=postgresql", "--memory=512MiB")
    query = "SELECT id, repeat(md5(id::text), 4) AS hash, n FROM big WHERE id % 10 <> 0"
    with node.connect() as db:
        run(db, "CREATE TABLE big (id int PRIMARY KEY, n int)")
        run(db, "INSERT INTO big SELECT g, 0 FROM generate_series(1, 400000) g")
        run(db, f"CREATE MATERIALIZED VIEW wide AS {query}")
        methods = Counter()
        for condition in ["id % 4001 = 0", "id % 9 = 0", "id % 2 = 1", "id % 4003 = 0"]:
            run(db, f"UPDATE big SET n = n + 1 WHERE {condition}; REFRESH MATERIALIZED VIEW wide")
            summary = "SELECT count(*), sum(id::bigint * n), max(hash) FROM"
            assert run(db, f"{summary} wide") == run(db, f"{summary} ({query}) q")
            methods.update(status(db, "last_method", "wide"))
    assert methods["incremental"] >= 2 and methods["full"] >= 1
