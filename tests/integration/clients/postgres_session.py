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


def load(db, statement, data):
    """Returns the SQLSTATE with which a COPY fails, if it does."""
    try:
        with db.cursor().copy(statement) as copy:
            copy.write(data)
    except psycopg.Error as error:
        return error.sqlstate
    return None


def unload(db, statement):
    with db.cursor().copy(statement) as copy:
        return b"".join(bytes(part) for part in copy)


def copy_forces_nulls_and_quotes_and_matches_a_header(db):
    db.execute("CREATE TABLE forced (a text, b text, c text)")
    into = "COPY forced FROM STDIN (FORMAT csv, HEADER match, FORCE_NULL (a), FORCE_NOT_NULL (b))"
    expect(load(db, into, 'a,b,c\n"",,x\n'), None)
    expect(db.execute("SELECT * FROM forced").fetchall(), [(None, "", "x")])
    expect(load(db, into, "a,c,b\n"), "22P04")
    expect(load(db, "COPY forced FROM STDIN (FORMAT csv, FORCE_NULL (d))", ""), "42703")
    expect(load(db, "COPY forced FROM STDIN (FORMAT csv, FORCE_QUOTE *)", ""), "0A000")
    expect(load(db, "COPY forced FROM STDIN (FORCE_NULL *)", ""), "0A000")
    for options in ["(FORMAT csv, HEADER, FORCE_QUOTE *)", "CSV HEADER FORCE QUOTE a, c"]:
        expect(unload(db, f"COPY forced TO STDOUT {options}"), b'a,b,c\n,"","x"\n')


def binary_copy_loads_arrays(db):
    db.execute("CREATE TABLE lists (ns int[], texts text[], blobs bytea[])")
    rows = [([1, None], ['a"\\,{b}', "NULL", "", None], [b"\x00\xff"]), ([], None, [])]
    with db.cursor().copy("COPY lists FROM STDIN (FORMAT binary)") as copy:
        copy.set_types(["int4[]", "text[]", "bytea[]"])
        for row in rows:
            copy.write_row(row)
    expect(db.execute("SELECT * FROM lists ORDER BY texts IS NULL").fetchall(), rows)


with psycopg.connect(DSN, autocommit=True) as opened:
    a_change_of_application_name_is_reported(opened)
    a_statement_name_cannot_be_used_twice(opened)
    a_held_cursor_takes_parameters_and_spills(opened)
    copy_forces_nulls_and_quotes_and_matches_a_header(opened)
    binary_copy_loads_arrays(opened)
print("all is well")
