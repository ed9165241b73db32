"""The statements of the search benchmark that Alluvium and pgvector share."""

from dataclasses import dataclass
from typing import Any

import psycopg
from search import GIVEN, K, Vector, require

COLUMNS = f"(id BIGINT PRIMARY KEY, embedding vector({GIVEN['dimensions']}))"
SEARCH = f"SELECT id, embedding <-> %b AS distance FROM items ORDER BY distance LIMIT {K}"
FETCH = "SELECT id, embedding FROM items WHERE id = %b"
INDEX, METHOD = "items_hnsw", "hnsw (embedding vector_l2_ops)"
GRAPH = f"m = {GIVEN['m']}, ef_construction = {GIVEN['ef_construction']}"


@dataclass
class SqlTable:
    connection: psycopg.Connection[Any]

    def rows(self, query: str, *values: object) -> list[Any]:
        return self.connection.execute(query, values, prepare=True, binary=True).fetchall()

    def set_ef_search(self, ef_search: int) -> None:
        self.connection.execute(f"SET hnsw.ef_search = {ef_search}")

    def search(self, query: Vector) -> list[int]:
        return [key for key, _ in self.rows(SEARCH, query)]

    def fetch(self, key: int) -> Vector:
        ((_, embedding),) = self.rows(FETCH, key)
        vector: Vector = embedding.to_numpy()
        return vector

    def check_plan(self, index: str, query: str, value: object) -> None:
        plan = str(self.rows(f"EXPLAIN {query}", value))
        require(index in plan, f"the query does not use {index}: {plan}")
