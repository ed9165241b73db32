"""How psql, pgcli, Grafana and Metabase list the tables and columns that the dbt project made.

Grafana and Metabase do not run here. Their queries are rewritten with the same catalogs, functions
and constructs.
"""

import subprocess

import psycopg
from pgcli.completion_refresher import CompletionRefresher
from pgcli.pgcompleter import PGCompleter
from pgcli.pgexecute import PGExecute
from pgspecial import PGSpecial
from prompt_toolkit.document import Document

REVENUE = ["customer_id", "name", "total", "orders"]
# Each command, and a text that it prints.
COMMANDS = {
    r"\dt+ analytics.*": "Paid amounts by customer.",
    r"\d": "from_pandas",
    r"\d analytics.revenue": "customer_id",
    r"\d+ analytics.paid_orders": "Always paid.",
    r"\dp analytics.*": "viewer=r/",
    r"\dn": "analytics",
    r"\dn+": "analytics",
}
PSQL_COMMANDS = {
    r"\sv analytics.paid_orders": "CREATE OR REPLACE VIEW analytics.paid_orders",
    r"\dT+": "vector",
    r"\l+": "UTF8",
    r"\dd": "(0 rows)",
    r"\dy": "(0 rows)",
}

IS_ON_SEARCH_PATH = """quote_ident(table_schema) IN (
    SELECT CASE WHEN trim(path[n]) = '"$user"' THEN user ELSE trim(path[n]) END
    FROM generate_series(array_lower(string_to_array(current_setting('search_path'), ','), 1),
                         array_upper(string_to_array(current_setting('search_path'), ','), 1)) AS n,
         string_to_array(current_setting('search_path'), ',') path)"""
GRAFANA_TABLES = f"""
    SELECT CASE WHEN {IS_ON_SEARCH_PATH} THEN quote_ident(table_name)
           ELSE quote_ident(table_schema) || '.' || quote_ident(table_name) END AS "table"
    FROM information_schema.tables
    WHERE quote_ident(table_schema) NOT IN ('information_schema', 'pg_catalog')
    ORDER BY CASE WHEN {IS_ON_SEARCH_PATH} THEN 0 ELSE 1 END, 1"""
GRAFANA_COLUMNS = f"""
    SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns
    WHERE CASE WHEN array_length(parse_ident('NAME'), 1) = 2
        THEN quote_ident(table_schema) = (parse_ident('NAME'))[1]
            AND quote_ident(table_name) = (parse_ident('NAME'))[2]
        ELSE quote_ident(table_name) = 'NAME' AND {IS_ON_SEARCH_PATH} END"""

METABASE_ENUMS = """
    SELECT nspname, typname FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace
    WHERE t.oid IN (SELECT DISTINCT enumtypid FROM pg_enum e)"""
METABASE_TABLES = """
    SELECT "n"."nspname" AS "schema", "c"."relname" AS "name",
           CASE "c"."relkind" WHEN 'r' THEN 'TABLE' WHEN 'v' THEN 'VIEW' ELSE NULL END AS "type",
           "d"."description" AS "description", NULLIF("stat"."n_live_tup", 0) AS "estimate"
    FROM "pg_catalog"."pg_class" AS "c"
    INNER JOIN "pg_catalog"."pg_namespace" AS "n" ON "c"."relnamespace" = "n"."oid"
    LEFT JOIN "pg_catalog"."pg_description" AS "d"
        ON "c"."oid" = "d"."objoid" AND "d"."objsubid" = 0 AND "d"."classoid" = 'pg_class'::regclass
    LEFT JOIN "pg_stat_user_tables" AS "stat"
        ON "n"."nspname" = "stat"."schemaname" AND "c"."relname" = "stat"."relname"
    WHERE "n"."nspname" !~ %s AND c.relkind IN ('r', 'p', 'v', 'f', 'm') AND "n"."nspname" IN (%s)
    ORDER BY "type" ASC, "schema" ASC, "name" ASC"""
METABASE_COLUMNS = """
    SELECT c.column_name AS name,
           CASE WHEN c.udt_schema IN ('public', 'pg_catalog') THEN FORMAT('%s', c.udt_name)
           ELSE FORMAT('"%s"."%s"', c.udt_schema, c.udt_name) END AS "database-type",
           c.ordinal_position - 1 AS "database-position", pk.column_name IS NOT NULL AS "pk?",
           COL_DESCRIPTION(CAST(CAST(FORMAT('%I.%I', CAST(c.table_schema AS TEXT),
               CAST(c.table_name AS TEXT)) AS REGCLASS) AS OID), c.ordinal_position) AS comment,
           (column_default IS NULL OR LOWER(column_default) = 'null') AND is_nullable = 'NO'
               AND NOT (column_default LIKE '%nextval(%' OR is_identity <> 'NO') AS required,
           is_generated = 'ALWAYS' AS generated
    FROM information_schema.columns AS c
    LEFT JOIN (SELECT tc.table_schema, tc.table_name, kc.column_name
               FROM information_schema.table_constraints AS tc
               INNER JOIN information_schema.key_column_usage AS kc
                   ON tc.constraint_name = kc.constraint_name AND tc.table_schema = kc.table_schema
                   AND tc.table_name = kc.table_name
               WHERE tc.constraint_type = 'PRIMARY KEY') AS pk
        ON c.table_schema = pk.table_schema AND c.table_name = pk.table_name
        AND c.column_name = pk.column_name
    WHERE c.table_schema !~ '^information_schema|catalog_history|pg_'
        AND c.table_name IN ('revenue')
    UNION ALL
    SELECT pa.attname, FORMAT('%s', pt.typname), pa.attnum - 1, FALSE, NULL, FALSE, FALSE
    FROM pg_catalog.pg_class AS pc
    INNER JOIN pg_catalog.pg_attribute AS pa ON pa.attrelid = pc.oid
    INNER JOIN pg_catalog.pg_type AS pt ON pt.oid = pa.atttypid
    WHERE pc.relkind = 'm' AND pa.attnum >= 1 AND pc.relname IN ('revenue')
    ORDER BY "database-position" ASC"""
METABASE_PRIVILEGES = """
    WITH privileges AS (
        SELECT NULL AS role, t.schemaname AS schema, t.objectname AS table,
            pg_catalog.has_any_column_privilege(current_user,
                '"' || replace(t.schemaname, '"', '""') || '"."' || t.objectname || '"',
                'select') AS select
        FROM (SELECT schemaname, tablename AS objectname FROM pg_catalog.pg_tables
              UNION SELECT schemaname, viewname FROM pg_catalog.pg_views
              UNION SELECT schemaname, matviewname FROM pg_catalog.pg_matviews) t
        WHERE t.schemaname !~ '^pg_' AND t.schemaname <> 'information_schema'
            AND pg_catalog.has_schema_privilege(current_user, t.schemaname, 'usage'))
    SELECT t.* FROM privileges t"""
METABASE_FOREIGN_KEYS = """
    SELECT own.relname, own_column.attname, other.relname FROM pg_constraint AS c
    INNER JOIN pg_class AS own ON c.conrelid = own.oid
    INNER JOIN pg_attribute AS own_column ON c.conrelid = own_column.attrelid
    INNER JOIN pg_class AS other ON c.confrelid = other.oid
    WHERE c.contype = 'f'::char AND own_column.attnum = ANY(c.conkey)"""


def check_psql(url):
    for command, expected in (COMMANDS | PSQL_COMMANDS).items():
        words = ["psql", "--no-psqlrc", url, "-c", command]
        ended = subprocess.run(words, capture_output=True, text=True, check=False)
        assert expected in ended.stdout and not ended.stderr, ended


def check_pgcli(url):
    executor, completer = PGExecute(dsn=url), PGCompleter(smart_completion=True)
    for refresh in CompletionRefresher.refreshers.values():
        refresh(completer, executor)

    def completions(before, after=""):
        document = Document(before + after, len(before))
        return [it.text for it in completer.get_completions(document, None)]

    assert "revenue" in completions("SELECT * FROM analytics.rev")
    assert "customer_id" in completions("SELECT cust", " FROM analytics.revenue")
    for command, expected in COMMANDS.items():
        printed = ""
        for title, rows, _, status, *_ in executor.run(command, PGSpecial()):
            printed += f"{title} {list(rows or [])} {status}"
        assert expected in printed, (command, printed)


def check_grafana(url):
    with psycopg.connect(url, autocommit=True) as connection:

        def names(query):
            return [row[0] for row in connection.execute(query)]

        assert names("SELECT current_setting('server_version_num')::int/100") == [1600]
        assert names("SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'") == []
        tables = names(GRAFANA_TABLES)
        assert tables.index("from_pandas") < tables.index("analytics.revenue")
        assert names(GRAFANA_COLUMNS.replace("NAME", "analytics.revenue")) == REVENUE
        assert '"Full Name"' in names(GRAFANA_COLUMNS.replace("NAME", "from_pandas"))
        assert names(GRAFANA_COLUMNS.replace("NAME", "revenue")) == []


def check_metabase(url):
    with psycopg.connect(url, autocommit=True) as connection:
        tables = connection.execute(METABASE_TABLES, ["^pg_", "analytics"]).fetchall()
        assert ("analytics", "revenue", "TABLE", "Paid amounts by customer.", None) in tables
        columns = connection.execute(METABASE_COLUMNS).fetchall()
        assert [column[0] for column in columns] == REVENUE
        assert columns[0] == ("customer_id", "int4", 0, False, "The customer's key.", False, False)
        assert (None, "analytics", "revenue", True) in list(connection.execute(METABASE_PRIVILEGES))
        assert connection.execute(METABASE_ENUMS).fetchall() == []
        assert connection.execute(METABASE_FOREIGN_KEYS).fetchall() == []


CHECKS = [check_psql, check_pgcli, check_grafana, check_metabase]
