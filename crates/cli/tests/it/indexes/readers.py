"""Searches a Lance table of two fragments, of which the small one has only the row -1."""

import sys
from pathlib import Path

import lance
import lancedb
from lance.query import FullTextOperator, MatchQuery

location, origin = Path(sys.argv[1]), [0.0] * 8
table = lance.dataset(location)
assert len(table.get_fragments()) == 2
nearest = {"column": "e", "q": origin, "k": 3, "refine_factor": 10}
assert "+quantized" in table.scanner(nearest=nearest).explain_plan(), "the large file's index"
found = table.to_table(nearest=nearest)["id"].to_pylist()
assert len(found) == 3 and found[0] == -1, found
assert table.to_table(full_text_query="The rivers!")["id"].to_pylist() == [-1]
inverted = {each["name"] for each in table.list_indices() if each["type"] == "Inverted"}
assert [name.partition("/")[2] for name in inverted] == ["fts"], inverted

# Release 356b83f5 built full-text segments with these parameters.
reference = lance.write_dataset(table.to_table(), "memory://reference")
reference.create_scalar_index(
    "body", "INVERTED", base_tokenizer="simple", stem=True, remove_stop_words=True
)
for words in ["the rivers", "very wide", "example.com", "max_depth", "3.14", "北京烤鸭", "résumé"]:
    for operator in FullTextOperator:
        query = MatchQuery(words, "body", operator=operator)
        rows, expected = (
            each.to_table(["id", "_score"], full_text_query=query).to_pylist()
            for each in (table, reference)
        )
        assert rows == expected and len(rows) == 1, (words, operator, rows, expected)

opened = lancedb.connect(location.parent).open_table(location.stem)
assert [row["id"] for row in opened.search(origin).limit(1).to_list()] == [-1]
assert [row["id"] for row in opened.search("max_depth", query_type="fts").to_list()] == [-1]
