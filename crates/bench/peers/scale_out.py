"""The scale-out benchmark. Tables that are only read are loaded once for all rounds."""

import json
import re
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

from exchange import absent, answer, median, peak_bytes
from s3_mock import S3Mock
from servers import ENVIRONMENT, GIVEN, SCRATCH, Servers, free_port, run, wait_until
from tpch import tests as tpch_tests

try:
    import duckdb
    import psycopg
    import pyarrow as pa
except ModuleNotFoundError as error:
    absent(error)

VARIANT, DIVISOR = GIVEN["variant"], int(GIVEN["divisor"])
SCALE = "3" if DIVISOR == 1 else "0.01"
LOAD_BYTES = 2_000_000_000 // DIVISOR
JOIN_ROWS = 3_600_000 // DIVISOR
PLANNED_FILES_MAX = 1000
ENVIRONMENT.update(AWS_ACCESS_KEY_ID="dummy", AWS_SECRET_ACCESS_KEY="dummy")


class Cluster(Servers):
    """One node for each list of cores. The directory keeps their peer ports."""

    def __init__(self, directory: Path, cores: list[str], *flags: str, learners: bool = False):
        super().__init__()
        ports, outputs = directory / "ports", []
        if not ports.exists():
            ports.write_text(" ".join(f"127.0.0.1:{free_port()}" for _ in cores))
        peers = ports.read_text().split()
        for nth, own in enumerate(cores):
            line = ["serve", f"--data-dir={directory}/{nth}", "--answer-cache=0", *flags]
            line += ["--listen=127.0.0.1:0", "--postgres=127.0.0.1:0", "--log-level=off"]
            line += ["--peer", peers[nth]] if len(peers) > 1 else []
            line += ["--join", peers[0], *["--learner"] * learners] if nth else []
            output = self.start(GIVEN["binary"], *line, under=("taskset", "-c", own)).stdout
            assert output is not None
            outputs.append(json.loads(output.readline()))
        self.url = outputs[0]["listening"]
        self.postgres_url = outputs[0]["postgres"].replace("//", "//bench@") + "/alluvium"
        voters = 1 if learners else len(cores)
        wait_until("all voters", lambda: f"{voters} of {voters} voters" in self.command("status"))
        self.db = self.enter_context(self.connect())

    def connect(self) -> psycopg.Connection:
        return psycopg.connect(self.postgres_url, autocommit=True, prepare_threshold=None)

    def command(self, *words: str | Path) -> str:
        return run(GIVEN["binary"], *words, "--connect", self.url)

    def http(self, path: str, document: object = None) -> str:
        body = json.dumps(document).encode() if document else None
        request = Request(self.url + path, body, {"Content-Type": "application/json"})
        with build_opener(ProxyHandler({})).open(request) as response:
            return str(response.read().decode())

    def timed(self, query: str) -> tuple[float, list[Any]]:
        start = time.monotonic()
        rows = self.db.execute(query).fetchall()
        return (time.monotonic() - start) * 1000, rows

    def create(self, store: S3Mock, bucket: str, like: Path) -> None:
        self.command("bucket", "add", "lake", "s3://lake", "--endpoint", store.url, "--allow-http")
        self.command("dataset", "register", "t", "--schema-from", like, "--files-in", bucket)

    def report(self, ms: float, check: object = None, **extra: float) -> None:
        answer(ms, str(check), max(map(peak_bytes, self.pids)), **extra)


def once(fill: Callable[[Path], None], suffix: str = "") -> Path:
    directory = SCRATCH.with_name(fill.__name__ + suffix)
    if not directory.exists():
        directory.mkdir()
        fill(directory)
    return directory


def generate(directory: Path) -> None:
    tpch_tests.generate(directory, SCALE)
    with duckdb.connect(directory / "expected") as peer:
        for name in tpch_tests.KEYS:
            peer.execute(f"CREATE VIEW {name} AS FROM '{directory}/{name}.parquet'")
        for number, query in tpch_tests.questions(SCALE):
            peer.execute(f"CREATE TABLE q{number} AS {query}")


def fill_tpch(directory: Path) -> None:
    (directory / "lake").mkdir()
    with Cluster(directory, ["0,1"] * 3, learners=True) as cluster:
        cluster.command("bucket", "add", "lake", (directory / "lake").as_uri())
        for name, key in tpch_tests.KEYS.items():
            file = once(generate) / f"{name}.parquet"
            options = ["--files-in=lake", f"--schema-from={file}", f"--key={key.replace(' ', '')}"]
            cluster.command("dataset", "register", name, *options)
            cluster.db.execute(f"ALTER TABLE {name} SET (auto_compact = false)")
            cluster.command("load", name, file)
            cluster.command("seal", name)


def tpch() -> None:
    peer, times = duckdb.connect(once(generate) / "expected"), {}
    with peer, Cluster(once(fill_tpch), VARIANT.split("/"), learners=True) as cluster:
        for number, query in 2 * tpch_tests.questions(SCALE):
            times[number], rows = cluster.timed(query)
            if wrong := tpch_tests.difference(rows, peer.execute(f"FROM q{number}").fetchall()):
                raise SystemExit(f"query {number}: {wrong}")
        cluster.report(sum(times.values()), **times)


def join() -> None:
    flags = "--query-memory=256MiB", f"--distributed={VARIANT}"
    query = "SELECT count(*), min(a.s || b.s) FROM t a JOIN t b ON a.id = b.id + 7919"
    with Cluster(once(fill_tpch), ["0,1"] * 3, *flags, learners=True) as cluster:
        source = f"SELECT i * 7919 AS id, md5(i::text) AS s FROM range({JOIN_ROWS}) AS g (i)"
        settings = "bucket = 'lake', auto_compact = false"
        cluster.db.execute(f"CREATE TABLE IF NOT EXISTS t WITH ({settings}) AS {source}")
        ms, rows = [cluster.timed(query) for _ in range(2)][-1]
        shown = str(cluster.timed(f"EXPLAIN ANALYZE {query}")[1])
        sizes = re.findall(r"(\d+) ()bytes spilled", shown)
        sizes = sizes or re.findall(r"spilled_bytes=([\d.]+) (\w?)B", shown)
        spilled = sum(float(count) * 1024 ** " KMG".find(unit) for count, unit in sizes)
        cluster.report(ms, rows, spilled=spilled / 1e6)


def write_arrow(directory: Path) -> None:
    batches = duckdb.read_parquet(f"{once(generate)}/lineitem.parquet").to_arrow_reader(32768)
    with (directory / "rows.arrow").open("wb") as file, pa.ipc.new_file(file, batches.schema) as to:
        while file.tell() < LOAD_BYTES:
            to.write(batches.read_next_batch())


def load() -> None:
    file = once(write_arrow) / "rows.arrow"
    with Cluster(SCRATCH, ["0,1"] * 3, f"--writes-by-reference={VARIANT}") as cluster:
        cluster.create(S3Mock(), "lake", file)
        cluster.db.execute("ALTER TABLE t SET (auto_compact = false)")
        start = time.monotonic()
        cluster.command("load", "t", file)
        cluster.command("seal", "t")
        ms = (time.monotonic() - start) * 1000
        ((first, size),) = cluster.timed("SELECT min(index), sum(bytes) FROM system.log")[1]
        # A log that was purged no longer has all entries of the load.
        logged = {"logged": float(size) / 1e6} if first <= 1 else {}
        check = cluster.timed("SELECT count(*), sum(l_extendedprice) FROM t")[1]
        cluster.report(ms, check, **logged)


def scan() -> None:
    file, store = once(generate) / "orders.parquet", S3Mock()
    query = "SELECT sum(o_totalprice), max(length(o_comment)), sum(o_custkey) FROM t"
    with Cluster(SCRATCH, ["0,1"], "--delta-lake=off") as cluster:
        cluster.create(store, VARIANT, file)
        cluster.db.execute("ALTER TABLE t SET (auto_compact = false)")
        cluster.command("load", "t", file)
        cluster.command("seal", "t")
        store.delay_seconds = 0.03
        first, rows = cluster.timed(query)
        store.data_requests = 0
        ms = median([cluster.timed(query)[0] for _ in range(9)])
        cluster.report(ms, rows, first=first, requests=store.data_requests)


def write_files(cluster: Cluster, files: int) -> None:
    """Fills a table in which each INSERT becomes a file."""

    def await_backlog(planned_max: int) -> None:
        pattern = r"\nalluvium_planned_files (\d+)"
        while int(re.findall(pattern, cluster.http("/metrics"))[0]) > planned_max:
            time.sleep(0.2)

    columns = [{"name": f"c{nth}", "type": "int64"} for nth in range(8)]
    options = {"seal_rows": 1, "compression": "none"}
    cluster.http("/catalog/datasets", {"name": "t", "columns": columns, "options": options})
    cluster.db.execute("ALTER TABLE t SET (auto_compact = false)")
    for value in range(files):
        cluster.db.execute(f"INSERT INTO t VALUES {(value,) * len(columns)}")
        if value % PLANNED_FILES_MAX == 0:
            await_backlog(PLANNED_FILES_MAX)
    await_backlog(0)
    if (found := cluster.timed("SELECT count(*) FROM system.files")[1]) != [(files,)]:
        raise SystemExit(f"the table has {found} files")


def fill_files(directory: Path) -> None:
    # In memory at first, because each file takes four syncs.
    with TemporaryDirectory(dir="/dev/shm") as memory:
        with Cluster(Path(memory), ["0,1"], "--delta-lake=off") as cluster:
            write_files(cluster, int(VARIANT) // DIVISOR)
        shutil.copytree(memory, directory, dirs_exist_ok=True)


def plan() -> None:
    with Cluster(once(fill_files, VARIANT), ["0,1"], "--delta-lake=off") as cluster:
        query = "SELECT sum(c1) FROM t WHERE c0 BETWEEN {0} AND {0} + 1"
        first, *times = (cluster.timed("EXPLAIN " + query.format(nth))[0] for nth in range(42))
        cluster.report(median(times), cluster.timed(query.format(0))[1], first=first)


{work.__name__: work for work in (tpch, join, load, scan, plan)}[sys.argv[1]]()
