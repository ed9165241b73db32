"""Clocks that are wrong: on one member, and on a single node."""

import json
import subprocess
import time
from datetime import UTC, datetime

import pytest
from support import wait_for

HOUR, DAY = 3600, 86400
# A leader considers a rewind each second.
REWIND_SECONDS = 3

# Adds the seconds in a file to the wall clock. The file is mapped, so a test can change it.
SHIM = r"""
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static volatile long *offset;
__attribute__((constructor)) static void map(void) {
    offset = mmap(0, sizeof *offset, PROT_READ, MAP_SHARED, open(getenv("OFFSET"), O_RDONLY), 0);
}
int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = syscall(SYS_clock_gettime, clock, now);
    if (offset && clock == CLOCK_REALTIME) now->tv_sec += *offset;
    return failed;
}
"""


class Clock:
    def __init__(self, library, path):
        self.path = path
        path.write_bytes(bytes(8))
        self.prefix = ["env", f"LD_PRELOAD={library}", f"OFFSET={path}"]

    def set(self, seconds):
        with self.path.open("r+b") as file:
            file.write(seconds.to_bytes(8, "little", signed=True))


@pytest.fixture
def clock(tmp_path):
    library = tmp_path / "clock.so"
    words = ["cc", "-shared", "-fPIC", "-xc", "-", "-o", library]
    subprocess.run(words, input=SHIM, text=True, check=True)
    return Clock(library, tmp_path / "offset")


def restart(node):
    node.kill()
    node.start()


def now():
    """Returns a time that no change shares."""
    time.sleep(0.01)
    taken = datetime.now(UTC).isoformat()
    time.sleep(0.01)
    return taken


def create_events(node):
    node.sql(
        "CREATE TABLE events (id int PRIMARY KEY, at timestamptz) TTL INTERVAL '30 days' ON at",
        "INSERT INTO events VALUES (1, now())",
    )


def ids_after_ttl(node):
    """A new TTL runs at once, and deletes the old row whatever the time is."""
    node.sql("INSERT INTO events VALUES (2, '2001-01-01')")
    node.sql("ALTER TABLE events SET TTL INTERVAL '29 days' ON at")
    wait_for(lambda: node.rows("SELECT id FROM events WHERE id = 2"), [])
    return node.rows("SELECT id FROM events")


def skewed(node):
    return {name for kind, name in node.alarms() if kind == "clock_skew"}


def has_logged(node, words):
    return words in str(node.cli("log", "tail", "-n", "100"))


def was_rewound(node):
    return has_logged(node, "rewind log time")


def test_quick_a_single_node_that_starts_ahead_deletes_nothing_and_recovers(serve, clock):
    node = serve(prefix=clock.prefix)
    create_events(node)
    node.sql("CREATE TABLE t (id int)", "CREATE TABLE dropped (id int)", "DROP TABLE dropped")
    before = now()
    node.sql("INSERT INTO t VALUES (0)")
    clock.set(40 * DAY)
    restart(node)
    assert ids_after_ttl(node) == [(1,)]
    assert "ignores that gap" in str(node.cli("status")["notices"])
    node.sql("INSERT INTO t VALUES (1)")
    during = now()
    clock.set(0)
    restart(node)
    node.sql("UNDROP TABLE dropped", "INSERT INTO t VALUES (2)")
    after = now()
    node.sql("DELETE FROM t")
    count = "SELECT count(*) FROM t AS OF TIMESTAMP '{}'"
    assert [node.rows(count.format(it)) for it in (before, after)] == [[(0,)], [(3,)]]
    assert "a clock was wrong" in node.failure("sql", count.format(during))
    assert (node.alarms(), node.cli("status")["notices"]) == (set(), [])


def test_a_confirmed_clock_is_trusted_in_both_directions(serve, clock):
    node = serve(prefix=clock.prefix)
    create_events(node)
    clock.set(40 * DAY)
    wait_for(lambda: skewed(node), {"node 1"})
    assert ids_after_ttl(node) == [(1,)]
    node.sql("ALTER SYSTEM CONFIRM CLOCK", "ALTER TABLE events SET TTL INTERVAL '20 days' ON at")
    wait_for(lambda: node.rows("SELECT id FROM events"), [])
    assert skewed(node) == set()
    clock.set(0)
    restart(node)
    assert skewed(node) == {"node 1"}
    node.sql("INSERT INTO events VALUES (3, now())")
    query = f"SELECT id FROM events AS OF TIMESTAMP '{now()}'"
    assert "a clock was wrong" in node.failure("sql", query)
    node.sql("ALTER SYSTEM CONFIRM CLOCK")
    assert node.rows(f"SELECT id FROM events AS OF TIMESTAMP '{now()}'") == [(3,)]
    assert skewed(node) == set()


@pytest.mark.parametrize("seconds", [0, 40 * DAY])
def test_a_clock_that_was_behind_returns_to_the_trusted_time_at_once(serve, clock, seconds):
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    clock.set(-HOUR)
    wait_for(lambda: skewed(node), {"node 1"})
    ((behind,),) = node.rows("SELECT extract(epoch FROM now())")
    clock.set(seconds)
    ((after,),) = node.rows("SELECT extract(epoch FROM now())")
    assert [round((float(it) - time.time()) / 60) for it in (behind, after)] == [-60, 0]


def test_short_runs_delete_by_the_time_of_an_earlier_run(serve, clock):
    node = serve(prefix=clock.prefix)
    create_events(node)
    for days in (40, 42):
        clock.set(int(days * DAY))
        restart(node)
        node.sql("ALTER TABLE events RESET TTL")
        assert ids_after_ttl(node) == [(1,)]
    clock.set(43 * DAY)
    restart(node)
    wait_for(lambda: node.rows("SELECT id FROM events"), [])


def test_retention_keeps_history_across_a_jump(serve, clock):
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    index = node.sql("INSERT INTO t VALUES (1)")["index"]
    node.sql("DELETE FROM t", "ALTER TABLE t SET (retention = '7 days')")
    clock.set(40 * DAY)
    restart(node)
    runs = "SELECT runs > 1 FROM system.jobs WHERE name = 'expire'"
    wait_for(lambda: node.rows(runs), [(True,)])
    assert node.rows(f"SELECT id FROM t AS OF {index}") == [(1,)]
    node.sql("ALTER SYSTEM CONFIRM CLOCK")
    wait_for(lambda: node.attempt("sql", f"SELECT id FROM t AS OF {index}").returncode != 0)


def test_backups_go_on_and_restore_the_right_time_after_one_from_the_future(serve, clock, tmp_path):
    place = str(tmp_path / "backups")
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    node.cli("backup", "create", place)
    clock.set(8 * HOUR)
    restart(node)
    node.sql("INSERT INTO t VALUES (1)")
    during = now()
    node.cli("backup", "create", place)
    prune = [node.binary, "backup", "prune", place, "--keep", "1h", "-o", "json"]
    node.cli("backup", "create", place)
    assert json.loads(subprocess.run(prune, capture_output=True, check=True).stdout)["deleted"] == 0
    clock.set(0)
    node.flags += ["--backup-to", place, "--backup-every", "2s"]
    restart(node)
    node.sql("INSERT INTO t VALUES (2)")
    after = now()
    index = node.sql("DELETE FROM t")["index"]

    def newest():
        words = [node.binary, "backup", "list", place, "-o", "csv"]
        listed = subprocess.run(words, capture_output=True, text=True, check=True).stdout
        return max(int(line.split(",")[0]) for line in listed.splitlines()[1:])

    wait_for(lambda: newest() >= index)
    restore = ["backup", "restore", place, "--table", "t", "--as", "back", "--to"]
    assert "clock" in node.failure(*restore, during)
    node.cli(*restore, after)
    assert node.rows("SELECT id FROM back ORDER BY id") == [(1,), (2,)]


@pytest.mark.parametrize("seconds", [40 * DAY, -8 * HOUR])
@pytest.mark.parametrize("restarts", [False, True])
def test_an_outlier_has_an_alarm_does_not_lead_and_moves_no_time(serve, clock, seconds, restarts):
    wrong = serve(peer=True, prefix=clock.prefix)
    others = [serve(peer=True, first=wrong) for _ in range(2)]
    wrong.await_voters()
    create_events(wrong)
    clock.set(seconds)
    if restarts:
        wrong.kill()
        wrong.is_ready = lambda: wrong.attempt("sql", "SELECT 1").returncode == 0
        wrong.start()
    wait_for(lambda: skewed(others[0]), {"node 1"})
    wait_for(lambda: others[0].cli("status")["leader"] in (2, 3))
    assert "majority" in wrong.failure("sql", "ALTER SYSTEM CONFIRM CLOCK")
    assert wrong.http("/readyz")[0] == 200
    assert ids_after_ttl(wrong) == [(1,)]
    ((shown,),) = wrong.rows("SELECT extract(epoch FROM now())::bigint")
    ((logged,),) = wrong.rows("SELECT max(proposed_at_ms) / 1000 FROM system.log")
    assert max(abs(float(it) - time.time()) for it in (shown, logged)) < 60
    clock.set(0)
    wait_for(lambda: skewed(others[0]), set())


def three_with(serve, clock):
    first = serve(peer=True, prefix=clock.prefix)
    nodes = [first] + [serve(peer=True, first=first, prefix=clock.prefix) for _ in range(2)]
    first.await_voters()
    return nodes


def await_offset(nodes, seconds):
    def offset(node):
        return float(node.rows("SELECT extract(epoch FROM now())")[0][0]) - time.time()

    wait_for(lambda: all(abs(offset(node) - seconds) < 60 for node in nodes))


def test_a_cluster_that_was_ahead_is_rewound_through_any_member(serve, clock):
    nodes = three_with(serve, clock)
    nodes[0].sql("CREATE TABLE t (id int)")
    clock.set(8 * HOUR)
    await_offset(nodes, 8 * HOUR)
    nodes[0].sql("INSERT INTO t VALUES (1)")
    clock.set(0)
    wait_for(lambda: len(skewed(nodes[0])), 3)
    await_offset(nodes, 0)
    nodes[1].sql("ALTER SYSTEM CONFIRM CLOCK")
    assert nodes[2].rows(f"SELECT id FROM t AS OF TIMESTAMP '{now()}'") == [(1,)]
    wait_for(nodes[0].alarms, set())


def assert_unknown(node, place, times):
    """Neither a query nor a restore takes these times, after a backup that knows of the setback."""
    node.cli("backup", "create", place)
    for it in times:
        query = f"SELECT count(*) FROM t AS OF TIMESTAMP '{it}'"
        assert "a clock was wrong" in node.failure("sql", query)
        restore = ["backup", "restore", place, "--table", "t", "--as", "back", "--to", it]
        assert "a clock was wrong" in node.failure(*restore)


def assert_known_from_now(node, rows):
    def count():
        return node.attempt("sql", f"SELECT count(*) FROM t AS OF TIMESTAMP '{now()}'")

    wait_for(lambda: count().returncode, 0)
    assert node.rows(f"SELECT count(*) FROM t AS OF TIMESTAMP '{now()}'") == [(rows,)]


def test_times_stay_unknown_when_clocks_catch_up_with_log_time(serve, clock, tmp_path):
    place, seconds = str(tmp_path / "backups"), 45
    nodes = three_with(serve, clock)
    node = nodes[0]
    node.sql("CREATE TABLE t (id int)", "CREATE TABLE quiet (id int)")
    node.cli("backup", "create", place)
    before = now()
    node.sql("INSERT INTO quiet VALUES (1)")
    clock.set(seconds)
    time.sleep(REWIND_SECONDS)
    node.sql("INSERT INTO t VALUES (1)")
    ahead = now()
    node.cli("backup", "create", place)
    clock.set(0)
    wait_for(lambda: len(skewed(node)), 3)
    node.sql("INSERT INTO t VALUES (2)")
    behind = now()
    time.sleep(seconds)
    assert skewed(node) == set()
    assert_unknown(node, place, [ahead, behind])
    assert node.rows(f"SELECT count(*) FROM t AS OF TIMESTAMP '{before}'") == [(0,)]
    assert node.rows(f"SELECT id FROM quiet AS OF TIMESTAMP '{behind}'") == [(1,)]
    assert_known_from_now(node, 2)


@pytest.mark.parametrize("restarts", [False, True])
def test_times_stay_unknown_when_a_clock_that_was_behind_is_set(serve, clock, tmp_path, restarts):
    place = str(tmp_path / "backups")
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)", "INSERT INTO t VALUES (1)")
    node.cli("backup", "create", place)
    before = now()
    node.sql("INSERT INTO t VALUES (2)")
    clock.set(-40 * DAY)
    wait_for(lambda: has_logged(node, "begin a clock setback"))
    during = now()
    node.sql("INSERT INTO t VALUES (3)")
    if restarts:
        node.kill()
    clock.set(0)
    if restarts:
        node.start()
    assert_known_from_now(node, 3)
    assert_unknown(node, place, [during])
    assert node.rows(f"SELECT count(*) FROM t AS OF TIMESTAMP '{before}'") == [(1,)]
    node.cli("backup", "restore", place, "--table", "t", "--as", "back", "--to", before)
    assert node.rows("SELECT id FROM back") == [(1,)]


@pytest.mark.parametrize(("members", "seconds"), [(1, 600), (3, 600), (1, 2000)])
def test_a_jump_of_its_size_undoes_a_setback_that_has_ended(
    serve, clock, tmp_path, members, seconds
):
    place = str(tmp_path / "backups")
    node = serve(prefix=clock.prefix) if members == 1 else three_with(serve, clock)[0]
    node.sql("CREATE TABLE t (id int)")
    node.cli("backup", "create", place)
    node.sql("INSERT INTO t VALUES (1)")
    # Small steps stand in for the ten minutes in which the clock catches up.
    for offset in [-600, -400, -200, 0]:
        clock.set(offset)
        time.sleep(REWIND_SECONDS)
    wait_for(lambda: has_logged(node, "end the clock setback"))
    during = now()
    node.sql("INSERT INTO t VALUES (2)")
    query = "SELECT count(*) FROM t AS OF TIMESTAMP '{}'"
    assert node.rows(query.format(during)) == [(1,)]
    clock.set(seconds)
    if members == 1:
        node.sql("ALTER SYSTEM CONFIRM CLOCK")
    time.sleep(2 * REWIND_SECONDS)
    if seconds == 600:
        assert_unknown(node, place, [during])
    else:
        assert node.rows(query.format(during)) == [(1,)]
    later = datetime.fromtimestamp(time.time() + seconds, UTC).isoformat()
    assert node.rows(query.format(later)) == [(2,)]


def test_times_stay_unknown_when_a_clock_was_behind_but_not_behind_log_time(serve, clock, tmp_path):
    place = str(tmp_path / "backups")
    clock.set(-10 * HOUR)
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    node.cli("backup", "create", place)
    clock.set(0)
    node.sql("ALTER SYSTEM CONFIRM CLOCK")
    time.sleep(REWIND_SECONDS)
    before = now()
    clock.set(-8 * HOUR)
    wait_for(lambda: has_logged(node, "begin a clock setback"))
    node.sql("INSERT INTO t VALUES (1)")
    clock.set(0)
    assert_known_from_now(node, 1)
    assert_unknown(node, place, [before])


def test_a_backup_from_before_a_jump_vouches_for_its_times(serve, clock, tmp_path):
    place = str(tmp_path / "backups")
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)", "INSERT INTO t VALUES (1)")
    node.cli("backup", "create", place)
    before = now()
    node.cli("backup", "create", place)
    clock.set(8 * HOUR)
    restart(node)
    node.sql("INSERT INTO t VALUES (2)")
    clock.set(0)
    wait_for(lambda: was_rewound(node))
    node.cli("backup", "create", place)
    node.cli("backup", "restore", place, "--table", "t", "--as", "back", "--to", before)
    assert node.rows("SELECT id FROM back") == [(1,)]
    assert node.rows("SELECT count(*) FROM t AS OF TIMESTAMP '9999-01-01'") == [(2,)]


@pytest.mark.parametrize("seconds", [HOUR, 0])
def test_a_backup_with_a_wrong_time_restores_the_times_before_it(serve, clock, tmp_path, seconds):
    place = str(tmp_path / "backups")
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    node.cli("backup", "create", place)
    node.sql("INSERT INTO t VALUES (1)")
    before = now()
    node.sql("INSERT INTO t VALUES (2)")
    clock.set(HOUR)
    node.sql("ALTER SYSTEM CONFIRM CLOCK", "INSERT INTO t VALUES (3)")
    clock.set(seconds)
    wait_for(lambda: has_logged(node, "begin a clock setback"), seconds == 0)
    node.cli("backup", "create", place)
    clock.set(0)
    node.sql("ALTER SYSTEM CONFIRM CLOCK")
    node.cli("backup", "create", place)
    node.cli("backup", "restore", place, "--table", "t", "--as", "back", "--to", before)
    assert node.rows("SELECT id FROM back") == [(1,)]


def test_a_clock_that_is_behind_for_a_moment_dates_no_change_too_early(serve, clock):
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    before = now()
    time.sleep(2 * REWIND_SECONDS)
    clock.set(-HOUR)
    node.sql("INSERT INTO t VALUES (1)")
    clock.set(0)
    ended = node.attempt("sql", f"SELECT count(*) AS n FROM t AS OF TIMESTAMP '{before}'")
    # The leader may have seen the wrong time.
    is_refused = "a clock was wrong" in ended.stdout + ended.stderr
    assert is_refused or json.loads(ended.stdout)["rows"] == [{"n": 0}]


def test_a_setback_is_recorded_when_the_trusted_time_cannot_be_saved(serve, clock):
    nodes = three_with(serve, clock)
    nodes[0].sql("CREATE TABLE t (id int)")
    for node in nodes:
        (node.data / "clock").unlink(missing_ok=True)
        (node.data / "clock" / "obstacle").mkdir(parents=True)
    clock.set(-HOUR)
    wait_for(lambda: has_logged(nodes[0], "begin a clock setback"))


def test_a_wrong_confirmation_leaves_its_times_unknown(serve, clock, tmp_path):
    place = str(tmp_path / "backups")
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    node.cli("backup", "create", place)
    before = now()
    node.sql("INSERT INTO t VALUES (1)")
    clock.set(-HOUR)
    node.sql("ALTER SYSTEM CONFIRM CLOCK", "INSERT INTO t VALUES (2)")
    clock.set(0)
    restart(node)
    assert_known_from_now(node, 2)
    assert_unknown(node, place, [before])


def test_a_rewind_to_a_clock_that_was_wrong_leaves_its_times_unknown(serve, clock, tmp_path):
    place = str(tmp_path / "backups")
    clock.set(-HOUR)
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    node.cli("backup", "create", place)
    clock.set(0)
    restart(node)
    node.sql("INSERT INTO t VALUES (1)")
    before = now()
    node.sql("INSERT INTO t VALUES (2)")
    clock.set(-HOUR // 2)
    wait_for(lambda: was_rewound(node))
    during = now()
    node.sql("INSERT INTO t VALUES (3)")
    assert "a clock was wrong" in node.failure("sql", f"SELECT 1 FROM t AS OF TIMESTAMP '{before}'")
    clock.set(0)
    restart(node)
    assert_known_from_now(node, 3)
    assert_unknown(node, place, [before, during])


def test_a_rewind_holds_when_the_clock_catches_up(serve, clock):
    clock.set(-HOUR)
    node = serve(prefix=clock.prefix)
    node.sql("CREATE TABLE t (id int)")
    clock.set(40)
    restart(node)
    node.sql("INSERT INTO t VALUES (1)")
    clock.set(0)
    wait_for(lambda: was_rewound(node))
    after = now()
    node.sql("DELETE FROM t")
    wait_for(lambda: has_logged(node, "end the clock setback"))
    assert node.rows(f"SELECT id FROM t AS OF TIMESTAMP '{after}'") == [(1,)]


def test_clocks_that_are_reset_together_cost_no_history(serve, clock):
    nodes = three_with(serve, clock)
    nodes[0].sql("CREATE TABLE t (id int)", "CREATE TABLE dropped (id int)", "DROP TABLE dropped")
    nodes[0].sql("INSERT INTO t VALUES (1)")
    then = now()
    nodes[0].sql("DELETE FROM t", "ALTER TABLE t SET (retention = '7 days')")
    clock.set(-40 * DAY)
    wait_for(lambda: len(skewed(nodes[0])), 3)
    await_offset(nodes, -40 * DAY)
    clock.set(0)
    wait_for(nodes[0].alarms, set())
    assert not was_rewound(nodes[0])
    assert nodes[0].rows(f"SELECT id FROM t AS OF TIMESTAMP '{then}'") == [(1,)]


def test_members_that_join_after_a_reset_rewind_nothing(serve, clock):
    first = serve(peer=True, prefix=clock.prefix)
    first.sql("CREATE TABLE t (id int)", "INSERT INTO t VALUES (1)")
    then = now()
    first.sql("DELETE FROM t")
    clock.set(-40 * DAY)
    others = [serve(peer=True, first=first, prefix=clock.prefix) for _ in range(2)]
    first.await_voters()
    wait_for(lambda: len(skewed(first)), 3)
    first.kill()
    wait_for(lambda: others[0].attempt("sql", "DELETE FROM t").returncode, 0)
    time.sleep(REWIND_SECONDS)
    clock.set(0)
    wait_for(lambda: skewed(others[0]), set())
    assert not was_rewound(others[0])
    assert others[0].rows(f"SELECT id FROM t AS OF TIMESTAMP '{then}'") == [(1,)]


def test_a_member_that_was_down_during_a_reset_rewinds_nothing(serve, clock):
    nodes = three_with(serve, clock)
    nodes[0].sql("CREATE TABLE t (id int)")
    nodes[2].kill()
    clock.set(40 * DAY)
    await_offset(nodes[:2], 40 * DAY)
    nodes[0].sql("INSERT INTO t VALUES (1)")
    clock.set(20 * DAY)
    nodes[2].start()
    assert nodes[2].rows("SELECT id FROM t") == [(1,)]
    nodes[0].cli("cluster", "transfer-leader", "3")
    time.sleep(REWIND_SECONDS)
    assert not was_rewound(nodes[2])
    wait_for(lambda: len(skewed(nodes[2])), 3)


def test_a_member_that_is_behind_and_left_alone_rewinds_nothing(serve, clock):
    first = serve(peer=True)
    first.sql("CREATE TABLE t (id int)")
    clock.set(-40 * DAY)
    wrong = serve(peer=True, first=first, prefix=clock.prefix)
    wait_for(lambda: "2 of 2 voters" in first.cli("status")["verdict"])
    # A jump of its own that does not explain log time.
    clock.set(-39 * DAY)
    time.sleep(2)
    clock.set(-40 * DAY)
    first.cli("cluster", "transfer-leader", "2")
    wrong.cli("cluster", "remove", "1", "--yes")
    time.sleep(REWIND_SECONDS)
    assert not was_rewound(wrong)
    wait_for(lambda: skewed(wrong), {"node 2"})


def outvote_the_founder(serve, first, **options):
    others = [serve(peer=True, first=first, **options) for _ in range(2)]
    first.await_voters()
    wait_for(lambda: others[0].cli("status")["leader"] in (2, 3))
    time.sleep(REWIND_SECONDS)
    assert not was_rewound(others[0])
    wait_for(lambda: len(skewed(others[0])), 3)
    return others[0]


def test_a_majority_that_is_behind_the_founder_costs_no_history(serve, clock):
    first = serve(peer=True)
    first.sql("CREATE TABLE t (id int)", "INSERT INTO t VALUES (1)")
    then = now()
    first.sql("DELETE FROM t")
    clock.set(-40 * DAY)
    other = outvote_the_founder(serve, first, prefix=clock.prefix)
    clock.set(0)
    wait_for(lambda: skewed(other), set())
    assert other.rows(f"SELECT id FROM t AS OF TIMESTAMP '{then}'") == [(1,)]


def test_the_last_member_of_a_cluster_that_went_back_twice_rewinds_nothing(serve, clock):
    nodes = three_with(serve, clock)
    nodes[0].cli("cluster", "transfer-leader", "1")
    nodes[0].sql("CREATE TABLE t (id int)")
    for seconds in (-90, -40 * DAY):
        clock.set(seconds)
        await_offset(nodes, seconds)
        time.sleep(REWIND_SECONDS)
    nodes[0].cli("cluster", "remove", "2", "3", "--yes")
    restart(nodes[0])
    time.sleep(REWIND_SECONDS)
    assert not was_rewound(nodes[0])
    assert skewed(nodes[0]) == {"node 1"}


def test_the_time_of_a_founder_that_is_ahead_is_rewound_by_a_confirmation(serve, clock):
    clock.set(40 * DAY)
    first = serve(peer=True, prefix=clock.prefix)
    first.sql("CREATE TABLE t (id int)", "INSERT INTO t VALUES (1)")
    other = outvote_the_founder(serve, first)
    other.sql("ALTER SYSTEM CONFIRM CLOCK")
    assert was_rewound(other)
    assert other.rows(f"SELECT id FROM t AS OF TIMESTAMP '{now()}'") == [(1,)]
    wait_for(lambda: skewed(other), {"node 1"})


def test_a_founder_that_was_outvoted_deletes_nothing_by_its_log_time(serve, clock):
    clock.set(40 * DAY)
    first = serve(peer=True, prefix=clock.prefix)
    first.sql("CREATE TABLE t (id int)")
    create_events(outvote_the_founder(serve, first))
    first.cli("cluster", "remove", "2", "3", "--yes")
    assert ids_after_ttl(first) == [(1,)]
    first.sql("ALTER TABLE events RESET TTL")
    restart(first)
    assert ids_after_ttl(first) == [(1,)]


def test_a_member_that_is_behind_dates_no_row_wrongly_while_another_is_down(serve, clock):
    first = serve(peer=True)
    wrong, down = serve(peer=True, first=first, prefix=clock.prefix), serve(peer=True, first=first)
    wrong.await_voters()
    create_events(wrong)
    down.kill()
    clock.set(-40 * DAY)
    wrong.sql("INSERT INTO events VALUES (3, now())")
    wait_for(lambda: "node 2" in skewed(first))
    wrong.sql("INSERT INTO events VALUES (4, now())")
    assert sorted(ids_after_ttl(first)) == [(1,), (3,), (4,)]
