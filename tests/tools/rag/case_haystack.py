"""Haystack's `PgvectorDocumentStore` and its retrievers."""

from corpus import ALL, DIMENSIONS, IDS, QUESTIONS, TEXTS, embed, metadata
from haystack import Document
from haystack.dataclasses import ByteStream
from haystack.document_stores.errors import DuplicateDocumentError
from haystack.document_stores.types import DuplicatePolicy
from haystack.utils import Secret
from haystack_integrations.components.retrievers.pgvector import (
    PgvectorEmbeddingRetriever,
    PgvectorKeywordRetriever,
)
from haystack_integrations.document_stores.pgvector import PgvectorDocumentStore

FILTERS = [
    ("page", ">", 2),
    ("page", "in", [1, 4]),
    ("page", "not in", [1, 4]),
    ("weight", "<=", 1.5),
    ("is_draft", "==", True),
    ("author", "==", None),
    ("author", "!=", "O'Hara"),
    ("kind", "in", ["news"]),
    ("kind", "not in", ["news"]),
    ("kind", "like", "n%"),
    ("tags", "array_contains", ["t1"]),
    ("tags", "array_overlaps", ["t0", "none"]),
]


def where(key, operator, value):
    return {"field": f"meta.{key}", "operator": operator, "value": value}


def rows(documents):
    return [(it.id, it.content, it.meta, it.blob, it.embedding, it.score) for it in documents]


def connect(url, **options):
    return PgvectorDocumentStore(
        connection_string=Secret.from_token(url), embedding_dimension=DIMENSIONS, **options
    )


def results(urls):
    writer = connect(next(urls), recreate_table=True)
    documents = [
        Document(id=IDS[nth], content=text, embedding=embed(text), meta=metadata(nth))
        for nth, text in enumerate(TEXTS)
    ]
    scan = Document(id="scan", blob=ByteStream(b"\x00\xff", {"dpi": 300}, "image/png"))
    yield "write", writer.write_documents([scan, *documents[:3]])
    try:
        yield "duplicate", writer.write_documents(documents[2:4])
    except DuplicateDocumentError:
        yield "duplicate", "refused"
    yield "skip", writer.write_documents(documents[:5], DuplicatePolicy.SKIP)
    yield "overwrite", writer.write_documents(documents, DuplicatePolicy.OVERWRITE)
    for function in ["cosine_similarity", "inner_product", "l2_distance"]:
        reader = connect(
            next(urls),
            vector_function=function,
            search_strategy="hnsw",
            hnsw_ef_search=40,
            hnsw_recreate_index_if_exists=True,
        )
        nearest = PgvectorEmbeddingRetriever(document_store=reader, top_k=3)
        yield function, rows(nearest.run(embed("sea"), where("page", ">", 0))["documents"])
    for condition in FILTERS:
        yield condition, sorted(rows(reader.filter_documents(where(*condition))))
    keywords = PgvectorKeywordRetriever(document_store=reader, top_k=ALL)
    for question in QUESTIONS:
        yield question, sorted(rows(keywords.run(question, where("page", "<", 7))["documents"]))
    yield "distinct", reader.count_unique_metadata_by_filter({}, ["kind", "author"])
    yield "range", [reader.get_metadata_field_min_max(it) for it in ["page", "weight", "kind"]]
    yield "values", reader.get_metadata_field_unique_values("kind", "n")
    yield "update", writer.update_by_filter(where("kind", "==", "news"), {"seen": True})
    writer.delete_documents(IDS[:2])
    yield "delete", writer.delete_by_filter(where("kind", "==", "paper"))
    yield "rest", sorted(rows(reader.filter_documents()))
    writer.delete_all_documents()
    yield "count", reader.count_documents()
