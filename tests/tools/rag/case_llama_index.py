"""LlamaIndex's `PGVectorStore`, with its synchronous and asynchronous methods."""

import asyncio

from common import drop_schemas
from corpus import ALL, DIMENSIONS, IDS, QUESTIONS, TEXTS, embed, metadata
from llama_index.core.schema import NodeRelationship, RelatedNodeInfo, TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
from llama_index.vector_stores.postgres import PGVectorStore

FILTERS = [
    ("page", ">=", 3),
    ("kind", "!=", "note"),
    ("kind", "in", ["news", "paper"]),
    ("kind", "text_match", "ot"),
    ("tags", "contains", "t1"),
    ("tags", "any", ["t0", "none"]),
    ("tags", "all", ["t1", "all"]),
    ("author", "is_empty", None),
]


def node(nth):
    return TextNode(
        id_=IDS[nth],
        text=TEXTS[nth],
        embedding=embed(TEXTS[nth]),
        metadata=metadata(nth),
        relationships={NodeRelationship.SOURCE: RelatedNodeInfo(node_id=f"file{nth // 2}")},
    )


def where(key, operator, value):
    return MetadataFilters(filters=[MetadataFilter(key=key, operator=operator, value=value)])


def query(text, **options):
    return VectorStoreQuery(embed(text), 3, query_str=text, sparse_top_k=ALL, **options)


def rows(result):
    pairs = zip(result.nodes, result.similarities, strict=True)
    return [(it.id_, it.text, it.metadata, score) for it, score in pairs]


def connect(url, use_jsonb):
    return PGVectorStore(
        url.replace(":", "+psycopg2:", 1),
        url.replace(":", "+asyncpg:", 1),
        table_name="nodes",
        schema_name="rag_llama",
        embed_dim=DIMENSIONS,
        hybrid_search=True,
        use_jsonb=use_jsonb,
        hnsw_kwargs={"hnsw_m": 16, "hnsw_ef_construction": 64, "hnsw_ef_search": 40},
        indexed_metadata_keys={("page", "float"), ("tags", "text[]")},
        initialization_fail_on_error=True,
    )


def with_type(urls, use_jsonb, run):
    drop_schemas(next(urls), "rag_llama")
    writer, reader = (connect(next(urls), use_jsonb) for _ in range(2))
    nodes = list(map(node, range(ALL)))
    yield "add", writer.add(nodes[:5]) + run(writer.async_add(nodes[5:]))
    for condition in FILTERS:
        yield condition, rows(reader.query(query("sea", filters=where(*condition))))
    yield "probes", rows(reader.query(query("sea"), ivfflat_probes=2))
    yield "mmr", rows(reader.query(query("sea", mode="mmr")))
    for question in QUESTIONS:
        yield question, sorted(rows(reader.query(query(question, mode="sparse"))))
        yield question, sorted(rows(run(reader.aquery(query(question, mode="hybrid")))))
    writer.delete("file0")
    run(writer.adelete("file1"))
    writer.delete_nodes(filters=where("kind", "==", "paper"))
    left = reader.get_nodes(IDS)
    yield "delete", sorted((it.id_, list(map(float, it.embedding))) for it in left)
    writer.clear()
    yield "clear", len(reader.get_nodes(IDS))
    for store in (writer, reader):
        run(store.close())


def results(urls):
    with asyncio.Runner() as runner:
        yield from with_type(urls, False, runner.run)
        yield from with_type(urls, True, runner.run)
