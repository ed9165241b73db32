"""Clones, merges and restores agree with a table's definition, and ALTER TABLE keeps its values."""

import datetime
import itertools

import psycopg
import pytest
from psycopg import errors
from support import Server

NUMBERS = itertools.count()
LOOSE = "(id INT, n INT, PRIMARY KEY (id) NOT ENFORCED)"
ENFORCE = "ALTER TABLE {t} DROP CONSTRAINT {t}_pkey, ADD PRIMARY KEY (id) ENFORCED"
RELAX = "ALTER TABLE {t} DROP CONSTRAINT {t}_pkey, ADD PRIMARY KEY (id) NOT ENFORCED"


@pytest.fixture(scope="module")
def node():
    with Server("--dialect=postgresql") as node:
        yield node


class Table:
    """Runs scripts in which {t} is the name of a table, and of its branch and its tag."""

    def __init__(self, node, client):
        self.node, self.client, self.name = node, client, f"t{next(NUMBERS)}"

    def run(self, script, client=None):
        for statement in script.format(t=self.name).split(";"):
            result = (client or self.client).execute(statement)
        return result.fetchall() if result.description else None

    def fails(self, error, script):
        with pytest.raises(error) as raised:
            self.run(script)
        return str(raised.value)

    def diverge(self, columns, on_main, on_branch):
        self.run(f"CREATE TABLE {{t}} {columns}; CREATE BRANCH {{t}}; {on_main}")
        with self.node.connect(options=f"-c alluvium.branch={self.name}") as branch:
            self.run(on_branch, branch)

    def clone(self, columns, change):
        self.run(f"CREATE TABLE {{t}} {columns}; CREATE TAG {{t}}; {change}")
        self.run("CREATE TABLE {t}_then CLONE {t} AS OF TAG {t}")


@pytest.fixture
def table(node):
    with node.connect() as client:
        table = Table(node, client)
        yield table
        table.run("DROP BRANCH IF EXISTS {t}; DROP TAG IF EXISTS {t}")
        table.run("DROP TABLE IF EXISTS {t}_then, {t} CASCADE")


def test_quick_a_clone_has_the_definition_of_its_index(table):
    table.clone(
        "(id INT, code VARCHAR(8) DEFAULT 'old', n INT CONSTRAINT positive CHECK (n > 0),"
        " PRIMARY KEY (id) NOT ENFORCED)",
        f"{ENFORCE}; ALTER TABLE {{t}} ALTER code TYPE VARCHAR(4), DROP CONSTRAINT positive;"
        "ALTER TABLE {t} ALTER code SET DEFAULT 'new'; ALTER TABLE {t} RENAME code TO label",
    )
    table.run("INSERT INTO {t}_then (id) VALUES (1); INSERT INTO {t}_then VALUES (1, '12345678')")
    assert table.run("SELECT code FROM {t}_then ORDER BY 1") == [("12345678",), ("old",)]
    table.fails(errors.StringDataRightTruncation, "INSERT INTO {t}_then VALUES (2, '123456789')")
    table.fails(errors.CheckViolation, "INSERT INTO {t}_then VALUES (2, 'a', 0)")


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE {t} ALTER id TYPE TEXT, ALTER n TYPE TEXT",
        RELAX,
        "ALTER TABLE {t} RENAME CONSTRAINT once TO single",
        "ALTER TABLE {t} DROP twice; ALTER TABLE {t} DROP m, DROP n",
    ],
)
def test_a_clone_keeps_what_its_source_has_lost_since(table, change):
    table.clone(
        "(id INT PRIMARY KEY, n INT CONSTRAINT once UNIQUE, m INT,"
        " twice INT GENERATED ALWAYS AS (2 * m) STORED); INSERT INTO {t} VALUES (1, 1, 1)",
        change,
    )
    table.fails(errors.UniqueViolation, "INSERT INTO {t}_then VALUES (1, 2, 2)")
    table.fails(errors.UniqueViolation, "INSERT INTO {t}_then VALUES (2, 1, 2)")
    assert table.run("INSERT INTO {t}_then VALUES (2, 2, 4) RETURNING twice") == [(8,)]


def test_a_clone_refers_to_nothing_that_is_gone(table):
    table.run("CREATE TABLE {t}_a (id INT PRIMARY KEY); CREATE SEQUENCE {t}_s")
    table.clone(
        "(a INT REFERENCES {t}_a, n INT DEFAULT nextval('{t}_s'))",
        "ALTER TABLE {t}_a RENAME TO {t}_b; ALTER TABLE {t} ALTER n DROP DEFAULT;"
        "DROP SEQUENCE {t}_s",
    )
    assert table.run("INSERT INTO {t}_then (a) VALUES (1) RETURNING n") == [(None,)]
    assert table.run(
        "SELECT confrelid = '{t}_b'::regclass FROM pg_constraint"
        " WHERE conrelid = '{t}_then'::regclass"
    ) == [(True,)]


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (ENFORCE, errors.UniqueViolation),
        ("ALTER TABLE {t} ADD UNIQUE (id)", errors.UniqueViolation),
        ("ALTER TABLE {t} ADD CHECK (code = 'a')", errors.CheckViolation),
        ("ALTER TABLE {t} ALTER code TYPE VARCHAR(1)", errors.StringDataRightTruncation),
        ("ALTER TABLE {t} ALTER code SET NOT NULL", errors.NotNullViolation),
        ("ALTER TABLE {t} ALTER id TYPE TEXT", errors.FeatureNotSupported),
    ],
)
def test_a_restore_is_refused_if_its_rows_violate_the_present_definition(table, change, error):
    table.run(
        "CREATE TABLE {t} (id INT, code TEXT, PRIMARY KEY (id) NOT ENFORCED);"
        "INSERT INTO {t} VALUES (1, 'a'), (2, 'long'), (2, NULL); CREATE TAG {t};"
        f"DELETE FROM {{t}} WHERE id = 2; {change}"
    )
    table.fails(error, "RESTORE TABLE {t} TO TAG {t}")
    assert table.run("SELECT code FROM {t}") == [("a",)]


KEYED = "(id INT PRIMARY KEY, n INT, code TEXT); INSERT INTO {t} VALUES (1, 204, 'a')"
KEYLESS = "(id INT, n INT, code TEXT); INSERT INTO {t} VALUES (1, 204, 'a')"
VIOLATIONS = [
    (LOOSE, ENFORCE, "INSERT INTO {t} VALUES (5, 1), (5, 2)"),
    *(
        (columns, *pair)
        for columns in (KEYED, KEYLESS)
        for pair in [
            ("ALTER TABLE {t} ALTER code TYPE VARCHAR(3)", "INSERT INTO {t} VALUES (2, 2, 'long')"),
            ("ALTER TABLE {t} ALTER code TYPE VARCHAR(3)", "INSERT INTO {t} VALUES (2, 2, 'a   ')"),
            ("ALTER TABLE {t} ADD CHECK (n > 0)", "INSERT INTO {t} VALUES (2, 0, 'b')"),
            ("ALTER TABLE {t} ADD CHECK (n / 100 = 2)", "ALTER TABLE {t} ALTER n TYPE FLOAT8"),
            ("ALTER TABLE {t} ADD UNIQUE (n)", "INSERT INTO {t} VALUES (2, 204, 'b')"),
            ("ALTER TABLE {t} ALTER n SET NOT NULL", "INSERT INTO {t} VALUES (2, NULL, 'b')"),
            ("ALTER TABLE {t} ADD UNIQUE (code)", "ALTER TABLE {t} DROP code"),
        ]
    ),
    (
        "(id INT PRIMARY KEY, n INT UNIQUE)",
        "INSERT INTO {t} VALUES (1, 7)",
        "INSERT INTO {t} VALUES (2, 7)",
    ),
    (
        "(n INT CONSTRAINT once UNIQUE)",
        "ALTER TABLE {t} DROP CONSTRAINT once",
        "ALTER TABLE {t} RENAME CONSTRAINT once TO single",
    ),
]


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(("columns", "one", "other"), VIOLATIONS)
def test_a_merge_that_would_violate_a_rule_is_a_listed_conflict(table, columns, one, other, order):
    table.diverge(columns, *(one, other)[::order])
    before = table.run("SELECT * FROM {t} ORDER BY 1")
    assert table.name in str(table.node.cli("branch", "diff", table.name, "--conflicts"))
    assert "conflict" in table.fails(psycopg.Error, "MERGE BRANCH {t}")
    assert table.run("SELECT * FROM {t} ORDER BY 1") == before


def test_a_merge_brings_the_enforcement_of_the_branch(table):
    table.diverge(
        LOOSE + "; INSERT INTO {t} VALUES (1, 1), (1, 2)",
        "INSERT INTO {t} VALUES (2, 2)",
        "DELETE FROM {t} WHERE n = 2;" + ENFORCE,
    )
    assert table.run("MERGE BRANCH {t}; SELECT * FROM {t} ORDER BY 1") == [(1, 1), (2, 2)]
    table.fails(errors.UniqueViolation, "INSERT INTO {t} VALUES (2, 3)")


def test_a_merge_ends_enforcement_with_the_branch(table):
    table.diverge(KEYED, "SELECT 1", RELAX + "; INSERT INTO {t} VALUES (1)")
    table.run("MERGE BRANCH {t}; INSERT INTO {t} VALUES (1)")
    assert table.run("SELECT count(*) FROM {t}") == [(3,)]


def test_a_merge_checks_no_row_that_it_replaces(table):
    table.diverge(
        "(id INT PRIMARY KEY, code TEXT UNIQUE); INSERT INTO {t} VALUES (1, 'long'), (2, 'b')",
        "INSERT INTO {t} VALUES (3, 'c')",
        "UPDATE {t} SET code = CASE id WHEN 1 THEN 'b' ELSE 'a' END;"
        "ALTER TABLE {t} ALTER code TYPE VARCHAR(1)",
    )
    merged = table.run("MERGE BRANCH {t}; SELECT * FROM {t} ORDER BY 1")
    assert merged == [(1, "b"), (2, "a"), (3, "c")]
    table.fails(errors.StringDataRightTruncation, "INSERT INTO {t} VALUES (4, 'dd')")


def test_widening_a_column_without_sql_checks_its_rows(table):
    table.run("CREATE TABLE {t} (n INT CHECK (n / 100 = 2)); INSERT INTO {t} VALUES (204)")
    widen = ("dataset", "evolve", table.name, "--widen")
    assert "check constraint" in str(table.node.failure(*widen, "n:float64"))
    table.node.cli(*widen, "n:int64")
    assert table.run("SELECT n, pg_typeof(n)::text FROM {t}") == [(204, "bigint")]


@pytest.mark.parametrize(
    ("actions", "row"),
    [
        ("ALTER a TYPE INT USING b, ALTER b TYPE INT USING a", (2, 1)),
        ("ALTER a TYPE TEXT, ALTER b TYPE BIGINT USING a + b", ("1", 3)),
        (
            "ALTER a TYPE BOOL USING a > 0, ALTER a DROP DEFAULT, ALTER b TYPE TEXT USING a * 10",
            (True, "10"),
        ),
    ],
)
def test_every_using_reads_the_row_before_the_statement(table, actions, row):
    table.run("CREATE TABLE {t} (a INT DEFAULT 1, b INT); INSERT INTO {t} VALUES (1, 2)")
    assert table.run(f"ALTER TABLE {{t}} {actions}; SELECT * FROM {{t}}") == [row]


@pytest.mark.parametrize(
    ("actions", "row"),
    [
        ("DROP c, ALTER b TYPE TEXT USING c", (1, "3")),
        ("DROP c, ADD c INT DEFAULT 9, ALTER b TYPE TEXT USING c", (1, "3", 9)),
        ("ALTER a TYPE TEXT, ADD d INT DEFAULT 4, ALTER b TYPE INT USING a + d", ("1", 5, 3, 4)),
        ("ALTER a TYPE TEXT, RENAME b TO d, ALTER d TYPE INT USING a + d", ("1", 3, 3)),
        ("ALTER a TYPE INT USING c, RENAME c TO d, ALTER b TYPE INT USING a", (3, 1, 3)),
        (
            "ALTER a TYPE TEXT, ALTER b SET DEFAULT 0, ALTER b TYPE SMALLINT USING b + a",
            ("1", 3, 3),
        ),
        (
            """ALTER a TYPE INT USING 7, ADD d INT GENERATED ALWAYS AS (a + 1) STORED, ADD e INT,
            ALTER b TYPE INT USING a""",
            (7, 1, 3, 8, None),
        ),
    ],
)
def test_using_combines_with_other_actions(table, actions, row):
    table.run("CREATE TABLE {t} (a INT, b INT DEFAULT 99999, c INT)")
    table.run("INSERT INTO {t} VALUES (1, 2, 3)")
    assert table.run(f"ALTER TABLE {{t}} {actions}; SELECT * FROM {{t}}") == [row]


def test_a_column_is_converted_after_the_drop_of_its_generated_column(table):
    table.run(
        "CREATE TABLE {t} (a INT, b INT, twice INT GENERATED ALWAYS AS (2 * b) STORED);"
        "INSERT INTO {t} VALUES (1, 2);"
        "ALTER TABLE {t} ALTER a TYPE TEXT, DROP twice, ALTER b TYPE TEXT USING a + b"
    )
    assert table.run("SELECT * FROM {t}") == [("1", "3")]


def test_using_is_refused_for_a_name_that_changes_its_meaning(table):
    table.run("CREATE TABLE {t} (a INT, b INT)")
    swap = "ALTER TABLE {t} DROP b, ADD b TEXT, ALTER b TYPE INT USING b::int"
    assert "also drops" in table.fails(errors.FeatureNotSupported, swap)


def test_a_column_is_not_converted_twice(table):
    table.run("CREATE TABLE {t} (a INT)")
    twice = "ALTER TABLE {t} ALTER a TYPE INT USING a + 1, ALTER a TYPE INT USING a + 1"
    assert "twice" in table.fails(errors.FeatureNotSupported, twice)


@pytest.mark.parametrize(
    ("old", "literal", "new"),
    [
        ("TIMESTAMP", "'2026-01-01 12:00'", "TIMESTAMPTZ"),
        ("TIMESTAMPTZ", "'2026-01-01 12:00'", "TIMESTAMP"),
        ("TIMESTAMPTZ", "'2026-01-01 00:30'", "DATE"),
        ("TIMESTAMP", "TIMESTAMPTZ '2026-01-01 12:00'", "TIMESTAMPTZ"),
        ("DATE", "'2026-01-01'", "TIMESTAMPTZ"),
        ("TEXT", "'2026-01-01 12:00'", "TIMESTAMPTZ USING v::timestamptz"),
        ("INT", "'007'", "TEXT"),
        ("BOOL", "'t'", "TEXT"),
    ],
)
def test_a_default_is_converted_as_the_rows_are(table, old, literal, new):
    table.run(
        f"SET TIME ZONE 'Asia/Tokyo'; CREATE TABLE {{t}} (id INT, v {old} DEFAULT {literal});"
        f"INSERT INTO {{t}} (id) VALUES (1); ALTER TABLE {{t}} ALTER v TYPE {new};"
        "INSERT INTO {t} (id) VALUES (2); INSERT INTO {t} VALUES (3, DEFAULT)"
    )
    ((value, count),) = table.run("SELECT v, count(*) FROM {t} GROUP BY v")
    assert count == 3
    if isinstance(value, datetime.datetime):
        assert value.hour == (0 if old == "DATE" else 12)
