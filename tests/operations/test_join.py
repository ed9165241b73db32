"""An existing directory starts only with join addresses that are not of another cluster."""

import subprocess

from support import free_port, wait_for


def test_quick_a_member_is_refused_at_another_cluster(serve):
    own, other = serve(peer=True), serve(peer=True)
    member = serve("--learner", peer=True, first=own)
    # While its node runs, the directory is locked as well.
    join = ["cluster", "join", "--data-dir", "data", "--peer", "127.0.0.1:0", "--join", other.peer]
    words = [member.binary, *join]
    ended = subprocess.run(words, capture_output=True, text=True, check=False, **member.options)
    assert "belongs to cluster" in ended.stderr
    member.kill()
    member.first = other
    refusal = member.refusal()
    assert all(it.cli("status")["cluster_id"] in refusal for it in (own, other))
    assert len(other.cli("cluster", "status")) == 1


def test_a_single_node_is_refused_at_a_cluster(serve):
    node, other = serve(), serve(peer=True)
    node.kill()
    node.peer, node.first = f"127.0.0.1:{free_port()}", other
    assert "belongs to cluster" in node.refusal()


def test_a_member_restarts_with_any_address_of_its_cluster_or_with_none_that_responds(serve):
    own, other = serve(peer=True), serve(peer=True)
    member = serve("--learner", peer=True, first=own)
    own.sql("CREATE TABLE t (id INT)", "INSERT INTO t VALUES (1)")
    wait_for(lambda: member.rows("SELECT id FROM t"), [(1,)])
    member.kill()
    member.flags += ["--join", other.peer]
    member.start()
    assert member.rows("SELECT id FROM t") == [(1,)]
    assert "peer request denied" not in own.log.read_text()

    for node in (member, own, other):
        node.kill()
    member.is_ready = lambda: "listening" in member.log.read_text()
    member.log.unlink()
    member.start()
    own.start()
    wait_for(lambda: member.rows("SELECT id FROM t"), [(1,)])
