"""The options and server settings with which `psql` and `mysql` connect. Usage: as checks.py."""

import os
import unittest

from case import Case
from servers import Mariadb, Mysql, Node, Postgres


class Connections(Case):
    def query(self, flags, text="SELECT 1 AS n"):
        return ["import", self.t, *flags, "--query", text, "--mode", "replace"]

    def test_verify_ca_checks_the_issuer_and_not_the_name(self):
        def by_name(mode, authority):
            flags = self.source.flags(f"?sslmode={mode}&sslrootcert={authority}")
            return self.query([it.replace("127.0.0.1", "localhost") for it in flags])

        self.node.cli(*by_name("verify-ca", self.source.certificate))
        self.assertIn("name", self.node.failure(*by_name("verify-full", self.source.certificate)))
        words = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=a -keyout a.key -out a.pem"
        self.source.run(*words.split())
        stranger = self.source.directory / "a.pem"
        self.assertIn("UnknownIssuer", self.node.failure(*by_name("verify-ca", stranger)))
        self.assertIn("CA file", self.node.failure(*by_name("verify-ca", "system")))

    def test_the_system_certificates_are_trusted_on_request(self):
        words = self.query(self.source.flags("?sslrootcert=system"))
        self.assertIn("certificate", self.node.failure(*words))
        trusting = Node(os.environ["ALLUVIUM_BINARY"])
        trusting.options["env"]["SSL_CERT_FILE"] = str(self.source.certificate)
        with trusting:
            self.assertEqual(trusting.cli(*words)["rows"], 1)

    def test_a_password_can_be_a_long_token(self):
        token, path = os.urandom(self.token_bytes).hex(), self.source.directory / "token"
        path.write_text(token)
        self.execute(self.create_user.format(token))
        flags = ["--from", self.source.url.replace("tester", "bearer"), "--password-file", path]
        self.assertEqual(self.node.cli(*self.query(flags))["rows"], 1)

    def test_the_limits_of_a_server_do_not_end_an_import(self):
        self.create()
        self.limit_sessions()
        self.node.cli(*self.words, "--follow")
        slow = ["import", "slow", *self.source.flags(), "--query", self.slow_query]
        self.node.cli(*slow)
        self.assertEqual(self.rows("SELECT * FROM slow"), [(0,)])
        self.execute("DELETE FROM $t WHERE id = 1")
        self.await_equal()
        self.assertEqual(self.verify(), ("equal", 0))


class FromPostgres(Connections, unittest.TestCase):
    database, token_bytes, create_user = Postgres, 2_000, "CREATE USER bearer PASSWORD '{}'"
    slow_query = "SELECT 0 AS n FROM pg_sleep(3)"

    def limit_sessions(self):
        known = "SELECT name FROM pg_settings WHERE name ~ '^(statement|transaction)_timeout$'"
        self.execute(*(f"ALTER ROLE tester SET {name} = '2s'" for (name,) in self.execute(known)))
        self.addCleanup(self.execute, "ALTER ROLE tester RESET ALL")

    def test_channel_binding_can_be_required(self):
        words = self.query(self.source.flags("?channel_binding=require"))
        self.node.cli(*words)
        with Postgres(["ssl=off"]) as plain:
            words = self.query(plain.flags("?channel_binding=require"))
            self.assertIn("channel binding is required", self.node.failure(*words))


class FromMariadb(Connections, unittest.TestCase):
    database, token_bytes, limit = Mariadb, 2_000, ("max_statement_time", 2)
    create_user = "GRANT SELECT ON shop.* TO bearer@'127.0.0.1' IDENTIFIED BY '{}'"
    slow_query = "SELECT sleep(3) + 0 AS n"

    def limit_sessions(self):
        name, value = self.limit
        self.execute(f"SET GLOBAL autocommit = 0, GLOBAL {name} = {value}")
        self.addCleanup(self.execute, f"SET GLOBAL autocommit = 1, GLOBAL {name} = 0")


@unittest.skipUnless("MYSQL_BIN" in os.environ, "MYSQL_BIN is not set")
class FromMysql(FromMariadb):
    # Its own authentication takes no longer password.
    database, token_bytes, limit = Mysql, 128, ("max_execution_time", 2_000)
    create_user = (
        "CREATE USER bearer@'127.0.0.1' IDENTIFIED BY '{}' DEFAULT ROLE tester@'127.0.0.1'"
    )


if __name__ == "__main__":
    unittest.main()
