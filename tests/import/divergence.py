"""A followed table stays equal to its source, or has an alarm. Usage: as checks.py."""

import os
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from case import Case
from servers import PASSWORD, Mariadb, Mysql, Postgres, wait_for


class Divergence(Case):
    @contextmanager
    def writing(self, *transactions):
        """Repeats each list of statements on a connection of its own."""
        done = threading.Event()

        def write(statements):
            with self.source.connect() as connection, connection.cursor() as cursor:
                while not done.wait(0.005):
                    for statement in statements:
                        cursor.execute(statement.replace("$t", self.t))

        with ThreadPoolExecutor() as pool:
            writers = [pool.submit(write, it) for it in transactions]
            try:
                yield
            finally:
                done.set()
            for writer in writers:
                writer.result()

    def change_here(self, statement):
        self.node.cli("sql", statement.replace("$t", self.t))

    def test_verify_finds_and_repairs_differences_beside_writes(self):
        values = ", ".join(f"({key}, 0)" for key in range(20_000))
        self.execute("CREATE TABLE $t (id int PRIMARY KEY, n int)")
        self.execute(f"INSERT INTO $t VALUES {values}")
        self.node.cli(*self.words, "--follow")
        with self.writing(["UPDATE $t SET n = n + 1 WHERE id < 3"]):
            for _ in range(3):
                self.assertEqual(self.verify(), ("equal", 0))
            self.change_here("DELETE FROM $t WHERE id = 5000")
            self.change_here("UPDATE $t SET n = NULL WHERE id = 10000")
            self.change_here("INSERT INTO $t VALUES (15000, 0), (30000, 0)")
            self.assertEqual(self.verify(), ("different", 4))
            self.assertEqual(self.connector("state"), "diverged")
            wait_for(lambda: f"verify --repair {self.t}" in self.alarms())
            before = self.connector("index")
            self.assertEqual(self.verify("--repair"), ("repaired", 4))
            self.assertEqual(self.verify(), ("equal", 0))
        self.await_equal()
        [(changed,)] = self.rows(f"SELECT count(*) FROM changes('$t', {before}) WHERE id >= 3")
        self.assertLess(changed, 100)
        self.assertEqual(len(self.node.differences(self.t)), 2)
        self.assertEqual((self.copies(), self.connector("state")), (1, "following"))

    def test_a_schedule_repairs_by_itself(self):
        self.follow()
        schedule = {"every_ms": 500, "repair": True}
        self.assertEqual(self.post(f"/ingest/connectors/{self.t}/verify", schedule)[0], 200)
        for _ in range(2):
            self.change_here("DELETE FROM $t WHERE id = 1")
            self.await_equal()
        self.node.cli("connector", "verify", self.t, "--every", "never")
        self.assertIsNone(self.connector("verify_every_ms"))

    def test_a_restored_source_is_copied_again(self):
        self.follow()
        # The restored server then writes more log than it has lost, with or without the table.
        filler = ["CREATE TABLE $t_fill (t text)"]
        filler += [f"INSERT INTO $t_fill VALUES ('{os.urandom(20_000).hex()}')"] * 20
        for afterwards in [[], ["INSERT INTO $t VALUES (4, 'new')"]]:
            self.source.back_up()
            self.execute("INSERT INTO $t VALUES (3, 'lost')")
            self.await_equal()
            self.node.kill()
            self.source.restore()
            self.execute(*afterwards, *filler, "DROP TABLE $t_fill")
            self.node.start()
            self.await_equal()

    def test_widening_neither_pauses_nor_copies(self):
        self.execute(*self.narrow, "INSERT INTO $t VALUES (1, 1, 'a', 1.5, 'new')")
        self.node.cli(*self.words, "--follow")
        # The stream then has rows of the narrow columns, and only the wide definition.
        self.node.kill()
        self.execute(f"INSERT INTO $t VALUES (2, {self.extreme}, 'b', 2.5, 'new')", self.widen[0])
        self.node.start()
        for key, statement in enumerate(self.widen[1:], 3):
            self.execute(statement, f"INSERT INTO $t (id) VALUES ({key})")
        self.execute(f"INSERT INTO $t VALUES ({2**40}, {2**40}, 'longer', 12345.5, 'done')")
        query = "SELECT id, n, note, CAST(price AS char(7)), state FROM $t WHERE id > 99"
        wait_for(lambda: self.rows(query), self.execute(query))
        self.assertEqual(self.verify(), ("equal", 0))
        self.assertEqual((self.copies(), self.node.differences(self.t)), (1, []))

    def test_a_paused_job_is_an_alarm(self):
        self.follow()
        self.change_here("ALTER SYSTEM PAUSE JOB import")
        self.addCleanup(self.change_here, "ALTER SYSTEM RESUME JOB import")
        wait_for(lambda: "keep their WAL" in self.alarms())

    def test_a_busy_table_is_copied(self):
        self.create()
        update = "UPDATE $t SET note = concat(note, 'x') WHERE id = "
        pairs = [(1, 0.17), (2, 0.23)]
        busy = [["BEGIN", f"{update}{k}", f"SELECT {self.sleep}({s})", "COMMIT"] for k, s in pairs]
        with self.writing(*busy):
            self.node.cli(*self.words, "--follow")
            self.assertEqual(self.verify(), ("equal", 0))
        self.await_equal()


class FromPostgres(Divergence, unittest.TestCase):
    database, sleep, extreme = Postgres, "pg_sleep", -(2**31)
    narrow = (
        "CREATE TYPE $t_state AS ENUM ('new')",
        "CREATE DOMAIN $t_id AS int",
        (
            "CREATE TABLE $t (id $t_id PRIMARY KEY, n int, note varchar(2), price numeric(3, 1), "
            "state $t_state)"
        ),
    )
    widen = (
        "ALTER TABLE $t ALTER n TYPE bigint",
        "ALTER TABLE $t ALTER note TYPE varchar(20), ALTER price TYPE numeric(9, 1)",
        "ALTER TYPE $t_state ADD VALUE 'done' BEFORE 'new'",
        "ALTER TABLE $t ALTER n SET DEFAULT 7",
        "ALTER TABLE $t ALTER id TYPE bigint",
    )

    def test_an_altered_type_changes_values(self):
        self.execute(
            "CREATE TYPE $t_state AS ENUM ('new')",
            "CREATE TYPE $t_step AS (states $t_state[])",
            "CREATE TABLE $t (id int PRIMARY KEY, step $t_step)",
        )
        self.node.cli(*self.words, "--follow")
        self.node.kill()
        self.execute(
            "ALTER TYPE $t_state ADD VALUE 'snet'",
            "INSERT INTO $t VALUES (1, '({snet})')",
            "ALTER TYPE $t_state RENAME VALUE 'snet' TO 'sent'",
        )
        self.node.start()
        self.await_equal()
        self.execute("ALTER TYPE $t_step ADD ATTRIBUTE more int")
        self.await_equal()

    def follow_partitions(self):
        self.execute(
            "CREATE TABLE $t (id int PRIMARY KEY, n int NOT NULL) PARTITION BY LIST (id)",
            *(f"CREATE TABLE $t_{it} PARTITION OF $t FOR VALUES IN ({it}, -{it})" for it in "123"),
            "INSERT INTO $t VALUES (1, 1), (2, 2), (3, 3)",
        )
        self.node.cli(*self.words, "--follow")

    def test_partitions_come_and_go(self):
        self.follow_partitions()
        self.execute("CREATE TABLE $t_new PARTITION OF $t DEFAULT", "INSERT INTO $t VALUES (9, 9)")
        self.await_equal()
        self.assertEqual(
            (self.connector("state"), self.connector("verification")), ("following", None)
        )
        for statement in [
            "DROP TABLE $t_1",
            "TRUNCATE $t_2",
            "ALTER TABLE $t DETACH PARTITION $t_3",
            (
                "CREATE TABLE $t_4 (LIKE $t); INSERT INTO $t_4 VALUES (4, 4); "
                "ALTER TABLE $t ATTACH PARTITION $t_4 FOR VALUES IN (4)"
            ),
        ]:
            self.execute(statement)
            self.await_equal()
        self.assertEqual(self.copies(), 1)

    def test_partition_changes_that_were_undone(self):
        self.follow_partitions()
        short_lived = "CREATE TABLE $t_new PARTITION OF $t DEFAULT"
        other_identity = [
            "CREATE UNIQUE INDEX $t_n ON $t_1 (n)",
            "ALTER TABLE $t_1 REPLICA IDENTITY USING INDEX $t_n",
            "UPDATE $t SET id = -1 WHERE id = 1",
            "ALTER TABLE $t_1 REPLICA IDENTITY DEFAULT",
        ]
        for statements in [
            [short_lived, "INSERT INTO $t VALUES (9, 9)", "DROP TABLE $t_new"],
            other_identity,
        ]:
            self.node.kill()
            self.execute(*statements, "UPDATE $t SET n = n + 10 WHERE id = 2")
            self.node.start()
            self.await_equal()

    def follow_another(self):
        other = f"{self.t}_2"
        self.execute("CREATE TABLE $t_2 (id int PRIMARY KEY, note text)")
        self.node.cli("import", other, *self.source.flags(), "--table", other, "--follow")
        self.addCleanup(self.node.cli, "connector", "drop", other)

    def test_a_waiting_copy_says_so_and_stops_no_other_table(self):
        self.follow()
        self.follow_another()
        progress = "SELECT progress FROM system.jobs WHERE name = 'import'"
        self.execute("CREATE TABLE $t_open (id int)")
        with self.source.connect() as connection, connection.transaction():
            connection.execute(f"INSERT INTO {self.t}_open VALUES (1)")
            self.execute("ALTER TABLE $t_2 ADD more int")
            wait_for(lambda: f"{self.t}_2: waiting to copy" in self.rows(progress)[0][0])
            self.assertEqual(self.connector("state", "$t_2"), "copying")
            connection.execute(f"LOCK {self.t}_2")
            self.execute("DELETE FROM $t WHERE id = 1")
            self.await_equal()
        wait_for(lambda: self.connector("state", "$t_2"), "following")
        self.assertEqual(len(self.leftovers()), 1)

    def test_an_oversized_row_pauses_only_its_table(self):
        self.follow()
        self.follow_another()
        self.execute("INSERT INTO $t_2 VALUES (1, repeat('x', 70000000)); DELETE FROM $t")
        self.await_equal()
        wait_for(lambda: self.connector("state", "$t_2"), "paused")
        wait_for(lambda: self.execute("SELECT tablename FROM pg_publication_tables"), [(self.t,)])
        self.assertEqual(self.copies(), 1)


class Binlog(Divergence):
    sleep, extreme = "sleep", 2**32 - 1
    narrow = (
        (
            "CREATE TABLE $t (id int PRIMARY KEY, n int unsigned, note varchar(2), "
            "price numeric(3, 1), state enum('new'))"
        ),
    )
    widen = (
        "ALTER TABLE $t MODIFY n bigint unsigned",
        "ALTER TABLE $t MODIFY note varchar(20), MODIFY price numeric(9, 1)",
        "ALTER TABLE $t MODIFY state enum('new', 'done')",
        "ALTER TABLE $t ALTER n SET DEFAULT 7",
        "ALTER TABLE $t MODIFY id bigint",
    )

    def test_a_reset_binlog_is_not_continued(self):
        self.follow()
        for key in (10, 20, 30):
            # The same offsets and GTIDs are then those of other transactions.
            if key > 10:
                self.node.kill()
                wait_for(lambda: "Binlog Dump" in str(self.execute("SHOW PROCESSLIST")), False)
            inserts = [f"INSERT INTO $t VALUES ({key + it}, 'x')" for it in range(key // 10)]
            self.execute("SELECT sleep(1)", self.reset, *inserts)
            if key > 10:
                self.node.start()
            self.await_equal()

    def test_a_statement_reaches_a_table_indirectly(self):
        self.follow()
        self.execute(
            "CREATE TABLE $t_in (id int)",
            "CREATE TRIGGER $t_on AFTER INSERT ON $t_in FOR EACH ROW "
            "INSERT INTO $t VALUES (new.id, 'by a trigger')",
            "CREATE VIEW $t_view AS SELECT * FROM $t",
        )
        for statement in ["INSERT INTO $t_in VALUES (7)", "DELETE FROM $t_view WHERE id = 1"]:
            self.execute("SET binlog_format = STATEMENT", statement)
            self.await_equal()

    def test_a_latin1_client_truncates(self):
        self.execute("CREATE TABLE café (id int PRIMARY KEY)", "INSERT INTO café VALUES (1)")
        self.assertEqual(self.node.cli(*self.words[:-1], "café", "--follow")["rows"], 1)
        with self.source.connect() as connection:
            connection.set_character_set("latin1")
            connection.query("TRUNCATE café")
        wait_for(lambda: self.rows("SELECT * FROM $t"), [])

    def test_hidden_columns_and_large_unrelated_rows_are_skipped(self):
        self.follow()
        self.execute(self.hidden_column, "SET GLOBAL max_allowed_packet = 134217728")
        self.execute("CREATE TABLE $t_large (body longblob)")
        self.execute("INSERT INTO $t_large VALUES (repeat('x', 70000000))", "DROP TABLE $t_large")
        self.execute("UPDATE $t SET note = id")
        self.await_equal()
        self.assertEqual(self.copies(), 1)

    def as_reader(self, source):
        """Returns the command of a user with only the documented privileges."""
        source.execute(
            f"CREATE USER IF NOT EXISTS reader@'127.0.0.1' IDENTIFIED BY '{PASSWORD}'",
            f"GRANT {self.privileges} ON *.* TO reader@'127.0.0.1'",
        )
        flags = [it.replace("tester@", "reader@") for it in source.flags()]
        return ["import", self.t, *flags, "--table", self.t, "--follow"]

    def test_a_cascade_is_seen_with_few_privileges(self):
        self.execute(
            "CREATE TABLE $t_up (id int PRIMARY KEY)",
            "CREATE TABLE $t (id int PRIMARY KEY COMMENT 'no ON DELETE CASCADE yet')",
        )
        self.node.cli(*self.as_reader(self.source))
        self.execute("ALTER TABLE $t ADD FOREIGN KEY (id) REFERENCES $t_up (id) ON DELETE CASCADE")
        wait_for(lambda: "cascading" in (self.pause_reason() or ""))


class FromMariadb(Binlog, unittest.TestCase):
    database, reset, privileges = Mariadb, "RESET MASTER", "SELECT, REPLICATION SLAVE"
    hidden_column = "CREATE UNIQUE INDEX hashed ON $t (note)"

    def test_a_filtered_binlog_is_verified_unasked(self):
        with Mariadb(["binlog-ignore-db=other"]) as source:
            source.execute("CREATE TABLE t (id int PRIMARY KEY)")
            self.node.cli("import", self.t, *source.flags(), "--table", "t", "--follow")
            wait_for(lambda: self.connector("verification"), "equal")

    def test_an_ignored_database_is_seen_with_few_privileges(self):
        with Mariadb(["binlog-ignore-db=shop"]) as source:
            source.execute(f"CREATE TABLE {self.t} (id int PRIMARY KEY)")
            self.node.cli(*self.as_reader(source))
            wait_for(lambda: self.connector("verification"), "equal")
            source.execute(f"INSERT INTO {self.t} VALUES (1)")
            wait_for(lambda: "binlog_ignore_db" in (self.pause_reason() or ""))


@unittest.skipUnless("MYSQL_BIN" in os.environ, "MYSQL_BIN is not set")
class FromMysql(Binlog, unittest.TestCase):
    database, reset = Mysql, "RESET BINARY LOGS AND GTIDS"
    privileges = "SELECT, REPLICATION SLAVE, REPLICATION CLIENT, LOCK TABLES"
    hidden_column = "CREATE INDEX computed ON $t ((id + 1))"


if __name__ == "__main__":
    unittest.main()
