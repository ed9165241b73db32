"""SQLMesh with its state in the server: plan, run, and a change promoted from an environment."""

import json

from common import drop_schemas, execute, expect, program, run
from psycopg.conninfo import conninfo_to_dict

SCHEMAS = ["tools_mesh", "tools_mesh__dev", "sqlmesh__tools_mesh", "tools_mesh_state", "tools_raw"]
ORDERS = """CREATE TABLE tools_raw.orders (id INT, customer_id INT, amount INT, day DATE);
    INSERT INTO tools_raw.orders VALUES (1, 1, 10, '2024-01-01'), (2, 2, 5, '2024-01-02')"""
MODELS = {
    "customers": """MODEL (name tools_mesh.customers, kind SEED (path '../customers.csv'),
            columns (id INT, name TEXT));""",
    "orders": """MODEL (name tools_mesh.orders, kind INCREMENTAL_BY_TIME_RANGE (time_column day),
            audits (not_null(columns := (id)), unique_values(columns := (id))));
        SELECT id::INT, customer_id::INT, amount::INT, day::DATE FROM tools_raw.orders
        WHERE day BETWEEN @start_date AND @end_date""",
    "latest": """MODEL (name tools_mesh.latest,
            kind INCREMENTAL_BY_UNIQUE_KEY (unique_key customer_id));
        SELECT customer_id, max(day) AS day FROM tools_mesh.orders
        WHERE day BETWEEN @start_date AND @end_date GROUP BY customer_id""",
    "revenue": """MODEL (name tools_mesh.revenue, kind FULL, description 'Amounts by customer.');
        SELECT c.name, sum(o.amount) AS total
        FROM tools_mesh.orders o JOIN tools_mesh.customers c ON c.id = o.customer_id
        GROUP BY c.name""",
    "best": """MODEL (name tools_mesh.best, kind VIEW);
        SELECT name FROM tools_mesh.revenue WHERE total >= 10""",
}


def configure(project, url):
    given = conninfo_to_dict(url)
    connection = {"type": "postgres", "host": given["host"], "port": int(given.get("port", 5432))}
    connection |= {"user": given["user"], "password": given.get("password", "")}
    connection |= {"database": given["dbname"]}
    config = {
        "gateways": {"main": {"connection": connection, "state_schema": "tools_mesh_state"}},
        "model_defaults": {"dialect": "postgres", "start": "2024-01-01"},
    }
    # JSON is YAML.
    (project / "config.yaml").write_text(json.dumps(config))


def check(urls, directory):
    drop_schemas(next(urls), *SCHEMAS)
    execute(next(urls), "CREATE SCHEMA tools_raw", ORDERS)
    project = directory / "project"
    (project / "models").mkdir(parents=True)
    (project / "customers.csv").write_text("id,name\n1,Ada\n2,Bo\n")
    for name, text in MODELS.items():
        (project / "models" / f"{name}.sql").write_text(text)

    def sqlmesh(*words):
        configure(project, next(urls))
        run(program("sqlmesh"), *words, cwd=project)

    def plan(environment, *words):
        sqlmesh("plan", environment, "--auto-apply", "--no-prompts", *words)

    plan("prod", "--execution-time", "2024-01-03")
    expect(next(urls), "SELECT * FROM tools_mesh.revenue", [("Ada", 10), ("Bo", 5)])
    expect(next(urls), "SELECT * FROM tools_mesh.best", [("Ada",)])

    execute(next(urls), "INSERT INTO tools_raw.orders VALUES (3, 2, 7, '2024-01-03')")
    sqlmesh("run")
    before = [("Ada", 10), ("Bo", 12)]
    expect(next(urls), "SELECT * FROM tools_mesh.revenue", before)
    latest = "SELECT customer_id, day::TEXT FROM tools_mesh.latest"
    expect(next(urls), latest, [(1, "2024-01-01"), (2, "2024-01-03")])

    changed = MODELS["revenue"].replace("AS total", "AS total, count(*) AS orders")
    (project / "models" / "revenue.sql").write_text(changed)
    plan("dev")
    after = [("Ada", 10, 1), ("Bo", 12, 2)]
    expect(next(urls), "SELECT * FROM tools_mesh__dev.revenue", after)
    expect(next(urls), "SELECT * FROM tools_mesh.revenue", before)
    plan("prod")
    expect(next(urls), "SELECT * FROM tools_mesh.revenue", after)
    expect(next(urls), "SELECT name FROM tools_mesh_state._environments", [("dev",), ("prod",)])
