"""What the tests of imports and connectors share."""

import json
import os
import urllib.error
import urllib.request

from servers import Node, wait_for


class Case:
    """A source and a node. Each test has a table `t` of its own on both sides."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.source = cls.enterClassContext(cls.database())
        cls.node = cls.enterClassContext(Node(os.environ["ALLUVIUM_BINARY"]))

    def setUp(self):
        self.t = self.id().rsplit(".test_")[-1][:40]
        self.words = ["import", self.t, *self.source.flags(), "--table", self.t]

    def tearDown(self):
        self.node.attempt("connector", "drop", self.t)

    def execute(self, *statements):
        return self.source.execute(*(it.replace("$t", self.t) for it in statements))

    def rows(self, query):
        return self.node.rows(query.replace("$t", self.t))

    def create(self):
        self.execute(
            "CREATE TABLE $t (id int PRIMARY KEY, note text)",
            "INSERT INTO $t VALUES (1, 'one'), (2, NULL)",
        )

    def follow(self):
        self.create()
        self.assertEqual(self.node.cli(*self.words, "--follow")["rows"], 2)

    def await_equal(self):
        query = "SELECT * FROM $t ORDER BY id"
        wait_for(lambda: self.rows(query), self.execute(query))

    def copies(self):
        query = "SELECT count(*) FROM system.lineage WHERE dataset = '$t' AND kind = 'import'"
        return self.rows(query)[0][0]

    def pause_reason(self):
        return self.rows("SELECT pause_reason FROM system.connectors WHERE dataset = '$t'")[0][0]

    def has_table(self):
        return self.rows("SELECT count(*) FROM system.datasets WHERE name = '$t'") == [(1,)]

    def leftovers(self):
        slots = "SELECT slot_name FROM pg_replication_slots"
        return self.execute(f"{slots} UNION SELECT pubname FROM pg_publication")

    def connector(self, column, name="$t"):
        found = self.rows(f"SELECT {column} FROM system.connectors WHERE dataset = '{name}'")
        return found[0][0] if found else None

    def verify(self, *flags):
        ended = self.node.attempt("connector", "verify", self.t, *flags)
        [row] = json.loads(ended.stdout)
        self.assertEqual(ended.returncode == 0, row["result"] in ("equal", "repaired"), ended)
        return row["result"], row["differing_ranges"]

    def alarms(self):
        return self.node.attempt("status").stdout

    def post(self, route, body):
        headers = {"Content-Type": "application/json"}
        url = self.node.url + route
        request = urllib.request.Request(url, json.dumps(body).encode(), headers)
        try:
            response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, json.load(response)
