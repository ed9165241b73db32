"""Replicas, and writes across failures."""

import alluvium
import pytest
from alluvium._client import Client
from conftest import command, until


@pytest.fixture
def nodes(tmp_path, serve):
    """Three voters, of which the first was the first leader."""
    first = serve(tmp_path / "1", "--peer", "127.0.0.1:0")
    others = [serve(tmp_path / n, "--peer", "127.0.0.1:0", "--join", first["peer"]) for n in "23"]
    until(lambda: b"3 of 3 voters" in command("status", "--connect", first["listening"]).stdout)
    return [first, *others]


def total(lake, **options):
    return lake.sql("SELECT sum(n) FROM t", **options).scalar()


def lose_next_response(monkeypatch, then):
    """The next write commits; `then` runs, and the client sees a broken connection."""
    write = Client.write

    def lossy(client, attempt, committed):
        monkeypatch.setattr(Client, "write", write)
        pending = [then]

        def once(connection, caller):
            response = attempt(connection, caller)
            if pending:
                pending.pop()()
                raise alluvium.UnavailableError("the response was lost")
            return response

        return write(client, once, committed)

    monkeypatch.setattr(Client, "write", lossy)


def test_a_replica_reads_writes_and_catches_up(nodes, tmp_path):
    copy, peer = tmp_path / "copy", nodes[1]["peer"]
    with alluvium.connect(nodes[0]["listening"]) as remote:
        remote.write("t", {"n": [1]})
        with alluvium.connect(copy, join=peer) as replica:
            assert total(replica) == 1
            replica.write("t", {"n": [10]})
        assert total(remote) == 11
        remote.write("t", {"n": [100]})
    with alluvium.connect(copy, join=peer) as replica:
        assert total(replica) == 111
        assert b"of 3 voters" in command("status", "--connect", nodes[0]["listening"]).stdout
        for node in nodes:
            node["process"].kill()
        assert total(replica, local=True) == 111
    with pytest.raises(alluvium.OperationalError, match="is a replica"):
        alluvium.connect(copy)
    with pytest.raises(alluvium.OperationalError, match="its own lake"):
        alluvium.connect(tmp_path / "1", join=peer)


def test_a_replica_does_not_join_another_cluster(tmp_path, serve):
    own, other = (serve(tmp_path / name, "--peer", "127.0.0.1:0")["peer"] for name in "ab")
    copy = tmp_path / "copy"
    with alluvium.connect(copy, join=own) as replica:
        replica.write("t", {"n": [1]})
        with pytest.raises(alluvium.OperationalError, match="belongs to cluster"):
            alluvium.connect(copy, join=other)
        with alluvium.connect(copy, join=own.replace("127.0.0.1", "localhost")) as second:
            assert total(second) == 1
    with pytest.raises(alluvium.OperationalError, match="belongs to cluster"):
        alluvium.connect(copy, join=other)


def test_writes_and_the_feed_survive_a_leader_change(nodes, monkeypatch):
    with alluvium.connect([node["listening"] for node in nodes]) as lake:
        lose_next_response(monkeypatch, lambda: None)
        index = lake.write("t", {"n": [1]})
        feed = lake.table("t").changes(index, follow=True)
        lose_next_response(monkeypatch, nodes[0]["process"].kill)
        lake.write("t", {"n": [10]})
        lose_next_response(monkeypatch, lambda: None)
        assert lake.sql("INSERT INTO t VALUES ($1)", [100]).rowcount == 1
        assert total(lake) == 111
        assert [next(feed).row["n"] for _ in range(2)] == [10, 100]
        for version in range(2):
            lose_next_response(monkeypatch, lambda: None)
            after = lake.table("e").append({"n": [1]}, stream="a", expected_version=version)
            assert after == lake.table("e").version("a") == version + 1


def test_events_and_a_subscription_survive_a_leader_change(nodes, monkeypatch):
    with alluvium.connect([node["listening"] for node in nodes]) as lake:
        events = lake.table("e", stream=True)
        events.append({"n": [1]}, stream="a", expected_version=0)
        batches, seen = lake.create_consumer("c", "e", snapshot=True).subscribe(follow=True), []
        for n, then in [(2, lambda: None), (3, nodes[0]["process"].kill)]:
            lose_next_response(monkeypatch, then)
            events.append({"n": [n]}, stream="a", expected_version="any")
        while len(seen) < 3:
            batch = next(batches)
            with lake.transaction() as tx:
                seen += [it.row["n"] for it in batch if it.kind == "insert"]
                tx.advance(batch)
        assert seen == [1, 2, 3] and events.version("a") == 3
        assert list(lake.consumer("c").subscribe()) == []


def test_an_unconfirmed_write_has_an_unknown_outcome(tmp_path, serve, monkeypatch):
    server = serve(tmp_path)
    with alluvium.connect(server["listening"], retry_timeout=0.2) as lake:
        lose_next_response(monkeypatch, server["process"].kill)
        with pytest.raises(alluvium.UnknownOutcomeError):
            lake.write("t", {"n": [1]})
        with pytest.raises(alluvium.UnavailableError):
            total(lake)
