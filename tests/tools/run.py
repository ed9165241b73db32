"""Runs dbt, pg_dump and other PostgreSQL tools, unmodified, against three nodes.

Usage: run.py ALLUVIUM_BINARY. Each tool connects to another node than the one before.
"""

import json
import sys
import tempfile
from contextlib import ExitStack
from itertools import cycle
from pathlib import Path

sys.path.append(str(Path(__file__).parent.with_name("import")))

import catalogs
import libraries
from quick import TOTALS, check_pg_dump, copy_project, grant_revenue, rows, run_dbt
from servers import Node


def check_dbt(urls, directory):
    project = copy_project(directory)

    def dbt(*commands):
        for command in commands:
            run_dbt(Path(sys.executable).with_name("dbt"), project, next(urls), *command.split())

    dbt("seed", "run", "snapshot")
    customers, orders = (project / "seeds" / f"{name}.csv" for name in ("customers", "orders"))
    customers.write_text(customers.read_text().replace("Lyon", "Nice"))
    later = "12,3,40.00,paid,2024-05-01 08:00:00\n13,2,1.00,paid,2024-05-02 08:00:00\n"
    orders.write_text("".join(orders.read_text().splitlines(keepends=True)[:-1]) + later)
    dbt("seed", "run", "snapshot", "test", "docs generate")

    def analytics(columns, table):
        return rows(next(urls), f"SELECT {columns} FROM analytics.{table}")

    assert analytics("customer_id, total", "revenue") == [(1, 19.75), (2, 1.0), (3, 40.0)]
    assert analytics("*", "order_totals") == rows(next(urls), TOTALS)
    paid = [(order, "paid") for order in range(10, 14)]
    assert analytics("id, status", "orders_by_merge") == paid
    assert analytics("id, status", "orders_by_delete_insert") == paid
    assert analytics("id, status", "orders_by_append") == sorted([*paid, (12, "open")])
    history = analytics("city, dbt_valid_to IS NULL", "customer_history WHERE id = 1")
    assert history == [("Lyon", False), ("Nice", True)]
    assert analytics("count(*), count(dbt_valid_to)", "order_history") == [(5, 1)]
    catalog = json.loads((project / "target" / "catalog.json").read_text())
    revenue = catalog["nodes"]["model.shop.revenue"]
    assert list(revenue["columns"]) == catalogs.REVENUE
    assert revenue["metadata"]["comment"] == "Paid amounts by customer."


def main():
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        first = stack.enter_context(Node(sys.argv[1], peer=True))
        others = [stack.enter_context(Node(sys.argv[1], peer=True, first=first)) for _ in range(2)]
        urls = cycle(node.postgres_url for node in (first, *others))
        check_dbt(urls, directory)
        grant_revenue(first)
        for check in (*libraries.CHECKS, *catalogs.CHECKS):
            check(next(urls))
        check_pg_dump(next(urls), directory)


if __name__ == "__main__":
    main()
