"""Connections, waits and a numpy model of a table, for the tests of indexes."""

import json
import time
import urllib.request

import numpy as np
import psycopg
from pgvector.psycopg import register_vector

DIMENSIONS = 24
WORDS = ["river", "delta", "silt", "flood", "gravel", "stream", "valley", "basin", "clay", "sand"]


def connect(url, **more):
    address = url.removeprefix("postgresql://").split("@")[-1].split("/")[0]
    connection = psycopg.connect(f"postgresql://ada@{address}/alluvium", autocommit=True, **more)
    register_vector(connection)
    return connection


def optimize(url, table):
    return post(f"{url}/vectors/lance/optimize/{table}", {})


def post(url, body):
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(url, json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request) as response:
        return json.load(response)


def column(connection, sql, *parameters):
    return [row[0] for row in connection.execute(sql, parameters or None)]


def plan(connection, sql):
    return "\n".join(str(row) for row in connection.execute(f"EXPLAIN {sql}"))


def eventually(check):
    deadline = time.monotonic() + 120
    while not (found := check()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.1)
    return found


def refused(connection, sql, text):
    try:
        connection.execute(sql)
    except psycopg.Error as error:
        assert text in str(error), (sql, str(error))
    else:
        raise AssertionError(f"accepted: {sql}")


class Docs:
    """The rows that a table must have, by id: a group, a text and a vector."""

    def __init__(self, seed):
        self.random = np.random.default_rng(seed)
        self.rows = {}
        self.next_id = 0
        self.operator = "<->"

    def vector(self):
        return self.random.standard_normal(DIMENSIONS, dtype=np.float32)

    def create(self, connection):
        columns = f"id bigint PRIMARY KEY, grp int, body text, e vector({DIMENSIONS})"
        connection.execute(f"CREATE TABLE docs ({columns})")

    def append(self, connection, count):
        with connection.cursor().copy("COPY docs (id, grp, body, e) FROM STDIN") as copy:
            for key in range(self.next_id, self.next_id + count):
                body = " ".join(self.random.choice(WORDS, key % 4))
                row = (None if key % 13 == 0 else key % 50, None if key % 9 == 0 else body)
                self.rows[key] = (*row, None if key % 17 == 0 else self.vector())
                copy.write_row((key, *self.rows[key]))
        self.next_id += count

    def delete(self, connection, ids):
        connection.execute(f"DELETE FROM docs WHERE id IN ({', '.join(map(str, ids))})")
        self.rows = {key: row for key, row in self.rows.items() if key not in ids}

    def move(self, connection, key, vector):
        connection.execute("UPDATE docs SET e = %s, body = 'moved' WHERE id = %s", (vector, key))
        self.rows[key] = (self.rows[key][0], "moved", vector)

    def nearest(self, query, k, keeps=lambda key, group: True):
        found = {key: e for key, (group, _, e) in self.rows.items() if keeps(key, group)}
        ids = [key for key, e in found.items() if e is not None]
        vectors = np.array([found[key] for key in ids], np.float64).reshape(-1, DIMENSIONS)
        distances = {
            "<->": np.linalg.norm(vectors - query, axis=1),
            "<=>": -(vectors @ query) / np.linalg.norm(vectors, axis=1),
            "<#>": -(vectors @ query),
        }[self.operator]
        return [ids[place] for place in np.argsort(distances)[:k]]

    def matching(self, word):
        return sorted(key for key, (_, body, _) in self.rows.items() if word in (body or ""))
