SELECT g AS id, (hash(g) % (:rows // 20))::int AS visitor, TIMESTAMPTZ '2026-01-01 00:00+00' + to_seconds(g * 7) AS ts,
  ['view', 'click', 'cart', 'buy'][1 + (hash(g, 1) % 4)::int] AS kind, (hash(g, 2) % 100000 / 100)::decimal(10, 2) AS price,
  'https://site' || hash(g, 3) % 50 || '.example/Shop/' || hash(g, 4) % 9000 || '?ref=' || hash(g, 5) % 20 AS url,
  json_object('plan', 'p' || hash(g, 6) % 5, 'ms', hash(g, 7) % 3000, 'device', json_object('os', 'os' || hash(g, 8) % 4), 'trace', md5(g::text))::text AS data
  FROM range(:rows) r(g);

-- group by text
SELECT count(*), max(v) FROM (SELECT kind AS k, count(*) AS v FROM e GROUP BY 1) q;

-- json field
SELECT count(*), max(v) FROM (SELECT data ->> 'plan' AS k, count(*) AS v FROM e GROUP BY 1) q;

-- json, three fields
SELECT count(*), max(v) FROM (SELECT data -> 'device' ->> 'os' AS k, sum((data ->> 'ms')::int) FILTER (WHERE (data ->> 'plan') = 'p1') AS v FROM e GROUP BY 1) q;

-- json containment
SELECT count(*) FROM e WHERE data @> '{"plan": "p2"}';
SELECT count(*) FROM e WHERE json_contains(data, '{"plan": "p2"}');

-- date_trunc
SELECT count(*), max(v) FROM (SELECT date_trunc('day', ts) AS k, count(*) AS v FROM e GROUP BY 1) q;

-- extract
SELECT count(*), max(v) FROM (SELECT extract(hour FROM ts) AS k, count(*) AS v FROM e GROUP BY 1) q;

-- to_char
SELECT count(*), max(v) FROM (SELECT to_char(ts, 'YYYY-MM') AS k, count(*) AS v FROM e GROUP BY 1) q;
SELECT count(*), max(v) FROM (SELECT strftime(ts::timestamp, '%Y-%m') AS k, count(*) AS v FROM e GROUP BY 1) q;

-- split_part, lower
SELECT count(*), max(v) FROM (SELECT lower(split_part(url, '/', 3)) AS k, count(*) AS v FROM e GROUP BY 1) q;

-- substring, length
SELECT count(*), max(v) FROM (SELECT substring(url, 9, 6) AS k, sum(length(url)) AS v FROM e GROUP BY 1) q;

-- regexp_replace
SELECT count(*), max(v) FROM (SELECT regexp_replace(url, '^https://([^/]+)/.*$', '\1') AS k, count(*) AS v FROM e GROUP BY 1) q;

-- ilike
SELECT count(*) FROM e WHERE url ILIKE '%shop/77%';

-- decimal arithmetic
SELECT count(*), max(v) FROM (SELECT kind AS k, sum(round(price * 1.19 / 3, 2)) AS v FROM e GROUP BY 1) q;

-- avg in many groups
SELECT count(*), max(v) FROM (SELECT visitor AS k, avg(id) AS v FROM e GROUP BY 1) q;

-- distinct visitors
SELECT count(*), max(v) FROM (SELECT kind AS k, count(DISTINCT visitor) AS v FROM e GROUP BY 1) q;

-- percentile
SELECT count(*), max(v) FROM (SELECT kind AS k, percentile_cont(0.95) WITHIN GROUP (ORDER BY price::float8) AS v FROM e GROUP BY 1) q;

-- path of each visitor
SELECT count(*), max(v) FROM (SELECT visitor AS k, length(string_agg(kind, '>' ORDER BY ts)) AS v FROM e GROUP BY 1) q;

-- latest by window
SELECT sum(price) FROM (SELECT price, row_number() OVER (PARTITION BY visitor ORDER BY ts DESC) AS n FROM e) q WHERE n = 1;

-- latest by DISTINCT ON
SELECT sum(price) FROM (SELECT DISTINCT ON (visitor) price FROM e ORDER BY visitor, ts DESC) q;

-- sessions
SELECT count(*) FROM (SELECT ts - lag(ts) OVER (PARTITION BY visitor ORDER BY ts) AS gap FROM e) q WHERE gap > INTERVAL '30 minutes';

-- running total
SELECT max(t) FROM (SELECT sum(price) OVER (PARTITION BY visitor ORDER BY ts) AS t FROM e) q;

-- moving average
SELECT max(t) FROM (SELECT avg(price) OVER (ORDER BY id ROWS 99 PRECEDING) AS t FROM e) q;

-- funnel
SELECT count(DISTINCT a.visitor) FROM e a JOIN e b ON a.visitor = b.visitor AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1 day' WHERE a.kind = 'cart' AND b.kind = 'buy';

-- join on ranges
SELECT count(*) FROM e JOIN (SELECT id AS lo, id + 50 AS hi FROM e WHERE id % (:rows / 1000) = 0) r ON e.id BETWEEN lo AND hi;

-- newest rows
SELECT id, length(url), (data ->> 'ms')::int FROM e ORDER BY ts DESC LIMIT 20;

-- one visitor
SELECT id, length(url), (data ->> 'ms')::int FROM e WHERE visitor = 77 ORDER BY id;
