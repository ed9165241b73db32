"""Runs the tools that need constraints and sequences, unmodified, in the PostgreSQL dialect.

    run.py ALLUVIUM_BINARY [CASE ...]   on three new nodes, which the steps of a case use in turn
    run.py postgresql://... [CASE ...]  on a running server, which may also be PostgreSQL

A case first drops what its previous run left: schemas and tables whose names contain `tools_`.
ALLUVIUM_TEST_POSTGRES names the `postgres` binary of PostgreSQL 18, if xtask did not install it.
"""

import importlib
import os
import sys
import tempfile
import traceback
from contextlib import ExitStack
from itertools import cycle
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "import"))

from servers import Node

CASES = ["pg_dump", "dlt", "sqlmesh", "sqlalchemy", "alembic", "duckdb", "postgres_fdw"]
CASES += ["concurrency"]
NO_TELEMETRY = {
    "RUNTIME__DLTHUB_TELEMETRY": "false",
    "SQLMESH__DISABLE_ANONYMIZED_ANALYTICS": "true",
}


def start_cluster(stack, binary):
    first = stack.enter_context(Node(binary, peer=True))
    others = [stack.enter_context(Node(binary, peer=True, first=first)) for _ in range(2)]
    first.cli("sql", "ALTER SYSTEM SET dialect = 'postgresql'")
    return [node.postgres_url for node in (first, *others)]


def passes(case, urls):
    with tempfile.TemporaryDirectory() as directory:
        # The tools keep their configuration and local state under the home directory.
        os.environ["HOME"] = directory
        try:
            importlib.import_module(f"case_{case}").check(urls, Path(directory))
        except Exception:  # noqa: BLE001 (the other cases still run)
            traceback.print_exc()
            print(f"{case}: FAILED", flush=True)
            return False
    print(f"{case}: ok", flush=True)
    return True


def main():
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(CASES):
        sys.exit(f"{__doc__}\nCases: {' '.join(CASES)}")
    server, *cases = sys.argv[1:]
    os.environ.update(NO_TELEMETRY)
    with ExitStack() as stack:
        is_url = server.startswith("postgresql://")
        urls = cycle([server] if is_url else start_cluster(stack, server))
        failed = [case for case in cases or CASES if not passes(case, urls)]
    sys.exit(f"failed: {' '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
