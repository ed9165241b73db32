"""Imports from real databases. Usage: ALLUVIUM_BINARY=PATH python checks.py [CLASS[.TEST]]

PG_BIN names the programs of another PostgreSQL than the newest of the system.
"""

import json
import os
import unittest

import columns
from case import Case
from servers import PASSWORD, Mariadb, Postgres, free_port, wait_for


class Checks(Case):
    """What holds for both databases."""

    def test_types_are_exact_in_a_snapshot_and_in_changes(self):
        declared, given, types, values = zip(*self.columns, strict=True)
        definitions = ", ".join(f"c{at} {it} NULL" for at, it in enumerate(declared))
        self.execute(f"CREATE TABLE $t (id int PRIMARY KEY, {definitions})")

        def insert(key):
            full = f"INSERT INTO $t VALUES ({key}, {', '.join(given)})"
            self.execute(full, f"INSERT INTO $t (id) VALUES ({key + 1})")

        def check(key):
            full, empty = self.rows(f"SELECT * FROM $t WHERE id - {key} IN (0, 1) ORDER BY id")
            self.assertEqual(*([*zip(declared, it, strict=True)] for it in (full[1:], values)))
            self.assertEqual(set(empty[1:]), {None})

        insert(1)
        plan = self.node.attempt(*self.words, "--dry-run")
        self.assertEqual(tuple(it["type"] for it in json.loads(plan.stdout)[1:]), types)
        self.assertEqual(plan.stderr.count("lossy: "), self.losses)
        self.assertFalse(self.has_table())
        self.node.cli(*self.words, "--follow")
        check(1)
        insert(3)
        wait_for(lambda: self.rows("SELECT count(*) FROM $t"), [(4,)])
        check(3)
        self.assertEqual(self.verify(), ("equal", 0))
        self.node.cli("seal", self.t)
        check(3)
        self.assertEqual(self.verify(), ("equal", 0))
        self.assertEqual(self.copies(), 1)

    def test_every_kind_of_change_is_followed(self):
        self.follow()
        # PostgreSQL stores such a value out of line, and omits it from an update of other columns.
        large = os.urandom(8_000).hex()
        for statements in [
            [f"INSERT INTO $t VALUES (3, '{large}'), (4, 'four')"],
            ["UPDATE $t SET id = 30 WHERE id = 3", "DELETE FROM $t WHERE id = 1"],
            ["UPDATE $t SET id = id", "UPDATE $t SET note = 'two' WHERE id = 2"],
            ["BEGIN", "DELETE FROM $t", "ROLLBACK", "INSERT INTO $t VALUES (5, '')"],
            ["TRUNCATE TABLE $t"],
            ["INSERT INTO $t VALUES (2, 'again')"],
        ]:
            self.execute(*statements)
            self.await_equal()
        self.assertEqual(self.copies(), 1)
        progress = "SELECT progress FROM system.jobs WHERE name = 'import'"
        wait_for(lambda: f"table {self.t}: lag " in self.rows(progress)[0][0])
        self.assertIn("connector drop", self.node.failure("sql", f"DROP TABLE {self.t}"))

    def test_an_added_column_is_followed(self):
        self.follow()
        self.execute("ALTER TABLE $t ADD more int DEFAULT 7", "INSERT INTO $t VALUES (3, 'c', 8)")
        self.await_equal()

    def test_another_schema_change_pauses(self):
        self.follow()
        self.execute("ALTER TABLE $t DROP note", "INSERT INTO $t VALUES (3)")
        wait_for(self.pause_reason, 'source column "note" was dropped or renamed')
        self.assertEqual(self.rows("SELECT * FROM $t ORDER BY id"), [(1, "one"), (2, None)])
        wait_for(lambda: "dropped or renamed" in self.node.attempt("status").stdout)
        self.node.cli("connector", "resume", self.t)
        wait_for(lambda: self.rows("SELECT count(*), count(note) FROM $t"), [(3, 0)])

    def test_modes_queries_and_lineage(self):
        self.create()
        first = self.node.cli(*self.words)
        self.execute("UPDATE $t SET id = 3 WHERE id = 2")
        for mode, ids in [("append", [1, 1, 2, 3]), ("upsert", [1, 2, 3]), ("replace", [1, 3])]:
            self.node.cli(*self.words, "--mode", mode)
            self.assertEqual([it for (it,) in self.rows("SELECT id FROM $t ORDER BY id")], ids)
        self.assertEqual(self.rows(f"SELECT max(id) FROM $t AS OF {first['index']}"), [(2,)])
        lineage = "SELECT index, source, position, actor, rows FROM system.lineage"
        source = f"{self.source.url} table {self.t}"
        self.assertEqual(
            self.rows(f"{lineage} WHERE dataset = '$t' ORDER BY index")[0],
            (first["index"], source, first["position"], "tester", 2),
        )
        query = f"SELECT id, concat(note, '@example.com') AS contact FROM {self.t} WHERE id = 1;"
        self.node.cli("import", "people", *self.source.flags(), "--query", query)
        flagged = "SELECT column_name, suggested_view FROM system.personal_data"
        [(column, view)] = self.rows(f"{flagged} WHERE dataset = 'people'")
        self.assertEqual(column, "contact")
        self.node.cli("sql", view)
        self.assertEqual(self.rows("SELECT contact LIKE '%@%' FROM people_redacted"), [(False,)])

    def test_a_failed_import_changes_nothing(self):
        self.create()
        misfit = self.node.failure(*self.words, "--column", "note:int64")
        self.assertIn('"one"', misfit.replace("\\", ""))
        self.assertIn("has no table", self.node.failure(*self.words[:-1], "absent"))
        self.execute("CREATE TABLE $t_heap (id int)")
        keyless = self.node.failure(*self.words[:-1], f"{self.t}_heap", "--follow")
        self.assertIn("no primary key", keyless)
        unused = f"{self.source.scheme}://tester@127.0.0.1:{free_port()}/shop"
        unreachable = self.node.failure("import", self.t, "--from", unused, "--table", "t")
        self.assertIn("refused", unreachable)
        self.assertFalse(self.has_table())

    def test_tls_is_used_and_verified_on_request(self):
        def words(parameters):
            return ["import", self.t, *self.source.flags(parameters), "--query", self.uses_tls]

        trusted = f"?sslmode=verify-full&sslrootcert={self.source.certificate}"
        for parameters, uses in [("?sslmode=disable", 0), ("", 1), (trusted, 1)]:
            self.node.cli(*words(parameters), "--mode", "replace")
            self.assertEqual(self.rows("SELECT * FROM $t"), [(uses,)], parameters)
        self.assertIn("certificate", self.node.failure(*words("?sslmode=verify-full")))

    def test_no_password_is_shown_or_stored(self):
        self.follow()
        url = self.source.url.replace("@", f":{PASSWORD}@")
        shown = self.node.failure("import", "other", "--from", url, "--table", self.t)
        self.assertIn("must not contain a password", shown)
        shown += self.node.failure("import", "other", url)
        for flag in ["--password-env", "--password-file"]:
            words = ["--from", self.source.url, "--table", self.t, flag, PASSWORD]
            shown += self.node.failure("import", "other", *words)
        status, body = self.post(self.route, {"name": "other", "from": url, "table": self.t})
        self.assertEqual(status, 400)
        secret = PASSWORD[-16:]
        self.assertNotIn(secret, shown + json.dumps(body))
        files = [path for path in self.node.directory.rglob("*") if path.is_file()]
        self.assertEqual([path for path in files if secret.encode() in path.read_bytes()], [])

    def test_http_imports(self):
        self.create()
        source = {"from": self.source.url, "password_file": str(self.source.password_file)}
        status, body = self.post(self.route, {"name": self.t, "table": self.t, **source})
        self.assertEqual((status, body.get("rows")), (200, 2), body)
        self.await_equal()


class FromPostgres(Checks, unittest.TestCase):
    database, columns, losses, route = Postgres, columns.POSTGRES, 3, "/ingest/db"
    uses_tls = "SELECT ssl::int FROM pg_stat_ssl WHERE pid = pg_backend_pid()"

    def test_a_lost_slot_is_replaced_and_a_dropped_one_removed(self):
        self.follow()
        slots = "SELECT slot_name FROM pg_replication_slots"
        self.node.kill()
        wait_for(lambda: self.execute(f"{slots} WHERE active"), [])
        self.execute("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
        self.execute("DELETE FROM $t WHERE id = 1")
        self.node.start()
        self.await_equal()
        self.assertEqual((self.copies(), len(self.execute(slots))), (2, 1))
        self.node.cli("connector", "drop", self.t)
        self.assertEqual(self.execute(f"{slots} UNION SELECT pubname FROM pg_publication"), [])

    def test_values_that_ddl_rewrites_are_copied_again(self):
        self.execute(
            "CREATE TYPE $t_state AS ENUM ('new')",
            "CREATE TABLE $t (id int PRIMARY KEY, price int, state $t_state)",
            "INSERT INTO $t VALUES (1, 2, 'new')",
        )
        self.node.cli(*self.words, "--follow")
        self.execute("ALTER TABLE $t ALTER price TYPE int USING price * 100")
        self.await_equal()
        self.execute("ALTER TYPE $t_state RENAME VALUE 'new' TO 'open'")
        self.await_equal()

    def test_an_omitted_value_is_found_by_any_key(self):
        large = os.urandom(8_000).hex()
        self.execute(
            "CREATE TABLE $t (a bytea, b boolean, c timestamptz, d numeric(4, 2), e time, f date, "
            "body text, n int, PRIMARY KEY (a, b, c, d, e, f))",
            f"INSERT INTO $t VALUES ('\\x01ab', true, now(), 1.5, '10:00', now(), '{large}', 1)",
        )
        self.node.cli(*self.words, "--follow")
        self.execute("UPDATE $t SET n = 2")
        wait_for(lambda: self.rows("SELECT body, n FROM $t"), [(large, 2)])
        self.assertEqual(self.copies(), 1)

    def test_partitions_are_followed_as_one_table(self):
        self.execute(
            "CREATE TABLE $t (id int PRIMARY KEY, note text) PARTITION BY RANGE (id)",
            "CREATE TABLE $t_low PARTITION OF $t FOR VALUES FROM (0) TO (10)",
            "CREATE TABLE $t_high PARTITION OF $t DEFAULT",
            "INSERT INTO $t VALUES (1, 'a'), (11, 'b')",
        )
        self.node.cli(*self.words, "--follow")
        self.execute("UPDATE $t SET id = id + 20")
        self.await_equal()
        self.assertEqual(self.copies(), 1)

    def assert_refused(self, reason):
        self.assertIn(reason, self.node.failure(*self.words, "--follow"))
        self.assertEqual((self.leftovers(), self.has_table()), ([], False))

    def set_standbys(self, names):
        self.execute(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'")
        self.execute("SELECT pg_reload_conf()")
        wait_for(lambda: self.execute("SHOW synchronous_standby_names"), [(names,)])

    def test_a_table_whose_updates_would_fail_is_refused(self):
        plain = "CREATE TABLE $t (id int PRIMARY KEY, n int NOT NULL)"
        leaf = "CREATE TABLE $t_leaf PARTITION OF $t DEFAULT"
        parted = [f"{plain} PARTITION BY RANGE (id)", leaf]
        generated = "ALTER TABLE $t ADD g int GENERATED ALWAYS AS (n * 2) STORED"
        full = "ALTER TABLE $t_leaf REPLICA IDENTITY FULL"
        dropped_index = [
            "CREATE UNIQUE INDEX $t_n ON $t_leaf (n)",
            "ALTER TABLE $t_leaf REPLICA IDENTITY USING INDEX $t_n",
            "DROP INDEX $t_n",
        ]
        unkeyed = parted[0].replace("PRIMARY KEY", "NOT NULL")
        rekeyed = "ALTER TABLE $t DROP CONSTRAINT $t_pkey, ADD PRIMARY KEY"
        cases = [
            ("replica identity", [plain, "ALTER TABLE $t REPLICA IDENTITY NOTHING"]),
            ("deferrable", [plain, f"{rekeyed} (id) DEFERRABLE"]),
            ("generated column", [plain, generated, f"{rekeyed} (id, g)"]),
            ("inherit", [plain, "CREATE TABLE $t_child () INHERITS ($t)"]),
            ("_leaf: its replica", [*parted, "ALTER TABLE $t_leaf REPLICA IDENTITY NOTHING"]),
            ("_leaf: its replica", [*parted, *dropped_index]),
            ("no primary key", [unkeyed, leaf, "ALTER TABLE ONLY $t ADD PRIMARY KEY (id)"]),
        ]
        if self.execute("SELECT current_setting('server_version_num')::int >= 180000")[0][0]:
            cases += [
                ("IDENTITY FULL", [plain, generated, full.replace("_leaf", "")]),
                ("IDENTITY FULL", [*parted, generated, full]),
            ]
        for reason, statements in cases:
            with self.subTest(statements):
                self.execute("DROP TABLE IF EXISTS $t CASCADE", *statements)
                self.assert_refused(reason)

    def test_a_paused_connector_leaves_nothing_at_the_source(self):
        self.follow()
        self.execute("ALTER TABLE $t REPLICA IDENTITY NOTHING")
        wait_for(self.leftovers, [])
        self.assertIn("replica identity", self.pause_reason())
        self.execute("UPDATE $t SET note = 'free'", "ALTER TABLE $t REPLICA IDENTITY DEFAULT")
        self.node.cli("connector", "resume", self.t)
        self.await_equal()

    def test_a_connector_is_never_a_synchronous_standby(self):
        self.create()
        # Otherwise each commit would wait for a standby that does not exist.
        self.execute("ALTER ROLE tester SET synchronous_commit = local")
        self.addCleanup(self.set_standbys, "")
        for names in ["*", 'ANY 1 (other, "Alluvium")']:
            self.set_standbys(names)
            self.assert_refused("synchronous_standby_names")
        self.set_standbys("FIRST 1 (other, alluvium_2)")
        self.node.cli(*self.words, "--follow")
        [(lsn,)] = self.execute("DELETE FROM $t WHERE id = 1", "SELECT pg_current_wal_lsn()::text")
        advanced = f"SELECT '{lsn}' <= confirmed_flush_lsn FROM pg_replication_slots"
        wait_for(lambda: self.execute(advanced), [(True,)])
        self.set_standbys("*")

        def has_left():
            counted = "SELECT sync_state FROM pg_stat_replication WHERE sync_state <> 'async'"
            self.assertEqual(self.execute(counted), [])
            return self.leftovers() == []

        wait_for(has_left)
        self.assertIn("synchronous_standby_names", self.pause_reason())


class FromMariadb(Checks, unittest.TestCase):
    database, columns, losses, route = Mariadb, columns.MARIADB, 1, "/ingest/mysql"
    uses_tls = (
        "SELECT count(*) AS n FROM information_schema.session_status "
        "WHERE variable_name = 'SSL_CIPHER' AND variable_value <> ''"
    )

    def test_a_purged_binlog_or_a_logged_statement_is_not_missed(self):
        self.follow()
        self.execute("SET binlog_format = STATEMENT", "UPDATE $t SET note = 'all'")
        self.await_equal()
        self.node.kill()
        self.execute("DELETE FROM $t WHERE id = 1", "FLUSH BINARY LOGS")
        last = self.execute("SHOW BINARY LOGS")[-1][0]
        wait_for(lambda: len(self.execute(f"PURGE BINARY LOGS TO '{last}'", "SHOW BINARY LOGS")), 1)
        self.node.start()
        self.await_equal()
        self.assertEqual(self.copies(), 3)

    def test_a_connector_is_no_semi_synchronous_replica(self):
        self.execute("SET GLOBAL rpl_semi_sync_master_wait_no_slave = OFF")
        self.execute("SET GLOBAL rpl_semi_sync_master_enabled = ON")
        self.addCleanup(self.execute, "SET GLOBAL rpl_semi_sync_master_enabled = OFF")
        self.follow()
        self.execute("DELETE FROM $t WHERE id = 1")
        self.await_equal()
        self.assertEqual(self.execute("SHOW STATUS LIKE 'Rpl_semi_sync_master_clients'")[0][1], "0")

    def test_xa_transactions_are_not_missed(self):
        self.create()
        self.execute("CREATE TABLE $t_other (id int)")

        def prepare(statement):
            self.execute("XA START 'a'", statement, "XA END 'a'", "XA PREPARE 'a'")

        def commit():
            # The server releases it only after it has closed the connection that prepared it.
            others = "SELECT count(*) FROM information_schema.innodb_trx WHERE trx_mysql_thread_id"
            wait_for(lambda: self.execute(others), [(0,)])
            self.execute("XA COMMIT 'a'")

        prepare("INSERT INTO $t VALUES (3, 'prepared before the copy')")
        self.node.cli(*self.words, "--follow")
        commit()
        self.await_equal()
        prepare("INSERT INTO $t_other VALUES (1)")
        commit()
        self.execute("DELETE FROM $t WHERE id = 1")
        self.await_equal()
        self.assertEqual((self.copies(), self.connector("verification")), (1, "repaired"))

    def test_a_binlog_that_omits_the_changes_is_refused(self):
        self.create()
        self.execute(f"CHANGE MASTER TO master_host='127.0.0.1', master_port={self.source.port}")
        self.addCleanup(self.execute, "RESET SLAVE ALL")
        self.assertIn("log_slave_updates = OFF", self.node.failure(*self.words, "--follow"))
        with Mariadb(["binlog-ignore-db=shop"]) as source:
            source.execute("CREATE TABLE t (id int PRIMARY KEY)")
            words = ["import", self.t, *source.flags(), "--table", "t", "--follow"]
            self.assertIn("binlog_ignore_db", self.node.failure(*words))


if __name__ == "__main__":
    unittest.main()
