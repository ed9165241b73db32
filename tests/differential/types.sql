-- The types of computed values, and the values that depend on them.
CREATE TABLE kinds (id int PRIMARY KEY, big bigint, price numeric(6,2), day date, at timestamp, note text, code varchar(7), flag char(1), doc jsonb, u uuid, ids int[])
INSERT INTO kinds VALUES (1, 100, 2.75, '2025-01-15', '2025-01-01', 'hello', 'a', 'y', '{"n": 9}', '00000000-0000-0000-0000-00000000000a', '{1,2}')
INSERT INTO kinds VALUES (2, 0, 0.05, '2025-03-08', NULL, NULL, 'b', NULL, '{"n": 10}', NULL, NULL), (3, 0, 1, '2025-05-20', NULL, NULL, NULL, 'n', '{"n": 100}', NULL, '{3}')
SELECT m::date FROM (SELECT generate_series(date_trunc('month', min(day)), date_trunc('month', max(day)), '1 month') AS m FROM kinds) s
SELECT count(*), min(h) FROM generate_series(date '2025-03-30' + interval '1 hour', date '2025-03-30' + interval '23 hours', '1 hour') h
SELECT generate_series(1, CASE WHEN id = 0 THEN 0 ELSE price END)::int AS n FROM kinds
SELECT extract(second FROM day + interval '1.5 seconds') FROM kinds
WITH RECURSIVE r(n, rate) AS (SELECT 1, price / 12 FROM kinds UNION ALL SELECT n + 1, rate FROM r WHERE n < 2) SELECT n, round(300000 * rate, 2) FROM r
SELECT left(note, '2'), round(price, '1'), trunc(price, '1'), repeat('ab', '2') FROM kinds
SELECT code, flag, code::varchar, note::varchar(2), coalesce(code, 'x'), code || 'x' AS joined FROM kinds
-- JSON, wherever its values go.
SELECT jsonb_agg(x ORDER BY id) FROM (SELECT 0 AS id, NULL AS x UNION ALL SELECT id, doc FROM kinds) s
SELECT to_jsonb(coalesce(array_agg(doc ORDER BY id), '{}')) FROM kinds
SELECT jsonb_object_agg(k, x) FROM kinds, LATERAL (VALUES ('new', doc), ('old', NULL)) v(k, x) WHERE id = 1
SELECT to_jsonb(array_prepend(doc, ARRAY[doc])) AS a, to_jsonb(array_cat(ARRAY[doc], ARRAY[doc])) AS b, to_jsonb(ARRAY[doc] || doc) AS c, to_jsonb(doc || ARRAY[doc]) AS d FROM kinds
SELECT to_jsonb(array_append(ARRAY[doc], doc)) AS a, to_jsonb(array_remove(ARRAY[doc], '1')) AS b, to_jsonb(array_fill(doc, ARRAY[2])) AS c, (ARRAY[doc])[1] AS d FROM kinds
SELECT e, jsonb_build_array(e), unnest(ARRAY[doc]) FROM kinds, jsonb_array_elements(jsonb_build_array(doc, 1)) e
SELECT (k).doc, jsonb_build_array((k).doc) FROM kinds k
WITH RECURSIVE r(n, path) AS (SELECT 1, '[1]'::jsonb UNION ALL SELECT n + 1, path || to_jsonb(n + 1) FROM r WHERE n < 3) SELECT path FROM r
SELECT id FROM kinds WHERE (doc -> 'n', id) > ('9', 1)
SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY doc -> 'n') FROM kinds
SELECT count(*) FROM (SELECT '1.0'::jsonb UNION SELECT '1' UNION SELECT doc FROM kinds) s
SELECT count(*) FROM (SELECT doc -> 'n' FROM kinds INTERSECT SELECT '9.00'::jsonb) s
SELECT count(*) FROM (SELECT doc -> 'n' FROM kinds EXCEPT ALL SELECT '9.00'::jsonb) s
SELECT doc, count(*) FROM kinds GROUP BY doc
-- A random value is drawn once for a row, where it stands.
SELECT min(visits), max(visits) FROM (SELECT n % 100, count(*) AS visits FROM generate_series(1, 3000) n GROUP BY 1) v WHERE random() < 0.5
SELECT min(total) FROM (SELECT count(*) OVER () AS total FROM generate_series(1, 300)) v WHERE random() < 0.5
SELECT count(*) BETWEEN 100 AND 900 AS is_sample FROM (VALUES (0), (1), (2)) s(site) JOIN generate_series(1, 3000) n ON n % 3 = site AND random() < 0.1
SELECT arm FROM (SELECT floor(random() * 3)::int AS arm, count(*) FROM generate_series(1, 900) GROUP BY 1) s WHERE arm = 1
SELECT count(coalesce(nullif(random() < 0.5, true), nullif(n, 0) > 0)) FROM generate_series(1, 300) n
SELECT count(DISTINCT trunc((random() * 2)::numeric)) FROM generate_series(1, 300)
SELECT count(DISTINCT gen_random_uuid()) FROM generate_series(1, 300)
CREATE SEQUENCE kinds_number OWNED BY kinds.id
SELECT nextval('kinds_number') AS a, coalesce(nullif(nextval('kinds_number'), 0), 0) AS b, trunc(nextval('kinds_number')::numeric) AS c, currval('kinds_number') AS d
SELECT cardinality(array_agg(DISTINCT (random() * 0)::int ORDER BY (random() * 0)::int)) FROM kinds
SELECT mode() WITHIN GROUP (ORDER BY x) = '1' AS is_one FROM (VALUES ('1'::jsonb), ('1.0'), ('1'), ('1.0'), ('1'), ('2'), ('2'), ('2')) v(x)
-- The places of rounded decimals, and powers.
SELECT ceil(price)::text, floor(-price)::text, trunc(price, 1)::text, round(price, 4)::text, trunc(price, id)::float8 FROM kinds
SELECT round(n, 0)::text, trunc(n, -1)::text, round(1000 * power(1.015, 2), 2)::text FROM (VALUES (1736899200123456789)) v(n)
SELECT atan2(id, 2), to_timestamp(10000000001), to_timestamp('1700000000.5') FROM kinds
SELECT k / 2 FROM (SELECT 3 AS k) a JOIN (SELECT 3.0 AS k) b USING (k)
SELECT count(*) FROM (VALUES (4.7::real), (3.3::real)) v(stars) WHERE stars IN (4.7, 3.3)
SELECT ARRAY[price] @> '{2.749}', (ARRAY[price] || '{0.125}')[2], ids || NULL, 2.0 = ANY(ids) FROM kinds
SELECT id, sum(100 / big) FILTER (WHERE big <> 0), rank() OVER (ORDER BY day - id) FROM kinds GROUP BY id, day
-- A numeric without a size, and other types that a column declares.
CREATE TABLE loose (id int, qty numeric, price numeric, members uuid[], notes jsonb[], at time(3), note text COLLATE "C")
INSERT INTO loose VALUES (1, 1500, 2500.5, '{7C1D52AE-03B4-4F6A-9E21-5D8C0B7FA319}', ARRAY['{"b": 1, "a": 2}'::jsonb], '10:00:00.1236', ARRAY['a', 'b, c'])
INSERT INTO loose (id, members) VALUES (2, '{none}')
SELECT qty || ' kg', price::text, to_jsonb(qty), concat(qty + 1, ARRAY[price]), sum(qty) OVER ()::text, members, to_jsonb(notes), at, note FROM loose
SELECT round(sum(qty * price * (1 - 0.05::numeric * qty / qty) * qty * price), 2), round(avg(qty * price * qty) / sum(price), 2) FROM loose
CREATE TABLE quote AS SELECT 1 AS id, 0.0 AS discount, sum(big) AS total FROM kinds
UPDATE quote SET discount = 0.15, total = total / 8 RETURNING discount, total
CREATE SEQUENCE numbers
SELECT id, n FROM (SELECT id, nextval('numbers') AS n FROM kinds ORDER BY id DESC) s
-- Grammar.
SELECT 2 BETWEEN SYMMETRIC 3 AND 1 AS e, 2 NOT BETWEEN SYMMETRIC 3 AND NULL AS f
SELECT interval + 5 AS a, interval, top, sample.top AS b FROM (SELECT 30 AS interval, 5 AS top) sample WHERE interval IS NOT NULL
SELECT id FROM ONLY kinds
SELECT id, ids, doc INTO copied FROM kinds
UPDATE ONLY copied SET ids[id] = 9, doc['theme'] = '"dark"' WHERE id <> 2 RETURNING ids, doc
UPDATE copied SET doc = '[1]' RETURNING id
UPDATE copied SET doc[id] = to_jsonb(id = 1 OR id = 2) RETURNING doc
PREPARE twice(int) AS SELECT $1 * 2 AS n, id FROM kinds WHERE day > $2
EXECUTE twice(-4, '2025-02-01')
EXECUTE twice(1)
DEALLOCATE twice
SET app.tenant = '4'
SELECT current_setting('app.tenant') AS own, current_setting('app.other', true) AS other
DROP TABLE loose, quote, copied
DROP SEQUENCE numbers
-- Settings in writes, defaults and views.
SET app.tenant = 'a'
CREATE TABLE owned (id int PRIMARY KEY, tenant text DEFAULT current_setting('app.tenant'), other text DEFAULT current_setting('app.none'))
CREATE VIEW mine AS SELECT id FROM owned WHERE tenant = current_setting('app.tenant')
INSERT INTO owned (id, other) VALUES (1, current_setting('TimeZone')) RETURNING tenant, other IS NULL AS lacks
INSERT INTO owned (id) VALUES (2)
SET app.tenant = 'b'
INSERT INTO owned (id, other) VALUES (3, '')
SELECT * FROM mine
DELETE FROM owned WHERE tenant IS DISTINCT FROM current_setting('app.none')
DELETE FROM owned WHERE tenant IS DISTINCT FROM current_setting('app.tenant') RETURNING id
-- EXECUTE belongs to the implicit transaction, and takes the values of its constants.
PREPARE add(int, text, text) AS INSERT INTO owned VALUES ($1, $2, '')
EXECUTE add(4, 'x', NULL); SELECT 1 / 0
EXECUTE add(5, 007, NULL)
EXECUTE add(6, 1e2, NULL)
DEALLOCATE add
WITH kept AS (SELECT id, tenant FROM owned) SELECT * INTO copied FROM kept UNION SELECT 9, 'z'
SELECT * FROM copied
-- Constants beside arrays of other types.
CREATE TABLE lists (ids uuid[], docs jsonb[], span interval, set int[])
INSERT INTO lists VALUES ('{7C1D52AE-03B4-4F6A-9E21-5D8C0B7FA319}', '{"{\"a\":1}"}', '1 day', '{1}')
SELECT '7C1D52AE-03B4-4F6A-9E21-5D8C0B7FA319' = ANY(ids) AS a, ids @> '{7C1D52AE-03B4-4F6A-9E21-5D8C0B7FA319}' AS b, ids && '{7C1D52AE-03B4-4F6A-9E21-5D8C0B7FA319}' AS c, ids = '{7C1D52AE-03B4-4F6A-9E21-5D8C0B7FA319}' AS d, '{"a":1}' = ANY(docs) AS e, array_position(docs, '{"a":1}'), array_remove(ids, '7C1D52AE-03B4-4F6A-9E21-5D8C0B7FA319') FROM lists
INSERT INTO copied SELECT lists.set[1], (set[1] = 1)::text FROM lists RETURNING *
SELECT round(1234567890123456789012345678::numeric(38, 10), 12)::text, (power(12.55::numeric(12, 2), 2) * 1000000000000000000000)::float8 AS large
DROP VIEW mine
DROP TABLE owned, copied, lists
