"""Parameter and result types with asyncpg and psycopg. The first argument is the server's port."""

import asyncio
import datetime as dt
import sys
import uuid
from decimal import Decimal

import asyncpg
import psycopg

PORT = int(sys.argv[1])
DSN = f"postgresql://ada@127.0.0.1:{PORT}/alluvium"
DAY = dt.date(2024, 2, 3)
NOON = dt.datetime(2024, 2, 3, 12, 0, 0, 5)
WIDE = (
    Decimal("9" * 38),
    Decimal("-0." + "0" * 37 + "1"),
    Decimal("12345678901234567890.123456789012345678"),
)
SAMPLES = {
    "bool": True,
    "int2": -7,
    "int4": 2**31 - 1,
    "int8": -(2**63),
    "float4": 1.5,
    "float8": 0.1,
    "numeric": Decimal("19.99"),
    "text": 'a "b", {c}\\',
    "bytea": b"\x00\xff",
    "date": DAY,
    "time": dt.time(1, 2, 3, 400),
    "timestamp": NOON,
    "timestamptz": NOON.replace(tzinfo=dt.UTC),
    "interval": dt.timedelta(days=-2, microseconds=5),
}


def expect(found, expected):
    assert found == expected, f"{found!r} is not {expected!r}"


def create_tables(connection):
    connection.execute(
        "CREATE TABLE items (id bigint PRIMARY KEY, qty int, price decimal(12,2), name text,"
        " day date, at timestamp, tags int[])"
    )
    insert = "INSERT INTO items VALUES (%s, %s, %s, %s, %s, %s, %s)"
    connection.execute(insert, (1, 3, Decimal("8.80"), "a", DAY, NOON, [1, None]))
    connection.execute(insert, (2, 4, Decimal("0.10"), "b", None, None, []))
    connection.execute("INSERT INTO items (id) VALUES (3)")
    connection.execute("CREATE TABLE wide (a decimal(38,0), b decimal(38,38), c decimal(38,18))")
    connection.execute("INSERT INTO wide VALUES (%s, %s, %s)", WIDE)


def every_decimal_can_be_read(connection):
    for binary in (False, True):
        cursor = connection.cursor(binary=binary)
        expect(cursor.execute("SELECT * FROM wide").fetchone(), WIDE)
        expect(
            cursor.execute("SELECT ARRAY[a], ARRAY[b], ARRAY[c] FROM wide").fetchone(),
            tuple([n] for n in WIDE),
        )
        long = "1234567890" * 5 + "." + "0123456789" * 2
        expect(
            cursor.execute(f"SELECT CAST('{long}' AS decimal(70,20))").fetchone(), (Decimal(long),)
        )
        with cursor.copy(f"COPY wide TO STDOUT (FORMAT {'binary' if binary else 'text'})") as copy:
            copy.set_types(["numeric"] * 3)
            expect(list(copy.rows()), [WIDE])


def results_are_not_rounded_to_their_description(connection):
    cases = [
        ("qty * ?", Decimal("19.99"), Decimal("59.97")),
        ("qty + ?", Decimal("0.5"), Decimal("3.5")),
        ("price * ?", Decimal("0.001"), Decimal("0.0088")),
        ("price + ?", Decimal("1.5E-7"), Decimal("8.80000015")),
        ("qty * ?", Decimal("1E+2"), Decimal(300)),
        ("qty / ?", Decimal(2), Decimal("1.5")),
        ("coalesce(?, qty)", Decimal("2.5"), Decimal("2.5")),
        ("CASE WHEN qty < 0 THEN qty ELSE ? END", Decimal("2.5"), Decimal("2.5")),
        ("?", Decimal("7" * 50), Decimal("7" * 50)),
        ("?", Decimal("-Infinity"), Decimal("-Infinity")),
        ("?", [Decimal("1.5"), Decimal("0.125")], [Decimal("1.5"), Decimal("0.125")]),
        ("?::numeric", Decimal("1E+30"), Decimal("1E+30")),
        (
            "?::numeric[]",
            [Decimal("1E-15"), None, Decimal(7)],
            [Decimal("1E-15"), None, Decimal(7)],
        ),
        ("?", dt.timedelta(microseconds=-1), dt.timedelta(microseconds=-1)),
        ("qty * ?", 0.5, 1.5),
        ("day + ?", dt.timedelta(hours=36), dt.datetime(2024, 2, 4, 12)),
        ("day + ?", dt.timedelta(days=1), dt.datetime(2024, 2, 4)),
        ("at - ?", dt.datetime(2024, 2, 1), dt.timedelta(days=2, hours=12, microseconds=5)),
        ("?", dt.datetime(9999, 12, 31), dt.datetime(9999, 12, 31)),
        ("?::int + qty", "4", 7),
        ("?::timestamp", "2024-02-03", dt.datetime(2024, 2, 3)),
    ]
    for expression, value, expected in cases:
        for placeholder, binary in (("%t", False), ("%b", True)):
            query = f"SELECT {expression.replace('?', placeholder)} FROM items WHERE id = 1"
            found = connection.cursor(binary=binary).execute(query, (value,)).fetchone()
            expect((query, value, found), (query, value, (expected,)))
    span = connection.execute("SELECT at - TIMESTAMP '2024-02-01 00:00:00' FROM items WHERE id = 1")
    expect(span.pgresult.get_value(0, 0), b"2 days 12:00:00.000005")
    # A NULL that is declared as float8 (OID 701) still makes the division a float's.
    halved = connection.pgconn.exec_params(b"SELECT coalesce($1, 1) / 2", [None], [701])
    expect(halved.get_value(0, 0), b"0.5")


def a_nul_cannot_forge_the_fields_of_an_error(connection):
    for query in (b"SELECT CAST($1 AS int)", b"SELECT CAST($1 AS date)"):
        result = connection.pgconn.exec_params(query, [b"x\0C40001\0Hretry"], [25], [1])
        state = result.error_field(psycopg.pq.DiagnosticField.SQLSTATE)
        expect(state[:2], b"22")
        assert b"retry" not in (result.error_field(psycopg.pq.DiagnosticField.MESSAGE_HINT) or b"")


def an_array_parameter_matches_the_values_in_it(connection):
    for name, value in (SAMPLES | {"uuid": uuid.UUID(int=0xAB)}).items():
        connection.execute(f"CREATE TABLE of_{name} AS SELECT %s::{name} AS v", [value])
        for mark in ("%t", "%b"):
            query = (
                f"SELECT v = ANY({mark}), v <> ALL({mark}) FROM of_{name}"
                f" WHERE (v >= ALL({mark})) IS NOT DISTINCT FROM %s"
            )
            for values, is_greatest in [([value], True), ([value, None], None)]:
                found = connection.execute(query, [values] * 3 + [is_greatest]).fetchall()
                expect((name, mark, found), (name, mark, [(True, False)]))


def copy_reads_the_arrays_that_it_writes(connection):
    connection.execute("CREATE TABLE lists (tags text[], raw bytea[], grid int[][])")
    row = (['a "b", {c}\\', None, "NULL", "", "\xa0\t"], [b"\x00\xff"], [[1, 2], [3, None]])
    connection.execute("INSERT INTO lists VALUES (%t, %t, %b)", row)
    cursor = connection.cursor()
    for form in ("text", "csv"):
        with cursor.copy(f"COPY lists TO STDOUT (FORMAT {form})") as copy:
            written = b"".join(copy)
        with cursor.copy(f"COPY lists FROM STDIN (FORMAT {form})") as copy:
            copy.write(written)
    expect(connection.execute("SELECT * FROM lists").fetchall(), [row] * 4)


def a_newer_protocol_version_is_negotiated_down():
    assert psycopg.pq.version() >= 180000, "older versions of libpq know only protocol 3.0"
    with psycopg.connect(DSN, max_protocol_version="latest") as connection:
        expect(connection.execute("SELECT 1").fetchone(), (1,))


async def a_cast_gives_a_parameter_its_type(connection):
    # asyncpg looks up all array types of a statement in one catalog query.
    await connection.prepare("SELECT " + ", ".join(f"NULL::{name}[]" for name in SAMPLES))
    for name, value in SAMPLES.items():
        for suffix, argument in (("", value), ("[]", [value, None]), ("[]", []), ("[]", None)):
            statement = await connection.prepare(f"SELECT $1::{name}{suffix}")
            expect(statement.get_parameters()[0].name, name + suffix)
            expect((name, await statement.fetchval(argument)), (name, argument))


async def the_context_gives_a_parameter_its_type(connection):
    for clause, arguments, ids in [
        ("ORDER BY id LIMIT $1", (2,), [1, 2]),
        ("WHERE name <> $1 ORDER BY id LIMIT $2 OFFSET $3", ("x", 5, 1), [2]),
        ("ORDER BY id FETCH FIRST $1 ROWS ONLY", (1,), [1]),
        ("ORDER BY id LIMIT $1", (None,), [1, 2, 3]),
        ("WHERE id = ANY($1) ORDER BY id", ([3, 1, None],), [1, 3]),
        ("WHERE id = ANY($1) ORDER BY id", (list(range(2, 2000)),), [2, 3]),
        ("WHERE id = ANY($1::int8[])", ([2],), [2]),
        ("WHERE id = ANY($1)", ([],), []),
        ("WHERE id = ANY($1)", (None,), []),
        ("WHERE id <> ALL($1)", ([1, 2],), [3]),
        ("WHERE id <> ALL($1)", ([1, None],), []),
        ("WHERE id <> ALL($1) ORDER BY id", ([],), [1, 2, 3]),
        ("WHERE id > ANY($1)", ([2, 7],), [3]),
        ("WHERE name = ANY($1)", (["b", "z"],), [2]),
        ("WHERE price = ANY($1)", ([Decimal("8.8"), Decimal("0.101")],), [1]),
        ("WHERE day = ANY($1)", ([DAY],), [1]),
        ("WHERE at = ANY($1)", ([NOON],), [1]),
        ("WHERE $1::int IS NULL OR qty = $1", (4,), [2]),
        ("WHERE coalesce(qty, $1) = 9", (9,), [3]),
        ("WHERE $1 BETWEEN id AND qty", (4,), [2]),
        ("WHERE id IN (SELECT unnest($1::int8[])) AND $2", ([2], True), [2]),
        ("WHERE id IN (SELECT id FROM items ORDER BY id LIMIT $1)", (1,), [1]),
    ]:
        rows = await connection.fetch(f"SELECT id FROM items {clause}", *arguments)
        expect((clause, [row["id"] for row in rows]), (clause, ids))
    insert = "INSERT INTO items (id, price, tags) VALUES ($1, $2, $3)"
    await connection.executemany(insert, [(10, Decimal("1.25"), [7]), (11, None, None)])
    expect(
        await connection.execute("UPDATE items SET qty = $1::int2 WHERE id = ANY($2)", 5, [10, 11]),
        "UPDATE 2",
    )
    deleted = await connection.fetch(
        "DELETE FROM items WHERE id = ANY($1) RETURNING id, qty, tags", [10, 11]
    )
    expect(sorted(map(tuple, deleted)), [(10, 5, [7]), (11, 5, None)])


async def arrays_can_be_read(connection):
    expect(
        [row["tags"] for row in await connection.fetch("SELECT tags FROM items ORDER BY id")],
        [[1, None], [], None],
    )
    query = "SELECT array_agg(id ORDER BY id), array_agg(price ORDER BY id) FROM items"
    expect(
        tuple(await connection.fetchrow(query)),
        ([1, 2, 3], [Decimal("8.80"), Decimal("0.10"), None]),
    )
    expect(await connection.fetchval("SELECT ARRAY[ARRAY[1, 2], ARRAY[3, 4]]"), [[1, 2], [3, 4]])
    expect(tuple(await connection.fetchrow("SELECT * FROM wide")), WIDE)


def the_catalog_has_the_database_and_the_declared_types():
    with psycopg.connect(DSN, dbname="shop", application_name="pg_dump", autocommit=True) as shop:
        shop.execute("ALTER SYSTEM SET dialect = 'postgresql'")
        shop.execute("CREATE TABLE sized (a VARCHAR(30) DEFAULT 'x', b VARCHAR, c CHAR(3))")
        shop.execute("CREATE VIEW filtered AS SELECT a FROM sized WHERE b = 'y'")
        query = """SELECT table_catalog, udt_name, character_maximum_length, column_default,
                format_type(atttypid, atttypmod)
            FROM information_schema.columns
            JOIN information_schema.tables USING (table_catalog, table_name)
            JOIN pg_database ON datname = table_catalog AND datname = current_database()
            JOIN pg_attribute ON attrelid = 'sized'::regclass AND attname = column_name
            WHERE table_name = 'sized' ORDER BY attnum"""
        columns = [
            ("shop", "varchar", 30, "'x'", "character varying(30)"),
            ("shop", "varchar", None, None, "character varying"),
            ("shop", "bpchar", 3, None, "character(3)"),
        ]
        expect(shop.execute(query).fetchall(), columns)
        query = "SELECT definition FROM pg_views WHERE viewname = 'filtered'"
        expect(shop.execute(query).fetchall(), [("SELECT a FROM sized WHERE b = 'y'",)])


async def with_asyncpg():
    connection = await asyncpg.connect(DSN)
    await a_cast_gives_a_parameter_its_type(connection)
    await the_context_gives_a_parameter_its_type(connection)
    await arrays_can_be_read(connection)
    await connection.close()


with psycopg.connect(DSN, autocommit=True) as opened:
    create_tables(opened)
    every_decimal_can_be_read(opened)
    results_are_not_rounded_to_their_description(opened)
    a_nul_cannot_forge_the_fields_of_an_error(opened)
    an_array_parameter_matches_the_values_in_it(opened)
    copy_reads_the_arrays_that_it_writes(opened)
a_newer_protocol_version_is_negotiated_down()
asyncio.run(with_asyncpg())
the_catalog_has_the_database_and_the_declared_types()
print("all is well")
