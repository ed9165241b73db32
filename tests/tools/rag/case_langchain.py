"""LangChain's `PGVectorStore`, with each of its drivers."""

from corpus import ALL, DIMENSIONS, IDS, QUESTIONS, TEXTS, embed, metadata
from langchain_core.embeddings import Embeddings
from langchain_postgres import Column, PGEngine, PGVectorStore
from langchain_postgres.v2 import indexes
from langchain_postgres.v2.hybrid_search_config import HybridSearchConfig

FILTERS = [
    {"page": {"$between": [2, 5]}},
    {"page": {"$in": [1, 3]}},
    {"kind": {"$nin": ["note"]}},
    {"kind": {"$ilike": "N%"}},
    {"author": {"$exists": True}},
    {"$or": [{"is_draft": True}, {"weight": {"$gt": 2.5}}]},
    {"$not": {"kind": "news"}},
]


class Hashed(Embeddings):
    def embed_documents(self, texts):
        return list(map(embed, texts))

    def embed_query(self, text):
        return embed(text)


def search(store, question, **options):
    found = store.similarity_search_with_score(question, **options)
    return [(it.id, it.page_content, it.metadata, float(score)) for it, score in found]


def hybrid(column):
    return HybridSearchConfig(tsv_column=column, primary_top_k=ALL, secondary_top_k=ALL)


def with_driver(urls, driver, column):
    def engine():
        return PGEngine.from_connection_string(next(urls).replace(":", f"+{driver}:", 1))

    def connect(**options):
        return PGVectorStore.create_sync(
            engine(), Hashed(), "chunks", metadata_columns=["page"], **options
        )

    engine().init_vectorstore_table(
        "chunks",
        DIMENSIONS,
        metadata_columns=[Column("page", "INTEGER")],
        overwrite_existing=True,
        hybrid_search_config=hybrid(column) if column else None,
    )
    writer, reader = connect(hybrid_search_config=hybrid(column)), connect()
    writer.add_texts(["to be replaced"], ids=IDS[:1])
    yield "add", writer.add_texts(TEXTS, list(map(metadata, range(ALL))), ids=IDS)
    for strategy in indexes.DistanceStrategy:
        yield strategy, search(connect(distance_strategy=strategy), "sea")
    for condition in FILTERS:
        yield condition, search(reader, "sea", filter=condition)
    yield "mmr", [it.id for it in reader.max_marginal_relevance_search("sea", k=3)]
    for index, options in [
        (indexes.HNSWIndex(), indexes.HNSWQueryOptions()),
        (indexes.IVFFlatIndex(lists=2), indexes.IVFFlatQueryOptions(probes=2)),
    ]:
        writer.apply_vector_index(index)
        writer.reindex()
        yield index, [reader.is_valid_index(), search(connect(index_query_options=options), "ice")]
        writer.drop_vector_index()
    writer.apply_hybrid_search_index()
    for question in QUESTIONS:
        yield question, sorted(search(reader, question, k=ALL, hybrid_search_config=hybrid(column)))
    writer.delete(IDS[:2])
    writer.delete(filter={"kind": "paper"})
    yield "delete", sorted((it.id, it.metadata) for it in reader.get_by_ids(IDS))


def results(urls):
    yield from with_driver(urls, "asyncpg", "words")
    yield from with_driver(urls, "psycopg", "")
