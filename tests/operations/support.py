"""Servers for the tests of operations. They bind loopback, and end with their test."""

import json
import os
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

sys.path.append(str(Path(__file__).parent.with_name("import")))

import psycopg
from servers import Node, free_port, wait_for

__all__ = ["Server", "free_port", "wait_for"]


class Server(Node):
    def __init__(self, *flags, prefix=(), **options):
        super().__init__(os.environ["ALLUVIUM_BIN"], **options)
        self.flags, self.prefix = list(flags), list(prefix)
        self.data = self.directory / "data"
        self.env = self.options["env"]
        self.env |= {"AWS_ACCESS_KEY_ID": "dummy", "AWS_SECRET_ACCESS_KEY": "dummy"}

    def command(self):
        return [*self.prefix, *super().command(), *self.flags]

    def is_ready(self):
        if "--auth" in self.flags and (self.data / "admin-token").exists():
            self.env["ALLUVIUM_TOKEN"] = (self.data / "admin-token").read_text()
        return self.attempt("status").returncode == 0

    def refusal(self):
        """Returns why the server does not start."""
        ended = subprocess.run(
            self.command(), capture_output=True, timeout=60, check=False, **self.options
        )
        assert ended.returncode != 0
        return ended.stderr.decode()

    def sql(self, *statements):
        return [self.cli("sql", statement) for statement in statements][-1]

    def alarms(self):
        return {(it["kind"], it["object"]) for it in self.cli("status")["alarms"]}

    def await_voters(self):
        wait_for(lambda: "3 of 3 voters" in self.cli("status")["verdict"])

    def connect(self, **options):
        return psycopg.connect(self.postgres_url, autocommit=True, **options)

    def http(self, path, token=None, body=None, scheme="Bearer", headers=()):
        headers = {"Content-Type": "application/json", **dict(headers)}
        headers |= {"Authorization": f"{scheme} {token}"} if token else {}
        request = urllib.request.Request(
            self.url + path, body and json.dumps(body).encode(), headers
        )
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                request
            ) as reply:
                return reply.status, reply.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def metric(self, series):
        lines = self.http("/metrics", self.env.get("ALLUVIUM_TOKEN", "").strip())[1].splitlines()
        return sum(float(it.split()[-1]) for it in lines if it.startswith(f"alluvium_{series}"))

    def proc(self, name):
        return Path(f"/proc/{self.process.pid}/{name}").read_text()

    def is_idle(self):
        def ticks():
            return sum(map(int, self.proc("stat").split()[13:15]))

        before = ticks()
        time.sleep(1)
        # A member also handles heartbeats.
        is_quiet = ticks() - before < (15 if self.peer else 5)
        return is_quiet and len(self.rows("SELECT id FROM system.queries")) == 1
