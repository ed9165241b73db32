"""A delta-rs reader that stays open while its table changes.

The argument is the table's directory. For each line of input it updates its snapshot and prints
one line of JSON: the version, the log index that the version records, the data files and the rows.
"""

import json
import os
import sys

import deltalake
import polars


def main() -> None:
    table = deltalake.DeltaTable(sys.argv[1])
    for _ in sys.stdin:
        table.update_incremental()
        result = deltalake.QueryBuilder().register("t", table).execute("SELECT * FROM t")
        state = {
            "version": table.version(),
            "log_index": table.transaction_version("alluvium"),
            "parameters": next(iter(table.history(1))).get("operationParameters"),
            "files": sorted(os.path.basename(uri) for uri in table.file_uris()),
            "rows": sorted(polars.DataFrame(result.read_all()).rows()),
        }
        print(json.dumps(state), flush=True)


if __name__ == "__main__":
    main()
