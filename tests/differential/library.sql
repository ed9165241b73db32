-- Regular expressions, as constants and from a column.
CREATE TABLE patterns (t TEXT, p TEXT)
INSERT INTO patterns VALUES ('a cat', '\ycat\y'), ('concat', '\mcat\M'), ('pass1', '^(?=.*[0-9])(?!.*\s)'), ('book', '(.)\1'), ('Hi {name}', '{name}'), ('José Müller!', '[^[:alnum:] ]'), ('<b>x</b>', '\<[^>]*\>'), ('Mrs Doe', '(Mr|Mrs)(.*)'), ('abc01234xyz', '(.*?)(\d+)(.*)'), ('a\b', '[\\]|\B'), ('a&&~[', '[&&~[]+'), ('1234567', '(?<=\d)(?=(\d{3})+$)'), (E'a\nb', 'a.b|^b'), ('ABab', '(?i)(ab)\1'), ('a.b', '***=.'), ('ab', '(?x) a b # two'), ('a b', 'a\b'), ('٣4', '\d'), (NULL, 'a'), ('a', NULL)
SELECT t, p, t ~ p, t !~* p, regexp_like(t, p), regexp_match(t, p), regexp_replace(t, p, '<\&\1>', 'g'), regexp_count(t, p), regexp_instr(t, p), regexp_substr(t, p, 1, 1, 'i'), regexp_split_to_array(t, p), substring(t FROM p) FROM patterns
SELECT t, m FROM patterns, regexp_matches(t, p, 'gn') m
SELECT t, t ~ '\ycat\y', t ~* '^JOS[[:alpha:]] ', t !~ '(.)\1', t ~ '{n', t ~ 'a\\b', t ~ ('\m' || 'cat'), t ~ ANY (ARRAY['\mcat', '^\<']), t ~ '.*' FROM patterns
SELECT t, t SIMILAR TO '%\mcat', t NOT SIMILAR TO '[[:alpha:]]+ %', t SIMILAR TO 'Hi {name}', substring(t SIMILAR '%#"(M|Mr|Mrs)#"%' ESCAPE '#') FROM patterns
SELECT 'a' ~ '(?=a)\1'
DROP TABLE patterns
-- JSON paths.
SELECT jsonb_path_query('{"lines": [{"n": 1}, {"m": 2}, {"n": 5.10}]}', '$.lines.n ? (@ > $min)', '{"min": 0}')
SELECT * FROM jsonb_path_query('{"a": [1, {"a": 2}], "b": {"a": [3]}}', 'strict $.**.a') WITH ORDINALITY
SELECT p, jsonb_path_query_array(d, p::jsonpath), jsonb_path_query_first(d, p::jsonpath), jsonb_path_exists(d, p::jsonpath), d @? p::jsonpath, d @@ p::jsonpath, p::jsonpath::text FROM (VALUES ('{"a": [1, 2.50, "x", null], "o": {"k": true}}'::jsonb)) j (d), unnest(ARRAY['$.a[last - 1 to last]', '$.a[*] ? (@ like_regex "^X" flag "i" || @ == null)', '$.a[1] / 3', '$.a == "x"', '$.o.keyvalue().key', '$.a.size() + 1', '$.none', '$.* ? (exists (@.k)).k', '(-$.a[0 to 1]).abs().type()', '($.a[2] > 1) is unknown']) p
SELECT '{"a": 1}'::jsonb @@ '$.a > 0', '{"a": 1}'::jsonb @? 'strict $.b', jsonb_path_match('[1]', '$[0] == 1'), jsonb_path_query_array('[{"a": 1}, 2]', 'strict $[*].a', silent => true)
SELECT jsonb_path_query('{}', 'strict $.a')
SELECT jsonb_path_match('1', '$')
SELECT '$.a +'::jsonpath
CREATE TABLE people (id INT, "Name" TEXT, born DATE, pay NUMERIC(6, 2), tags TEXT[], doc JSONB, key UUID, shift INTERVAL)
SELECT * FROM jsonb_populate_recordset(NULL::people, '[{"id": 5, "Name": "x", "born": "2020-01-02", "pay": 1.005, "tags": ["a,b", null], "doc": {"b": 1}, "shift": "8:30", "other": 1}, {"name": "y", "doc": "s", "tags": "{c}", "key": "7C1D52AE-03B4-4F6A-9E21-5D8C0B7FA319"}]')
INSERT INTO people SELECT p.* FROM (VALUES ('{"id": 1, "tags": []}'::json)) v (d), json_populate_record(NULL::people, d) p RETURNING *
SELECT * FROM jsonb_populate_record(NULL::people, '{"id": "x"}')
SELECT * FROM jsonb_to_record('{"a": [1, 2], "b": [{"c": 1}, "d"]}') r (a INT[], b JSONB[])
DROP TABLE people
-- Times.
SELECT t::time FROM unnest(ARRAY['0930', '174500', '093000.5', 'T0930', '0930 PM', '0930-05', 'allballs', '10:00+02', '10:00 PST', ' 9:5 ', '2025-01-01 10:00', '2025-01-01 4:05 pm']) t
SELECT '930'::time
SELECT '2025-01-01'::time
SELECT TIMESTAMP '20250101T0930', TIMESTAMPTZ '2025-07-01 12:00 CET', TIMESTAMPTZ '2025-07-01T12:00:00EET', TIMESTAMPTZ '2025-07-01 12:00:00 WET'
SELECT INTERVAL '-1 hour'::time, INTERVAL '1 month 26 hours'::time, (TIMESTAMP '2025-01-02 10:30' - TIMESTAMP '2025-01-01 08:00')::time, TIME '01:30'::interval, sum(TIME '13:00') FROM generate_series(1, 2)
SELECT current_timestamp(0) = now()::timestamptz(0), localtimestamp(2) = now()::timestamp(2), localtime = now()::time, localtime(3) IS NULL
SELECT * FROM pg_timezone_names WHERE name IN ('Asia/Tokyo', 'Asia/Dubai', 'UTC')
SELECT sum(d), avg(d), sum(DISTINCT d), max(d) + max(d) FROM (SELECT TIMESTAMP '2025-01-01' + n * INTERVAL '11 hours' - TIMESTAMP '2025-01-01' FROM generate_series(1, 4) n) v (d)
SELECT sum(TIMESTAMP '2025-01-01' + n * INTERVAL '7 hours' - TIMESTAMP '2025-01-01') OVER (ORDER BY n ROWS 1 PRECEDING) FROM generate_series(1, 4) n
-- Aggregates, windows and arrays.
SELECT hashtext(t), hashtextextended(t, -7) FROM (SELECT left('abcdefghijklmnopqrstuvwéz', n) FROM generate_series(0, 25) n) v (t)
SELECT string_agg(word, gap ORDER BY n) FROM (VALUES (1, 'a', '?'), (2, NULL, '!'), (3, 'b', NULL), (4, 'c', ' and ')) v (n, word, gap)
SELECT regr_r2(5, n), regr_r2(n, 5), regr_r2(n, n) FROM generate_series(1, 4) n
SELECT n % 2, avg(x)::numeric(30, 2)::text, round(avg(DISTINCT x))::text FROM (SELECT n, (85070591730234615865843652 + n / 3 * 2)::numeric(26, 0) FROM generate_series(1, 4) n) v (n, x) GROUP BY ROLLUP (1)
SELECT lag(n, NULL) OVER w, lead(n, NULL::int, 7) OVER w, lag(n, NULL, n) OVER w, lag(n, (SELECT 1)) OVER w FROM generate_series(1, 2) n WINDOW w AS (ORDER BY n)
SELECT n, lag(n, -2) OVER (ORDER BY n ROWS 1 PRECEDING) FROM (VALUES (3), (1), (4), (2)) v (n) ORDER BY n LIMIT 1
SELECT n, sum(m) OVER (ORDER BY n ROWS BETWEEN CURRENT ROW AND 1 FOLLOWING) FROM (SELECT n, sum(n) OVER (ORDER BY n ROWS BETWEEN CURRENT ROW AND 1 FOLLOWING) AS m FROM (VALUES (3), (1), (4), (2)) v (n)) s ORDER BY n LIMIT 1
SELECT n, count(*) OVER (PARTITION BY day + n) FROM (VALUES (1, DATE '2025-01-02'), (2, '2025-01-01'), (3, '2025-01-01')) v (n, day)
SELECT count(*) FROM (SELECT max(n) FROM (VALUES (1, 'a')) v (n, label) WHERE 1 = 0 GROUP BY CUBE (label)) q
SELECT a, b, a < b, a >= b, greatest(a, b), least(a, b), rank() OVER (ORDER BY a NULLS FIRST) FROM (VALUES (ARRAY[10, NULL], ARRAY[10, 5]), (ARRAY[10, 5], ARRAY[10]), (NULL, ARRAY[1]), ('{}', '{NULL}')) v (a, b)
SELECT a FROM (VALUES (ARRAY[10, NULL]), (ARRAY[10, 5]), (NULL)) v (a) ORDER BY a DESC NULLS LAST LIMIT 1
-- Series across a skipped local time.
SET TIME ZONE 'America/Santiago'
SELECT * FROM generate_series(DATE '2024-09-06', TIMESTAMPTZ '2024-09-10 12:00', '1 day')
SET TIME ZONE 'Europe/Berlin'
SELECT generate_series(TIMESTAMPTZ '2025-04-30 02:30', TIMESTAMPTZ '2025-01-01', '-1 month'), generate_series(TIMESTAMPTZ '2024-10-26 02:30', TIMESTAMPTZ '2024-10-29', '1 day')
-- Documents as tsvectors, trim_scale, unistr and LIKE of bytea.
SELECT to_tsvector('english', d::jsonb)::text, to_tsvector('simple', d::json)::text FROM (VALUES ('{"zz": "the cats\nsat", "a": ["in", "a hat", 1]}'), ('null'), ('"x"')) v (d)
SELECT jsonb_to_tsvector('english', '{"key": "it is", "n": -1.5, "on": true, "z": null}', f::jsonb)::text FROM (VALUES ('"all"'), ('["Key", "boolean"]'), ('"numeric"'), ('[]')) v (f)
SELECT json_to_tsvector('{}', '"other"')
SELECT trim_scale(1.500)::text, trim_scale(g * 0.250)::text, trim_scale(100), trim_scale('2.0') FROM generate_series(1, 2) g
SELECT unistr('d\0061t\+000061 \u00e4\U0001F600\D83D\DE00 \\')
SELECT unistr('\D83D')
SELECT unistr('\12')
SELECT '\x00ff61'::bytea LIKE '__a', 'abc'::bytea NOT LIKE 'a%'::bytea, nullif(1.1::real, 1.1)
SELECT FROM generate_series(1, 3) EXCEPT ALL SELECT FROM generate_series(1, 2)
-- Long texts, with a lazy repetition and with many matches that a longer alternative could extend.
SELECT regexp_match(repeat('ab,', 4000), '^(.*?,)*$'), length(regexp_replace(repeat('a', 2000), '(a+)+b|a', 'x', 'g'))
SELECT array_append(a, 5)::text, array_prepend(0.5, a)::text, array_position(a, 1), array_replace(a, 1, 2.25)::text FROM (SELECT '{1,2}'::numeric[] AS a) s
