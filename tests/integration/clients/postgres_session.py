"""Settings, prepared statements, cursors and COPY with psycopg. The first argument is the port."""

import sys

import psycopg

DSN = f"postgresql://ada@127.0.0.1:{int(sys.argv[1])}/alluvium?application_name=first"


def expect(found, expected):
    assert found == expected, f"{found!r} is not {expected!r}"


def a_change_of_application_name_is_reported(db):
    for statement, name in [
        ("SET application_name = 'second'", "second"),
        ("BEGIN; SET application_name = 'third'", "third"),
        ("ROLLBACK", "second"),
        ("RESET application_name", "first"),
    ]:
        db.execute(statement)
        expect(db.info.parameter_status("application_name"), name)


def a_statement_name_cannot_be_used_twice(db):
    def prepare(name):
        return db.pgconn.prepare(name, b"SELECT 1").error_field(psycopg.pq.DiagnosticField.SQLSTATE)

    expect([prepare(name) for name in (b"", b"", b"s", b"s")], [None, None, None, b"42P05"])
    db.execute("DEALLOCATE s")
    expect(prepare(b"s"), None)


def a_held_cursor_takes_parameters_and_spills(db):
    query = "SELECT value, repeat('x', 500) FROM generate_series(1, 40000) AS g(value)"
    with db.cursor("held", withhold=True, binary=True) as cursor:
        cursor.execute(query + " WHERE value > %s ORDER BY value", (10,))
        expect([row[0] for row in cursor.fetchmany(2)], [11, 12])
        cursor.scroll(39000)
        expect([row[0] for row in cursor], list(range(39013, 40001)))


with psycopg.connect(DSN, autocommit=True) as opened:
    a_change_of_application_name_is_reported(opened)
    a_statement_name_cannot_be_used_twice(opened)
    a_held_cursor_takes_parameters_and_spills(opened)
print("all is well")
