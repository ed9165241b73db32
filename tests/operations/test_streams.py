"""Stream tables and consumers on real servers: races, restarts, large writes and privileges."""

import http.client
import json
import os
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import psycopg
import pytest
from support import wait_for

COLUMNS = "cart TEXT, version BIGINT, body TEXT, PRIMARY KEY (cart, version)"
CREATE = f"CREATE TABLE events ({COLUMNS}) WITH (stream = 'on')"
ROWS = "/catalog/datasets/by-name/events/rows"
OLD, NEW = "DATE '1971-01-01'", "DATE '2200-01-01'"


@contextmanager
def refused(sqlstate, text=""):
    with pytest.raises(psycopg.Error) as raised:
        yield
    assert (raised.value.sqlstate, text in str(raised.value)) == (sqlstate, True), raised.value


def start(node, create=CREATE):
    db = node.connect()
    db.execute(create)
    return db


def select(db, query, *parameters):
    return db.execute(query, parameters or None).fetchall()


def head(db, cart):
    return select(db, "SELECT stream_head('events', %s)", cart)[0][0]


def append(db, cart, version=None, body=None):
    text = "INSERT INTO events (cart, version, body) VALUES (%s, %s, %s) RETURNING version"
    return select(db, text, cart, version, body)[0][0]


def fill(db, count, cart, version, body="NULL"):
    """Appends events in one statement. The other arguments are expressions of `n`, from 1."""
    source = f"SELECT {cart}, {version}, {body} FROM generate_series(1, {count}) t(n) ORDER BY n"
    db.execute(f"INSERT INTO events (cart, version, body) {source}")


def checked_events(db):
    """Returns all events by position, which like their versions must have no gap or repeat."""
    rows = select(db, "SELECT _position, cart, version, body FROM events ORDER BY _position")
    assert [it[0] for it in rows] == list(range(1, len(rows) + 1))
    heads = defaultdict(int)
    for _, cart, version, _ in rows:
        heads[cart] += 1
        assert version == heads[cart], cart
    counts = "SELECT streams, last_position FROM system.stream_tables WHERE dataset = 'events'"
    assert select(db, counts) == [(len(heads), len(rows))]
    return [it[1:] for it in rows]


def as_json(cart, version, body):
    """JSON omits a version by leaving out its field."""
    return {"cart": cart, "body": body} | ({} if version is None else {"version": version})


def in_parallel(function, arguments):
    with ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(function, arguments))


def messages(node, consumer, cursor=None, token=None):
    """Yields the cursor and the change of each server-sent event. Either may be None."""
    with closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)) as connection:
        headers = {"Last-Event-ID": cursor} if cursor else {}
        headers |= {"Authorization": f"Bearer {token}"} if token else {}
        connection.request("GET", f"/consumers/{consumer}/changes", headers=headers)
        response, event = connection.getresponse(), {}
        assert response.status == 200, response.read()
        for line in response:
            name, _, value = line.decode().rstrip("\n").partition(": ")
            if name:
                event[name] = value
            elif event:
                assert event.get("event") != "error", event
                yield event.get("id"), json.loads(event.get("data", "null"))
                event = {}
        pytest.fail("the feed ended")


def backlog(node, consumer):
    """Returns the changes up to the first idle message, and its cursor."""
    changes = []
    for cursor, change in messages(node, consumer):
        if change is None:
            return changes, cursor
        changes.append(change)


def position(db, consumer):
    return select(db, "SELECT position FROM system.consumers WHERE name = %s", consumer)[0][0]


def advance(db, consumer, since, until):
    db.execute(f"ALTER CONSUMER {consumer} ADVANCE FROM '{since}' TO '{until}'")


def test_quick_events_are_appended_and_a_consumer_commits_with_its_effects(serve):
    node = serve()
    db = start(node)
    db.execute("INSERT INTO events VALUES ('a', 1, 'opened'), ('b', 1, 'opened')")
    node.cli("seal", "events")
    assert append(db, "a", body="paid") == 2
    for version in (2, 4):
        with refused("23505", "its head is at version 2"):
            db.execute(f"INSERT INTO events VALUES ('b', 2, 'lost'), ('a', {version}, 'lost')")
    assert node.http(ROWS, body=[{"cart": "c", "version": 2}])[0] == 409
    with refused("42809"):
        db.execute("UPDATE events SET body = 'changed'")
    assert [head(db, it) for it in "abc"] == [2, 1, None]

    db.execute("CREATE TABLE mails (cart TEXT)")
    db.execute("CREATE CONSUMER mailer FOR events WITH (snapshot = 'on')")
    assert node.http(ROWS, body=[{"cart": "b", "body": "paid"}])[0] == 200
    expected = [("a", 1, "opened"), ("b", 1, "opened"), ("a", 2, "paid"), ("b", 2, "paid")]
    assert checked_events(db) == expected
    since, (changes, until) = position(db, "mailer"), backlog(node, "mailer")
    assert [(it["_change"], it["_position"], bool(it["_cursor"])) for it in changes] == [
        ("truncate", None, False),
        *(("insert", n, n > 2) for n in range(1, 5)),
    ]

    def process():
        with db.transaction():
            db.execute("INSERT INTO mails VALUES ('a')")
            advance(db, "mailer", since, until)

    process()
    with refused("40001"):
        process()
    assert select(db, "SELECT * FROM mails") == [("a",)]
    assert backlog(node, "mailer")[0] == []


@pytest.mark.parametrize("versions", ["explicit", "omitted", "mixed"])
def test_racing_appenders_leave_no_gap_and_lose_no_event(cluster, versions):
    nodes, attempts = cluster(), 40
    reader = start(nodes[0])

    def write(writer):
        """Returns the events that were acknowledged. Only an explicit version may be refused."""
        node, acknowledged = nodes[writer % 3], []
        is_explicit = versions == "explicit" or (versions == "mixed" and writer < 3)
        db = node.connect()
        for n in range(attempts):
            cart, body = "ab"[n % 2], f"{writer}-{n}"
            if writer == 0 and n == attempts // 2:
                node.cli("seal", "events")
            if is_explicit:
                version = (head(db, cart) or 0) + 1
                try:
                    acknowledged.append((cart, append(db, cart, version, body), body))
                except psycopg.errors.UniqueViolation:
                    assert head(db, cart) >= version
            else:
                acknowledged.append((cart, append(db, cart, None, body), body))
        return acknowledged

    written = in_parallel(write, range(6))
    events = checked_events(reader)
    assert sorted(events) == sorted(it for own in written for it in own)
    # Each refusal needs another writer's event.
    assert len(events) >= attempts
    for own in written:
        assert [it for it in events if it in own] == own
    for node in nodes[1:]:
        assert checked_events(node.connect()) == events


def test_racing_appends_over_http_are_numbered_without_a_refusal(cluster):
    nodes = cluster()
    db = start(nodes[0])

    def write(writer):
        for n in range(25):
            rows = [{"cart": cart, "body": f"{writer}-{n}"} for cart in "aba"]
            status, text = nodes[writer % 3].http(ROWS, body=rows)
            assert status == 200, text

    in_parallel(write, range(9))
    events = checked_events(db)
    writes = [events[n : n + 3] for n in range(0, len(events), 3)]
    assert all(len({body for _, _, body in it}) == 1 for it in writes)
    assert len({it[0][2] for it in writes}) == len(writes) == 9 * 25


def test_a_transaction_fails_if_another_writer_takes_its_version(serve):
    node = serve()
    one, other = start(node), node.connect()
    for version, sqlstate in [(None, "40001"), (2, "23505")]:
        one.execute("BEGIN")
        taken = append(one, "a", version, "lost")
        assert select(one, "SELECT _position FROM events WHERE body = 'lost'") == [(None,)]
        assert append(other, "a", None, "won") == taken == head(one, "a")
        with refused(sqlstate):
            one.execute("COMMIT")
    assert checked_events(one) == [("a", 1, "won"), ("a", 2, "won")]


@pytest.mark.parametrize("other", ["a", "b"])
def test_a_wrong_version_beside_an_omitted_one_is_no_conflict(serve, other):
    """A client would retry a conflict for ever."""
    node = serve()
    db = start(node)
    with refused("23505"):
        db.execute(f"INSERT INTO events VALUES ('a', 2, ''), ('{other}', NULL, '')")
    assert node.http(ROWS, body=[{"cart": "a", "version": 2}, {"cart": other}])[0] == 409
    with refused("23505"), db.transaction():
        append(db, "b")
        append(db, "a", 2)
    assert checked_events(db) == []


def test_on_conflict_loses_no_event_whose_version_is_omitted(serve):
    db = start(serve())
    db.execute("ALTER TABLE events ADD UNIQUE (body)")
    insert = "INSERT INTO events VALUES {} ON CONFLICT DO NOTHING".format
    for count in (2, 0):
        assert db.execute(insert("('a', NULL, 'x'), ('a', NULL, 'y')")).rowcount == count
    for rows in ("('a', 1, 'x'), ('a', NULL, 'z')", "('a', NULL, 'x'), ('a', NULL, 'z')"):
        with refused("0A000", "omits versions"):
            db.execute(insert(rows))
    assert checked_events(db) == [("a", 1, "x"), ("a", 2, "y")]


def test_the_definition_of_a_stream_table_is_not_misreported(serve):
    db, notices = serve().connect(), []
    db.add_notice_handler(notices.append)
    create = "CREATE TABLE t (t TIMESTAMPTZ, v INT, PRIMARY KEY (t, v) {}) WITH (stream = 'on')"
    with refused("0A000"):
        db.execute(create.format("NOT ENFORCED"))
    db.execute(create.format(""))
    assert notices == []
    db.execute("INSERT INTO t VALUES ('2020-01-01 00:00Z', 1); SET timezone = 'Asia/Tokyo'")
    assert select(db, "SELECT stream_head('t', '2020-01-01 09:00:00+09:00')") == [(1,)]
    assert select(db, "SELECT stream_head('t', t) FROM t") == [(1,)]
    with refused("0A000"):
        db.execute("SELECT stream_head('t', '2020-01-01 09:00:00')")


def test_as_of_takes_a_parameter(serve):
    db, points = start(serve()), []
    for _ in range(3):
        append(db, "a")
        points.extend(select(db, "SELECT log_index()::bigint"))
    query = "SELECT count(*) FROM events AS OF %s WHERE cart = %s"
    for count, (index,) in 2 * list(enumerate(points, 1)):
        assert db.execute(query, (index, "a"), prepare=True).fetchall() == [(count,)]
    db.execute("PREPARE past AS SELECT count(*) FROM events AS OF $1")
    assert select(db, f"EXECUTE past({points[0][0]})") == [(1,)]
    with refused("22023"):
        db.execute("EXECUTE past(NULL)")


def test_heads_and_consumers_survive_a_snapshot_and_a_restart(cluster):
    nodes = cluster("--log-bytes", "512KiB")
    db, late = start(nodes[0]), nodes[2]
    nodes[0].cli("cluster", "transfer-leader", "1")
    late.kill()
    db.execute("CREATE CONSUMER mailer FOR events")
    fill(db, 600, "'cart' || n", "1")
    advance(db, "mailer", position(db, "mailer"), backlog(nodes[0], "mailer")[1])
    advanced, ((index,),) = position(db, "mailer"), select(db, "SELECT log_index()")

    def is_purged():
        append(db, "filler", None, os.urandom(50_000).hex())
        return select(db, "SELECT min(index) FROM system.log")[0][0] > index

    wait_for(is_purged)
    late.start()
    late.await_voters()
    assert append(late.connect(), "cart1") == 2
    expected = checked_events(db)
    assert checked_events(late.connect()) == expected
    assert late.metric("snapshot_index") > index

    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()
    for node in nodes:
        node.await_voters()
        db = node.connect()
        assert checked_events(db) == expected
        with refused("23505", "its head is at version 1"):
            append(db, "cart600", 1)
        assert position(db, "mailer") == advanced
        positions = [it["_position"] for it in backlog(node, "mailer")[0]]
        assert positions == list(range(601, len(expected) + 1))
    assert append(db, "cart1") == 3
    assert checked_events(db) == [*expected, ("cart1", 3, None)]


@pytest.mark.parametrize("streams", [512, 513, 20_000])
def test_a_write_to_many_streams_is_atomic(serve, streams):
    node = serve()
    db = start(node)
    fill(db, streams, "'cart' || n", "1")
    with refused("23505", "cart300"):
        fill(db, streams, "'cart' || n", "CASE WHEN n = 300 THEN 3 ELSE 2 END")
    rows = [{"cart": f"cart{n}", "version": 2} for n in range(1, streams + 1)]
    status, text = node.http(ROWS, body=[*rows, {"cart": "new", "version": 2}])
    assert (status, "new" in text) == (409, True), text
    assert node.http(ROWS, body=rows)[0] == 200
    fill(db, streams, "'cart' || n", "NULL")
    with db.cursor().copy("COPY events (cart) FROM STDIN") as copy:
        copy.write("".join(f"{it['cart']}\n" for it in rows))
    expected = [(it["cart"], version, None) for version in range(1, 5) for it in rows]
    assert checked_events(db) == expected


@pytest.mark.parametrize("interface", ["copy", "http", "load", "select"])
def test_a_write_larger_than_a_log_entry_is_atomic_and_keeps_its_order(serve, interface):
    node = serve()
    db = start(node)
    db.execute("CREATE TABLE source (n INT, cart TEXT, version BIGINT, body TEXT)")
    # They have 12 MB, and an entry at most 8 MiB.
    events = [(f"cart{n % 3}", n // 3 + 1, os.urandom(2_000).hex()) for n in range(3_000)]

    def write(events):
        """Returns the error, if there is one."""
        rows = [as_json(*it) for it in events]
        if interface == "http":
            status, text = node.http(ROWS, body=rows)
            return "" if status == 200 else text
        if interface == "load":
            (node.directory / "e.jsonl").write_text("".join(json.dumps(it) + "\n" for it in rows))
            ended = node.attempt("load", "events", "e.jsonl", "--mode", "append")
            return ended.stderr if ended.returncode else ""
        try:
            db.execute("TRUNCATE source")
            table = "events" if interface == "copy" else "source"
            with db.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                for n, event in enumerate(events):
                    copy.write_row(event if interface == "copy" else (n, *event))
            db.execute("INSERT INTO events SELECT cart, version, body FROM source ORDER BY n")
        except psycopg.errors.UniqueViolation as error:
            return str(error)
        return ""

    assert "its head is at version 1000" in write([*events, ("cart1", 1_002, "gap")])
    assert checked_events(db) == []
    assert write(events) == ""
    assert "its head is at version 1000" in write(events)
    assert write([(cart, None, body) for cart, _, body in events]) == ""
    events += [(cart, version + 1_000, body) for cart, version, body in events]
    assert checked_events(db) == events
    node.cli("seal", "events")
    assert checked_events(db) == events


@pytest.mark.parametrize("version", [1, None])
@pytest.mark.parametrize("interface", ["rows", "sql"])
@pytest.mark.parametrize("streams", [1, 600])
def test_a_retry_with_its_sequence_number_appends_once(cluster, interface, version, streams):
    nodes = cluster()
    db = start(nodes[0])
    session = json.loads(nodes[0].http("/sessions", body={"ttl_ms": 600_000})[1])["session"]

    def send(node, number, body="once", version=version):
        headers, carts = {"Alluvium-Session": f"{session}/{number}"}, range(streams)
        if interface == "rows":
            rows = [as_json(f"c{n}", version, body) for n in carts]
            status, text = node.http(ROWS, body=rows, headers=headers)
        else:
            values = ", ".join(f"('c{n}', {version or 'NULL'}, '{body}')" for n in carts)
            request = {"sql": f"INSERT INTO events VALUES {values}"}
            status, text = node.http("/query/execute", body=request, headers=headers)
        return status, json.loads(text)

    status, first = send(nodes[0], 1)
    assert status == 200, first
    assert append(db, "c0", None, "between") == 2
    for node in nodes:
        status, again = send(node, 1)
        assert (status, again.get("index")) == (200, first["index"]), again
    assert send(nodes[1], 1, "another write")[0] == 400
    # These attempts overlap, as after a timeout.
    results = in_parallel(lambda node: send(node, 2, "twice", None), nodes)
    assert [it[0] for it in results] == [200] * 3, results
    assert len({it[1]["index"] for it in results}) == 1
    bodies = [body for _, _, body in checked_events(db)]
    assert bodies == ["once"] * streams + ["between"] + ["twice"] * streams


@pytest.mark.parametrize(("count", "every"), [(30, 2), (30, 1), (500_000, 10)])
def test_a_ttl_deletes_events_and_keeps_heads_and_positions(serve, count, every):
    """One event in `every` stays, or none. From about 400,000 keys on, files are rewritten."""
    node = serve()
    ttl = "TTL INTERVAL '2 seconds' ON day WITH (stream = 'on')"
    db = start(node, f"CREATE TABLE events (day DATE, {COLUMNS}) {ttl}")
    db.execute("ALTER SYSTEM PAUSE JOB ttl")
    for first, last in [(1, count - 10), (count - 9, count)]:
        node.cli("seal", "events")
        day = f"CASE WHEN n % {every} = 1 THEN {NEW} ELSE {OLD} END"
        source = f"SELECT {day}, 'cart' || n % 10, NULL, n::text AS body"
        source += f" FROM generate_series({first}, {last}) t(n) ORDER BY n"
        db.execute(f"INSERT INTO events {source}")
    db.execute("ALTER SYSTEM RESUME JOB ttl")
    wait_for(lambda: select(db, f"SELECT count(*) FROM events WHERE day = {OLD}"), [(0,)])

    assert head(db, "cart0") == count // 10
    with refused("23505"):
        append(db, "cart0", 1)
    assert append(db, "cart0", None, str(count + 1)) == count // 10 + 1
    kept = [*(n for n in range(1, count + 1) if n % every == 1), count + 1]
    for _ in range(2):
        rows = select(db, "SELECT _position, body::bigint FROM events ORDER BY _position")
        assert rows == [(n, n) for n in kept]
        page = "SELECT _position FROM events WHERE _position > %s ORDER BY _position LIMIT 5"
        assert select(db, page, 17) == [(n,) for n in kept if n > 17][:5]
        node.cli("seal", "events")
        node.cli("compact", "events")
    with refused("42809"):
        db.execute(f"DELETE FROM events WHERE day = {OLD}")


@pytest.mark.parametrize("is_sealed", [False, True])
def test_a_serializable_transaction_depends_only_on_the_streams_that_it_read(serve, is_sealed):
    node = serve()
    one, other = start(node), node.connect()
    fill(one, 6, "'cart' || n % 3", "NULL")
    if is_sealed:
        node.cli("seal", "events")

    def commits(query, concurrent):
        one.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        one.execute(query)
        append(one, "decisions")
        append(other, concurrent)
        try:
            one.execute("COMMIT")
        except psycopg.errors.SerializationFailure:
            return False
        return True

    of_stream = "SELECT * FROM events WHERE cart = '{}' ORDER BY version".format
    assert commits(of_stream("cart1"), "cart2")
    assert commits("SELECT max(version) FROM events WHERE cart = 'cart1'", "new")
    assert commits(of_stream("absent"), "cart1")
    assert not commits(of_stream("cart1"), "cart1")
    assert not commits(of_stream("absent"), "absent")
    assert not commits("SELECT * FROM events WHERE cart IN ('cart0', 'cart1')", "cart0")
    assert not commits("SELECT * FROM events WHERE cart = 'cart1' OR version > 0", "cart2")
    assert not commits("SELECT count(*) FROM events", "cart2")
    assert head(one, "decisions") == 3


def holders(node, text):
    """Returns the files that have a text, in their bytes or in their Parquet rows."""
    import pyarrow.parquet

    found = []
    for path in filter(lambda it: it.is_file(), node.data.rglob("*")):
        try:
            content = path.read_bytes()
        except FileNotFoundError:
            continue
        if path.suffix == ".parquet":
            rows = pyarrow.parquet.ParquetFile(pyarrow.BufferReader(content)).read()
            content += str(rows.to_pydict()).encode()
        found += [path] * (text.encode() in content)
    return found


def test_the_erasure_of_a_long_stream_takes_all_its_events_and_keeps_its_head(serve):
    node = serve()
    db = start(node)
    db.execute("CREATE CONSUMER stalled FOR events")
    cart = "CASE WHEN n % 10 = 0 THEN 'other' ELSE 'canary-cart' END"
    fill(db, 9_000, cart, "NULL", f"{cart} || '-body'")
    node.cli("seal", "events")
    fill(db, 1_000, cart, "NULL", f"{cart} || '-body'")
    db.execute("CREATE TABLE copy CLONE events")
    assert holders(node, "canary-cart")

    preview = {"keys": [["canary-cart"]]}
    _, text = node.http("/catalog/datasets/by-name/events/erase/preview", body=preview)
    assert {it["table"]: it["rows"] for it in json.loads(text)["tables"]} == {
        "events": 9_000,
        "copy": 9_000,
    }
    assert node.cli("erase", "events", "--key", "canary-cart")["state"] == "complete"
    assert select(db, "SELECT state FROM system.erasures") == [("complete",)]
    assert holders(node, "canary-cart") == []
    kept = list(range(10, 10_001, 10))
    for table in ("events", "copy"):
        assert select(db, f"SELECT _position FROM {table} ORDER BY 1") == [(n,) for n in kept]
    changes = [(it["_change"], it["_position"]) for it in backlog(node, "stalled")[0]]
    assert changes == [("insert", n) for n in kept] + [("erase", None)]
    with refused("23505", "its head is at version 9000"):
        append(db, "canary-cart", 1)
    assert append(db, "canary-cart") == 9_001
    assert select(db, "SELECT max(_position) FROM events") == [(10_001,)]


def test_the_longest_stream_is_one_erasure_and_a_longer_one_is_refused_whole(serve):
    node = serve()
    db = start(node)
    fill(db, 2 * 131_072 + 1, "'cart' || n % 2", "NULL")
    status, text = node.http("/catalog/datasets/by-name/events/erase", body={"keys": [["cart1"]]})
    assert (status, "erase them in parts" in text) == (400, True), text
    receipt = node.cli("erase", "events", "--key", "cart0")
    assert (receipt["state"], receipt["keys"]) == ("complete", 131_072)
    assert select(db, "SELECT cart, count(*) FROM events GROUP BY 1") == [("cart1", 131_073)]


def test_a_copy_and_an_export_load_back_in_commit_order(serve, tmp_path):
    node = serve()
    db, warnings = start(node), []
    db.add_notice_handler(lambda it: warnings.append(it.message_primary))
    fill(db, 20, "'cart' || (20 - n) % 3", "NULL", "n::text")
    node.cli("compact", "events")
    events = checked_events(db)
    with db.cursor().copy("COPY public.events (cart, version, body) TO STDOUT") as copy:
        copied = b"".join(copy)
    assert ["without their positions" in it for it in warnings] == [True]
    node.cli("export", "events", str(tmp_path / "events.parquet"))

    db.execute(f"DROP TABLE events; {CREATE}")
    with db.cursor().copy("COPY events FROM STDIN") as copy:
        copy.write(copied)
    assert checked_events(db) == events
    db.execute(f"DROP TABLE events; {CREATE}")
    node.cli("load", "events", str(tmp_path / "events.parquet"))
    assert checked_events(db) == events


def test_the_erasure_of_a_stream_takes_its_rows_from_before_the_conversion(serve):
    node = serve()
    db = start(node, f"CREATE TABLE events ({COLUMNS})")
    db.execute("INSERT INTO events VALUES ('a', 1, ''), ('a', 2, ''), ('b', 7, ''), ('c', 1, '')")
    ((index,),) = select(db, "SELECT log_index()")
    db.execute("DELETE FROM events WHERE version > 1")
    db.execute("ALTER TABLE events SET (stream = 'on')")
    node.cli("erase", "events", "--key", "a", "--key", "b")
    assert select(db, f"SELECT cart, version FROM events AS OF {index}") == [("c", 1)]


def test_a_conversion_numbers_sealed_and_unsealed_rows_in_commit_order(serve):
    node = serve()
    db = start(node, f"CREATE TABLE events ({COLUMNS}) CLUSTER BY (body)")
    expected = [("cba"[n % 3], n // 3 + 1, str(100 - n)) for n in range(24)]
    for n, event in enumerate(expected):
        append(db, *event)
        if n in (5, 11, 17):
            node.cli("seal", "events")
        if n == 11:
            node.cli("compact", "events")
    convert = "ALTER TABLE events SET (stream = 'on')"
    for version in (10, 8):
        append(db, "a", version, "wrong")
        with refused("23505"):
            db.execute(convert)
        assert select(db, "SELECT * FROM system.stream_tables") == []
        db.execute(f"DELETE FROM events WHERE cart = 'a' AND version = {version}")
    append(db, *expected[-1])

    db.execute("CREATE CONSUMER mailer FOR events")
    ((index,),) = select(db, "SELECT log_index()")
    db.execute(convert)
    assert checked_events(db) == expected
    assert sorted(select(db, f"SELECT * FROM events AS OF {index}")) == sorted(expected)
    changes = [(it["_change"], it["_position"]) for it in backlog(node, "mailer")[0]]
    inserts = [("insert", n) for n in range(1, 25)]
    assert changes == [("schema", None), ("truncate", None), *inserts]
    assert append(db, "a") == 9
    node.cli("seal", "events")
    assert checked_events(db) == [*expected, ("a", 9, None)]


def test_a_second_conversion_leaves_the_positions_of_the_first_out_of_the_star(serve):
    db = start(serve())
    append(db, "a")
    ((index,),) = select(db, "SELECT log_index()")
    for action in ("SET (stream = 'off')", "DROP _position", "SET (stream = 'on')"):
        db.execute(f"ALTER TABLE events {action}")
        assert select(db, f"SELECT * FROM events AS OF {index}") == [("a", 1, None)], action
    assert checked_events(db) == [("a", 1, None)]


def test_a_conversion_loses_no_concurrent_insert(serve):
    node = serve()
    db = start(node, f"CREATE TABLE events ({COLUMNS})")
    fill(db, 5_000, "'old' || n % 7", "(n + 6) / 7")
    is_writing, is_converted = threading.Event(), threading.Event()

    def write():
        own, version, left = node.connect(), 0, 5
        while left:
            try:
                version = append(own, "live", version + 1)
            except psycopg.errors.SerializationFailure:
                assert select(own, "SELECT count(*) FROM events WHERE cart = 'live'") == [
                    (version,)
                ]
            is_writing.set()
            left -= is_converted.is_set()
        return version

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            assert is_writing.wait(60)
            db.execute("ALTER TABLE events SET (stream = 'on')")
        finally:
            is_converted.set()
        count = writer.result()
    assert len(checked_events(db)) == 5_000 + count


def test_two_instances_of_a_consumer_process_each_change_once(cluster):
    nodes, writes = cluster(), 30
    db = start(nodes[0])
    db.execute("CREATE TABLE notes (body TEXT)")
    db.execute("CREATE TABLE done (n BIGINT, body TEXT, PRIMARY KEY (n)) WITH (stream = 'on')")
    db.execute("CREATE TABLE unchecked (body TEXT)")
    fill(db, 5, "'a'", "NULL", "'old' || n")
    db.execute("CREATE CONSUMER mailer FOR notes, events WITH (snapshot = 'on')")
    expected = [f"old{n}" for n in range(1, 6)]
    expected += [f"{kind}{n}" for n in range(writes) for kind in ("note", "event")]
    # Both have read the snapshot before either commits, so one of them must lose.
    barrier = threading.Barrier(2, timeout=60)

    def produce():
        for n in range(writes):
            with db.transaction():
                append(db, "a", None, f"event{n}")
                db.execute(f"INSERT INTO notes VALUES ('note{n}')")

    def follow(node, own, since):
        """Processes one write after another, until the last."""
        bodies = []
        for cursor, change in messages(node, "mailer", since):
            if change is None:
                if select(own, "SELECT count(*) FROM done") >= [(len(expected),)]:
                    return
            elif change["_change"] == "insert":
                bodies.append(change["body"])
            if change and cursor:
                if bodies[0] == "old1":
                    barrier.wait()
                values = ", ".join(f"('{it}')" for it in bodies)
                with own.transaction():
                    own.execute(f"INSERT INTO unchecked VALUES {values}")
                    advance(own, "mailer", since, cursor)
                    own.execute(f"INSERT INTO done (body) VALUES {values}")
                since, bodies = cursor, []

    def consume(node):
        """Returns how often the other instance was faster."""
        own = node.connect()
        # Each conflict needs a commit of the other instance.
        for conflicts in range(writes + 2):
            try:
                follow(node, own, position(own, "mailer"))
                return conflicts
            except psycopg.errors.SerializationFailure:
                continue
        pytest.fail("there were more conflicts than writes")

    with ThreadPoolExecutor(3) as pool:
        producer, conflicts = pool.submit(produce), pool.map(consume, nodes[1:])
        producer.result()
        assert sum(conflicts) > 0
    assert select(db, "SELECT body FROM done ORDER BY n") == [(it,) for it in expected]
    assert sorted(select(db, "SELECT body FROM unchecked")) == sorted((it,) for it in expected)
    assert select(db, "SELECT lag_entries FROM system.consumers") == [(0,)]


def test_only_the_position_decides_between_instances_with_unrelated_effects(serve):
    node = serve()
    one, other = start(node), node.connect()
    one.execute("CREATE TABLE mails (sender TEXT)")
    for name in ("mailer", "another"):
        one.execute(f"CREATE CONSUMER {name} FOR events")
    append(one, "a")
    since, (_, until) = position(one, "mailer"), backlog(node, "mailer")
    for db, sender in [(one, "one"), (other, "other")]:
        db.execute("BEGIN")
        db.execute("INSERT INTO mails VALUES (%s)", [sender])
        advance(db, "mailer", since, until)
    other.execute("COMMIT")
    with refused("40001"):
        one.execute("COMMIT")
    assert select(one, "SELECT * FROM mails") == [("other",)]

    with pytest.raises(psycopg.Error):
        advance(one, "mailer", until, since)
    assert position(one, "mailer") == until
    one.execute("DROP CONSUMER mailer")
    one.execute("CREATE CONSUMER mailer FOR events")
    for name in ("mailer", "another"):
        with pytest.raises(psycopg.Error, match="does not belong to consumer"):
            advance(one, name, position(one, name), until)
        assert node.http(f"/consumers/{name}/changes?cursor={until}")[0] == 400


def test_privileges(serve):
    node = serve("--auth")
    node.sql(CREATE, "CREATE TABLE notes (body TEXT)", "INSERT INTO events VALUES ('a', 1, '')")
    roles = {"owner": "writer", "writer": "writer", "reader": "reader", "clerk": None}
    for name, role in roles.items():
        member = f" IN ROLE {role}" if role else ""
        node.sql(f"CREATE USER the_{name} WITH PASSWORD 'the-password-of-{name}'{member}")
    node.sql("GRANT ALL ON events TO the_clerk")
    owner, writer, reader, clerk = (
        node.connect(user=f"the_{it}", password=f"the-password-of-{it}") for it in roles
    )
    hold, drop = "ALTER CONSUMER mailer SET (hold = '1 day')", "DROP CONSUMER mailer"

    clerk_token = "the_clerk.the-password-of-clerk"
    assert append(clerk, "a") == 2 == head(reader, "a")
    for db in (writer, clerk):
        with refused("42501"):
            db.execute("ALTER TABLE events SET (stream = 'off')")
    for db in (reader, clerk):
        with refused("42501"):
            db.execute("CREATE CONSUMER mailer FOR events")
    owner.execute("CREATE CONSUMER mailer FOR events, notes")
    at = position(reader, "mailer")
    stay = f"ALTER CONSUMER mailer ADVANCE FROM '{at}' TO '{at}'"
    for db in (writer, reader):
        for text in (stay, hold, drop):
            with refused("42501"):
                db.execute(text)

    # The clerk cannot read one of its tables.
    assert select(clerk, "SELECT * FROM system.consumers") == []
    assert node.http("/consumers/mailer/changes", clerk_token)[0] == 404
    assert "mailer" not in node.http("/metrics", clerk_token)[1]
    node.sql("GRANT SELECT ON notes TO the_clerk", "REVOKE ALL ON events FROM the_clerk")
    with refused("42501"):
        head(clerk, "a")
    node.sql("GRANT SELECT ON events TO the_clerk")
    assert next(messages(node, "mailer", token=clerk_token))[1] is None
    assert position(clerk, "mailer") == at

    owner.execute(hold)
    node.sql("REVOKE writer FROM the_owner", "GRANT reader TO the_owner")
    with refused("42501"):
        owner.execute(stay)
    node.sql("GRANT ALL ON notes TO the_owner")
    owner.execute(stay)
    for text in (hold, drop):
        with refused("42501"):
            owner.execute(text)
    node.sql("DROP USER the_owner")
    node.sql("CREATE USER the_owner WITH PASSWORD 'a-password-of-another' IN ROLE writer")
    with refused("42501"):
        node.connect(user="the_owner", password="a-password-of-another").execute(stay)
    node.sql(stay, hold, drop, "ALTER TABLE events SET (stream = 'off')")
    assert writer.execute("DELETE FROM events WHERE version = 1").rowcount == 1
    assert select(reader, "SELECT _position FROM events") == [(2,)]


def test_a_lagging_consumer_raises_an_alarm_and_holds_history_only_for_its_hold(serve):
    node = serve()
    db, alarm = start(node), {("consumer_lagging", "consumer slow")}
    db.execute("CREATE CONSUMER slow FOR events WITH (hold = '1 hour')")
    first = position(db, "slow")
    append(db, "a")
    ((index,),) = select(db, "SELECT log_index()")
    append(db, "a")

    def lag():
        return select(db, "SELECT lag_entries, lag_seconds, expired FROM system.consumers")[0]

    def expire(before):
        return node.http("/catalog/datasets/by-name/events/expire", body={"before": before})

    wait_for(lambda: node.metric('consumer_lag_seconds{consumer="slow"}') >= 2)
    entries, seconds, is_expired = lag()
    assert (entries >= 2, 2 <= seconds < 600, is_expired) == (True, True, False)
    assert node.metric('consumer_lag_entries{consumer="slow"}') == entries
    assert node.alarms() == set()
    status, text = expire(index)
    assert (status, "slow" in text) == (400, True), text

    db.execute("ALTER CONSUMER slow SET (hold = '3 seconds')")
    assert node.alarms() == alarm
    advance(db, "slow", first, backlog(node, "slow")[1])
    assert (lag(), node.alarms(), node.metric("consumer_lag")) == ((0, 0, False), set(), 0)
    assert expire(index)[0] == 200

    # The retention alone would expire this event a second from now.
    db.execute("ALTER CONSUMER slow SET (hold = '1 hour')")
    db.execute("ALTER TABLE events SET (retention = '1 second', seal_after = '1 second')")
    # While this one reads, the node keeps the event in memory beyond its expiry.
    follower = messages(node, "slow")
    next(follower)
    append(db, "a")
    wait_for(lambda: lag()[1] > 5)
    assert [it["version"] for it in backlog(node, "slow")[0]] == [3]
    db.execute("ALTER CONSUMER slow SET (hold = '1 second')")
    wait_for(lambda: lag()[2])
    assert node.alarms() == alarm
    with pytest.raises(AssertionError, match='"kind":"OUT_OF_RANGE"'):
        backlog(node, "slow")
    follower.close()
    db.execute("DROP CONSUMER slow")
    db.execute("CREATE CONSUMER slow FOR events WITH (snapshot = 'on')")
    assert [it["_position"] for it in backlog(node, "slow")[0]] == [None, 1, 2, 3]
    assert node.alarms() == set()
