"""DuckDB's postgres extension with its defaults: filtered scans, inserts and a new table."""

import duckdb
import duckdb_extensions
import remote
from common import expect

TABLE = "server.tools_remote.items"


def check(urls, directory):
    remote.create(next(urls))
    # The extension comes from its Python package, and nothing is downloaded.
    config = {"extension_directory": str(directory), "autoinstall_known_extensions": False}
    with duckdb.connect(config=config) as connection:
        duckdb_extensions.import_extension("postgres_scanner", con=connection)
        connection.execute("LOAD postgres_scanner")
        connection.execute(f"ATTACH '{next(urls)}' AS server (TYPE postgres)")
        remote.check_scans(lambda query: connection.execute(query).fetchall(), TABLE)
        connection.execute(f"INSERT INTO {TABLE} {remote.NEW_ROWS}")
        expect(next(urls), remote.INSERTED, remote.INSERTED_ROWS)
        squares = "SELECT n, n * n AS square FROM range(5000) AS numbers(n)"
        connection.execute(f"CREATE TABLE server.tools_remote.squares AS {squares}")
        totals = "SELECT count(*), max(square) FROM tools_remote.squares"
        expect(next(urls), totals, [(5000, 4999**2)])
        # After it has inserted many rows, the extension scans the table by ranges of `ctid`.
        scan = "SELECT square FROM server.tools_remote.squares WHERE n = 70"
        assert connection.execute(scan).fetchall() == [(4900,)]
