"""The driver of ADBC for Flight SQL, as it is, against the server whose port is the first argument."""

import datetime
import decimal
import sys

import adbc_driver_flightsql.dbapi as flight
import adbc_driver_manager
import pyarrow as pa
import pyarrow.flight as wire


def expect(found, expected):
    assert found == expected, f"{found!r} is not {expected!r}"


def refused(call, part):
    try:
        call()
    except adbc_driver_manager.Error as error:
        assert part in str(error), f"{part!r} is not in {error}"
        return
    raise AssertionError(f"it was done: {part!r}")


def answers(cursor, question, parameters=None):
    cursor.execute(question, parameters)
    return cursor.fetchall()


def statements_run(cursor):
    cursor.execute("CREATE TABLE people (id BIGINT PRIMARY KEY, name TEXT, born DATE, pay DECIMAL(10, 2))")
    row = (1, "O'Neil", datetime.date(1990, 1, 2), decimal.Decimal("12.34"))
    cursor.execute("INSERT INTO people VALUES ($1, $2, $3, $4)", row)
    expect(answers(cursor, "SELECT * FROM people"), [row])
    expect(answers(cursor, "SELECT id FROM people WHERE name = $1", ("O'Neil",)), [(1,)])
    expect(answers(cursor, "SELECT id FROM people WHERE name = ANY($1)", (["O'Neil", "x"],)), [(1,)])
    expect(answers(cursor, "SELECT id FROM people WHERE name = $1", ("x",)), [])
    expect(answers(cursor, "SELECT id FROM people WHERE name = coalesce($1, name)", (None,)), [(1,)])
    cursor.executemany("INSERT INTO people (id, name) VALUES ($1, $2)", [(2, "a"), (3, None)])
    expect(answers(cursor, "SELECT id, name FROM people WHERE id > 1 ORDER BY id"), [(2, "a"), (3, None)])
    twice = [(4, "b"), (None, "no key")]
    refused(lambda: cursor.executemany("INSERT INTO people (id, name) VALUES ($1, $2)", twice), "id")
    expect(answers(cursor, "SELECT count(*) FROM people"), [(3,)])
    insert = "INSERT INTO people (id, name) VALUES ($1, $2) RETURNING id, name || '!' AS loud"
    expect(answers(cursor, insert, (9, "r")), [(9, "r!")])
    expect(answers(cursor, "DELETE FROM people WHERE id = 9 RETURNING id"), [(9,)])
    refused(lambda: cursor.execute("DELETE FROM people RETURNING id, id"), "two columns")
    refused(lambda: cursor.execute("SELECT nothing FROM people"), "nothing")
    refused(lambda: cursor.execute("selec 1"), "selec")


def rows_come_in_bulk(cursor):
    rows = pa.table({"n": pa.array(range(100_000), pa.int64()), "t": [f"row {n}" for n in range(100_000)]})
    expect(cursor.adbc_ingest("bulk", rows, mode="create"), 100_000)
    refused(lambda: cursor.adbc_ingest("bulk", rows, mode="create"), "exists")
    expect(cursor.adbc_ingest("bulk", rows.slice(0, 10), mode="append"), 10)
    expect(answers(cursor, "SELECT count(*), sum(n) FROM bulk"), [(100_010, 4_999_950_045)])
    other = pa.table({"other": ["x", None]})
    refused(lambda: cursor.adbc_ingest("bulk", other, mode="append"), "other")
    expect(cursor.adbc_ingest("bulk", other, mode="replace"), 2)
    expect(answers(cursor, "SELECT other FROM bulk WHERE other IS NOT NULL"), [("x",)])
    refused(lambda: cursor.adbc_ingest("absent", other, mode="append"), "absent")


def the_catalog_is_listed(connection):
    info = connection.adbc_get_info()
    expect(info["vendor_name"], "Alluvium")
    expect("VIEW" in connection.adbc_get_table_types(), True)
    schema = connection.adbc_get_table_schema("people")
    expect(schema.names, ["id", "name", "born", "pay"])
    objects = connection.adbc_get_objects(depth="tables").read_all().to_pylist()
    [catalog] = [catalog for catalog in objects if catalog["catalog_name"] == "alluvium"]
    tables = {
        table["table_name"]: table["table_type"]
        for schema in catalog["catalog_db_schemas"]
        if schema["db_schema_name"] == "public"
        for table in schema["db_schema_tables"]
    }
    expect(tables, {"people": "BASE TABLE", "bulk": "BASE TABLE"})


def part(number, content):
    """A field of protobuf that has bytes."""
    head, length = bytes([number << 3 | 2]), len(content)
    while length > 127:
        head, length = head + bytes([length & 127 | 128]), length >> 7
    return head + bytes([length]) + content


def descriptor(command, content=b""):
    name = f"type.googleapis.com/arrow.flight.protocol.sql.{command}".encode()
    return wire.FlightDescriptor.for_command(part(1, name) + part(2, content))


def asked(client, command, content=b""):
    return client.get_flight_info(descriptor(command, content))


def what_drivers_do_themselves(client):
    types = client.do_get(asked(client, "CommandGetXdbcTypeInfo").endpoints[0].ticket).read_all()
    expect("BIGINT" in types["type_name"].to_pylist(), True)
    question = b"SELECT value FROM generate_series(1, 1000000000)"
    info = asked(client, "CommandStatementQuery", part(1, question))
    reader = client.do_get(info.endpoints[0].ticket)
    reader.read_chunk()
    cancel = wire.Action("CancelFlightInfo", part(1, info.serialize()))
    expect(len(list(client.do_action(cancel))), 1)
    try:
        while True:
            reader.read_chunk()
    except wire.FlightCancelledError:
        pass


def a_ticket_shows_what_a_view_shows_now(client, cursor):
    cursor.execute("CREATE TABLE staff (id INT PRIMARY KEY, name TEXT)")
    cursor.execute("INSERT INTO staff VALUES (1, 'Annabelle'), (2, 'Bo')")
    view = "VIEW directory AS SELECT id, name FROM staff WHERE id < 2"
    cursor.execute(f"CREATE {view}")
    info = asked(client, "CommandStatementQuery", part(1, b"SELECT name FROM directory"))
    cursor.execute(f"CREATE OR REPLACE {view} WITH REDACTION (name MASK(1, 2))")
    expect(client.do_get(info.endpoints[0].ticket).read_all().to_pydict(), {"name": ["A***le"]})
    other = pa.table({"id": pa.array([3], pa.int32()), "name": ["Cy"]})
    for mode in ("append", "create", "replace"):
        refused(lambda: cursor.adbc_ingest("directory", other, mode=mode), "directory")
    expect(answers(cursor, "SELECT name FROM directory"), [("A***le",)])
    cursor.execute("DROP VIEW directory")
    cursor.execute("DROP TABLE staff")


def ingest_refuses_another_catalog_or_schema(cursor):
    rows = pa.table({"n": [1]})
    cursor.adbc_ingest("kept", rows, mode="create", catalog_name="alluvium", db_schema_name="public")
    for mode in ("replace", "append", "create", "create_append"):
        for target in ({"catalog_name": "staging"}, {"db_schema_name": "staging"}):
            with cursor.connection.cursor() as other:
                refused(lambda: other.adbc_ingest("kept", pa.table({"n": [2]}), mode=mode, **target), "staging")
    expect(answers(cursor, "SELECT n FROM kept"), [(1,)])
    cursor.execute("DROP TABLE kept")


def results_have_their_announced_schema(cursor):
    word = "arrow_cast(name, 'Dictionary(Int32, Utf8)')"
    for expression, value in [
        (word, "a"),
        (f"named_struct('word', {word})", {"word": "a"}),
        ("arrow_cast(ARRAY[id], 'LargeList(Int64)')", [2]),
        ("upper('a')", "A"),
    ]:
        expect(answers(cursor, f"SELECT {expression} AS x FROM people WHERE id = 2"), [(value,)])
        expect(answers(cursor, f"SELECT {expression} AS x FROM people WHERE id = $1", (2,)), [(value,)])


def parameters_keep_their_values(cursor):
    for value in [
        pa.array([0.1], pa.float32()),
        pa.array(["a"]).dictionary_encode(),
        pa.array([[1, 2]], pa.large_list(pa.int64())),
    ]:
        expect(answers(cursor, "SELECT $1 AS x", pa.record_batch({"$1": value})), [(value[0].as_py(),)])
    product = answers(cursor, "SELECT id * $1 FROM people WHERE id = 3", (decimal.Decimal("19.99"),))
    expect(product, [(decimal.Decimal("59.97"),)])
    types = cursor.adbc_prepare("SELECT $1::int4 FROM people WHERE id = ANY($2) LIMIT $3").types
    expect(types, [pa.int32(), pa.list_(pa.int64()), pa.int64()])


def schemas_are_returned_without_executing(client, cursor):
    def schema_of(query):
        return client.get_schema(descriptor("CommandStatementQuery", part(1, query))).schema

    expect(schema_of(b"SELECT id, name FROM people").types, [pa.int64(), pa.string()])
    expect(schema_of(b"DELETE FROM people").names, [])
    expect(schema_of(b"DELETE FROM people RETURNING id").names, ["id"])
    expect(client.get_schema(descriptor("CommandGetTableTypes")).schema.names, ["table_type"])
    expect(cursor.adbc_execute_schema("SELECT name FROM people").names, ["name"])
    insert = "INSERT INTO people (id) VALUES ($1)"
    expect(cursor.adbc_execute_schema(insert).names, [])
    expect(cursor.adbc_execute_schema(f"{insert} RETURNING name").names, ["name"])
    expect(answers(cursor, "SELECT count(*) FROM people"), [(3,)])


def keys_are_listed(client, cursor):
    def listed(command, content):
        info = asked(client, command, content)
        rows = client.do_get(info.endpoints[0].ticket).read_all()
        expect(rows.schema, info.schema)
        return rows.to_pylist()

    cursor.execute("CREATE TABLE pairs (a INT, b TEXT, c INT, PRIMARY KEY (b, a))")
    cursor.execute("CREATE VIEW paired AS SELECT a FROM pairs")
    keys = listed("CommandGetPrimaryKeys", part(2, b"public") + part(3, b"pairs"))
    found = [(key["column_name"], key["key_name"], key["key_sequence"]) for key in keys]
    expect(found, [("b", "pairs_pkey", 1), ("a", "pairs_pkey", 2)])
    for table in (b"bulk", b"absent", b"paired", b"no such name!"):
        expect(listed("CommandGetPrimaryKeys", part(3, table)), [])
    expect(listed("CommandGetPrimaryKeys", part(1, b"staging") + part(3, b"pairs")), [])
    for command in ("CommandGetImportedKeys", "CommandGetExportedKeys", "CommandGetCrossReference"):
        expect(listed(command, part(3, b"pairs")), [])
    cursor.execute("DROP VIEW paired")
    cursor.execute("DROP TABLE pairs")


itself = wire.connect(f"grpc://127.0.0.1:{sys.argv[1]}")
what_drivers_do_themselves(itself)
with flight.connect(f"grpc://127.0.0.1:{sys.argv[1]}", autocommit=True) as opened:
    with opened.cursor() as used:
        statements_run(used)
        rows_come_in_bulk(used)
        a_ticket_shows_what_a_view_shows_now(itself, used)
        results_have_their_announced_schema(used)
        parameters_keep_their_values(used)
        schemas_are_returned_without_executing(itself, used)
        keys_are_listed(itself, used)
        ingest_refuses_another_catalog_or_schema(used)
    the_catalog_is_listed(opened)
print("all is well")
