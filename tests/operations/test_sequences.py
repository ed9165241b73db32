"""A sequence hands out no value twice across changes of it and of its table."""

import psycopg
import pytest
from support import Server


@pytest.fixture(scope="module")
def node():
    with Server("--dialect=postgresql") as node:
        yield node


def next_id(node, table):
    return node.connect().execute(f"INSERT INTO {table} DEFAULT VALUES RETURNING id").fetchone()[0]


def test_quick_a_move_forward_fails_if_others_have_reached_it(node):
    mover, other = node.connect(), node.connect()
    other.execute("CREATE TABLE seats (id serial, n int)")
    fill = "INSERT INTO seats (n) SELECT generate_series(1, 30)"
    mover.execute("BEGIN")
    mover.execute("ALTER SEQUENCE seats_id_seq RESTART WITH 20")
    other.execute(fill)
    with pytest.raises(psycopg.errors.SerializationFailure):
        mover.execute("COMMIT")
    assert next_id(node, "seats") > 30
    mover.execute("BEGIN")
    mover.execute("ALTER SEQUENCE seats_id_seq RESTART WITH 5000")
    other.execute(fill)
    mover.execute("COMMIT")
    assert next_id(node, "seats") == 5000


@pytest.mark.parametrize(
    ("name", "options", "after"),
    [
        ("up", "START WITH 32767", 32768),
        ("down", "INCREMENT BY -1 START WITH -32768", -32769),
        ("capped", "MAXVALUE 9 START WITH 9", None),
    ],
)
def test_a_widened_identity_gets_the_range_of_its_type(node, name, options, after):
    node.sql(f"CREATE TABLE {name} (id smallint GENERATED ALWAYS AS IDENTITY ({options}))")
    next_id(node, name)
    node.sql(f"ALTER TABLE {name} ALTER id TYPE integer")
    if after is None:
        with pytest.raises(psycopg.errors.SequenceGeneratorLimitExceeded):
            next_id(node, name)
    else:
        assert next_id(node, name) == after


def test_the_restore_of_a_purged_table_repeats_no_value(node):
    node.sql("CREATE TABLE bills (id serial)")
    next_id(node, "bills")
    node.cli("backup", "create", "b")
    last = max(next_id(node, "bills") for _ in range(5))
    node.sql("DROP TABLE bills PURGE")
    node.cli("backup", "restore", "b", "--table", "bills")
    assert next_id(node, "bills") > last


def test_quick_an_explicit_cache_of_one_orders_values_across_nodes(cluster):
    writers = [it.connect() for it in cluster("--dialect=postgresql")]
    first = writers[0]
    first.execute("CREATE TABLE journal (id bigint GENERATED ALWAYS AS IDENTITY (CACHE 1), n int)")
    first.execute("CREATE TABLE copied (LIKE journal INCLUDING IDENTITY)")
    first.execute("CREATE TABLE altered (id serial, n int)")
    first.execute("ALTER SEQUENCE altered_id_seq CACHE 1")
    for table in ("journal", "copied", "altered"):
        insert = f"INSERT INTO {table} (n) VALUES (0) RETURNING id"
        ids = [writers[turn // 5 % 3].execute(insert).fetchone()[0] for turn in range(30)]
        assert ids == sorted(set(ids)), table
    assert first.execute("SELECT DISTINCT cache_size FROM pg_sequences").fetchall() == [(1,)]
    with pytest.raises(psycopg.Error, match="CACHE must be greater than zero"):
        first.execute("CREATE SEQUENCE none CACHE 0")
