"""Runs RAG libraries, unmodified, and compares each result with that of PostgreSQL with pgvector.

    run.py ALLUVIUM_BINARY [CASE ...]   on three new nodes, once in each dialect
    run.py postgresql://... [CASE ...]  on a running server

ALLUVIUM_TEST_PGVECTOR names a `postgres` binary that has pgvector, if xtask did not install it.
"""

import importlib
import math
import os
import sys
from contextlib import ExitStack
from itertools import cycle
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "schemas"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "import"))

from common import Postgres18
from servers import Node

CASES = ["langchain", "llama_index", "haystack"]


class Pgvector(Postgres18):
    package, variable = "pgvector", "ALLUVIUM_TEST_PGVECTOR"


def is_same(found, expected):
    if isinstance(expected, float):
        return math.isclose(found, expected, rel_tol=1e-4, abs_tol=1e-5)
    if isinstance(expected, (list, tuple)):
        return len(found) == len(expected) and all(map(is_same, found, expected))
    return found == expected


def compare(case, urls, reference):
    results = importlib.import_module(f"case_{case}").results
    expected = list(results(cycle([reference])))
    for (step, found), (_, wanted) in zip(results(cycle(urls)), expected, strict=True):
        assert wanted != [], f"{case}, {step}: an empty result compares nothing"
        assert is_same(found, wanted), f"{case}, {step}:\nfound {found}\nexpected {wanted}"
    print(f"{case}: {len(expected)} equal results", flush=True)


def clusters(stack, server):
    if server.startswith("postgresql://"):
        yield [server]
        return
    first = stack.enter_context(Node(server, peer=True))
    others = [stack.enter_context(Node(server, peer=True, first=first)) for _ in range(2)]
    first.cli("sql", "ALTER SYSTEM SET enforce_keys = on")
    for dialect in ["alluvium", "postgresql"]:
        first.cli("sql", f"ALTER SYSTEM SET dialect = '{dialect}'")
        yield [node.postgres_url for node in (first, *others)]


def main():
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(CASES):
        sys.exit(f"{__doc__}\nCases: {' '.join(CASES)}")
    os.environ.update(HAYSTACK_TELEMETRY_ENABLED="False", LANGSMITH_TRACING="false")
    with ExitStack() as stack:
        reference = stack.enter_context(Pgvector())
        for urls in clusters(stack, sys.argv[1]):
            for case in sys.argv[2:] or CASES:
                compare(case, urls, reference.url)


if __name__ == "__main__":
    main()
