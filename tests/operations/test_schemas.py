"""A role on a schema covers no table of another schema, and no error names a hidden table."""

import psycopg
import pytest
from support import Server

PASSWORD = "a-long-password"


@pytest.fixture(scope="module")
def node():
    with Server("--auth", "--dialect=postgresql") as node:
        node.sql(f"CREATE USER clerk WITH PASSWORD '{PASSWORD}'")
        yield node


def admin(node, branch="main"):
    user, password = node.env["ALLUVIUM_TOKEN"].strip().split(".", 1)
    return node.connect(user=user, password=password, options=f"-c alluvium.branch={branch}")


def run(client, script):
    for statement in script.split(";"):
        client.execute(statement)


def denial(node, sql):
    with (
        node.connect(user="clerk", password=PASSWORD) as clerk,
        pytest.raises(psycopg.errors.InsufficientPrivilege) as error,
    ):
        clerk.execute(sql)
    return str(error.value)


def grant(schema):
    return f"GRANT SELECT ON ALL TABLES IN SCHEMA {schema} TO clerk"


def test_quick_undrop_puts_no_table_under_the_grants_of_another_schema(node):
    db = admin(node)
    run(db, "CREATE SCHEMA pay; CREATE TABLE pay.slips AS SELECT 5 AS n; DROP SCHEMA pay CASCADE")
    with pytest.raises(psycopg.errors.InvalidSchemaName):
        db.execute('UNDROP TABLE "pay.slips"')
    run(db, f"CREATE SCHEMA pay; {grant('pay')}")
    with pytest.raises(psycopg.Error, match="under the grants"):
        db.execute("UNDROP TABLE pay.slips")
    run(db, "REVOKE SELECT ON ALL TABLES IN SCHEMA pay FROM clerk; UNDROP TABLE pay.slips")
    assert db.execute("SELECT n FROM pay.slips").fetchall() == [(5,)]
    denial(node, "SELECT * FROM pay.slips")
    # Its own schema may have grants.
    run(db, f"{grant('pay')}; DROP TABLE pay.slips; UNDROP TABLE pay.slips")


def test_a_table_can_be_purged_after_its_schema_was_dropped(node):
    db = admin(node)
    run(db, "CREATE SCHEMA gone; CREATE TABLE gone.t (n int); DROP SCHEMA gone CASCADE")
    with pytest.raises(psycopg.errors.InvalidSchemaName):
        db.execute("UNDROP TABLE gone.t")
    db.execute("PURGE TABLE gone.t")
    assert "gone.t" not in str(db.execute("SELECT * FROM system.dropped_tables").fetchall())


def test_a_table_of_public_is_not_undropped_into_a_later_schema(node):
    db = admin(node)
    run(db, 'CREATE TABLE "tax.due" (n int); DROP TABLE "tax.due"')
    run(db, f"CREATE SCHEMA tax; {grant('tax')}")
    with pytest.raises(psycopg.Error, match="under the grants"):
        db.execute("UNDROP TABLE tax.due")


def test_a_merge_replaces_a_schema_and_ends_its_grants(node):
    db = admin(node)
    run(db, f"CREATE SCHEMA ops; CREATE TABLE ops.old (n int); {grant('ops')}; CREATE BRANCH redo")
    redo = admin(node, "redo")
    run(redo, "DROP SCHEMA ops CASCADE; CREATE SCHEMA ops; CREATE TABLE ops.keys (n int)")
    db.execute("MERGE BRANCH redo")
    assert db.execute("SELECT count(*) FROM ops.keys").fetchall() == [(0,)]
    denial(node, "SELECT * FROM ops.keys")


def test_a_merge_puts_no_table_into_a_schema_that_main_has_replaced_and_granted(node):
    db = admin(node)
    run(db, "CREATE SCHEMA law; CREATE BRANCH late; DROP SCHEMA law")
    run(db, f"CREATE SCHEMA law; {grant('law')}")
    run(admin(node, "late"), "CREATE TABLE law.cases (n int)")
    with pytest.raises(psycopg.Error, match="replaced its schema"):
        db.execute("MERGE BRANCH late")
    run(db, "REVOKE SELECT ON ALL TABLES IN SCHEMA law FROM clerk; MERGE BRANCH late")
    denial(node, "SELECT * FROM law.cases")


def test_a_merge_puts_no_table_into_a_schema_that_main_has_also_created_and_granted(node):
    db = admin(node)
    db.execute("CREATE BRANCH twin")
    run(admin(node, "twin"), "CREATE SCHEMA med; CREATE TABLE med.files (n int)")
    run(db, f"CREATE SCHEMA med; {grant('med')}")
    with pytest.raises(psycopg.Error, match="both have created its schema"):
        db.execute("MERGE BRANCH twin")
    run(db, "REVOKE SELECT ON ALL TABLES IN SCHEMA med FROM clerk; MERGE BRANCH twin")
    denial(node, "SELECT * FROM med.files")


def test_an_undrop_does_not_undo_a_revocation(node):
    db, revoke = admin(node), "REVOKE ALL ON ALL TABLES IN SCHEMA old FROM clerk"
    run(db, "CREATE SCHEMA old; CREATE TABLE old.t (n int); GRANT SELECT ON old.t TO clerk")
    db.execute("DROP TABLE old.t")
    with pytest.raises(psycopg.Error, match=r"grant on the dropped table old\.t"):
        db.execute(revoke)
    run(db, f"PURGE TABLE old.t; {revoke}")


def test_no_refusal_names_a_hidden_table(node):
    run(
        admin(node),
        """CREATE TABLE desks (id int PRIMARY KEY, tag int UNIQUE); GRANT ALL ON desks TO clerk;
        CREATE SCHEMA vault; CREATE VIEW vault.secret_view AS SELECT tag FROM desks;
        CREATE TABLE vault.secret (desk int REFERENCES desks, tag int REFERENCES desks (tag))""",
    )
    for sql in [
        "DROP TABLE desks",
        "DROP TABLE desks CASCADE",
        "DROP SCHEMA vault",
        "DROP SCHEMA vault CASCADE",
        "TRUNCATE desks CASCADE",
        "ALTER TABLE desks DROP COLUMN tag",
        "ALTER TABLE desks RENAME tag TO label",
        "ALTER TABLE desks DROP CONSTRAINT desks_pkey",
    ]:
        assert "secret" not in denial(node, sql), sql


def test_two_schemas_of_one_transaction_are_different_ones(node):
    db = admin(node)
    db.execute("CREATE TABLE moved (n int)")
    with db.transaction():
        run(db, "CREATE SCHEMA twice; ALTER TABLE moved SET SCHEMA twice")
        run(db, "DROP SCHEMA twice CASCADE; CREATE SCHEMA twice")
    run(db, grant("twice"))
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="under the grants"):
        db.execute("UNDROP TABLE twice.moved")
