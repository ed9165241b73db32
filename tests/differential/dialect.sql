-- Names and literals.
SELECT 1, -2147483648, 2147483648, 1.50, 1e3, -.5, 'a', 1 + 1, 1::bigint, '1'::int, DATE '2024-01-02', INTERVAL '1 day'
SELECT count(*), max(g), sum(g), sum(g::bigint), avg(g), coalesce(min(g), 0), CASE WHEN true THEN 1 END FROM generate_series(1, 4) g
SELECT *, g + 1, g * 1.5, g / 3.0, g::numeric, (g::numeric)::text, trim(' a '), (SELECT 1 AS one), EXISTS (SELECT 1) FROM generate_series(1, 2) g
SELECT row_number() OVER w, rank() OVER w, ntile(2) OVER w, lag(x, 1, 0) OVER w, nth_value(x, 2) OVER w FROM unnest(ARRAY[3, 1, 2]) x WINDOW w AS (ORDER BY x)
SELECT generate_series(1, 2), cardinality(ARRAY[1]), array_length(ARRAY[1.5], 1), (ARRAY[1, 2])[2], length('ab'), substr('abc', 2, 1)
SELECT count(*) / sum(count(*)) OVER (), 100.0 * sum(g::bigint) / sum(sum(g::bigint)) OVER () FROM generate_series(1, 7) g GROUP BY g % 3
SELECT percentile_cont(0.25) WITHIN GROUP (ORDER BY g), percentile_disc(0.5) WITHIN GROUP (ORDER BY g) FROM generate_series(1, 4) g
WITH RECURSIVE r (n, x, y) AS (SELECT 1, 1.0, 0.5 UNION ALL SELECT n + 1, x * 1.05, y + 4 FROM r WHERE n < 5) SELECT * FROM r
SELECT * FROM (VALUES (1, 1), (2.25, 5000000000)) v
SELECT 2147483647 + 1
-- Floats, and values as text.
SELECT 2::real * 3, 2::real * 3::real, round(0.5::float8), round(-3.5::float8), round(2.5), sqrt(4::float8), 'inf'::float8 - 1
SELECT x / 0 FROM (VALUES (1::float8)) v (x)
SELECT 1e308::float8 * 10
SELECT sqrt(-1::float8)
SELECT ln(0::float8)
SELECT ARRAY[1::float8, NULL], array_to_string(ARRAY[true, NULL], ','), array_to_string(ARRAY[TIMESTAMPTZ '2024-06-01'], ',')
SELECT 1e20::float8::text, 'x' || 2::float8, '\x61'::bytea::text, INTERVAL '36 hours'::text, concat_ws('-', true, 1::real), TIME '01:02:03.5'::text
CREATE TABLE prices (id INT PRIMARY KEY, f FLOAT)
INSERT INTO prices VALUES (1, 2.5)
DELETE FROM prices WHERE round(f + 2) = 5 OR sqrt(f * f)::int = 3
DROP TABLE prices
-- Documents.
CREATE TABLE docs (id INT PRIMARY KEY, doc JSONB)
INSERT INTO docs VALUES (1, '10'), (2, '9.50'), (3, '9.5'), (4, '-1'), (5, '-1.5'), (6, '"z"'), (7, 'null'), (8, '[]'), (9, '[3]'), (10, '[1, 2]'), (11, '{"b": 1.0}'), (12, '{"b": 1}'), (13, 'true'), (14, '"1.0"'), (15, NULL)
SELECT array_agg(id ORDER BY doc, id), count(DISTINCT doc) FROM docs
SELECT id, rank() OVER (ORDER BY doc), doc BETWEEN '0' AND '9.9', doc IN ('9.500', '"1"'), (SELECT count(*) FROM docs o WHERE o.doc = docs.doc) FROM docs
SELECT id, doc FROM docs WHERE id <> 2 ORDER BY doc LIMIT 7
SELECT (SELECT count(*) FROM (SELECT DISTINCT doc FROM docs) d), (SELECT count(*) FROM (SELECT doc FROM docs WHERE id = 2 INTERSECT SELECT doc FROM docs WHERE id = 3) i)
SELECT doc, count(*) FROM docs WHERE id IN (1, 6, 15) GROUP BY doc
SELECT doc, grouping(doc) FROM docs WHERE id = 1 GROUP BY doc
-- Lengths and keys.
CREATE TABLE codes (code VARCHAR(3) PRIMARY KEY, note TEXT)
INSERT INTO codes VALUES ('äöü', 'a'), ('ab    ', 'b')
INSERT INTO codes VALUES ('abcd', 'c')
INSERT INTO codes VALUES ('ab  ', 'c')
INSERT INTO codes SELECT code || 'x', note FROM codes
UPDATE codes SET code = code || 'x'
MERGE INTO codes USING (VALUES ('long')) s (c) ON code = c WHEN NOT MATCHED THEN INSERT VALUES (c)
ALTER TABLE codes ALTER COLUMN code TYPE VARCHAR(4)
ALTER TABLE codes ADD COLUMN kind VARCHAR(2) DEFAULT 'abc'
INSERT INTO codes SELECT 'abcd', 3::float8
SELECT code::text, note, 'abcdef'::varchar(2)::text FROM codes
CREATE TABLE prices (a, b) AS SELECT 1.25, 3::numeric
INSERT INTO prices VALUES (12345.75, 0.125)
SELECT * FROM prices
-- Time zones. Berlin skips 02:30 on 31 March, and repeats it on 27 October.
CREATE TABLE times (id INT PRIMARY KEY, at TIMESTAMPTZ, wall TIMESTAMP, day DATE)
INSERT INTO times VALUES (1, '2024-03-30 02:30', '2024-03-31 02:30', '2024-03-30'), (2, '2024-10-27 02:30', '2024-10-27 02:30', '2024-10-27')
INSERT INTO times VALUES (3, TIMESTAMP '2024-01-31 23:30', TIMESTAMPTZ '2024-01-31 23:30+00', TIMESTAMPTZ '2024-01-31 23:30+00'), (4, DATE '2024-07-01', NULL, '2024-07-01')
INSERT INTO times SELECT id + 10, wall, at, at FROM times
INSERT INTO times VALUES (5, '2024-10-27 00:30+00', '9999-12-31 23:59:59', '9999-12-31')
SELECT *, at::date, at::timestamp, at::time, at::text, '' || at, ARRAY[at], ARRAY[at]::text, to_json(at) FROM times
SELECT id, at = wall, at > day, at < '2024-02-01', at IN ('2024-07-01', '2024-01-31 23:30'), coalesce(wall, at), at - wall, day::timestamptz FROM times WHERE id <> 5
SELECT id, at + INTERVAL '1 day', at + '24 hours', INTERVAL '1 mon 1 day 1 hour' + at, at - INTERVAL '6 months', day - INTERVAL '1 day' FROM times
SELECT id, date_trunc('day', at), date_trunc('hour', at), date_trunc('week', at), date_trunc('month', day), date_trunc('quarter', wall), date_trunc('day', at, 'Asia/Tokyo') FROM times WHERE id <> 5
SELECT date_trunc('week', wall), date_trunc('month', day)::date, extract(year FROM wall), extract(year FROM DATE '0001-06-01 BC') FROM times WHERE id = 5
SELECT id, extract(hour FROM at), extract(dow FROM at), extract(epoch FROM at + INTERVAL '0.123457 s'), extract(second FROM at), date_part('day', at), extract(timezone FROM at) FROM times
SELECT id, at AT TIME ZONE 'UTC', at AT TIME ZONE 'asia/kolkata', at AT TIME ZONE '+02:00', wall AT TIME ZONE 'America/Lima' FROM times WHERE id <> 5
SELECT id, to_char(at, 'YYYY-MM-DD HH24:MI OF %'), age(at, TIMESTAMPTZ '2023-12-31 23:00'), date_bin('1 day', at, '2024-01-01') FROM times
SELECT make_timestamptz(2024, 7, 1, 0, 0, 0), to_timestamp('2024-07-01', 'YYYY-MM-DD'), to_timestamp('2024-07-01 +03', 'YYYY-MM-DD TZH'), to_timestamp(0), '{2024-07-01}'::timestamptz[]
SELECT current_date = now()::date, localtimestamp = now()::timestamp, localtimestamp - (now() AT TIME ZONE 'UTC'), current_setting('TimeZone')
SELECT * FROM generate_series(TIMESTAMPTZ '2024-03-30', '2024-04-01', '1 day')
SELECT generate_series(DATE '2024-10-26', DATE '2024-10-28', INTERVAL '12 hours')
SELECT at FROM times WHERE id = 1 UNION SELECT wall FROM times WHERE id = 2 UNION SELECT DATE '2024-05-01'
SELECT a.id, b.id FROM times a JOIN times b ON a.at = b.wall
SELECT at::date, json_agg(at ORDER BY id), min(at) FROM times WHERE at::date >= '2024-07-01' AND extract(year FROM at) = 2024 GROUP BY 1
SELECT id, count(*) OVER (ORDER BY at RANGE '2 hours' PRECEDING) FROM times
CREATE VIEW days AS SELECT id, at::date AS day FROM times WHERE at > '2024-01-01 00:00+00'
CREATE VIEW mornings AS SELECT id FROM times WHERE extract(hour FROM at) < 2
SELECT * FROM days LEFT JOIN mornings m ON m.id = days.id
UPDATE times SET at = '2024-08-01 12:00' WHERE id = 1
UPDATE times SET at = wall, wall = at WHERE id = 3 RETURNING *
DELETE FROM times WHERE at = '2024-07-01'
ALTER TABLE times ALTER COLUMN at SET DEFAULT '2024-06-01 12:00'
SET TIME ZONE 'Pacific/Auckland'
INSERT INTO times (id) VALUES (30)
INSERT INTO times VALUES (31, DEFAULT)
SELECT * FROM times JOIN days USING (id)
SET TIME ZONE 'Nowhere/Town'
-- Writes in WITH, and other tables in RETURNING.
CREATE TABLE stock (id INT PRIMARY KEY, n INT, tags TEXT[])
CREATE TABLE moved (id INT, n INT)
INSERT INTO stock SELECT g, g * 10, ARRAY['it''''s'] FROM generate_series(1, 6) g
WITH gone AS (DELETE FROM stock WHERE id < 3 RETURNING id, n) INSERT INTO moved SELECT * FROM gone RETURNING *
WITH pick AS (SELECT max(id) AS id FROM stock), up (k) AS (UPDATE stock SET n = 0 WHERE id IN (SELECT id FROM pick) RETURNING id), kept AS (INSERT INTO moved SELECT id, n FROM stock JOIN up ON k = id) SELECT k, (SELECT sum(n) FROM stock), (SELECT count(*) FROM moved) FROM up
WITH gone AS (DELETE FROM stock RETURNING id) INSERT INTO moved SELECT id, 1 / (id - 4) FROM gone
WITH moved AS (INSERT INTO moved VALUES (40, 1)) SELECT 1
WITH gone AS (DELETE FROM stock) SELECT * FROM gone
UPDATE stock s SET n = m.n + 1 FROM moved m WHERE m.id = s.id RETURNING *, s.n - m.n, abs(m.n), s.tags[1]
DELETE FROM moved USING stock WHERE stock.id = moved.id RETURNING tags, stock.tags[1], moved.*, stock.n
MERGE INTO stock s USING moved a JOIN moved b USING (id) ON s.id = a.id + 1 WHEN MATCHED THEN UPDATE SET n = b.n WHEN NOT MATCHED THEN DO NOTHING
SELECT * FROM stock FULL JOIN moved USING (id)
SELECT 1>-1, 1<>-1, 1>=+1, 1-+1, '[1,2]'::jsonb->-1, '[1,2]'::jsonb->>-1
SELECT id FROM (SELECT 1 AS id, 2 AS id) s
SELECT *, to_jsonb(s) FROM (SELECT 1 AS id, 2 AS id) s
SELECT * FROM unnest(ARRAY[1], ARRAY[2])
SELECT sign(-1.0) * 1234567890123456.78 + 1234567890123456, DATE '2024-03-01' - DATE '2024-02-01'
SELECT coalesce(NULL::numeric(10, 2), '1.234'), array_cat(ARRAY[1], '{2,3}')
SELECT coalesce('1'::jsonb, 'oops'), coalesce(NULL::jsonb, 'oops')
VALUES (1e300::float8, DATE '2024-01-02'), (1.5, TIMESTAMPTZ '2024-01-02 03:04+00')
SELECT TIME '09:00' + (TIMESTAMP '2024-01-02 01:30' - TIMESTAMP '2024-01-02')
