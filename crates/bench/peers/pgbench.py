"""Runs unmodified pgbench against a new Alluvium or PostgreSQL on loopback."""

import sys
from collections.abc import Callable

from exchange import answer, peak_bytes
from servers import GIVEN, Servers, sql, wait_until
from workloads import SCRIPT, pgbench

ROWS, NODES = int(GIVEN["rows"]), int(GIVEN["nodes"])
ROWS_PER_WARM_UP = 400

TABLE = "CREATE TABLE accounts (id {} PRIMARY KEY {}, balance bigint, note text)"
EVENTS = (
    "CREATE TABLE events (stream bigint, version bigint, body text, PRIMARY KEY (stream, version))"
)
FILL = f"INSERT INTO accounts SELECT n, 0, 'account ' || n FROM generate_series(1, {ROWS}) AS s(n)"
ANY_ID = f"\\set id random(1, {ROWS})\n"
ANY_ROW = f"\\set id random(1, {2**62})\nINSERT INTO {{}} VALUES (:id, 0, '{'x' * 240}');"
SCRIPTS = {
    "select": ANY_ID + "SELECT balance FROM accounts WHERE id = :id;",
    "select-expression": ANY_ID + "SELECT balance + 1, upper(note) FROM accounts WHERE id = :id;",
    "update": ANY_ID + "UPDATE accounts SET balance = balance + 1 WHERE id = :id;",
    "insert": ANY_ROW.format("accounts"),
    "insert-plain": ANY_ROW.format("plain"),
    "insert-serial": f"INSERT INTO accounts (balance, note) VALUES (0, '{'x' * 240}');",
    # Each client has 100 streams of its own, and other ones in the warm-up.
    "append": "\\set stream (:client_id * 100 + :sent % 100) * 2 + :warm\n"
    "\\set version :sent / 100 + 1\n\\set sent :sent + 1\n"
    f"INSERT INTO events VALUES (:stream, :version, '{'x' * 240}');",
}


def start_alluvium(servers: Servers) -> tuple[str, Callable[[], object]]:
    """Returns the URL of the leader, and what prepares a filled table for reading."""
    url, command = servers.alluvium(NODES)
    return url, lambda: command("compact", "accounts")


def start_postgres(servers: Servers) -> tuple[str, Callable[[], object]]:
    """As `start_alluvium`. Other nodes are standbys, of which a commit waits for one."""
    settings = ["--synchronous_standby_names=ANY 1 (*)"] if NODES > 1 else []
    url = servers.postgres("1", *settings)
    for node in range(2, NODES + 1):
        servers.postgres(str(node), *settings, standby_of=url)
    standbys = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'"
    wait_until("the standbys", lambda: sql(url, standbys) == str(NODES - 1))
    return url, lambda: [sql(url, step) for step in ("VACUUM ANALYZE accounts", "CHECKPOINT")]


def create_table(url: str, script: str) -> str:
    """Returns the name of the script's table."""
    is_ours = sys.argv[1] == "alluvium"
    if script == "append":
        sql(url, EVENTS + (" WITH (stream = 'on')" if is_ours else ""))
        return "events"
    if script == "insert-plain":
        sql(url, "CREATE TABLE plain (id bigint, balance bigint, note text)")
        return "plain"
    key_type = "bigserial" if script == "insert-serial" else "bigint"
    sql(url, TABLE.format(key_type, "ENFORCED" if is_ours else ""))
    return "accounts"


def main() -> None:
    script = GIVEN["script"]
    SCRIPT.write_text(SCRIPTS[script])
    with Servers() as servers:
        url, settle = {"alluvium": start_alluvium, "postgres": start_postgres}[sys.argv[1]](servers)
        table, adds_rows = create_table(url, script), script.startswith(("insert", "append"))
        if not adds_rows:
            sql(url, FILL)
            settle()
        # A number of statements, so that the caches of a large table fill on any machine.
        each = ROWS // ROWS_PER_WARM_UP // int(GIVEN["clients"]) + 1
        warm_up, _, _, connecting = pgbench(url, "-t", str(each), "-Dsent=0", "-Dwarm=0")
        # pgbench's time limit includes connecting, and its rate does not.
        seconds = int(GIVEN["seconds"]) + round(connecting)
        done, failed, rate, _ = pgbench(url, "-T", str(seconds), "-Dsent=0", "-Dwarm=1")
        if not script.startswith("select"):
            total = "count(*)" if adds_rows else "sum(balance)"
            stored = int(sql(url, f"SELECT {total} FROM {table}"))
            if stored != warm_up + done:
                raise SystemExit(f"{warm_up + done} writes were acknowledged, and {stored} stored")
        answer(rate, peak=max(map(peak_bytes, servers.pids)), failed=failed)


main()
