-- Input of released.py: one statement on each line. The release must accept all of them.
CREATE TABLE t (id INT PRIMARY KEY, k INT, s TEXT, d DATE, at TIMESTAMP, n DECIMAL(8, 2), tags TEXT[], doc JSONB, "Big" BIGINT, e vector(2))
CREATE TABLE a (label TEXT, k INT, u UUID)
INSERT INTO t VALUES (1, 1, 'x', '2024-01-02', '2024-01-02 03:04:05', 1.50, ARRAY['p', 'q'], '{"a": 1}', 7, '[1,0]')
INSERT INTO t VALUES (2, 2, 'y', '2024-03-04', '2024-03-04 05:06:07', 2.25, ARRAY['r'], '[2]', 8, '[0,1]')
INSERT INTO a VALUES ('one', 1, '00000000-0000-0000-0000-000000000001')

-- Stored views.
CREATE VIEW joined AS SELECT * FROM t JOIN a USING (k)
CREATE VIEW both_keys AS SELECT * FROM (t LEFT JOIN a USING (k)) j
CREATE VIEW second_key AS SELECT j."k:1" AS k FROM (t LEFT JOIN a USING (k)) j
CREATE VIEW quoted AS SELECT CASE WHEN id = 1 THEN '3' ELSE n END AS x FROM t
CREATE VIEW uppercase AS SELECT upper(x) AS y FROM (SELECT '1' AS x UNION ALL SELECT n FROM t) z
CREATE VIEW by_oid AS SELECT id FROM t WHERE id::regclass = 1
CREATE VIEW rejoined AS SELECT * FROM a NATURAL JOIN (SELECT id, k FROM t) z
CREATE VIEW series AS SELECT id, generate_series(1, id) AS numbers FROM t
CREATE VIEW totals AS SELECT "sum(public.t.n)" AS total FROM (SELECT sum(n) FROM t) q
CREATE VIEW filtered AS SELECT id, s FROM t WHERE mod(id, 2) = 1 AND s = ANY(ARRAY['x', 'z']) AND substring(s FROM 1) LIKE 'x%'
SELECT * FROM joined
SELECT * FROM rejoined
SELECT * FROM series
SELECT * FROM totals
SELECT * FROM filtered

-- Names.
SELECT big, big + 1, -k, +id, k::text, mod(k, 2), k ^ 2, k # 1, s || 'a', s ~~ 'x', s ~ 'x', 1.5, -2, 'a', NULL, true, X'01' FROM t
SELECT public.t.id + 1, t.k + 1 FROM public.t
SELECT length(s), char_length(s), substr(s, 1), substring(s FOR 1), trim(s), trim(LEADING 'x' FROM s), position('x' IN s), overlay(s PLACING 'a' FROM 1), ceil(n), pow(k, 2) FROM t
SELECT extract(year FROM d), date_trunc('day', at), d + INTERVAL '1 day', at - INTERVAL '1' HOUR, at + INTERVAL '01:30', at AT TIME ZONE 'UTC', date(d), DATE '2024-01-01' FROM t
SELECT tags[1], tags[1:2], [1, 2], tags || 'z', s = ANY(tags), id = ANY(ARRAY[1, 3]), id = ANY('{1,4}'), doc -> 'a', doc ->> 0, '1'::jsonb, e <-> '[0,0]' FROM t
SELECT s <> ALL(tags), s > ANY(tags), s <> ANY(tags), s = ALL(tags), s <= ALL(tags), id > ALL(ARRAY[0, 1]), id <> ALL(ARRAY[1, 3]) FROM t
SELECT count(*), count(), count(DISTINCT k), mean(k), sum(k) FILTER (WHERE id > 1), array_agg(s ORDER BY id), (array_agg(s ORDER BY id))[1], percentile_cont(0.5) WITHIN GROUP (ORDER BY k) FROM t
SELECT count(*) OVER (), rank() OVER (ORDER BY k), lag(k) OVER w, sum(k) OVER (ORDER BY id ROWS 1 PRECEDING) FROM t WINDOW w AS (PARTITION BY s ORDER BY id)
SELECT k + 1, grouping(k), sum(sum(id)) OVER () FROM t GROUP BY ROLLUP (k)
SELECT (SELECT max(k) FROM a), (SELECT u FROM a), (SELECT count(*) FROM a WHERE a.k = t.k), (SELECT max(label) FROM a) || 'x' FROM t
SELECT unnest(tags), upper(unnest(tags)) FROM t
SELECT x, upper(x) FROM t, unnest(t.tags) x
SELECT * FROM unnest(ARRAY[1, 2])
SELECT * FROM unnest(ARRAY[1, 2]) x
SELECT *, value + 1 FROM generate_series(1, 2)
SELECT * FROM generate_series(DATE '2024-01-01', DATE '2024-01-02', INTERVAL '1 day')
SELECT *, column1 + 1 FROM (VALUES (1, 'a'))
SELECT * FROM (SELECT t.k, a.k FROM t, a) q
SELECT current_schema, current_catalog, current_user IS NULL, localtimestamp IS NULL, gen_random_uuid() IS NULL

-- SQL that PostgreSQL lacks.
SELECT id, rank() OVER (ORDER BY k) AS r FROM t QUALIFY r = 1
SELECT * FROM a LEFT SEMI JOIN t ON a.k = t.k
SELECT * FROM both_keys
SELECT * FROM quoted
SELECT * FROM uppercase
SELECT * FROM by_oid
SELECT 'int4'::regtype, 23::regtype::text, NULL::regproc, coalesce(NULL::float8, '-0')
SELECT * FROM second_key
SELECT id FROM t LEFT ANTI JOIN a USING (k)
SELECT k, sum(id) AS total FROM t GROUP BY ALL HAVING total > 1
SELECT t.k, count(*) FROM t JOIN a ON a.k = t.k GROUP BY k
SELECT k, c FROM (SELECT k, count(*) AS c FROM t GROUP BY k) q GROUP BY k
SELECT value % 2 AS g, count(*) FROM generate_series(1, 10) g GROUP BY g
SELECT id, id::text FROM t ORDER BY id
SELECT t.id FROM (SELECT id FROM t)
SELECT k, id FROM t UNION ALL BY NAME SELECT label, k FROM a
SELECT TRY_CAST(s AS INT), 1::INT UNSIGNED, 60::timestamp, k <=> 1, make_map('a', 1)['a'], named_struct('f', k)['f'], substr(str => s, start_pos => 1) FROM t
SELECT r.f, q.r.f + 1 FROM (SELECT named_struct('f', k) AS r FROM t) q
SELECT unnest(named_struct('f', 1, 'g', 2))
SELECT first_value(s ORDER BY id DESC), last_value(s ORDER BY id) IGNORE NULLS, approx_percentile_cont(k, 0.5) FROM t
SELECT length(string_agg(DISTINCT k, ',')) FROM t
SELECT * FROM range(3)
SELECT * FROM upper('a') x
DESCRIBE a
DESCRIBE SELECT k + 1 FROM a
SHOW COLUMNS FROM a
SHOW FUNCTIONS LIKE 'atan2'

-- Parameters.
SELECT $1, $2::int, k + $3, coalesce($4, d), upper($5) FROM t WHERE id = $6 AND s LIKE $7 AND at BETWEEN $8 AND $9 AND n IN ($10, $11) LIMIT $12 OFFSET $13
SELECT id FROM t WHERE id = ANY($1) AND k = ANY($2::int[]) AND $3 = ANY(tags) AND $4 ORDER BY e <=> $5
SELECT id FROM t WHERE EXISTS (SELECT $1::int FROM a WHERE a.k = t.k AND u = $2) AND k > (SELECT max(k) + $3 FROM a)
SELECT k, sum(n * $1) FROM t GROUP BY k HAVING count(*) > $2
SELECT * FROM unnest($1::int[]) x (v)
INSERT INTO t VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10) RETURNING id, n + 1
INSERT INTO t (id, d, tags) VALUES ($1, $2, $3), ($4, NULL, ARRAY['a']), ($5::bigint, DEFAULT, $6)
INSERT INTO t (id, k, d) VALUES ($1 + 1, coalesce($2, 0), $3) ON CONFLICT (id) DO UPDATE SET n = $4
INSERT INTO t (id, s) SELECT $1::int, $2 WHERE NOT EXISTS (SELECT 1 FROM t WHERE k = $3)
INSERT INTO t (id, d) SELECT * FROM (VALUES ($1, $2)) v WHERE true
INSERT INTO a VALUES ($1, $2, $3)
UPDATE t SET k = $1, n = n + $2, d = CASE WHEN $3 THEN d ELSE $4 END, tags = $5, e = $6, doc = $7 WHERE id = $8 RETURNING *
DELETE FROM t WHERE at < $1 AND id = ANY($2) RETURNING id
MERGE INTO t USING (SELECT $1::int AS id) x ON t.id = x.id WHEN MATCHED THEN UPDATE SET d = $2 WHEN NOT MATCHED THEN INSERT (id, n) VALUES (x.id, $3)
