"""Connectors that follow a whole schema or database. Usage: as checks.py."""

import os
import unittest

from case import Case
from servers import Mariadb, Node, Postgres, wait_for


class Schemas(Case):
    """Here `t` is a schema on both sides, with the tables `a` and `b`."""

    def setUp(self):
        super().setUp()
        self.words = ["import", self.t, *self.source.flags(), "--schema", self.t, "--follow"]
        self.execute("CREATE SCHEMA $t")
        self.addCleanup(self.execute, self.drop_schema)
        self.add_table("a")
        self.add_table("b")

    def add_table(self, name):
        self.execute(
            f"CREATE TABLE $t.{name} (id int PRIMARY KEY, n int)",
            f"INSERT INTO $t.{name} VALUES (1, 0)",
        )

    def states(self):
        own = "FROM system.connectors WHERE schema_connector = '$t'"
        return dict(self.rows(f"SELECT split_part(dataset, '.', 2), state {own}"))

    def await_following(self, *names):
        wait_for(self.states, dict.fromkeys(names, "following"))

    def test_a_transaction_is_atomic_across_old_and_new_tables(self):
        self.assertEqual(self.node.cli(*self.words)["rows"], 2)
        self.add_table("c")
        self.await_following(*"abc")
        self.execute("BEGIN", *(f"UPDATE $t.{it} SET n = 1" for it in "abc"), "COMMIT")
        wait_for(lambda: self.rows("SELECT n FROM $t.c"), [(1,)])
        changes = "FROM system.lineage WHERE kind = 'follow' AND dataset LIKE '$t.%'"
        self.assertEqual(
            self.rows(f"SELECT count(*), count(DISTINCT index) AS n {changes}"), [(3, 1)]
        )
        verified = self.node.cli("connector", "verify", self.t)
        self.assertEqual([it["result"] for it in verified], ["equal"] * 3)

    def test_no_table_is_left_out_silently(self):
        self.execute("CREATE TABLE $t.heap_1 (id int)")
        self.assertRegex(self.node.failure(*self.words), "heap_1.*no primary key")
        self.assertIsNone(self.connector("state", "$t.*"))
        self.node.cli(*self.words, "--exclude", "heap_*")
        self.assertIn("drop its connector", self.node.failure(*self.words, "--exclude", "heap_*,a"))
        self.execute("CREATE TABLE $t.late (id int)")
        wait_for(lambda: "late: cannot follow" in self.alarms())
        self.execute("ALTER TABLE $t.late ADD PRIMARY KEY (id)")
        self.await_following("a", "b", "late")
        wait_for(lambda: "cannot follow" in self.alarms(), False)

    def test_tables_pause_and_leave_one_by_one(self):
        self.node.cli(*self.words)
        self.node.cli("sql", f"ALTER TABLE {self.t}.b RENAME TO renamed")
        self.execute("ALTER TABLE $t.a DROP n", "UPDATE $t.b SET n = 1")
        wait_for(self.states, {"a": "paused", "renamed": "following"})
        wait_for(lambda: self.rows("SELECT n FROM $t.renamed"), [(1,)])
        self.node.cli("connector", "resume", f"{self.t}.*")
        self.node.cli("connector", "drop", f"{self.t}.renamed")
        self.add_table("c")
        self.await_following("a", "c")
        self.node.cli("connector", "drop", self.t)
        self.assertEqual(self.rows("SELECT dataset FROM system.connectors"), [])
        self.assertIn("would replace its rows", self.node.failure(*self.words))
        self.assertEqual(self.node.cli(*self.words, "--mode", "replace")["rows"], 3)

    def test_views_follow_but_clones_branches_and_the_past_do_not(self):
        self.node.cli(*self.words)
        self.node.cli("sql", f"CREATE VIEW {self.t}.v AS SELECT n FROM {self.t}.a")
        self.node.cli("sql", f"CREATE TABLE {self.t}.c CLONE {self.t}.a")
        self.node.cli("branch", "create", "side")
        self.addCleanup(self.node.cli, "sql", "DROP BRANCH side")
        [(copied,)] = self.rows("SELECT max(index) FROM system.lineage WHERE dataset = '$t.a'")
        self.execute("UPDATE $t.a SET n = 1")
        wait_for(lambda: self.rows("SELECT n FROM $t.v"), [(1,)])
        self.assertEqual(self.rows("SELECT n FROM $t.c"), [(0,)])
        self.assertEqual(self.rows(f"SELECT n FROM $t.a AS OF {copied}"), [(0,)])
        on_branch = self.node.cli("--branch", "side", "sql", f"SELECT n FROM {self.t}.a")
        self.assertEqual(on_branch["rows"], [{"n": 0}])
        self.await_following("a", "b")

    def test_an_erased_row_differs_until_the_source_deletes_it(self):
        self.node.cli(*self.words)
        self.node.cli("erase", f"{self.t}.a", "--key", "1")
        self.execute("INSERT INTO $t.a VALUES (2, 0)")
        wait_for(lambda: self.rows("SELECT id FROM $t.a"), [(2,)])
        self.assertIn("differ", self.node.failure("connector", "verify", f"{self.t}.a"))
        self.execute("DELETE FROM $t.a WHERE id = 1")
        verified = self.node.cli("connector", "verify", self.t)
        self.assertEqual([it["result"] for it in verified], ["equal"] * 2)

    def test_a_restored_cluster_follows_once_it_is_resumed(self):
        self.node.cli(*self.words)
        backup, restored = self.node.directory / "backup", Node(os.environ["ALLUVIUM_BINARY"])
        self.node.cli("backup", "create", backup)
        restored.run(restored.binary, "backup", "restore", backup, "--data-dir", "data")
        self.add_table("c")
        states = "SELECT state, count(*) FROM system.connectors GROUP BY state"
        with restored:
            self.assertEqual(restored.rows(states), [("paused", 3)])
            restored.cli("connector", "resume", self.t)
            wait_for(lambda: restored.rows(states), [("following", 4)])
            restored.cli("connector", "drop", self.t)
        self.execute("UPDATE $t.a SET n = 1")
        wait_for(lambda: self.rows("SELECT n FROM $t.a"), [(1,)])


class FromPostgres(Schemas, unittest.TestCase):
    database, drop_schema = Postgres, "DROP SCHEMA $t CASCADE"

    def test_a_database_takes_one_slot(self):
        self.execute('CREATE TABLE "Order Lines" (id int PRIMARY KEY, n int, body text)')
        large = os.urandom(8_000).hex()
        self.execute(f"""INSERT INTO "Order Lines" VALUES (1, 0, '{large}')""")
        self.node.cli("import", self.t, *self.source.flags(), "--all-tables", "--follow")
        self.await_following("Order_Lines", f"{self.t}_a", f"{self.t}_b")
        self.execute('UPDATE "Order Lines" SET n = 1')
        wait_for(lambda: self.rows('SELECT n, body FROM $t."Order_Lines"'), [(1, large)])
        self.assertEqual(len(self.leftovers()), 1)
        self.node.cli("connector", "drop", self.t)
        self.assertEqual(self.leftovers(), [])


class FromMariadb(Schemas, unittest.TestCase):
    database, drop_schema = Mariadb, "DROP SCHEMA $t"


if __name__ == "__main__":
    unittest.main()
