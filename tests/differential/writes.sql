-- Each source row takes one clause of a MERGE, also under a volatile condition.
CREATE TABLE numbers AS SELECT i FROM generate_series(1, 200) s (i)
CREATE TABLE arms (id INT, arm TEXT)
MERGE INTO arms USING numbers ON id = i WHEN NOT MATCHED AND random() < 0.5 THEN INSERT VALUES (i, 'a') WHEN NOT MATCHED THEN INSERT VALUES (i, 'b')
SELECT count(*), count(DISTINCT id), count(DISTINCT arm) FROM arms
MERGE INTO arms USING numbers ON id = i WHEN MATCHED AND random() < 0.5 THEN UPDATE SET arm = 'c' WHEN MATCHED AND random() < 0.5 THEN UPDATE SET arm = 'd' WHEN MATCHED THEN UPDATE SET arm = 'e'
SELECT count(*), count(DISTINCT id), count(DISTINCT arm), min(arm) FROM arms
MERGE INTO arms USING (SELECT i, random() < 0.5 AS picked FROM numbers) s ON id = i AND picked WHEN MATCHED THEN UPDATE SET arm = 'picked' WHEN NOT MATCHED THEN INSERT VALUES (-i, picked)
SELECT count(*), count(DISTINCT abs(id)) FROM arms WHERE arm IN ('picked', 'false')
-- The subquery of a column list runs once for each row.
CREATE TABLE items (id INT PRIMARY KEY, n INT, ok BOOLEAN, price NUMERIC(22, 2) DEFAULT 1.25, note TEXT, tags TEXT[], doc JSONB, ratio FLOAT8)
INSERT INTO items (id, n) VALUES (1, 1), (2, 0), (3, 3), (4, NULL)
CREATE TABLE feed (id INT, n INT, note TEXT)
INSERT INTO feed VALUES (1, 0, 'x'), (2, 5, '7'), (5, 0, 'y'), (6, 2, '8'), (NULL, 1, '9')
UPDATE items SET (n, note) = (SELECT count(*), 7 FROM numbers WHERE i < 0) WHERE id = 1 RETURNING n, note
UPDATE items SET (n, ratio) = (SELECT i, i + 1 FROM numbers ORDER BY i DESC LIMIT 1) RETURNING id, n, ratio
UPDATE items t SET (n, note) = (SELECT s.n, s.note FROM feed s WHERE s.id = t.id) RETURNING id, n, note
UPDATE items t SET (n, note) = (SELECT * FROM (VALUES (1, 'one')) v), (price, ok) = (SELECT 1234567890123456.78, t.id > 2) RETURNING *
UPDATE items t SET (n, ratio) = (SELECT DISTINCT s.n, 2 FROM feed s WHERE s.n < t.id - 3 ORDER BY 1 DESC LIMIT 1) RETURNING id, n, ratio
UPDATE items t SET (note, ratio) = (SELECT r::text, r FROM (SELECT random() + t.id AS r) q) RETURNING note::float8 = ratio
UPDATE items SET (n, note) = (SELECT n, note FROM feed)
UPDATE items SET (n, note) = (SELECT n, note FROM feed) WHERE id < 0
UPDATE items SET (n, note) = (SELECT 1)
UPDATE items SET (n, note) = (SELECT 1, 'a'), n = 2
UPDATE items SET (n, note) = (SELECT NULL::int, 'u' UNION SELECT NULL::int, 'u'), ratio = 0 RETURNING n, note
INSERT INTO items (id, n) VALUES (1, 2), (7, 7) ON CONFLICT (id) DO UPDATE SET (n, note) = (SELECT sum(i), 'sum' FROM numbers WHERE i <= excluded.n) RETURNING id, n, note
-- A condition is not evaluated for the rows that the source has removed.
MERGE INTO items t USING (SELECT * FROM feed WHERE note ~ '^[0-9]+$') s ON t.id = s.id WHEN MATCHED AND s.note::int > 0 THEN UPDATE SET n = s.note::int
WITH s AS (SELECT * FROM feed WHERE n <> 0) MERGE INTO items t USING s ON t.id = s.id AND 10 / s.n > 1 WHEN MATCHED THEN UPDATE SET n = s.n
-- A subquery in RETURNING reads the tables as they were before the statement.
INSERT INTO items (id) VALUES (8), (9) RETURNING id, (SELECT count(*) FROM items), EXISTS (SELECT 1 FROM items o WHERE o.id = items.id - 1)
UPDATE items t SET n = -id RETURNING id, n, (SELECT o.n FROM items o WHERE o.id = t.id)
DELETE FROM items t USING feed s WHERE t.id = s.id + 3 RETURNING t.id, (SELECT max(i) FROM numbers WHERE i < s.id + t.id), s.n IN (SELECT -n FROM items)
UPDATE items SET n = 0 RETURNING (SELECT i FROM numbers)
UPDATE items SET n = 0 RETURNING count(*)
UPDATE items SET n = 0 RETURNING generate_series(1, 2)
CREATE SEQUENCE tickets
WITH ticket AS (SELECT nextval('tickets') AS no) INSERT INTO items (id) SELECT no + 20 FROM ticket RETURNING id, (SELECT no FROM ticket)
WITH ticket AS (SELECT nextval('tickets') AS no) INSERT INTO items (id) SELECT no + 19 FROM ticket ON CONFLICT (id) DO UPDATE SET n = (SELECT no FROM ticket)
SELECT id, n FROM items
-- The result of a write in WITH may repeat a name.
WITH gone AS (DELETE FROM items WHERE id > 20 RETURNING id, id, n) SELECT * FROM gone
-- OVERRIDING SYSTEM VALUE applies where it stands.
CREATE TABLE first (id INT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n INT)
CREATE TABLE second (id INT GENERATED ALWAYS AS IDENTITY)
WITH w AS (INSERT INTO first OVERRIDING SYSTEM VALUE VALUES (5) RETURNING id) INSERT INTO second SELECT id FROM w
WITH w AS (INSERT INTO first VALUES (5) RETURNING id) INSERT INTO second OVERRIDING SYSTEM VALUE SELECT id FROM w
WITH w AS (INSERT INTO first AS f (id) OVERRIDING SYSTEM VALUE VALUES (5) RETURNING id) INSERT INTO second OVERRIDING SYSTEM VALUE SELECT id FROM w RETURNING id
INSERT INTO first OVERRIDING SYSTEM VALUE VALUES (5, 1) ON CONFLICT (id) DO UPDATE SET id = 6
MERGE INTO first USING (VALUES (5), (6)) s (k) ON id = k WHEN MATCHED THEN UPDATE SET id = 7 WHEN NOT MATCHED THEN INSERT OVERRIDING SYSTEM VALUE VALUES (k)
MERGE INTO first USING (VALUES (5), (6)) s (k) ON id = k WHEN MATCHED THEN UPDATE SET n = 7 WHEN NOT MATCHED THEN INSERT (id, n) OVERRIDING SYSTEM VALUE VALUES (k, 8)
SELECT * FROM first
DROP TABLE numbers, arms, items, feed, first, second
DROP SEQUENCE tickets
-- Subscripts of a document, at any depth.
CREATE TABLE nested (id INT, doc JSONB, ids INT[])
INSERT INTO nested VALUES (1, NULL, '{1}'), (2, '{"a": [{"b": 1}], "c": 2}', NULL)
UPDATE nested SET doc['a'][id]['b'] = to_jsonb(id), ids[1] = 2.5 RETURNING *
UPDATE nested SET doc['a'][-1]['d']['0'] = NULL RETURNING doc
UPDATE nested SET doc['new'][-1] = '5' RETURNING doc
-- A select list is not computed for the rows that a filter removes.
SELECT id, doc -> (1 / (id - 2) + ids[1]) FROM nested WHERE id < 2
UPDATE nested SET doc['c']['d'] = '1'
UPDATE nested SET doc['a']['b'] = '1'
UPDATE nested SET doc['a'][NULL] = '1'
UPDATE nested SET ids[1] = true
DROP TABLE nested
