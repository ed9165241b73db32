"""The table that DuckDB and postgres_fdw scan, and the filters that they push down to it."""

from common import drop_schemas, execute

ITEMS = """CREATE TABLE tools_remote.items (id INT PRIMARY KEY, name TEXT UNIQUE,
        price NUMERIC(8, 2) CHECK (price > 0), day DATE, at TIMESTAMPTZ, is_sold BOOLEAN,
        sizes INT[]);
    INSERT INTO tools_remote.items VALUES
        (1, 'anvil', 9.50, '2024-01-05', '2024-01-05 10:00+00', true, ARRAY[1, 2]),
        (2, 'it''s', 20.25, '2024-02-11', '2024-02-11 11:30+00', false, NULL),
        (3, NULL, NULL, NULL, NULL, NULL, ARRAY[3])"""
# Each filter, and the ids that it selects.
FILTERS = {
    "id = 2": [2],
    "id IN (1, 3)": [1, 3],
    "name = 'it''s'": [2],
    "name > 'b'": [2],
    "name LIKE 'an%'": [1],
    "name IS NULL": [3],
    "price BETWEEN 5 AND 10": [1],
    "day >= DATE '2024-02-01'": [2],
    "\"at\" < TIMESTAMPTZ '2024-02-01 00:00:00+00'": [1],
    "is_sold OR id > 2": [1, 3],
    "sizes[1] = 3": [3],
}
# In the syntax that both accept.
NEW_ROWS = """VALUES
    (4, 'rope', 1.25, DATE '2024-03-20', TIMESTAMPTZ '2024-03-20 09:15:00+00', true, ARRAY[4, 5]),
    (5, '', NULL, NULL, NULL, NULL, NULL)"""
INSERTED = """SELECT id, name, price::TEXT, day::TEXT, at = '2024-03-20 09:15+00', is_sold, sizes
    FROM tools_remote.items WHERE id > 3"""
INSERTED_ROWS = [(4, "rope", "1.25", "2024-03-20", True, True, [4, 5]), (5, "", *[None] * 5)]


def create(url):
    drop_schemas(url, "tools_remote")
    execute(url, "CREATE SCHEMA tools_remote", ITEMS)


def check_scans(query, table):
    """`query` returns the rows of a statement in the tool, where the table is named `table`."""
    for condition, ids in FILTERS.items():
        found = query(f"SELECT id FROM {table} WHERE {condition} ORDER BY id")
        assert found == [(it,) for it in ids], (condition, found)
    found = query(f"SELECT count(*), sum(price)::TEXT FROM {table}")
    assert found == [(3, "29.75")], found
    found = query(f"SELECT name, sizes FROM {table} ORDER BY id LIMIT 1")
    assert found == [("anvil", [1, 2])], found
