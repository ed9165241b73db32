"""The rows of the matrix: each kind of definition change, with its SQL and its effect."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

from table import BIGINT, DOUBLE, INT, REFERENCED, STREAM, TEXT, Row, Table, column


@dataclass(frozen=True)
class Change:
    name: str
    # The variants of `variants.ENUMS` that it proposes.
    covers: str
    # Statements, separated by `;`. `{t}` is the table, and `{s}` its schema.
    sql: str
    apply: Callable[[Table], Table]
    # The ID of the column that views select and filter on.
    subject: str = "n"
    # How the table differs from `table.base` before the change.
    setup: Callable[[Table], Table] = lambda table: table
    # Values that the table admits only before the change, or only after it.
    outlier: Row = field(default_factory=dict)

    @property
    def rewrites_subject(self) -> bool:
        return "ColumnChange::Type" in self.covers

    def statements(self, table: Table) -> list[str]:
        return self.sql.format(t=table, s=table.schema).split("; ")


def loosely_keyed(table: Table) -> Table:
    return table.with_key("id", is_enforced=False)


def constrained(table: Table) -> Table:
    """Constraints make each write several times slower, so only some changes start with them."""
    return table.constrain("once", "UNIQUE", "u").constrain("positive", "CHECK", "c")


def versioned(table: Table) -> Table:
    """As a stream table, it has a stream for each ordinary row."""
    return table.with_key("id", "seq")


def moved(table: Table) -> Table:
    return replace(table, schema=f"{table.schema}_moved")


ALTER = "ALTER TABLE {t}"
REKEY = f"{ALTER} DROP CONSTRAINT t_pkey, ADD PRIMARY KEY"
MOVE = f"CREATE SCHEMA {{s}}_moved; {ALTER} SET SCHEMA {{s}}_moved"
# The value of the first row in most columns.
TAKEN = 15

COLUMNS = [
    Change(
        "add_column",
        "SchemaChange::Add",
        f"{ALTER} ADD x INT",
        lambda t: t.add(column("x")),
        subject="x",
    ),
    Change(
        "add_column_with_default",
        "SchemaChange::Add Property::Default",
        f"{ALTER} ADD x INT DEFAULT 3",
        lambda t: t.add(column("x", default=3)),
        subject="x",
    ),
    Change(
        "add_required_column",
        "SchemaChange::Add ColumnChange::Nullable",
        f"{ALTER} ADD x INT NOT NULL DEFAULT 3",
        lambda t: t.add(column("x", default=3, is_required=True)),
        subject="x",
    ),
    Change(
        "add_generated_column",
        "SchemaChange::Add ConstraintKind::Generated",
        f"{ALTER} ADD x INT GENERATED ALWAYS AS (n + 1) STORED",
        lambda t: t.add(column("x", source="n")),
        subject="x",
    ),
    Change("drop_column", "SchemaChange::Drop", f"{ALTER} DROP n", lambda t: t.drop("n")),
    Change(
        "drop_unique_column",
        "SchemaChange::Drop",
        f"{ALTER} DROP u",
        lambda t: t.drop("u"),
        subject="u",
        setup=constrained,
    ),
    Change(
        "drop_generated_column",
        "SchemaChange::Drop",
        f"{ALTER} DROP x",
        lambda t: t.drop("x"),
        subject="x",
        setup=lambda t: t.add(column("x", source="n")),
    ),
    Change(
        "replace_column",
        "SchemaChange::Drop SchemaChange::Add",
        f"{ALTER} DROP n; {ALTER} ADD n INT",
        lambda t: t.drop("n").add(replace(column("n"), id="new n")),
    ),
    Change(
        "rename_column",
        "SchemaChange::Rename ColumnChange::Rename",
        f"{ALTER} RENAME c TO x",
        lambda t: t.alter("c", name="x"),
        subject="c",
        setup=constrained,
    ),
    Change(
        "exchange_column_names",
        "SchemaChange::Rename ColumnChange::Rename",
        f"{ALTER} RENAME id TO x; {ALTER} RENAME code TO id; {ALTER} RENAME x TO code",
        lambda t: t.alter("id", name="code").alter("code", name="id"),
        subject="id",
    ),
    Change(
        "set_not_null",
        "ColumnChange::Nullable",
        f"{ALTER} ALTER n SET NOT NULL",
        lambda t: t.alter("n", is_required=True),
        outlier={"n": None},
    ),
    Change(
        "drop_not_null",
        "ColumnChange::Nullable",
        f"{ALTER} ALTER code DROP NOT NULL",
        lambda t: t.alter("code", is_required=False),
        subject="code",
        outlier={"code": None},
    ),
]

TYPES = [
    Change(
        "widen",
        "SchemaChange::Widen",
        f"{ALTER} ALTER n TYPE BIGINT",
        lambda t: t.convert("n", BIGINT, int),
        outlier={"n": 2**40},
    ),
    Change(
        "widen_to_double",
        "SchemaChange::Widen",
        f"{ALTER} ALTER n TYPE DOUBLE PRECISION",
        lambda t: t.convert("n", DOUBLE, float),
    ),
    Change(
        "widen_key",
        "SchemaChange::Widen",
        f"{ALTER} ALTER id TYPE BIGINT",
        lambda t: t.convert("id", BIGINT, int),
        subject="id",
    ),
    Change(
        "widen_checked_column",
        "ColumnChange::Type",
        f"{ALTER} ALTER c TYPE DOUBLE PRECISION",
        lambda t: t.convert("c", DOUBLE, float),
        subject="c",
        setup=constrained,
    ),
    Change(
        "narrow",
        "ColumnChange::Type",
        f"{ALTER} ALTER n TYPE INT",
        lambda t: t.convert("n", INT, int),
        setup=lambda t: t.alter("n", type=BIGINT),
        outlier={"n": 2**40},
    ),
    Change(
        "convert_text",
        "ColumnChange::Type",
        f"{ALTER} ALTER level TYPE INT USING level::int",
        lambda t: t.convert("level", INT, int),
        subject="level",
    ),
    Change(
        "convert_date",
        "ColumnChange::Type ColumnChange::Computed",
        f"{ALTER} ALTER day TYPE INT USING extract(day FROM day)",
        lambda t: t.convert("day", INT, lambda it: int(it[-2:])),
        subject="day",
    ),
    Change(
        "convert_key",
        "ColumnChange::Type",
        f"{ALTER} ALTER id TYPE TEXT",
        lambda t: t.convert("id", TEXT, str),
        subject="id",
        setup=constrained,
    ),
    Change(
        "convert_to_same_type",
        "ColumnChange::Type",
        f"{ALTER} ALTER n TYPE INT USING n + 10",
        lambda t: t.convert("n", INT, lambda it: it + 10).alter("n", is_computed=True),
    ),
    Change(
        "shorten",
        "ColumnChange::Type Property::DeclaredType",
        f"{ALTER} ALTER note TYPE VARCHAR(24)",
        lambda t: t.alter("note", length=24),
        subject="note",
        outlier={"note": "x" * 30},
    ),
    Change(
        "lengthen",
        "Property::DeclaredType",
        f"{ALTER} ALTER note TYPE VARCHAR(60)",
        lambda t: t.alter("note", length=60),
        subject="note",
        outlier={"note": "x" * 50},
    ),
]

KEYS = [
    Change(
        "add_key",
        "ColumnChange::Key",
        f"{ALTER} ADD PRIMARY KEY (id)",
        lambda t: t.with_key("id"),
        subject="id",
        setup=lambda t: t.with_key().alter("id", is_required=False),
        outlier={"id": TAKEN},
    ),
    Change(
        "drop_key",
        "ColumnChange::Key",
        f"{ALTER} DROP CONSTRAINT t_pkey",
        lambda t: t.with_key(),
        subject="id",
        outlier={"id": TAKEN},
    ),
    Change(
        "replace_key",
        "ColumnChange::Key",
        f"{REKEY} (code)",
        lambda t: t.with_key("code"),
        subject="code",
        outlier={"code": TAKEN},
    ),
    Change(
        "replace_text_key",
        "ColumnChange::Key",
        f"{REKEY} (id)",
        lambda t: t.with_key("id"),
        subject="note",
        setup=lambda t: t.with_key("note"),
        outlier={"id": TAKEN},
    ),
    Change(
        "extend_key",
        "ColumnChange::Key",
        f"{REKEY} (id, code)",
        lambda t: t.with_key("id", "code"),
        subject="code",
        outlier={"id": TAKEN},
    ),
    Change(
        "enforce_key",
        "ColumnChange::Key ColumnChange::Enforced Property::EnforcedKey",
        f"{REKEY} (id) ENFORCED",
        lambda t: t.with_key("id"),
        subject="id",
        setup=loosely_keyed,
        outlier={"id": TAKEN},
    ),
    Change(
        "stop_enforcing_key",
        "ColumnChange::Key Property::EnforcedKey",
        f"{REKEY} (id) NOT ENFORCED",
        loosely_keyed,
        subject="id",
        outlier={"id": TAKEN},
    ),
    Change(
        "name_key",
        "ConstraintKind::PrimaryKey",
        f"{ALTER} RENAME CONSTRAINT t_pkey TO main_key",
        lambda t: t,
        subject="id",
    ),
]

CONSTRAINTS = [
    Change(
        "add_unique",
        "Property::AddConstraint ConstraintKind::Unique",
        f"{ALTER} ADD CONSTRAINT added UNIQUE (n)",
        lambda t: t.constrain("added", "UNIQUE", "n"),
        outlier={"n": TAKEN},
    ),
    Change(
        "create_unique_index",
        "Property::AddConstraint ConstraintKind::Unique",
        "CREATE UNIQUE INDEX added ON {t} (n)",
        lambda t: t.constrain("added", "UNIQUE INDEX", "n"),
        outlier={"n": TAKEN},
    ),
    Change(
        "drop_unique",
        "Property::DropConstraint",
        f"{ALTER} DROP CONSTRAINT once",
        lambda t: t.unconstrain("once"),
        subject="u",
        outlier={"u": TAKEN},
        setup=constrained,
    ),
    Change(
        "rename_unique",
        "Property::DropConstraint Property::AddConstraint",
        f"{ALTER} RENAME CONSTRAINT once TO single",
        lambda t: t.unconstrain("once").constrain("single", "UNIQUE", "u"),
        subject="u",
        setup=constrained,
    ),
    Change(
        "add_check",
        "Property::AddConstraint ConstraintKind::Check",
        f"{ALTER} ADD CONSTRAINT added CHECK (n > 0)",
        lambda t: t.constrain("added", "CHECK", "n"),
        outlier={"n": -1},
    ),
    Change(
        "drop_check",
        "Property::DropConstraint",
        f"{ALTER} DROP CONSTRAINT positive",
        lambda t: t.unconstrain("positive"),
        subject="c",
        outlier={"c": -1},
        setup=constrained,
    ),
    Change(
        "add_foreign_key",
        "Property::AddConstraint ConstraintKind::ForeignKey",
        f"{ALTER} ADD CONSTRAINT added FOREIGN KEY (n) REFERENCES {REFERENCED} (id)",
        lambda t: t.constrain("added", "FOREIGN KEY", "n"),
    ),
]

PROPERTIES = [
    Change(
        "set_default",
        "Definition::SetProperty Property::Default",
        f"{ALTER} ALTER n SET DEFAULT 3",
        lambda t: t.alter("n", default=3),
    ),
    Change(
        "drop_default",
        "Property::Default",
        f"{ALTER} ALTER d DROP DEFAULT",
        lambda t: t.alter("d", default=None),
        subject="d",
    ),
    Change(
        "add_identity",
        "Definition::Sequence",
        f"{ALTER} ALTER code ADD GENERATED BY DEFAULT AS IDENTITY",
        lambda t: t.alter("code", is_identity=True),
        subject="code",
    ),
    Change(
        "comment_on_table",
        "Property::Comment",
        "COMMENT ON TABLE {t} IS 'a table'",
        lambda t: replace(t, comment="a table"),
    ),
    Change(
        "comment_on_column",
        "Property::ColumnComment",
        "COMMENT ON COLUMN {t}.n IS 'a column'",
        lambda t: t.alter("n", comment="a column"),
    ),
    Change(
        "cluster",
        "Property::ClusterBy",
        f"{ALTER} CLUSTER BY (code)",
        lambda t: replace(t, cluster_by=("code",)),
        subject="code",
    ),
    Change(
        "set_ttl",
        "Property::Ttl",
        f"{ALTER} SET TTL INTERVAL '100 years' ON day",
        lambda t: replace(t, ttl="day"),
        subject="day",
    ),
    Change(
        "reset_ttl",
        "Property::Ttl",
        f"{ALTER} RESET TTL",
        lambda t: replace(t, ttl=None),
        subject="day",
        setup=lambda t: replace(t, ttl="day"),
    ),
    Change(
        "create_and_drop_index",
        "Definition::DropIndex",
        "CREATE INDEX {s}_by_n ON {t} USING btree (n); DROP INDEX {s}.{s}_by_n",
        lambda t: t,
    ),
]

NAMES = [
    Change(
        "rename_table",
        "Definition::Rename",
        f"{ALTER} RENAME TO renamed",
        lambda t: replace(t, name="renamed"),
        setup=constrained,
    ),
    Change("move_table", "Definition::Rename Definition::CreateSchema", MOVE, moved),
    Change(
        "move_table_and_drop_schema",
        "Definition::Rename Definition::DropSchema",
        f"{MOVE}; DROP SCHEMA {{s}}",
        moved,
    ),
]

STREAMS = [
    Change(
        "enable_stream",
        "StreamChange::Enable",
        f"{ALTER} SET ({STREAM})",
        Table.as_stream,
        subject="id",
        setup=versioned,
        outlier={"id": TAKEN},
    ),
    Change(
        "disable_stream",
        "StreamChange::Disable",
        f"{ALTER} SET (stream = 'off')",
        lambda t: replace(t, is_stream=False),
        subject="id",
        setup=lambda t: versioned(t).as_stream(),
        outlier={"id": TAKEN},
    ),
]

ALL = COLUMNS + TYPES + KEYS + CONSTRAINTS + PROPERTIES + NAMES + STREAMS
CHANGES = {it.name: it for it in ALL}
