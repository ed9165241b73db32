"""pandas, ibis, asyncpg and ADBC: each creates a table, loads it, lists it and queries it."""

import asyncio
import datetime
import decimal
import uuid

import adbc_driver_postgresql.dbapi as adbc
import asyncpg
import ibis
import pandas as pd
import pyarrow as pa
import sqlalchemy

FRAME = pd.DataFrame(
    {
        "id": [1, 2, 3],
        "Full Name": ["Ada", "Bo", None],
        "score": [1.5, None, 4.0],
        "is_active": [True, False, True],
        "at": pd.to_datetime(["2024-01-05 10:00", "2024-02-11 11:30", "2024-03-20 09:15"]),
    }
)


def check_pandas(url):
    engine = sqlalchemy.create_engine(url.replace("postgresql:", "postgresql+psycopg:"))
    for _ in range(2):
        FRAME.to_sql("from_pandas", engine, if_exists="replace")
    FRAME.to_sql("from_pandas", engine, if_exists="append")
    assert "from_pandas" in sqlalchemy.inspect(engine).get_table_names()
    assert len(pd.read_sql_table("from_pandas", engine)) == 6
    read = pd.read_sql("SELECT DISTINCT * FROM from_pandas ORDER BY id", engine)
    pd.testing.assert_frame_equal(read.drop(columns="index"), FRAME, check_dtype=False)


def check_ibis(url):
    connection = ibis.connect(url)
    for _ in range(2):
        table = connection.create_table("from_ibis", FRAME, overwrite=True)
    connection.insert("from_ibis", FRAME)
    assert "from_ibis" in connection.list_tables()
    assert table.schema().names == tuple(FRAME.columns)
    totals = table.group_by("is_active").aggregate(total=table.id.sum()).order_by("is_active")
    assert totals.execute()["total"].tolist() == [4, 8]
    assert connection.sql("SELECT max(score) AS top FROM from_ibis").execute()["top"][0] == 4.0


def check_asyncpg(url):
    async def check():
        connection = await asyncpg.connect(url)
        columns = "id UUID, doc JSONB, took INTERVAL, price NUMERIC(8, 2)"
        await connection.execute(f"CREATE TABLE from_asyncpg ({columns})")
        took, price = datetime.timedelta(days=1, seconds=5), decimal.Decimal("1.50")
        rows = [(uuid.UUID(int=n), f'{{"n": {n}}}', took, price) for n in range(4)]
        await connection.executemany("INSERT INTO from_asyncpg VALUES ($1, $2, $3, $4)", rows[:2])
        await connection.copy_records_to_table("from_asyncpg", records=rows[2:])
        listed = await connection.fetch("SELECT tablename FROM pg_tables")
        assert "from_asyncpg" in [row[0] for row in listed]
        read = await connection.fetch("SELECT * FROM from_asyncpg ORDER BY id")
        assert [tuple(row) for row in read] == rows, read
        query = "SELECT doc ->> 'n' FROM from_asyncpg WHERE id = $1"
        assert await connection.fetchval(query, rows[3][0]) == "3"
        await connection.close()

    asyncio.run(check())


def check_adbc(url):
    table = pa.table({"id": [1, 2], "name": ["Ada", None], "day": [datetime.date(2024, 1, 5)] * 2})
    with adbc.connect(url) as connection, connection.cursor() as cursor:
        for mode in ["create", "replace", "append"]:
            assert cursor.adbc_ingest("from_adbc", table, mode=mode) == 2
            connection.commit()
        objects = connection.adbc_get_objects().read_all().to_pylist()
        schemas = [schema for catalog in objects for schema in catalog["catalog_db_schemas"]]
        tables = {it["table_name"]: it for schema in schemas for it in schema["db_schema_tables"]}
        names = [column["column_name"] for column in tables["from_adbc"]["table_columns"]]
        assert names == table.column_names
        assert connection.adbc_get_table_schema("from_adbc") == table.schema
        cursor.execute("SELECT DISTINCT * FROM from_adbc ORDER BY id")
        assert cursor.fetch_arrow_table() == table
        cursor.execute("SELECT count(*) FROM from_adbc WHERE id = $1", [1])
        assert cursor.fetchone() == (2,)


CHECKS = [check_pandas, check_ibis, check_asyncpg, check_adbc]
