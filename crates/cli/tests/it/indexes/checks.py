"""Checks of indexes on a server. Arguments: its PostgreSQL and HTTP addresses, then the checks."""

import sys
from contextlib import nullcontext
from itertools import pairwise

import numpy as np
from common import DIMENSIONS, Docs, column, connect, eventually, optimize, plan, post, refused

POSTGRES, HTTP, *CHECKS = sys.argv[1:]
# With this much effort a search of a small table is exact.
THOROUGH = {"hnsw": "ef_search = 400, refine = 8", "ivfpq": "sub_vectors = 6, refine = 30"}
LITERAL = f"'{[0.5] * DIMENSIONS}'"


def indexed_docs(db, *indexes, rows=800):
    docs = Docs(27)
    db.execute("DROP TABLE IF EXISTS docs")
    docs.create(db)
    docs.append(db, rows)
    for index in indexes:
        db.execute(f"CREATE INDEX ON docs USING {index}")
    assert optimize(HTTP, "docs")["segments_built"] <= len(indexes)
    assert column(db, "SELECT coverage FROM system.indexes") == [1.0] * len(indexes)
    return docs


def search(db, query, k, source="docs", operator="<->"):
    return column(db, f"SELECT id FROM {source} ORDER BY e {operator} %s LIMIT {k}", query)


def nearest_rows(db, method="hnsw", operator_class="vector_l2_ops", operator="<->"):
    def nearest(db, query, k, source="docs"):
        return search(db, query, k, source, operator)

    docs = indexed_docs(db, f"{method} (e {operator_class}) WITH ({THOROUGH[method]})")
    docs.operator = operator
    assert min(column(db, "SELECT recall FROM system.indexes")) >= 0.99
    distance = f"e {operator} {LITERAL}"
    first_five = f"ORDER BY {distance} LIMIT 5"
    assert f"method={method}" in plan(db, f"SELECT id FROM docs {first_five}")
    for other in [f"e <+> {LITERAL}", f"{distance} DESC", f"id, {distance}"]:
        assert "method=" not in plan(db, f"SELECT id FROM docs ORDER BY {other} LIMIT 5")

    query, (indexed,) = docs.vector(), column(db, "SELECT max(index) FROM system.log")
    before = docs.nearest(query, 10)
    docs.delete(db, before[:3])
    docs.move(db, before[3], -query)
    docs.move(db, 1, query * 1.01)
    docs.append(db, 100)
    assert nearest(db, query, 10) == docs.nearest(query, 10)
    assert nearest(db, query, 10, f"docs AS OF {indexed}") == before
    assert nearest(db, query, "4 OFFSET 3") == docs.nearest(query, 7)[3:]
    for condition, keeps in [
        ("grp = 7", lambda _, group: group == 7),
        ("e IS NOT NULL AND id %% 10 <> 0", lambda key, _: key % 10 != 0),
        ("grp IS NULL OR id < 20", lambda key, group: group is None or key < 20),
        ("id > (SELECT max(id) / 2 FROM docs)", lambda key, _: key > max(docs.rows) // 2),
    ]:
        found = nearest(db, query, 10, f"docs WHERE {condition}")
        assert found == docs.nearest(query, 10, keeps=keeps) and len(found) == 10, condition
    refused(db, f"SELECT id FROM docs WHERE 10 / grp > 4 {first_five}", "by zero")
    assert len(nearest(db, query, 2000)) == len(docs.rows), "rows without a vector come last"

    db.execute("CREATE VIEW few AS SELECT id, e FROM docs WHERE grp < 5")
    assert f"method={method}" in plan(db, f"SELECT id FROM few WHERE id IN (1, 2) {first_five}")
    expected = docs.nearest(query, 10, keeps=lambda _, group: group is not None and group < 5)
    assert nearest(db, query, 10, "few") == expected
    db.execute("DROP VIEW few")

    committed = dict(docs.rows)
    with db.transaction(force_rollback=True):
        docs.delete(db, docs.nearest(query, 2))
        docs.move(db, 2, query)
        assert nearest(db, query, 10) == docs.nearest(query, 10)
    docs.rows = committed
    assert optimize(HTTP, "docs")["rows_hidden"] == 5
    assert nearest(db, query, 10) == docs.nearest(query, 10)
    written = "SELECT count(*) FROM system.log WHERE dataset = 'docs'"
    entries = column(db, written)
    assert optimize(HTTP, "docs")["segments_built"] == 0 and column(db, written) == entries

    db.execute("SET enable_indexscan = off")
    assert "method=" not in plan(db, f"SELECT id FROM docs {first_five}")
    db.execute("RESET enable_indexscan")
    refused(db, "SET hnsw.ef_search = 'many'", "whole number")
    with db.transaction():
        db.execute("SET LOCAL hnsw.ef_search = 77")
        assert column(db, "SHOW hnsw.ef_search") == ["77"]


def other_methods_and_metrics(db):
    nearest_rows(db, "hnsw", "vector_cosine_ops", "<=>")
    nearest_rows(db, "hnsw", "vector_ip_ops", "<#>")
    nearest_rows(db, "ivfpq", "vector_cosine_ops", "<=>")


def repeated_searches(db):
    """A generic plan keeps neither the values nor the table of an earlier run."""
    db.execute("CREATE TABLE points (id int PRIMARY KEY, a vector(2), b vector(2))")
    db.execute("INSERT INTO points VALUES (1, '[0,0]', '[9,0]'), (2, '[4,0]', '[5,0]')")
    for x, y in [(1, 1), (1, 7), (7, 1), (3, 3)]:
        one, other, first = f"[{x},0]", f"[{y},0]", "FROM points WHERE id < 2"
        for query, values, expected in [
            (f"SELECT a <-> %s, %s::vector(2) <+> a {first}", (one, other), [(x, y)]),
            (f"SELECT a <-> '{one}' AS d, '{one}' AS t {first}", (), [(x, one)]),
            (f"SELECT (a <-> %s) * (a <-> %s) + %s AS d {first}", (one, other, y), [(x * y + y,)]),
            (f"SELECT c <-> %s FROM (SELECT '[0,0]'::vector(2) c {first}) s", (one,), [(x,)]),
            ("SELECT id FROM points WHERE a <-> %s < 2", (one,), {1: [(1,)], 3: [(2,)], 7: []}[x]),
        ]:
            assert db.execute(query, values).fetchall() == expected, (query, values)
    nearest = "SELECT id FROM points ORDER BY a <-> '{}' LIMIT 1".format
    assert column(db, nearest("[1,0]")) == [1]
    refused(db, nearest("[1,0,0]"), "different vector dimensions")
    refused(db, nearest("[NaN,0]"), "NaN")
    for old, new in ["ac", "ba"]:
        db.execute(f"ALTER TABLE points RENAME COLUMN {old} TO {new}")
    assert column(db, nearest("[1,0]")) == [2]
    db.execute("CREATE BRANCH earlier")
    db.execute("DELETE FROM points WHERE id = 2")
    assert column(db, nearest("[1,0]")) == [1]
    with connect(POSTGRES, options="-c alluvium.branch=earlier") as branch:
        assert column(branch, nearest("[1,0]")) == [2]
    db.execute("DROP BRANCH earlier")
    db.execute("DROP TABLE points")
    refused(db, nearest("[1,0]"), "points")


def ties_and_subqueries(db):
    docs = indexed_docs(db, f"hnsw (e) WITH ({THOROUGH['hnsw']})", rows=600)
    db.execute("UPDATE docs SET e = %s WHERE id %% 12 = 1", (docs.vector(),))
    optimize(HTTP, "docs")
    db.execute("CREATE VIEW most AS SELECT id, e FROM docs WHERE id > 9")
    for source in ["docs", "docs WHERE grp <> 1", "most"]:
        for order in [
            f"e <-> {LITERAL}, id",
            "e <-> (SELECT e FROM docs WHERE id = 1), id DESC",
            "(SELECT avg(e) FROM docs WHERE id IN (2, 3)) <-> e, id",
            "e <-> (SELECT e FROM docs WHERE id = -1), id",
        ]:
            query = f"SELECT id FROM {source} ORDER BY {order} LIMIT 3"
            assert "method=hnsw" in plan(db, query), query
            assert column(db, query) == scanned(db, query), query
    db.execute("DROP VIEW most")


def scanned(db, query, *parameters):
    with db.transaction():
        db.execute("SET LOCAL enable_indexscan = off")
        return column(db, query, *parameters)


def recall_of_skewed_vectors(db):
    random, rows, queries = np.random.default_rng(58), 1500, 200
    outlier, year, noise = random.normal(size=(3, rows + queries, 16))
    outlier[7] = 1000
    year[:, 0] = random.integers(1990, 2025, len(year))
    clusters = 100 * random.normal(size=(15, 16))[random.integers(15, size=len(noise))] + noise / 9
    for name, vectors, method in [
        ("outlier", outlier, "hnsw"),
        ("year", year, "hnsw"),
        ("clusters", clusters, "hnsw"),
        ("clusters", clusters, "ivfpq"),
    ]:
        db.execute("CREATE TABLE skewed (id int PRIMARY KEY, e vector(16))")
        with db.cursor().copy("COPY skewed FROM STDIN") as copy:
            for row in enumerate(vectors[:rows]):
                copy.write_row(row)
        db.execute(f"CREATE INDEX ON skewed USING {method} (e)")
        optimize(HTTP, "skewed")
        assert column(db, "SELECT coverage FROM system.indexes") == [1.0]
        hits = 0
        for query in vectors[rows:]:
            exact = np.linalg.norm(vectors[:rows] - query, axis=1).argsort()[:10]
            hits += len({*search(db, query, 10, "skewed")} & {*exact})
        assert hits >= 0.95 * 10 * queries, (name, method, hits)
        db.execute("DROP TABLE skewed PURGE")


def lookups(db):
    docs = indexed_docs(db, "btree (grp)", "btree (body)", "btree (id)")
    docs.delete(db, [7, 57, 300])
    docs.append(db, 60)
    assert "columns=[grp, id]" in plan(db, "SELECT body FROM docs WHERE grp = 7")
    for condition in [
        "grp = 7",
        "id = 57",
        "id = 1230",
        "grp IN (1, 7, NULL, 99)",
        "grp NOT IN (1, 7)",
        "NOT (grp = 7 OR grp = 8)",
        "grp = 7 OR grp IS NULL",
        "grp BETWEEN 3 AND 4 AND id <> 3",
        "grp > 4 AND grp < 3",
        "grp = 7.5",
        "grp = 5000000000",
        "body = ''",
        "body >= 'river' AND body < 'riverz'",
    ]:
        query = f"SELECT id, grp, body FROM docs WHERE {condition} ORDER BY id"
        found = db.execute(query).fetchall()
        with db.transaction():
            db.execute("SET LOCAL enable_indexscan = off")
            assert found == db.execute(query).fetchall(), condition
    assert column(db, "SELECT id FROM docs WHERE id = %s", 58) == [58]


def uuid_lookups(db):
    for scope in [nullcontext, db.transaction]:
        with scope():
            db.execute("CREATE TABLE tokens (id uuid DEFAULT gen_random_uuid(), n bigint)")
            db.execute("CREATE INDEX by_id ON tokens (id)")
        db.execute("INSERT INTO tokens (n) SELECT * FROM generate_series(1, 50)")
        optimize(HTTP, "tokens")
        assert column(db, "SELECT coverage FROM system.indexes WHERE name = 'by_id'") == [1.0]
        (key,) = column(db, "SELECT id FROM tokens WHERE n = 7")
        query = f"SELECT n FROM tokens WHERE id = '{str(key).upper()}'"
        assert "columns=[id]" in plan(db, query) and column(db, query) == [7]
        # More rows than a lookup returns are found through the segments.
        db.execute(f"INSERT INTO tokens SELECT '{key}', 7 FROM generate_series(1, 1100)")
        optimize(HTTP, "tokens")
        assert "method=btree" in plan(db, query) and column(db, query) == [7] * 1101
        db.execute("DROP TABLE tokens")


def text_and_hybrid(db):
    docs = indexed_docs(db, "fts (body)", f"hnsw (e) WITH ({THOROUGH['hnsw']})")
    scores = "SELECT id, _score FROM text_search('docs', 'body', %s) ORDER BY _score DESC, id"
    indexed = db.execute(scores, ("Rivers and silt",)).fetchall()
    top = "SELECT id FROM text_search('docs', 'body', 'silt') AS t ORDER BY _score DESC LIMIT 7"
    assert "method=fts, k=7" in plan(db, top)
    assert {key for key, _ in indexed} == {*docs.matching("river"), *docs.matching("silt")}
    assert db.execute(f"{scores} LIMIT 7", ("Rivers and silt",)).fetchall() == indexed[:7]
    with db.transaction():
        db.execute("SET LOCAL enable_indexscan = off")
        assert db.execute(scores, ("Rivers and silt",)).fetchall() == indexed

    docs.delete(db, docs.matching("river")[:5])
    docs.append(db, 200)
    by_text = {}
    for key, score in db.execute(scores, ("river",)):
        by_text.setdefault(docs.rows[key][1], {})[key] = score
    assert sorted(key for found in by_text.values() for key in found) == docs.matching("river")
    assert all(len(set(found.values())) == 1 for found in by_text.values()), "equal texts"
    count = "(SELECT count(*) FROM text_search('docs', 'body', '{}'))"
    counts = db.execute(f"SELECT {count.format('clay')}, {count.format('the')}").fetchone()
    assert counts == (len(docs.matching("clay")), 0)

    db.execute("CREATE VIEW part AS SELECT id, body FROM docs WHERE id < 100")
    db.execute("CREATE VIEW masked AS SELECT id, body FROM docs WITH REDACTION (body HASH)")
    through = "SELECT id FROM text_search('{}', 'body', 'clay') ORDER BY id"
    assert column(db, through.format("part")) == [key for key in docs.matching("clay") if key < 100]
    assert column(db, through.format("masked")) == [], "the index would reveal the words"
    db.execute("DROP VIEW part")
    db.execute("DROP VIEW masked")

    query = docs.vector()
    docs.move(db, 4, query * 1.5)
    docs.move(db, 8, -query)
    hybrid = "SELECT id FROM hybrid_search('docs', 'body', 'moved', 'e', %s) {} LIMIT 3"
    assert column(db, hybrid.format("ORDER BY _score DESC"), query)[:2] == [4, 8]
    assert 4 not in column(db, hybrid.format("WHERE id > 4 ORDER BY _score DESC"), query)


def words_and_phrases(db):
    texts = ["A résumé", "re\u0301sume\u0301s", "wills", "Straße in İstanbul", "我们在北京学习中文"]
    texts += ["東京で寿司を食べた", "ฉันกินข้าว", "ฉันอ่านข่าว", "the bank of a river", "River banks"]
    texts += ["river, bank: -5 in mid-winter", None, "of the", "ΦΩΣ ｶﾞﾗｽ", *["bank bank river"] * 30]
    db.execute('CREATE TABLE texts (id int, "the text" text)')
    db.cursor().executemany("INSERT INTO texts VALUES (%s, %s)", list(enumerate(texts)))
    best = "SELECT id FROM text_search('texts', 'the text', %s) ORDER BY _score DESC LIMIT 3"
    for _ in ["without an index", "with one"]:
        for query, expected in {
            "resume": [0, 1],
            "RÉSUMÉ": [0, 1],
            "wills": [2],
            "will": [],
            "strasse": [3],
            "istanbul": [3],
            "北京": [4],
            '"学习中文"': [4],
            '"中文学习"': [],
            "寿司": [5],
            "ข้าว": [6],
            '"river bank"': [9, 10],
            '"banks of the river" resume': [8],
            '"river bank" -winters': [9],
            'bank -"bank river" -the': [8, 9, 10],
            "mid-winter -5": [10],
            '"winter': [10],
            "-river": [],
            "“river bank”": [9, 10],
            "φως": [13],
            "ガラス": [13],
            '("river bank"-winter)': [9, 10],
        }.items():
            assert sorted(column(db, best, query)) == expected, query
        db.execute('CREATE INDEX IF NOT EXISTS words ON texts USING fts ("the text")')
        optimize(HTTP, "texts")
    assert column(db, "SELECT coverage FROM system.indexes WHERE name = 'words'") == [1.0]
    db.execute("DROP INDEX words")
    db.execute("INSERT INTO texts VALUES (-1, 'a informação')")
    db.execute('CREATE INDEX ON texts USING fts ("the text") WITH (language = portuguese)')
    optimize(HTTP, "texts")
    assert column(db, best, "informações") == column(db, best, "informacao") == [-1]
    db.execute("DROP TABLE texts")


def definitions(db):
    indexed_docs(db, "hnsw (e vector_ip_ops) WITH (m = 8)", rows=20)
    (definition,) = column(db, "SELECT definition FROM system.indexes")
    assert "USING hnsw (e vector_ip_ops) WITH (m = 8," in definition, definition
    for sql, text in [
        (definition, "already exists"),
        ("CREATE INDEX ON docs USING hnsw (body)", "needs a vector column"),
        ("CREATE INDEX ON docs USING hnsw (e) WITH (m = 1)", "m to be from 4 to 100"),
        ("CREATE INDEX ON docs USING gin (body)", "use btree, hnsw, ivfpq or fts"),
        ("CREATE UNIQUE INDEX ON docs (e)", "unique"),
        ("ALTER TABLE docs SET (lance = 'off')", "drop the index first"),
        ("ALTER INDEX docs_e_idx ROLLBACK", "no promotion"),
        ("DROP INDEX missing", "does not exist"),
    ]:
        refused(db, sql, text)
    db.execute("DROP INDEX IF EXISTS missing")
    db.execute("DROP INDEX docs_e_idx")
    with db.transaction():
        db.execute("CREATE TABLE events (at float8, kind text)")
        db.execute("CREATE INDEX by_time ON events (at)")
        with db.transaction(force_rollback=True):
            db.execute("CREATE INDEX by_kind ON events (kind)")
    assert column(db, "SELECT name FROM system.indexes") == ["by_time"]
    db.execute("DROP TABLE events")
    assert column(db, "SELECT name FROM system.indexes") == []


def gin(db):
    db.execute("DROP TABLE IF EXISTS docs")
    docs = Docs(5)
    docs.create(db)
    docs.append(db, 300)
    words = "to_tsvector('english', body)"
    db.execute(f"ALTER TABLE docs ADD words tsvector GENERATED ALWAYS AS ({words}) STORED")
    db.execute(f"CREATE INDEX computed ON docs USING gin ({words})")
    db.execute("CREATE INDEX stored ON docs USING gin (words)")
    db.execute("REINDEX TABLE docs")
    optimize(HTTP, "docs")
    docs.append(db, 20)
    docs.delete(db, docs.matching("river")[:3])
    river, silt, sand = (set(docs.matching(it)) for it in ["river", "silt", "sand"])
    for query, expected, is_indexed in [
        ("Rivers", river, True),
        ("river & (silt | sand)", river & (silt | sand), True),
        ("river & !silt", river - silt, True),
        ("river <-> silt", docs.matching("river silt"), True),
        ("absent", [], True),
        ("riv:* | sand", river | sand, False),
    ]:
        for index, key in [("computed", words), ("stored", "words")]:
            sql = f"SELECT id FROM docs, to_tsquery('{query}') q WHERE {key} @@ q ORDER BY id"
            assert column(db, sql) == sorted(expected), sql
            used = f"index={index}, method=gin, lexemes, files=1" in plan(db, sql)
            assert used == is_indexed, plan(db, sql)
    other = "SELECT id FROM docs WHERE to_tsvector('simple', body) @@ 'valley' ORDER BY id"
    assert column(db, other) == docs.matching("valley")
    db.execute("DROP TABLE docs")


def unused_indexes(db):
    notices = []
    db.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    db.execute("CREATE TABLE tagged (n int, meta jsonb)")
    db.execute("CREATE INDEX whole ON tagged USING gin (meta jsonb_path_ops)")
    db.execute("CREATE INDEX part ON tagged ((meta ->> 'it''s'), n) WHERE n > 0")
    assert ["queries do not use it" in it for it in notices] == [True, True], notices
    refused(db, "CREATE INDEX ON tagged (nonesuch(n))", "nonesuch")
    refused(db, "CREATE UNIQUE INDEX ON tagged (n) WHERE n > 0", "a unique index")
    refused(db, "REINDEX INDEX missing", "does not exist")
    db.execute("ALTER TABLE tagged RENAME meta TO m")
    assert column(db, "SELECT indexdef FROM pg_indexes WHERE tablename = 'tagged' ORDER BY 1") == [
        "CREATE INDEX part ON public.tagged USING btree ((m ->> 'it''s'), n) WHERE (n > 0)",
        "CREATE INDEX whole ON public.tagged USING gin (m jsonb_path_ops)",
    ]
    db.execute("DROP TABLE tagged")


def clones_and_branches(db):
    text_index = "fts (body) WITH (language = simple)"
    docs = indexed_docs(db, "ivfflat (e) WITH (lists = 2)", text_index, rows=200)
    db.execute("CREATE TABLE twin CLONE docs")
    db.execute("CREATE BRANCH side")
    query, rivers = docs.vector(), docs.matching("river")
    nearest = docs.nearest(query, 6)
    db.execute(f"DELETE FROM docs WHERE id = {nearest[1]}")
    words = "SELECT id FROM text_search('{}', 'body', '{}') ORDER BY id"
    with connect(POSTGRES, options="-c alluvium.branch=side") as branch:
        for own, table in [(db, "twin"), (branch, "docs")]:
            assert column(own, words.format(table, "river")) == rivers
            assert column(own, words.format(table, "rivers")) == []
            own.execute(f"DELETE FROM {table} WHERE id = {nearest[0]}")
            assert search(own, query, 5, table) == nearest[1:]
            sql = f"SELECT id FROM {table} ORDER BY e <-> {LITERAL} LIMIT 5"
            assert "k=5, files=1" in plan(own, sql), plan(own, sql)
    db.execute("DROP BRANCH side")
    db.execute("DROP TABLE docs PURGE")
    assert search(db, query, 5, "twin") == nearest[1:]
    assert column(db, words.format("twin", "rivers")) == []
    db.execute("DROP TABLE twin")


def requested_trials(db):
    docs = indexed_docs(db, "hnsw (e)", rows=60)
    db.execute(f"CREATE TABLE questions (query vector({DIMENSIONS}), expected bigint[])")
    for query in [docs.vector(), docs.vector()]:
        ranked = docs.nearest(query, 60)
        db.execute("INSERT INTO questions VALUES (%s, %s)", (query, [*ranked[:3], ranked[-1]]))
    for clause, text in [
        ("SET EVALUATION docs", "needs the columns query"),
        ("TUNE (m = (8, 1))", "m to be from 4 to 100"),
        ("TUNE (autotune = on)", "can vary only"),
    ]:
        refused(db, f"ALTER INDEX docs_e_idx {clause}", text)
    db.execute("ALTER INDEX docs_e_idx SET EVALUATION questions")
    db.execute("ALTER TABLE questions RENAME TO labelled")
    db.execute("ALTER INDEX docs_e_idx TUNE (m = (8, 12), refine = (3, 4))")
    post(f"{HTTP}/vectors/agent/enqueue", {"index": "docs_e_idx"})
    state = "SELECT queued_trials, evaluation_set, recall FROM system.indexes"
    eventually(lambda: db.execute(state).fetchall() == [(0, "labelled", 0.75)])
    trials = db.execute("SELECT options, recall FROM system.index_trials ORDER BY trial").fetchall()
    options = "m = {}, ef_construction = 64, ef_search = 64, refine = {}"
    assert trials[:-1] == [(options.format(m, n), 0.75) for m in (8, 12) for n in (3, 4)], trials
    db.execute("ALTER INDEX docs_e_idx DROP EVALUATION")
    eventually(lambda: db.execute(state).fetchall() == [(0, None, 1.0)])


def schema_changes(db):
    docs = indexed_docs(db, f"hnsw (e) WITH ({THOROUGH['hnsw']})", "fts (body)")
    query = docs.vector()
    for change in [
        "ALTER TABLE docs RENAME COLUMN body TO content",
        "ALTER TABLE docs ADD COLUMN \"Other e\" vector(3)",
        "ALTER TABLE docs ADD COLUMN note text",
        'CREATE INDEX ON docs USING ivfpq ("Other e")',
        "CREATE INDEX ON docs USING fts (note)",
        "CREATE INDEX ON docs (note)",
        "ALTER INDEX docs_e_idx SET (m = 24)",
        "ALTER TABLE docs DROP COLUMN grp",
    ]:
        db.execute(change)
        for _ in ["before the rebuild", "after it"]:
            assert search(db, query, 10) == docs.nearest(query, 10), change
            found = column(db, "SELECT id FROM text_search('docs', 'content', 'clay') ORDER BY id")
            assert found == docs.matching("clay"), change
            optimize(HTTP, "docs")
    assert column(db, "SELECT id FROM text_search('docs', 'note', 'clay')") == []
    assert "method=fts" in plan(db, "SELECT id FROM text_search('docs', 'content', 'clay')")
    db.execute("ALTER TABLE docs DROP COLUMN content")
    assert "docs_body_idx" not in column(db, "SELECT name FROM system.indexes")


def outside_readers(db):
    import lance

    docs = indexed_docs(db, "hnsw (e)", "fts (body)", "btree (grp)")
    query = docs.vector()
    docs.move(db, 1, query)
    optimize(HTTP, "docs")
    (location,) = column(db, "SELECT lance_location FROM system.datasets WHERE name = 'docs'")
    table = lance.dataset(location)
    search = {"column": "e", "q": query, "k": 1, "refine_factor": 10}
    assert "ANN" in table.scanner(nearest=search).explain_plan()
    assert table.to_table(nearest=search)["id"].to_pylist() == [1]
    assert sorted(table.to_table(full_text_query="clay")["id"].to_pylist()) == docs.matching("clay")
    assert table.count_rows("grp = 7") == sum(row[0] == 7 for row in docs.rows.values())


def autotune(db):
    docs = indexed_docs(db, "ivfpq (e) WITH (sub_vectors = 6, refine = 1)", rows=1000)
    state = "SELECT options, recall FROM system.indexes"
    options, recall = db.execute(state).fetchone()
    assert recall < 0.9, recall
    assert column(db, "SELECT trial FROM system.index_trials") == [], "it is opt-in"
    policy = "autotune = on, recall_floor = 0.9, cooldown = '1 second', trials_per_hour = 240"
    db.execute(f"ALTER INDEX docs_e_idx SET ({policy})")
    eventually(lambda: db.execute(state).fetchone()[1] >= 0.9)
    trials = "SELECT trial, options, recall, promoted_index, recorded_at FROM system.index_trials"
    eventually(lambda: len(db.execute(trials).fetchall()) >= 8)
    db.execute("ALTER SYSTEM PAUSE JOB autotune")
    idle = "SELECT state FROM system.jobs WHERE name = 'autotune'"
    eventually(lambda: column(db, idle) == ["paused"])
    optimize(HTTP, "docs")
    history = db.execute(f"{trials} ORDER BY trial").fetchall()
    assert len({trial[1] for trial in history}) == len(history), "none is tried twice"
    assert all(trial[2] >= 0.9 for trial in history if trial[3]), history
    gaps = [(new[4] - old[4]).total_seconds() for old, new in pairwise(history)]
    assert min(gaps) >= 1, gaps
    low = next(trial[0] for trial in history if trial[2] < 0.9)
    refused(db, f"ALTER INDEX docs_e_idx PROMOTE TRIAL {low}", "below the floor")

    db.execute(f"ALTER INDEX docs_e_idx SET (trials_per_hour = {len(history) + 1})")
    db.execute("ALTER SYSTEM RESUME JOB autotune")
    runs = "SELECT runs FROM system.jobs WHERE name = 'autotune'"
    for expected in [len(history), len(history) + 1]:
        (first,) = column(db, runs)
        eventually(lambda first=first: column(db, runs)[0] >= first + 4)
        assert len(db.execute(trials).fetchall()) == expected
        docs.append(db, 1)
    db.execute("ALTER INDEX docs_e_idx SET (autotune = off)")
    for _ in [trial for trial in db.execute(trials) if trial[3]]:
        db.execute("ALTER INDEX docs_e_idx ROLLBACK")
    assert db.execute(state).fetchone()[0] == options


with connect(POSTGRES) as connection:
    for name in CHECKS:
        globals()[name](connection)
print("all is well")
