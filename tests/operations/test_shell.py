"""The SQL shell on a pseudoterminal, and transactions in scripts."""

import os
import re
import select
import subprocess
import termios

from support import wait_for


class Shell:
    def __init__(self, node, stack):
        self.terminal, own = os.openpty()
        termios.tcsetwinsize(own, (40, 80))
        words = ["setsid", "--ctty", node.binary, "sql", "--connect", node.url]
        process = subprocess.Popen(words, stdin=own, stdout=own, stderr=own, **node.options)
        stack.callback(stack.enter_context(process).kill)
        stack.callback(os.close, self.terminal)
        os.close(own)
        self.type("", "alluvium> ")

    def type(self, keys, expected):
        os.write(self.terminal, keys.encode())
        seen = b""
        while not re.search(expected.encode(), re.sub(rb"\x1b\[[0-9;]*m", b"", seen), re.DOTALL):
            assert select.select([self.terminal], [], [], 60)[0], seen
            seen += os.read(self.terminal, 65536)
            # The editor asks for the position of the cursor.
            os.write(self.terminal, b"\x1b[1;1R" * seen.count(b"\x1b[6n"))
            seen = seen.replace(b"\x1b[6n", b"")

    def run(self, line, expected=""):
        self.type(line + "\r", expected + r".*\x1b\[\?2004h.*alluvium\*?> ")


def test_the_shell(serve, stack):
    node = serve()
    history = node.directory / ".local/share/alluvium/history"
    history.parent.mkdir(parents=True)
    history.write_text("ALTER USER u PASSWORD 'old-secret';\nSELECT 6 * 7;\n")
    shell = Shell(node, stack)
    shell.run("\x1b[A", " 42 ")
    shell.run("CREATE USER u PASSWORD 'a-new-long-secret';", "1 row")
    shell.run("CREATE TABLE travels (destination text);", "1 row")
    assert history.stat().st_mode & 0o777 == 0o600
    assert "travels" in history.read_text() and "secret" not in history.read_text()
    shell.run("BEGIN; INSERT INTO travels VALUES (repeat('x', 100)); SAVEPOINT s;", "count")
    shell.run("SELECT 1 / 0;", "error")
    shell.run("ROLLBACK TO s;", "count")
    shell.type("SELECT * FROM trav\t", "travels")
    shell.run(";", "destination │ x{100}")
    shell.type("SELECT max(value * 2) FROM range(1000000000000);\r", r"\x1b\[\?2004l")
    wait_for(lambda: len(node.rows("SELECT id FROM system.queries")), 2)
    shell.type("\x03", r"cancelled.*alluvium\*> ")
    wait_for(lambda: len(node.rows("SELECT id FROM system.queries")), 1)
    shell.run("INSERT INTO travels VALUES ('alone');", "run ROLLBACK")
    shell.run("ROLLBACK; SELECT * FROM travels;", "0 rows")


def test_quick_a_transaction_of_a_script_is_atomic(serve):
    node = serve()
    node.sql("CREATE TABLE t (id int)")
    for end, code in [("ROLLBACK", 0), ("", 1), ("SELECT 1 / 0; COMMIT", 1), ("COMMIT", 0)]:
        ended = node.attempt("sql", f"BEGIN; INSERT INTO t VALUES (7); SELECT * FROM t; {end}")
        assert ended.returncode == code and '"rows":[{"id":7}]' in ended.stdout, ended
    assert "read-only" in node.failure("sql", "BEGIN READ ONLY; DELETE FROM t; COMMIT")
    node.kill()
    node.run(node.binary, "sql", "--data-dir=data", "BEGIN; UPDATE t SET id = id + 1; COMMIT")
    node.start()
    assert node.rows("SELECT * FROM t") == [(8,)]
