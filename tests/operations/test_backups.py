"""Backup retention, the restore of one table, and an unreliable S3."""

import os
import time
from http.server import BaseHTTPRequestHandler

from s3_server import KEYS
from support import wait_for

FILL = "CREATE TABLE {} AS SELECT md5(value::text) AS s FROM range({})"


def test_quick_one_table_is_restored_with_its_definition(serve):
    node = serve("--dialect=postgresql")
    columns = "id int PRIMARY KEY ENFORCED, s varchar(3) DEFAULT 'new',"
    columns += " j jsonb, a int[], v vector(2)"
    node.sql("CREATE SCHEMA s", f"CREATE TABLE s.t ({columns})", "COMMENT ON TABLE s.t IS 'kept'")
    node.sql("INSERT INTO s.t VALUES (1, NULL, '{}', '{1}', '[1,2]')", FILL.format("other", 1))
    for table in ("s.t", "other"):
        node.cli("seal", table)
    node.cli("backup", "create", "b")
    point = node.sql("INSERT INTO s.t (id) VALUES (2)")["index"]
    rows = node.rows("SELECT * FROM s.t ORDER BY id")
    node.sql("DELETE FROM s.t WHERE id = 1")
    node.cli("backup", "create", "b")
    restore = ["backup", "restore", "b", "--table"]
    assert "already exists" in node.failure(*restore, "s.t")
    assert "has no table" in node.failure(*restore, "missing")
    assert node.cli(*restore, "s.t", "--as", "newest")["rows"] == 1
    assert "does not exist" in node.failure(*restore, "s.t", "--as", "nowhere.t")
    columns = "SELECT * FROM information_schema.columns WHERE table_name = 't' ORDER BY column_name"
    definition = node.rows(columns)
    node.sql("DROP TABLE s.t PURGE")
    node.cli(*restore, "s.t", "--to", str(point))
    assert node.rows("SELECT * FROM s.t ORDER BY id") == rows
    assert node.rows(columns) == definition
    assert node.rows("INSERT INTO s.t (id) VALUES (3) RETURNING s") == [("new",)]
    assert "duplicate key" in node.failure("sql", "INSERT INTO s.t (id) VALUES (1)")
    assert "too long" in node.failure("sql", "INSERT INTO s.t (id, s) VALUES (4, 'long')")
    assert node.rows("SELECT obj_description('s.t'::regclass, 'pg_class')") == [("kept",)]


def test_prune_deletes_only_what_no_kept_backup_needs(serve):
    node = serve()
    for table in ("kept", "gone"):
        node.sql(FILL.format(table, 10000))
        node.cli("seal", table)
        node.cli("backup", "create", "b")
    node.sql("DROP TABLE gone PURGE")
    for _ in range(2):
        node.cli("backup", "create", "b")
    content, prune = node.directory / "b/content", ["backup", "prune", "b", "--keep"]
    abandoned, in_progress = content / ("a" * 64), content / ("b" * 64)
    for path, modified in [(abandoned, 1), (in_progress, time.time())]:
        path.touch()
        os.utime(path, (modified, modified))
    assert "invalid retention" in node.failure(*prune, "0")
    assert node.cli(*prune, "1d") == {"kept": 4, "deleted": 0, "freed_bytes": 0}
    assert in_progress.exists() and not abandoned.exists()
    planned = node.cli(*prune, "2", "--dry-run")
    assert node.cli(*prune, "2") == planned and planned["freed_bytes"] > 100000
    assert node.cli("backup", "verify", "b") == {"backups": 2, "files": 1, "problems": []}
    next(it for it in content.iterdir() if it.read_bytes().startswith(b"PAR1")).unlink()
    assert "newest backup" in node.failure(*prune, "1")
    assert len(list(node.directory.glob("b/manifests/*"))) == 2


def test_a_schedule_prunes_and_raises_an_alarm_when_it_stops(serve):
    node, seen = serve("--backup-to=b", "--backup-every=1s", "--backup-keep=2"), set()

    def has_pruned():
        now = set(node.directory.glob("b/manifests/*"))
        seen.update(now)
        return len(seen) > 3 and len(now) == 2

    wait_for(has_pruned)
    node.sql("ALTER SYSTEM PAUSE JOB backup")
    wait_for(node.alarms, {("backup_overdue", "backups")})
    assert node.cli("backup", "verify", "b")["problems"] == []
    node.sql("ALTER SYSTEM RESUME JOB backup")
    wait_for(node.alarms, set())


def test_a_locked_bucket_with_outages_and_a_link_that_breaks_long_responses(serve, mock, s3_server):
    faults = {"PUT": [409] + [503] * 9, "GET": [503] * 9 + [409]}

    class Proxy(BaseHTTPRequestHandler):
        def respond(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if self.command == "PUT" and "x-amz-checksum-sha256" not in self.headers:
                code, headers, body = (400, [], b"<Error>Object Lock needs Content-MD5</Error>")
            elif faults.get(self.command) and "/content/" in self.path:
                code, headers, body = faults[self.command].pop(), [], b""
            else:
                code, headers, body = s3_server.forward(self.command, self.path, body, self.headers)
            if len(body) < 600000:
                self.send_response_only(code)
                for header in headers:
                    self.send_header(*header)
                self.end_headers()
                self.wfile.write(body)

    for method in ("GET", "HEAD", "PUT", "POST", "DELETE"):
        setattr(Proxy, f"do_{method}", Proxy.respond)
    node = serve()
    keys = node.directory / "keys"
    keys.write_text("".join(f"{name}={value}\n" for name, value in KEYS.items()))
    # As Kubernetes mounts a Secret.
    keys.chmod(0o440)
    location = ["s3://lake/b", "--endpoint", mock(Proxy), "--allow-http", "--key-file", "keys"]
    node.sql(FILL.format("t", 100000))
    node.cli("seal", "t")
    node.cli("backup", "create", *location)
    assert node.cli("backup", "restore", *location, "--table", "t", "--as", "u")["rows"] == 100000
    assert faults == {"PUT": [], "GET": []}
    node.cli("backup", "create", *location)
    assert node.cli("backup", "prune", *location, "--keep", "1")["deleted"] == 1
