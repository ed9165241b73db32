"""Comparisons of times with numbers, index names, and the table names of FOR UPDATE."""

from urllib.request import ProxyHandler, Request, build_opener

import psycopg
import pytest
from support import Server


@pytest.fixture(scope="module")
def node():
    with Server("--dialect", "postgresql") as server:
        yield server


@pytest.fixture
def db(node):
    with node.connect() as connection:
        connection.execute("ALTER SYSTEM SET dialect = 'postgresql'")
        yield connection


@pytest.fixture
def schemas(db):
    for schema in ["live", "trial"]:
        db.execute(f"CREATE SCHEMA {schema}; CREATE TABLE {schema}.t (a int, b int)")
    yield
    db.execute("DROP SCHEMA live CASCADE; DROP SCHEMA trial CASCADE")


def state_of(db, statement, *values):
    """Returns the SQLSTATE of a statement that fails, and otherwise nothing."""
    try:
        db.execute(statement, values or None)
    except psycopg.Error as error:
        return error.sqlstate
    return None


def indexes(db):
    query = "SELECT schemaname || '.' || indexname FROM pg_indexes WHERE tablename = 't' ORDER BY 1"
    return [name for (name,) in db.execute(query)]


@pytest.mark.parametrize("dialect", ["postgresql", "alluvium"])
@pytest.mark.parametrize(
    ("kind", "value"),
    [("date", "2025-01-15"), ("timestamp", "2025-01-15"), ("time", "10:00"), ("interval", "1 day")],
)
def test_a_time_is_not_compared_with_a_number(db, dialect, kind, value):
    db.execute(f"ALTER SYSTEM SET dialect = '{dialect}'")
    db.execute("DROP TABLE IF EXISTS times")
    db.execute(f"CREATE TABLE times (n int PRIMARY KEY, x {kind}, xs {kind}[], ns int[])")
    db.execute(f"INSERT INTO times (n, x) VALUES (1, '{value}')")
    conditions = [
        "x < 20200101",
        "1.5 <> x",
        "n = 1 AND x > n",
        "x NOT IN (1, 2)",
        "x BETWEEN 0 AND 20200101",
        "CASE x WHEN 1 THEN false ELSE true END",
        "x <= CASE WHEN n = 1 THEN 20200101 ELSE x END",
        "x IS DISTINCT FROM 1",
        "x <> ALL (ARRAY[1, 2])",
        "x = ANY (ns)",
        "n < ANY (xs)",
        "xs = ns",
        "(n, x) <> (1, 2)",
        "nullif(x, 1) IS NOT NULL",
        "greatest(x, 1) IS NOT NULL",
        "x < nvl2(n, 20200101, x)",
        "current_date < 20200101::date",
        "x NOT IN (SELECT n FROM times)",
        "x > ALL (SELECT n FROM times)",
        "EXISTS (SELECT FROM times other WHERE other.n = times.x)",
    ]
    statements = [f"DELETE FROM times WHERE {it}" for it in conditions] + [
        "SELECT 1 FROM times a JOIN times b ON a.x = b.n",
        "SELECT 1 FROM times JOIN (SELECT 1 AS x) b USING (x)",
        "SELECT x FROM times INTERSECT SELECT n FROM times",
        "SELECT x FROM times UNION SELECT n FROM times",
        "SELECT n FROM times WHERE n = 1 AND x > 0",
        "UPDATE times SET xs = NULL WHERE n = 1 AND x > 0",
        "CREATE VIEW recent AS SELECT n FROM times WHERE x > 0",
        "CREATE VIEW recent AS SELECT count(*) FROM times WHERE x > 0",
        "ALTER TABLE times ADD CHECK (x > 0)",
    ]
    accepted = [it for it in statements if not (state_of(db, it) or "").startswith("42")]
    assert accepted == []
    assert state_of(db, "DELETE FROM times WHERE x < %s", 20200101) == "42883"
    assert db.execute(f"SELECT n FROM times WHERE x = '{value}'").fetchall() == [(1,)]


@pytest.mark.usefixtures("schemas")
def test_quick_an_index_is_found_as_a_table_is(db):
    db.execute("CREATE INDEX i ON live.t (a)")
    for statement in ["trial.i", "i", "nowhere.i"]:
        db.execute(f"DROP INDEX IF EXISTS {statement}")
        assert state_of(db, f"DROP INDEX {statement}") is not None
    db.execute("CREATE INDEX IF NOT EXISTS i ON trial.t (a)")
    assert indexes(db) == ["live.i", "trial.i"]
    assert state_of(db, "CREATE INDEX i ON trial.t (b)") is not None
    assert state_of(db, "REINDEX INDEX i") == "42P09"
    oids = db.execute("SELECT 'live.i'::regclass::oid, 'trial.i'::regclass::oid").fetchone()
    assert oids[0] != oids[1]
    db.execute("SET search_path = trial, live")
    db.execute("REINDEX INDEX i")
    db.execute("DROP INDEX i")
    assert indexes(db) == ["live.i"]


@pytest.mark.usefixtures("schemas")
def test_a_transaction_drops_only_the_index_that_it_names(db):
    db.execute("CREATE INDEX i ON live.t (a)")
    db.execute("SET search_path = trial, live")
    db.execute("BEGIN; CREATE INDEX i ON trial.t (a); DROP INDEX i; COMMIT")
    assert indexes(db) == ["live.i"]
    db.execute("BEGIN; CREATE INDEX i ON trial.t (a); DROP INDEX live.i; COMMIT")
    assert indexes(db) == ["trial.i"]


@pytest.mark.usefixtures("schemas")
def test_names_stay_unique_in_a_schema(db):
    db.execute("CREATE INDEX ON live.t (a)")
    db.execute("CREATE INDEX ON trial.t (a)")
    assert indexes(db) == ["live.t_a_idx", "trial.t_a_idx"]
    db.execute("DROP TABLE trial.t")
    db.execute("UNDROP TABLE trial.t")
    assert indexes(db) == ["live.t_a_idx", "trial.t_a_idx"]
    db.execute("ALTER TABLE trial.t RENAME TO u")
    assert state_of(db, "ALTER TABLE trial.u SET SCHEMA live") is not None
    db.execute('DROP INDEX "trial.t_a_idx"')
    db.execute("ALTER TABLE trial.u SET SCHEMA live")
    assert indexes(db) == ["live.t_a_idx"]


@pytest.mark.usefixtures("schemas")
def test_released_clients_need_no_schema(node, db):
    for schema in ["live", "trial"]:
        db.execute(f"CREATE INDEX i ON {schema}.t (a)")
    request = Request(f"{node.url}/vectors/lance/index/trial.t?index=i", method="DELETE")
    build_opener(ProxyHandler({})).open(request).close()
    assert indexes(db) == ["live.i"]
    db.execute("REINDEX INDEX i")
    db.execute("ALTER SYSTEM SET dialect = 'alluvium'")
    db.execute("DROP INDEX i")
    db.execute("BEGIN; CREATE INDEX i ON live.t (a); DROP INDEX i; COMMIT")
    assert indexes(db) == []


@pytest.mark.usefixtures("schemas")
def test_if_exists_names_an_index_that_it_leaves_in_another_schema(db):
    notices = []
    db.add_notice_handler(lambda it: notices.append(it.message_primary))
    db.execute("CREATE INDEX i ON live.t (a)")
    db.execute("DROP INDEX IF EXISTS i")
    db.execute("BEGIN; DROP INDEX IF EXISTS i; DROP INDEX IF EXISTS trial.i; COMMIT")
    assert ["live.i" in it for it in notices] == [True, True]
    assert indexes(db) == ["live.i"]


@pytest.mark.parametrize("table", ["jobs", "public.jobs", "jobs j", "JOBS", "alluvium.public.jobs"])
def test_for_update_depends_on_its_rows_only(node, db, table):
    db.execute("DROP TABLE IF EXISTS jobs")
    db.execute("CREATE TABLE jobs (id int PRIMARY KEY, n int); INSERT INTO jobs VALUES (1, 0)")
    with node.connect() as worker:
        worker.execute("BEGIN")
        claimed = worker.execute(f"SELECT * FROM {table} ORDER BY id LIMIT 1 FOR UPDATE")
        assert claimed.fetchall() == [(1, 0)]
        db.execute("INSERT INTO jobs VALUES (2, 0)")
        worker.execute("UPDATE jobs SET n = 1 WHERE id = 1; COMMIT")
    assert db.execute("SELECT sum(n) FROM jobs").fetchone() == (1,)
    shadowed = "WITH jobs AS (SELECT 7 AS x) SELECT x FROM jobs FOR UPDATE"
    assert db.execute(shadowed).fetchall() == [(7,)]
