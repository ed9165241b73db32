"""Searches a Lance table of two fragments, of which the small one has only the row -1."""

import sys
from pathlib import Path

import lance
import lancedb

location, origin = Path(sys.argv[1]), [0.0] * 8
table = lance.dataset(location)
assert len(table.get_fragments()) == 2
nearest = {"column": "e", "q": origin, "k": 3, "refine_factor": 10}
assert "+quantized" in table.scanner(nearest=nearest).explain_plan(), "the large file's index"
found = table.to_table(nearest=nearest)["id"].to_pylist()
assert len(found) == 3 and found[0] == -1, found
assert table.to_table(full_text_query="The rivers!")["id"].to_pylist() == [-1]

opened = lancedb.connect(location.parent).open_table(location.stem)
assert [row["id"] for row in opened.search(origin).limit(1).to_list()] == [-1]
