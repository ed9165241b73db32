"""psycopg 3, SQLAlchemy 2 and pandas, as they are, against the server whose port is the first argument."""

import datetime
import decimal
import sys

import pandas
import psycopg
import sqlalchemy as sa
from sqlalchemy.orm import DeclarativeBase, Session

PORT = sys.argv[1]
PLACE = f"host=127.0.0.1 port={PORT} user=ada dbname=alluvium"


def expect(found, expected):
    assert found == expected, f"{found!r} is not {expected!r}"


def state_of(call):
    """Returns the SQLSTATE that a call ends with."""
    try:
        call()
    except psycopg.Error as error:
        return error.sqlstate
    return None


def values_keep_their_types(connection):
    connection.execute(
        "CREATE TABLE kinds (id bigint PRIMARY KEY, name text, price decimal(10,2), at timestamp,"
        " day date, ratio double precision, ok boolean, raw bytea)"
    )
    row = (
        1,
        "O'Neil; DROP TABLE kinds",
        decimal.Decimal("12.34"),
        datetime.datetime(2024, 1, 2, 3, 4, 5),
        datetime.date(2024, 2, 3),
        1.5,
        True,
        b"\x00\xff",
    )
    connection.execute("INSERT INTO kinds VALUES (%s, %s, %s, %s, %s, %s, %s, %s)", row)
    connection.execute("INSERT INTO kinds (id) VALUES (%s)", (2,))
    connection.commit()
    for binary in (False, True):
        cursor = connection.cursor(binary=binary)
        expect(cursor.execute("SELECT * FROM kinds WHERE id = 1").fetchone(), row)
        expect(cursor.execute("SELECT * FROM kinds WHERE id = 2").fetchone(), (2,) + (None,) * 7)
    columns = ["name", "price", "at", "day", "ratio", "ok"]
    for column, value in zip(columns, row[1:7]):
        found = connection.execute(f"SELECT id FROM kinds WHERE {column} = %s", (value,)).fetchall()
        expect((column, found), (column, [(1,)]))
    found = connection.execute("SELECT id FROM kinds WHERE id = ANY(%s) ORDER BY id", ([2, 1, 9],))
    expect(found.fetchall(), [(1,), (2,)])
    names = ["", "NULL", 'a "b", {c}\\']
    connection.cursor().executemany("INSERT INTO kinds (id, name) VALUES (%s, %s)", enumerate(names, 3))
    typed = connection.execute("SELECT count(*) FROM kinds WHERE name = ANY(%s::text[])", (names,))
    expect(typed.fetchone(), (3,))
    for column, values, count in [
        ("name", names, 3),
        ("name", [""], 1),
        ("name", ["x"], 0),
        ("name", [], 0),
        ("id", [], 0),
        ("price", [decimal.Decimal("12.340"), decimal.Decimal(7)], 1),
        ("day", [datetime.date(2024, 2, 3)], 1),
        ("at", [datetime.datetime(2024, 1, 2, 3, 4, 5)], 1),
    ]:
        found = connection.execute(f"SELECT count(*) FROM kinds WHERE {column} = ANY(%s)", (values,))
        expect((column, values, found.fetchone()), (column, values, (count,)))
    at_night = connection.execute("SELECT id FROM kinds WHERE at > %s", ("2024-01-02",))
    expect(at_night.fetchall(), [(1,)])
    # A value that is a column of its own, whose type nothing else tells.
    for value in (1, "x", None, 1.5, True, b"x", [1, 2], datetime.date(2024, 2, 3)):
        for binary in (False, True):
            cursor = connection.cursor(binary=binary)
            alone = cursor.execute("SELECT %s AS value, id FROM kinds WHERE id = 1", (value,))
            expect(alone.fetchone(), (value, 1))
    chosen = connection.execute("SELECT CASE WHEN id = %s THEN %s ELSE %s END FROM kinds WHERE id = 1", (1, "a", "b"))
    expect(chosen.fetchone(), ("a",))
    cast = connection.execute("SELECT id, id::text, id::int FROM kinds WHERE id = 1")
    expect(([column.name for column in cast.description], cast.fetchone()), (["id"] * 3, (1, "1", 1)))
    span = datetime.timedelta(days=1, microseconds=5)
    earlier = connection.execute("SELECT id FROM kinds WHERE at - %s < '2024-01-02'", (span,))
    expect(earlier.fetchall(), [(1,)])
    expect(connection.execute("SELECT %s AS span", (span,)).fetchone(), (span,))
    zone = connection.execute("SELECT set_config('TimeZone', %s, false)", ("UTC",))
    expect(zone.fetchone(), ("UTC",))
    gone = connection.execute("DELETE FROM kinds WHERE name = ANY(%s)", (["O'Neil", "NULL"],))
    expect(gone.rowcount, 1)
    connection.rollback()


def transactions_are_all_or_nothing(connection):
    def names():
        return connection.execute("SELECT id, name FROM people ORDER BY id").fetchall()

    connection.execute("CREATE TABLE people (id bigint PRIMARY KEY, name text)")
    cursor = connection.cursor()
    cursor.executemany("INSERT INTO people VALUES (%s, %s)", [(1, "a"), (2, "b"), (3, "c")])
    connection.commit()
    expect(connection.execute("UPDATE people SET name = 'z' WHERE id = 1").rowcount, 1)
    expect(connection.execute("DELETE FROM people WHERE id IN (2, 3)").rowcount, 2)
    expect(names(), [(1, "z")])
    connection.rollback()
    expect(names(), [(1, "a"), (2, "b"), (3, "c")])
    with connection.transaction():
        connection.execute("INSERT INTO people VALUES (4, 'd')")
        try:
            with connection.transaction():
                connection.execute("INSERT INTO people VALUES (5, 'e')")
                connection.execute("SELECT nothing FROM people")
        except psycopg.errors.UndefinedColumn:
            pass
        expect(names()[-1], (4, "d"))
    connection.commit()
    expect(names()[-1], (4, "d"))
    expect(state_of(lambda: connection.execute("SELECT * FROM nowhere")), "42P01")
    expect(state_of(lambda: connection.execute("SELECT 1")), "25P02")
    connection.rollback()
    with psycopg.connect(PLACE) as other:
        connection.execute("UPDATE people SET name = 'mine' WHERE id = 1")
        other.execute("UPDATE people SET name = 'theirs' WHERE id = 4")
        other.commit()
        connection.commit()
        connection.execute("UPDATE people SET name = 'mine' WHERE id = 2")
        other.execute("UPDATE people SET name = 'theirs' WHERE id = 2")
        other.commit()
        expect(state_of(connection.commit), "40001")
    connection.rollback()
    expect(names(), [(1, "mine"), (2, "theirs"), (3, "c"), (4, "theirs")])
    connection.commit()


def rows_are_copied(connection):
    rows = [(100, None), (101, ""), (102, "tab\tline\n\\N")]
    cursor = connection.cursor()
    with cursor.copy("COPY people (id, name) FROM STDIN") as copy:
        for row in rows:
            copy.write_row(row)
    connection.commit()
    question = "SELECT id, name FROM people WHERE id >= 100 ORDER BY id"
    expect(cursor.execute(question).fetchall(), rows)
    with cursor.copy(f"COPY ({question}) TO STDOUT") as copy:
        copy.set_types(["int8", "text"])
        expect(list(copy.rows()), rows)
    def bad():
        with cursor.copy("COPY people (id, name) FROM STDIN (FORMAT csv)") as copy:
            copy.write("200,a\nno number,b\n")
    expect(state_of(bad), "22023")
    connection.rollback()

    def given_up():
        with cursor.copy("COPY people (id, name) FROM STDIN (FORMAT csv)") as copy:
            copy.write("200,a\n")
            raise psycopg.DataError("the client's own")

    expect(state_of(given_up), None)
    connection.rollback()
    expect(cursor.execute("SELECT count(*) FROM people WHERE id = 200").fetchone(), (0,))
    with connection.cursor(name="slow") as cursor:
        cursor.itersize = 2
        cursor.execute("SELECT id FROM people ORDER BY id")
        expect([row[0] for row in cursor][:3], [1, 2, 3])
    connection.commit()


def rows_are_copied_as_bytes(connection):
    types = ["int8", "text", "numeric", "timestamp", "date", "float8", "bool", "bytea"]
    moment = datetime.datetime(2024, 1, 2, 3, 4, 5, 6)
    price, day = decimal.Decimal("-12345678.90"), datetime.date(1969, 12, 31)
    rows = [
        (10, "tab\tline\n\\N é", price, moment, day, float("inf"), True, b"\x00\xff"),
        (11, "", None, None, None, None, False, b""),
        (12,) + (None,) * 7,
    ]
    cursor = connection.cursor()
    question = "SELECT * FROM kinds WHERE id >= 10 ORDER BY id"
    for form in ("(FORMAT binary)", "WITH BINARY"):
        with cursor.copy(f"COPY kinds FROM STDIN {form}") as copy:
            copy.set_types(types)
            for row in rows:
                copy.write_row(row)
        expect(cursor.execute(question).fetchall(), rows)
        with cursor.copy(f"COPY ({question}) TO STDOUT {form}") as copy:
            copy.set_types(types)
            expect(list(copy.rows()), rows)
        connection.rollback()
    begin, end = b"PGCOPY\n\xff\r\n\x00" + bytes(8), b"\xff\xff"
    whole = begin + bytes.fromhex("0002 00000008 000000000000000a 00000002 6162") + end
    with cursor.copy("COPY (SELECT CAST(10 AS bigint), 'ab') TO STDOUT (FORMAT binary)") as copy:
        expect(b"".join(copy), whole)
    with cursor.copy("COPY (SELECT id FROM kinds WHERE id = 99) TO STDOUT (FORMAT binary)") as copy:
        expect(b"".join(copy), begin + end)
    connection.rollback()

    with psycopg.connect(PLACE, autocommit=True) as alone:

        def send(data, size):
            with alone.cursor().copy("COPY kinds (id, name) FROM STDIN (FORMAT binary)") as copy:
                for start in range(0, len(data), size):
                    copy.write(data[start : start + size])

        # Without any data psycopg sends a stream without rows.
        # The trailer is optional, so a stream may also end after its header or its row.
        for length in sorted(set(range(1, len(whole))) - {len(begin), len(whole) - len(end)}):
            expect((length, state_of(lambda: send(whole[:length], 64))), (length, "22P04"))
        expect(state_of(lambda: send(whole + b"x", 64)), "22P04")
        count = "SELECT count(*) FROM kinds WHERE id = 10"
        expect(alone.execute(count).fetchone(), (0,))
        send(whole, 1)
        expect(alone.execute(count).fetchone(), (1,))
        alone.execute("DELETE FROM kinds WHERE id = 10")


def what_is_sent_together_is_one_transaction():
    with psycopg.connect(PLACE, autocommit=True) as connection:
        connection.execute("CREATE TABLE heap (n int)")

        def send(values):
            with connection.pipeline():
                for value in values:
                    connection.execute("INSERT INTO heap VALUES (%s)", (value,))

        expect(state_of(lambda: send([1, 2, "no number"])), "22P02")
        expect(connection.execute("SELECT count(*) FROM heap").fetchone(), (0,))
        send([1, 2, 3])
        expect(connection.execute("SELECT count(*) FROM heap").fetchone(), (3,))
        entries = connection.execute("SELECT index FROM system.log ORDER BY index DESC LIMIT 1")
        last = entries.fetchone()[0] - 1
        earlier = connection.execute(f"SELECT count(*) FROM heap AS OF {last}").fetchone()
        expect(earlier, (0,))
        # What no transaction can hold takes effect by itself, whatever is sent behind it.
        with connection.pipeline():
            connection.execute("ALTER TABLE heap ADD COLUMN m int")
            connection.execute("CREATE VIEW heaped AS SELECT m FROM heap")
            connection.execute("SELECT 1")
        expect(connection.execute("SELECT count(*), count(m) FROM heaped").fetchone(), (3, 0))
        connection.execute("DROP VIEW heaped")
        connection.execute("DROP TABLE heap")


def changes_answer_with_their_rows():
    with psycopg.connect(PLACE, autocommit=True) as connection:
        insert = "INSERT INTO people (id, name) VALUES (%s, %s), (%s, %s) RETURNING id, upper(name) AS loud"
        for place, (binary, prepare) in enumerate([(False, False), (True, False), (True, True)]):
            cursor = connection.cursor(binary=binary)
            first = 300 + 10 * place
            cursor.execute(insert, (first, "x", first + 1, None), prepare=prepare)
            expect([column.name for column in cursor.description], ["id", "loud"])
            expect(cursor.fetchall(), [(first, "X"), (first + 1, None)])
            expect(cursor.statusmessage, "INSERT 0 2")
        update = "UPDATE people SET name = %s WHERE id = %s RETURNING *"
        cursor = connection.execute(update, ("y", 300))
        expect((cursor.fetchall(), cursor.statusmessage), ([(300, "y")], "UPDATE 1"))
        cursor = connection.execute(update, ("y", 399))
        expect((cursor.fetchall(), cursor.statusmessage), ([], "UPDATE 0"))
        cursor = connection.execute("DELETE FROM people WHERE id >= %s RETURNING id", (300,))
        expect(sorted(cursor.fetchall()), [(n,) for n in (300, 301, 310, 311, 320, 321)])
        expect(cursor.statusmessage, "DELETE 6")
        upsert = (
            "INSERT INTO people (id, name) VALUES (%s, %s)"
            " ON CONFLICT (id) DO UPDATE SET name = EXCLUDED.name RETURNING name"
        )
        expect(connection.execute(upsert, (1, "b")).fetchall(), [("b",)])
        expect(connection.execute(upsert, (1, "a")).fetchall(), [("a",)])
        cursor = connection.cursor(binary=True)
        cursor.execute("INSERT INTO people VALUES (%s, DEFAULT) RETURNING name", (330,))
        expect(cursor.fetchall(), [(None,)])
        connection.execute("DELETE FROM people WHERE id = 330")
        expect(state_of(lambda: cursor.execute("INSERT INTO people DEFAULT VALUES")), "23502")


def a_prepared_statement_answers_as_it_was_described():
    with psycopg.connect(PLACE, autocommit=True) as connection:
        connection.execute("CREATE TABLE shape (a int)")
        connection.execute("INSERT INTO shape VALUES (1)")
        question = "SELECT * FROM shape"
        expect(connection.execute(question, prepare=True).fetchall(), [(1,)])
        # psycopg forgets what it prepared when it drops something itself.
        with psycopg.connect(PLACE, autocommit=True) as other:
            other.execute("DROP TABLE shape")
            other.execute("CREATE TABLE shape (b text)")
        expect(state_of(lambda: connection.execute(question, prepare=True)), "0A000")
        connection.execute("DROP TABLE shape")


def a_view_hides_what_it_hides_now_however_it_is_asked():
    with psycopg.connect(PLACE, autocommit=True) as connection:
        connection.execute("CREATE TABLE staff (id int PRIMARY KEY, name text)")
        connection.execute("INSERT INTO staff VALUES (1, 'Annabelle'), (2, 'Bo')")
        view = "VIEW directory AS SELECT id, name FROM staff WHERE id < 2"
        connection.execute(f"CREATE {view}")
        question = "SELECT name FROM directory"
        expect(connection.execute(question, prepare=True).fetchall(), [("Annabelle",)])
        # Another session hides more; what was prepared before does not show it.
        with psycopg.connect(PLACE, autocommit=True) as other:
            other.execute(f"CREATE OR REPLACE {view} WITH REDACTION (name MASK(1, 2))")
        for binary in (False, True):
            cursor = connection.cursor(binary=binary)
            expect(cursor.execute(question, prepare=True).fetchall(), [("A***le",)])
        for source in ("directory", "(SELECT id, name FROM directory)"):
            for form in ("text", "csv", "binary"):
                with connection.cursor().copy(f"COPY {source} TO STDOUT (FORMAT {form})") as copy:
                    told = b"".join(copy)
                found = [text in told for text in (b"A***le", b"Anna", b"Bo")]
                expect((source, form, found), (source, form, [True, False, False]))

        def write():
            with connection.cursor().copy("COPY directory (id, name) FROM STDIN") as copy:
                copy.write_row((3, "Cy"))

        expect(state_of(write) is None, False)
        expect(connection.execute("SELECT count(*) FROM staff").fetchone(), (2,))
        connection.execute("DROP VIEW directory")
        connection.execute("DROP TABLE staff")


class Base(DeclarativeBase):
    pass


class User(Base):
    __tablename__ = "users"
    id = sa.Column(sa.BigInteger, primary_key=True, autoincrement=False)
    name = sa.Column(sa.String)
    score = sa.Column(sa.Float)


def objects_are_mapped(engine):
    Base.metadata.create_all(engine)
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        session.add_all([User(id=1, name="a", score=1.5), User(id=2, name="b")])
        session.commit()
        session.get(User, 1).name = "changed"
        session.delete(session.get(User, 2))
        session.commit()
        found = [(user.id, user.name, user.score) for user in session.scalars(sa.select(User))]
        expect(found, [(1, "changed", 1.5)])
    with Session(engine) as session:
        several = [{"id": 7, "name": "g"}, {"id": 8, "name": "h"}]
        made = session.scalars(sa.insert(User).returning(User), several)
        expect(sorted((user.id, user.name, user.score) for user in made), [(7, "g", None), (8, "h", None)])
        changed = sa.update(User).where(User.id == 7).values(name="G").returning(User.name)
        expect(session.scalars(changed).all(), ["G"])
        gone = session.scalars(sa.delete(User).where(User.id >= 7).returning(User.id))
        expect(sorted(gone), [7, 8])
        session.commit()
    table = sa.Table("users", sa.MetaData(), autoload_with=engine)
    found = [(column.name, str(column.type), column.primary_key) for column in table.columns]
    doubles = "DOUBLE PRECISION"
    expect(found, [("id", "BIGINT", True), ("name", "TEXT", False), ("score", doubles, False)])
    with engine.begin() as connection:
        Base.metadata.drop_all(connection)
        expect(sa.inspect(connection).has_table("users"), False)
        Base.metadata.create_all(connection)
        expect(sa.inspect(connection).get_pk_constraint("users")["constrained_columns"], ["id"])
    inspector = sa.inspect(engine)
    expect(sorted(inspector.get_table_names()), ["kinds", "people", "users"])
    expect((inspector.get_indexes("users"), inspector.get_foreign_keys("users")), ([], []))
    Base.metadata.drop_all(engine)
    expect(sa.inspect(engine).has_table("users"), False)


def frames_come_back(engine):
    frame = pandas.DataFrame({"a": [1, 2, 3], "b": ["x", None, "z"], "c": [1.5, 2.5, 3.5]})
    frame.to_sql("frame", engine)
    (index,) = sa.inspect(engine).get_indexes("frame")
    expect((index["name"], index["column_names"]), ("ix_frame_index", ["index"]))
    frame.to_sql("frame", engine, index=False, if_exists="replace")
    frame.to_sql("frame", engine, index=False, if_exists="append", method="multi")
    found = pandas.read_sql("SELECT a, c FROM frame ORDER BY a", engine)
    expect(found.values.tolist(), [[n, n + 0.5] for n in (1, 1, 2, 2, 3, 3)])


with psycopg.connect(PLACE) as opened:
    values_keep_their_types(opened)
    transactions_are_all_or_nothing(opened)
    rows_are_copied(opened)
    rows_are_copied_as_bytes(opened)
what_is_sent_together_is_one_transaction()
changes_answer_with_their_rows()
a_prepared_statement_answers_as_it_was_described()
a_view_hides_what_it_hides_now_however_it_is_asked()
made = sa.create_engine(f"postgresql+psycopg://ada@127.0.0.1:{PORT}/alluvium")
objects_are_mapped(made)
frames_come_back(made)
print("all is well")
