"""Views, foreign keys and profiles stay bound to the tables, columns and types that they named."""

from http.server import BaseHTTPRequestHandler

import psycopg
import pytest
from psycopg.errors import ObjectNotInPrerequisiteState
from support import Server

PASSWORD = "a-long-password"


@pytest.fixture(scope="module")
def node():
    with Server("--auth", "--dialect=postgresql") as node:
        node.sql(f"CREATE USER clerk WITH PASSWORD '{PASSWORD}'")
        yield node


def admin(node, branch="main"):
    user, password = node.env["ALLUVIUM_TOKEN"].strip().split(".", 1)
    return node.connect(user=user, password=password, options=f"-c alluvium.branch={branch}")


@pytest.fixture
def db(node):
    with admin(node) as db:
        yield db


@pytest.fixture
def clerk(node):
    with node.connect(user="clerk", password=PASSWORD) as clerk:
        yield clerk


def run(client, script):
    """Returns the rows of the last statement."""
    result = [client.execute(statement) for statement in script.split(";")][-1]
    return result.fetchall() if result.description else None


def index(db):
    return int(run(db, "SELECT max(index) FROM system.log")[0][0])


def share(db, name, query):
    run(db, f"CREATE VIEW {name} AS {query}; GRANT SELECT ON {name} TO clerk")


def unreadable(client, sql):
    with pytest.raises(ObjectNotInPrerequisiteState, match="cannot read view") as error:
        client.execute(sql)
    return str(error.value)


def test_quick_a_feed_does_not_begin_before_the_column_of_a_filter(node, db, clerk):
    run(db, "CREATE TABLE memos (id INT PRIMARY KEY, body TEXT); INSERT INTO memos VALUES (1, 'x')")
    before = index(db)
    run(db, "ALTER TABLE memos ADD sealed BOOLEAN DEFAULT true")
    after = index(db)
    run(db, "INSERT INTO memos VALUES (2, 'open', false); ALTER TABLE memos ADD other INT")
    run(db, "ALTER TABLE memos RENAME sealed TO secret")
    share(db, "memos_open", "SELECT body FROM memos WHERE secret IS NOT TRUE")
    share(db, "memos_nested", "SELECT body FROM memos_open")
    for view in ("memos_open", "memos_nested"):
        for start in (0, before):
            assert "secret" not in unreadable(clerk, f"SELECT * FROM changes('{view}', {start})")
        inserted = f"SELECT body FROM changes('{view}', {after}) WHERE _change = 'insert'"
        assert run(clerk, inserted) == [("open",)]
    share(db, "memos_log", "SELECT DISTINCT secret FROM changes('memos', 0) WHERE id = 2")
    assert run(clerk, "SELECT * FROM memos_log") == [(False,)]
    follow = ("log", "follow", "memos_open", "--no-wait", "--from")
    assert "cannot read view" in node.failure(*follow, "0")
    start = index(db)
    run(db, "INSERT INTO memos VALUES (3, 'later', false)")
    assert "later" in node.attempt(*follow, str(start)).stdout


@pytest.mark.parametrize(
    ("name", "old", "new"),
    [("pay_a", "TEXT", "INT USING length(pay)"), ("pay_b", "INT", "BIGINT USING pay / 1000")],
)
def test_a_view_does_not_read_values_from_before_a_conversion(node, db, clerk, name, old, new):
    run(db, f"CREATE TABLE {name} (pay {old}, body TEXT)")
    run(db, f"INSERT INTO {name} VALUES ('4321', 'pear')")
    before = index(db)
    run(db, f"CREATE BRANCH {name}; ALTER TABLE {name} ALTER pay TYPE {new}")
    share(db, f"{name}_simple", f"SELECT pay, body FROM {name}")
    share(db, f"{name}_nested", f"SELECT pay FROM {name}_simple")
    share(db, f"{name}_query", f"SELECT max(pay) AS pay FROM {name}")
    share(db, f"{name}_both", f"SELECT max(pay) AS pay FROM {name}_simple")
    with admin(node, name) as branch:
        for view in (f"{name}_{kind}" for kind in ("simple", "nested", "query", "both")):
            assert run(clerk, f"SELECT pay FROM {view}") == [(4,)]
            unreadable(clerk, f"SELECT pay FROM {view} AS OF {before}")
            unreadable(branch, f"SELECT pay FROM {view}")
            assert "cannot read view" in node.failure(
                "sql", f"SELECT pay FROM {view}", "--as-of", str(before)
            )
    search = f"SELECT pay FROM text_search('{name}_simple', 'body', 'pear')"
    assert node.rows(search) == [(4,)]
    assert "cannot read view" in node.failure("sql", search, "--as-of", str(before))
    run(db, f"DROP BRANCH {name}")


def test_a_widening_is_refused_only_if_a_view_could_show_other_rows(node, db, clerk):
    run(db, "CREATE TABLE bids (id INT, half INT, score REAL, shown INT, summed INT, deep INT)")
    run(db, "INSERT INTO bids VALUES (7, 3, 0.5, 1, 1, 3)")
    share(db, "bids_open", "SELECT shown, summed, deep FROM bids WHERE id > 5 AND score > 0.1")
    share(db, "bids_even", "SELECT shown FROM bids WHERE half / 2 = 1")
    share(db, "bids_deep", "SELECT shown FROM bids_open WHERE deep / 2 = 1")
    share(db, "bids_total", "SELECT sum(summed) FROM bids_open")
    before = index(db)
    run(db, "CREATE BRANCH bids")
    with admin(node, "bids") as branch:
        for column in ("id", "half", "score", "summed", "deep"):
            for client in (db, branch):
                with pytest.raises(psycopg.Error, match=f'type of column "{column}"'):
                    client.execute(f"ALTER TABLE bids ALTER {column} TYPE DOUBLE PRECISION")
    assert "bids_even" in node.failure("dataset", "evolve", "bids", "--widen", "half:int64")
    node.cli("dataset", "evolve", "bids", "--widen", "id:int64", "--widen", "shown:float64")
    for source in ("bids_open", f"bids_open AS OF {before}", "changes('bids_open', 0)"):
        assert run(clerk, f"SELECT shown FROM {source} WHERE shown IS NOT NULL") == [(1,)]
    run(db, "DROP BRANCH bids")


def test_a_widening_on_a_branch_does_not_reach_a_later_view(node, db):
    run(db, "CREATE TABLE lots (id INT PRIMARY KEY, n INT); CREATE BRANCH lots")
    with admin(node, "lots") as branch:
        run(branch, "ALTER TABLE lots ALTER n TYPE DOUBLE PRECISION")
        run(db, "CREATE VIEW lots_small AS SELECT id FROM lots WHERE n / 2 <> 1")
        unreadable(branch, "SELECT * FROM lots_small")
    with pytest.raises(psycopg.Error, match="lots_small"):
        db.execute("MERGE BRANCH lots")
    run(db, "DROP BRANCH lots")


def test_a_view_does_not_read_a_column_that_took_the_name_on_a_branch(node, db):
    run(db, "CREATE TABLE cards (nick TEXT, pin TEXT); CREATE BRANCH cards")
    with admin(node, "cards") as branch:
        run(branch, "ALTER TABLE cards RENAME nick TO x; ALTER TABLE cards RENAME pin TO nick")
        run(db, "CREATE VIEW nicks AS SELECT nick FROM cards")
        unreadable(branch, "SELECT * FROM nicks")
    run(db, "DROP BRANCH cards")


def test_a_view_of_the_first_format_is_protected_without_raising_it(serve):
    node = serve()
    node.sql("CREATE TABLE t (n INT)", "CREATE VIEW v AS SELECT n FROM t WHERE n / 2 <> 1")
    assert "type of column" in node.failure("dataset", "evolve", "t", "--widen", "n:float64")
    assert "type of column" in node.failure("sql", "ALTER TABLE t ALTER n TYPE DOUBLE")


def test_the_time_zone_of_a_reader_selects_no_rows(db, clerk):
    run(db, "CREATE TABLE calls (id INT, at TIMESTAMPTZ, note TEXT)")
    run(db, "INSERT INTO calls VALUES (1, '2024-05-01 02:00Z'), (2, '2024-05-01 22:00Z')")
    run(db, "INSERT INTO calls VALUES (3, '2024-04-30 22:00Z'), (4, '2024-05-02 02:00Z')")
    first = "at::date = DATE '2024-05-01'"
    share(db, "calls_days", "SELECT id, at::date AS day FROM calls WHERE id < 3")
    share(db, "calls_since", "SELECT id, at::date AS day FROM calls WHERE at > '2024-05-01 21:00'")
    share(db, "calls_simple", f"SELECT id FROM calls WHERE {first}")
    share(db, "calls_query", f"SELECT id + 0 AS id FROM calls WHERE {first}")
    share(db, "calls_nested", "SELECT id FROM calls_days WHERE day = DATE '2024-05-01'")
    share(db, "calls_late", "SELECT id + 0 AS id FROM calls WHERE extract(hour FROM at) > 20")
    run(db, "SET TIME ZONE 'Asia/Tokyo'")
    share(db, "calls_tokyo", f"SELECT id FROM calls WHERE {first}")
    run(db, "ALTER TABLE calls RENAME at TO made")
    expected = {"simple": [1, 2], "query": [1, 2], "nested": [1, 2], "late": [2, 3]}
    for client in (db, clerk):
        for zone in ("UTC", "America/Lima", "Asia/Tokyo"):
            run(client, f"SET TIME ZONE '{zone}'")
            for view, ids in (expected | {"tokyo": [1, 3], "since": [2, 4]}).items():
                found = run(client, f"SELECT id FROM calls_{view} ORDER BY id")
                assert [it for (it,) in found] == ids, (view, zone)
    # A local date would tell a restricted reader the hour.
    for view in "calls_days", "calls_since":
        day = f"SELECT day::text FROM {view} WHERE id = 2"
        assert (run(db, day), run(clerk, day)) == ([("2024-05-02",)], [("2024-05-01",)])
    assert "zone" not in run(db, "SELECT pg_get_viewdef('calls_tokyo')")[0][0]


def test_a_temporary_view_reads_with_the_privileges_of_its_session(db, clerk):
    run(db, "CREATE TABLE desk AS SELECT 1 AS n; GRANT ALL ON desk TO clerk")
    run(db, "CREATE TABLE shelf AS SELECT 2 AS n; GRANT SELECT ON shelf TO clerk")
    run(clerk, "CREATE TEMP VIEW mine AS SELECT n FROM shelf")
    run(clerk, "CREATE TEMP VIEW more AS SELECT n + 1 AS n FROM mine")
    assert run(clerk, "SELECT * FROM mine, more") == [(2, 3)]
    assert run(clerk, "SELECT count(*) FROM pg_class WHERE relname = 'mine'") == [(1,)]
    run(db, "REVOKE SELECT ON shelf FROM clerk")
    unreadable(clerk, "SELECT * FROM more")
    run(clerk, "DROP VIEW more; DROP VIEW mine")


def keys(client, table):
    listed = "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'f'"
    found = run(client, f"{listed} AND conrelid = '{table}'::regclass ORDER BY 1")
    return [it.removeprefix("FOREIGN KEY ").replace("public.", "") for (it,) in found]


def swap(one, other):
    pairs = [(one, "aside"), (other, one), ("aside", other)]
    return ";".join(f"ALTER TABLE {old} RENAME TO {new}" for old, new in pairs)


def test_a_foreign_key_returns_only_to_its_own_table(db):
    run(db, "CREATE TABLE towns (id INT PRIMARY KEY); CREATE TABLE ports (id INT PRIMARY KEY)")
    run(db, "CREATE TABLE shops (town INT REFERENCES towns); DROP TABLE shops")
    run(db, f"{swap('towns', 'ports')}; ALTER TABLE ports RENAME id TO code; UNDROP TABLE shops")
    assert keys(db, "shops") == ["(town) REFERENCES ports(code)"]
    run(db, "DROP TABLE shops, ports; UNDROP TABLE shops; ALTER TABLE shops RENAME town TO place")
    run(db, "ALTER TABLE towns RENAME TO ports; ALTER TABLE ports RENAME id TO code")
    assert keys(db, "shops") == []
    run(db, "ALTER TABLE ports RENAME TO towns; UNDROP TABLE ports")
    run(db, "CREATE TABLE shops_copy CLONE shops")
    assert keys(db, "shops") == keys(db, "shops_copy") == ["(place) REFERENCES ports(code)"]


def test_a_merge_gives_foreign_keys_their_own_tables(node, db):
    run(db, "CREATE TABLE east (id INT PRIMARY KEY); CREATE TABLE west (id INT PRIMARY KEY)")
    run(db, "CREATE TABLE north (id INT PRIMARY KEY); CREATE TABLE south (id INT PRIMARY KEY)")
    run(db, "CREATE TABLE trips (a INT REFERENCES east, b INT, c INT REFERENCES west)")
    run(db, "CREATE BRANCH trips")
    with admin(node, "trips") as branch:
        run(branch, f"{swap('east', 'west')}; ALTER TABLE trips DROP CONSTRAINT trips_c_fkey")
        run(branch, "ALTER TABLE trips ADD FOREIGN KEY (b) REFERENCES north")
        run(branch, "CREATE TABLE stops (at INT REFERENCES north)")
    run(db, f"{swap('north', 'south')}; ALTER TABLE south RENAME id TO code; MERGE BRANCH trips")
    assert keys(db, "trips") == ["(a) REFERENCES west(id)", "(b) REFERENCES south(code)"]
    assert keys(db, "stops") == ["(at) REFERENCES south(code)"]

    run(db, "CREATE BRANCH trips")
    with admin(node, "trips") as branch:
        run(branch, "CREATE TABLE piers (at INT REFERENCES north); DROP TABLE west CASCADE")
        run(db, "DROP TABLE north; CREATE TABLE north (id INT PRIMARY KEY)")
        with pytest.raises(psycopg.Error, match="foreign key needs a table"):
            db.execute("MERGE BRANCH trips")
        run(branch, "DROP TABLE piers")
    run(db, "MERGE BRANCH trips")
    assert keys(db, "trips") == ["(b) REFERENCES south(code)"]


class Ollama(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"models": [], "embeddings": []}')

    def do_POST(self):
        self.do_GET()


def test_a_profile_follows_its_tables_and_admits_no_other(serve, mock):
    node = serve("--ollama", mock(Ollama))
    create = "CREATE TABLE {} (id INT, e vector(2))".format

    def admitted(*tables, flags=()):
        ended = [node.attempt("search", it, "--vector", "[1,0]", *flags) for it in tables]
        assert all(it.returncode == 0 or "profile" in it.stderr for it in ended), ended
        return [table for table, it in zip(tables, ended, strict=True) if it.returncode == 0]

    node.sql(create("a"), create("b"))
    node.cli("profile", "put", "p", "--tables", "a,later,v", "--embedding-model", "m")
    node.cli("profile", "activate", "p")
    node.sql("DROP TABLE a", create("a"), create("later"))
    assert admitted("a", "b", "later") == ["later"]
    node.sql("ALTER TABLE a RENAME TO c", "UNDROP TABLE a", *swap("a", "b").split(";"))
    assert admitted("a", "b", "c") == ["b"]

    node.sql("CREATE BRANCH x")
    for statement in swap("b", "c").split(";"):
        node.cli("sql", statement, "--branch", "x")
    assert admitted("b", "c", flags=("--branch", "x")) == ["c"]
    node.sql("MERGE BRANCH x", "CREATE TABLE d CLONE c")
    assert admitted("b", "c", "d") == ["c"]

    view = "CREATE VIEW {} AS SELECT * FROM a".format
    node.sql(view("v"), "ALTER VIEW v RENAME TO w", view("v"))
    assert admitted("v", "w") == ["w"]
    node.sql("DROP VIEW w", view("w"))
    assert admitted("v", "w") == []


@pytest.mark.parametrize(
    ("name", "change"),
    [
        ("shortened", "ALTER TABLE @ ALTER code TYPE VARCHAR(1) USING right(code, 1)"),
        (
            "returned",
            "ALTER TABLE @ ALTER code TYPE INT USING code::int; ALTER TABLE @ ALTER code TYPE TEXT",
        ),
    ],
)
def test_a_view_does_not_read_across_a_conversion_with_equal_ends(db, clerk, name, change):
    run(db, f"CREATE TABLE {name} (id INT PRIMARY KEY, code TEXT)")
    run(db, f"INSERT INTO {name} VALUES (1, '007')")
    before = index(db)
    run(db, change.replace("@", name))
    share(db, f"{name}_shown", f"SELECT id FROM {name} WHERE code <> '7'")
    assert run(clerk, f"SELECT * FROM {name}_shown") == []
    unreadable(clerk, f"SELECT * FROM {name}_shown AS OF {before}")
    unreadable(clerk, f"SELECT * FROM changes('{name}_shown', 0)")


def test_a_view_does_not_read_across_a_merged_conversion(node, db, clerk):
    run(db, "CREATE TABLE wages (id INT PRIMARY KEY, pay INT); INSERT INTO wages VALUES (1, 4321)")
    before = index(db)
    run(db, "CREATE BRANCH rounded")
    with admin(node, "rounded") as branch:
        run(branch, "ALTER TABLE wages ALTER pay TYPE BIGINT USING pay / 1000")
    run(db, "MERGE BRANCH rounded")
    share(db, "bands", "SELECT id, pay FROM wages")
    assert run(clerk, "SELECT * FROM bands") == [(1, 4)]
    unreadable(clerk, f"SELECT * FROM bands AS OF {before}")


def test_a_clone_of_the_past_gets_no_foreign_key_to_another_table(db):
    run(db, "CREATE TABLE pa (id INT PRIMARY KEY); CREATE TABLE pb (id INT PRIMARY KEY)")
    run(db, "CREATE TABLE child (r INT CONSTRAINT parent REFERENCES pa, s INT REFERENCES pa)")
    before = index(db)
    run(db, "ALTER TABLE child DROP CONSTRAINT parent; ALTER TABLE pa RENAME TO pa_renamed")
    run(db, "ALTER TABLE child ADD CONSTRAINT parent FOREIGN KEY (r) REFERENCES pb")
    run(db, f"CREATE TABLE earlier CLONE child AS OF {before}")
    listed = "SELECT pg_get_constraintdef(oid) FROM pg_constraint"
    assert run(db, f"{listed} WHERE conrelid = 'earlier'::regclass") == [
        ("FOREIGN KEY (s) REFERENCES pa_renamed(id)",)
    ]


def test_an_expiry_on_main_is_no_write_that_a_new_constraint_conflicts_with(node, db):
    run(db, "CREATE TABLE ages (n INT); INSERT INTO ages VALUES (1); CREATE BRANCH checked")
    with admin(node, "checked") as branch:
        run(branch, "ALTER TABLE ages ADD CHECK (n > 0)")
    node.cli("expire", "ages")
    run(db, "MERGE BRANCH checked")
    with pytest.raises(psycopg.errors.CheckViolation):
        run(db, "INSERT INTO ages VALUES (0)")
