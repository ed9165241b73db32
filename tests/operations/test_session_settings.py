"""DateStyle, extra_float_digits and the database name of a PostgreSQL session."""

import subprocess

import psycopg
import pytest
from support import Server

APRIL, MARCH = "2024-04-03", "2024-03-04"
DMY = "-c DateStyle=ISO,DMY"


@pytest.fixture(scope="module")
def shared():
    with Server() as server:
        yield server


@pytest.fixture(params=["postgresql", "alluvium"])
def node(shared, request):
    shared.sql(f"ALTER SYSTEM SET dialect = '{request.param}'")
    yield shared
    with shared.connect() as db:
        db.execute("DROP VIEW IF EXISTS v; DROP VIEW IF EXISTS w; DROP TABLE IF EXISTS t")


def texts(db, query, *values):
    """Returns all values of a result as the server sent them."""
    result = db.execute(query, values or None).pgresult
    cells = [(row, it) for row in range(result.ntuples) for it in range(result.nfields)]
    return [(result.get_value(*cell) or b"").decode() for cell in cells]


def state_of(db, statement):
    with pytest.raises(psycopg.Error) as raised:
        db.execute(statement)
    return raised.value.sqlstate


def test_quick_each_session_has_its_date_order(shared):
    query = "SELECT '03/04/2024'::date"
    with shared.connect() as db, shared.connect(options=DMY) as other:
        for _ in range(2):
            assert texts(db, query) + texts(other, query) == [MARCH, APRIL]
        assert other.info.parameter_status("DateStyle") == "ISO, DMY"
        db.execute("SELECT set_config('DateStyle', 'European', false)")
        db.execute("SET DateStyle = ISO")
        assert texts(db, "SHOW DateStyle") == [db.info.parameter_status("DateStyle")]
        assert texts(db, query) == [APRIL]
        db.execute("BEGIN; SET LOCAL DateStyle TO ISO, YMD")
        assert texts(db, "SELECT '03/04/05'::date") == ["2003-04-05"]
        db.execute("COMMIT")
        assert texts(db, query) == [APRIL]
        db.execute("RESET DateStyle")
        assert texts(db, query) == [MARCH]
        for value in ["SQL, DMY", "DMY, MDY", "nonsense"]:
            assert state_of(db, f"SET DateStyle = '{value}'") == "22023"


def test_the_order_of_an_unsupported_startup_style_applies(shared):
    env = shared.env | {"PGDATESTYLE": "SQL, DMY"}
    words = ["psql", shared.postgres_url, "-XAtc", "SELECT '03/04/2024'::date"]
    ended = subprocess.run(words, env=env, capture_output=True, text=True, check=True)
    assert ended.stdout.strip() == APRIL
    assert "is not supported" in ended.stderr


def test_every_write_reads_the_day_first(node):
    with node.connect(options=DMY) as db:
        db.execute("CREATE TABLE t (id int PRIMARY KEY, d date, at timestamp, ds date[])")
        row = "'03/04/2024', '03.04.24 10:00', '{03/04/2024}'"
        db.execute(f"INSERT INTO t VALUES (1, {row})")
        db.execute(f"INSERT INTO t VALUES (2, {row}), (1 + 2, {row})")
        db.execute(f"INSERT INTO t SELECT 4, {row}")
        values = ["03-04-2024", "03-04-24 10:00:00", "{03-04-2024}"]
        db.execute("INSERT INTO t VALUES (5, %s, %s, %s)", values)
        db.execute("INSERT INTO t VALUES (6, %s::date, %s::timestamp, %s::date[])", values)
        with db.transaction(), db.cursor().copy("COPY t FROM STDIN") as copy:
            copy.write_row([7, *values])
        with db.cursor().copy("COPY t FROM STDIN") as copy:
            copy.write_row([8, *values])
        db.execute("INSERT INTO t (id) VALUES (9)")
        db.execute("UPDATE t SET d = %s, at = %s, ds = %s WHERE id = 9", values)
        expected = [APRIL, f"{APRIL} 10:00:00", f"{{{APRIL}}}"]
        assert texts(db, "SELECT d, at, ds FROM t") == expected * 9
        assert state_of(db, "INSERT INTO t (id, d) VALUES (10, '04/13/2024')").startswith("22")
        assert db.execute("DELETE FROM t WHERE d = '03/04/2024'").rowcount == 9


def test_every_expression_reads_the_day_first(node):
    with node.connect(options=DMY) as db:
        db.execute("CREATE TABLE t (d date, at timestamptz, s text)")
        db.execute(f"INSERT INTO t VALUES ('{APRIL}', '{APRIL}', '03/04/2024')")
        for condition in [
            "d = '03/04/2024'",
            "at = '03/04/2024'",
            "d = DATE '03/04/2024'",
            "d = s::date",
            "d = TRY_CAST(s AS date) AND TRY_CAST('04/13/2024' AS date) IS NULL",
            "d IN ('03/04/2024', '13/04/2024')",
            "d BETWEEN '02/04/2024' AND '13/04/2024'",
            "d = ANY ('{03/04/2024}')",
            "d = ANY (ARRAY['03/04/2024']::date[])",
            "d = coalesce(NULL::date, '03/04/2024')",
            "d = CASE WHEN s = '' THEN d ELSE '03/04/2024' END",
            "CASE d WHEN '03/04/2024' THEN true END",
            "d = (SELECT max(x) FROM (SELECT d - 99 AS x FROM t UNION SELECT '03/04/2024') u)",
            "d IN (SELECT * FROM generate_series('03/04/2024'::date, '03/04/2024', '1 day'))",
            "ARRAY[d] @> '{03/04/2024}'",
            "d = s",
            "age(at, '03/04/2024') = INTERVAL '0 days'",
            "s = '03/04/2024'",
        ]:
            assert texts(db, f"SELECT count(*) FROM t WHERE {condition}") == ["1"], condition


@pytest.mark.parametrize(("author", "user", "day"), [(DMY, "", APRIL), ("", DMY, MARCH)])
def test_stored_sql_keeps_the_meaning_that_its_author_gave_it(node, author, user, day):
    with node.connect(options=author) as db:
        db.execute("""CREATE TABLE t (
            id int PRIMARY KEY,
            a date DEFAULT '03/04/2024' CHECK (a = '03/04/2024'),
            b date DEFAULT DATE '03/04/2024' + 0,
            c date GENERATED ALWAYS AS (greatest(a, '03/04/2024')) STORED,
            s text DEFAULT '03/04/2024' CHECK (s = '03/04/2024'))""")
        db.execute("CREATE VIEW v AS SELECT id FROM t WHERE a = '03/04/2024'")
        db.execute("CREATE VIEW w AS SELECT '03/04/2024'::date AS d, '1.2.3' AS version")
    with node.connect(options=user) as db:
        db.execute("INSERT INTO t (id) VALUES (1)")
        db.execute("INSERT INTO t (id, a, b) VALUES (2, DEFAULT, DEFAULT)")
        with db.cursor().copy("COPY t (id) FROM STDIN") as copy:
            copy.write_row([3])
        db.execute("UPDATE t SET a = DEFAULT, b = DEFAULT WHERE id = 1")
        assert texts(db, "SELECT a, b, c, s FROM t") == [day, day, day, "03/04/2024"] * 3
        assert texts(db, "SELECT count(*) FROM v") == ["3"]
        assert texts(db, "SELECT * FROM w") == [day, "1.2.3"]


def test_stored_sql_that_cannot_keep_its_meaning_is_refused(node):
    with node.connect(options=DMY) as db:
        db.execute("CREATE TABLE t (d date, s text DEFAULT '03/04/' || '2024')")
        for statement in [
            "CREATE VIEW v AS SELECT s::date FROM t",
            "CREATE VIEW v AS SELECT d FROM t WHERE d = '03/04/2024' AND s = '03/04/2024'",
            "ALTER TABLE t ADD CHECK (s::date > d)",
            "ALTER TABLE t ALTER d SET DEFAULT '03/04/' || '2024'",
            "ALTER TABLE t ADD u text DEFAULT ('03/04/' || '2024')::date::text",
            "ALTER TABLE t ADD u date[] DEFAULT ARRAY['03/04/' || '2024']",
            "ALTER TABLE t ADD u date GENERATED ALWAYS AS (s) STORED",
            "ALTER TABLE t ALTER s TYPE date USING s::date",
        ]:
            assert state_of(db, statement) == "0A000", statement


@pytest.mark.parametrize(("author", "user", "day"), [(DMY, "", APRIL), ("", DMY, MARCH)])
def test_computed_values_keep_the_order_of_their_author(node, author, user, day):
    pieces = "'03/04/2024'" if author else "'03/04/' || '2024'"
    with node.connect(options=author) as db:
        db.execute("CREATE SEQUENCE IF NOT EXISTS numbers")
        db.execute(f"""CREATE TABLE t (
            id int,
            a date DEFAULT {pieces},
            b date DEFAULT least(current_date, '03/04/2024'),
            c date GENERATED ALWAYS AS ('03/04/2024') STORED,
            d date DEFAULT to_date('03/04/2024', 'DD/MM/YYYY'),
            e timestamptz DEFAULT now(),
            f date[] DEFAULT ARRAY[current_date],
            g text DEFAULT 'no. ' || nextval('numbers'::regclass),
            h serial)""")
    with node.connect(options=user) as db:
        db.execute("INSERT INTO t (id) VALUES (1)")
        db.execute("INSERT INTO t (id, a) VALUES (2, DEFAULT)")
        with db.cursor().copy("COPY t (id) FROM STDIN") as copy:
            copy.write_row([3])
        assert texts(db, "SELECT a, b, c, d FROM t") == [day, day, day, APRIL] * 3


def test_the_error_for_an_invalid_date_quotes_it(node):
    with node.connect(options=DMY) as db, pytest.raises(psycopg.DataError, match="04/13/24"):
        db.execute("SELECT '04/13/24'::date")


def test_extra_float_digits_rounds_the_text_of_floats(node):
    with node.connect() as db:
        db.execute("CREATE TABLE t (x float8, r real)")
        db.execute("INSERT INTO t VALUES (12345.678901234567, 1.2345678)")
        query = "SELECT x, r, x::text, ARRAY[x], 'is ' || x FROM t"
        for digits, double, real in [
            (3, "12345.678901234567", "1.2345678"),
            (0, "12345.6789012346", "1.23457"),
            (-3, "12345.6789012", "1.23"),
            (-12, "1.23e+04", "1"),
            (-15, "1e+04", "1"),
        ]:
            db.execute(f"SET extra_float_digits = {digits}")
            assert texts(db, query) == [double, real, double, f"{{{double}}}", f"is {double}"]
        assert db.execute("SELECT x FROM t", binary=True).fetchone() == (12345.678901234567,)
        db.execute("SET extra_float_digits = 0")
        with db.cursor().copy("COPY t TO STDOUT") as copy:
            assert b"".join(copy) == b"12345.6789012346\t1.23457\n"
        nested = texts(db, "SELECT to_json(x), ROW(x, r)::text FROM t")
        assert nested == ["12345.6789012346", "(12345.6789012346,1.23457)"]
        special = "SELECT 'NaN'::float8, '-inf'::float8, 0::float8, 1e-5::float8"
        assert texts(db, special) == ["NaN", "-Infinity", "0", "1e-05"]
        for digits in [-16, 4]:
            assert state_of(db, f"SET extra_float_digits = {digits}") == "22023"


def test_another_database_gets_a_warning_or_is_refused(shared, serve):
    def connect(server, database):
        url = server.postgres_url.removesuffix("alluvium") + database
        words = ["psql", url, "-XAtc", "SELECT current_database()"]
        return subprocess.run(words, env=server.env, capture_output=True, text=True, check=False)

    assert connect(shared, "alluvium").stderr == ""
    warned = connect(shared, "scratch")
    assert warned.stdout == "scratch\n"
    assert "WARNING" in warned.stderr
    strict = serve("--database", "shop")
    accepted = connect(strict, "shop")
    assert (accepted.stdout, accepted.stderr) == ("shop\n", "")
    for other in ["scratch", "alluvium", "postgres"]:
        assert f'database "{other}" does not exist' in connect(strict, other).stderr


def test_a_change_of_a_table_reads_the_day_first(node):
    with node.connect(options=DMY) as db:
        db.execute("CREATE TABLE t (id int, a text DEFAULT '03/04/2024', b text)")
        db.execute("INSERT INTO t (id, b) VALUES (1, '03/04/2024')")
        db.execute("ALTER TABLE t ALTER a TYPE date USING a::date, ALTER b TYPE date USING b::date")
        db.execute("ALTER TABLE t ADD c date DEFAULT '03/04/2024'")
    with node.connect() as db:
        db.execute(f"INSERT INTO t (id, b) VALUES (2, '{APRIL}')")
        assert texts(db, "SELECT a, b, c FROM t") == [APRIL] * 6
