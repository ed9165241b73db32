-- Statements over the table of types.sql.
SELECT price, code, flag, note, price + 1, price::numeric(9,1), price::numeric, note::varchar(3) FROM kinds
SELECT * FROM (SELECT price, code FROM kinds ORDER BY 1 LIMIT 1) s
SELECT max(price), max(code), coalesce(code, 'x') FROM kinds GROUP BY code
UPDATE kinds SET price = $1, day = day + 1 WHERE u = $2 RETURNING price, code
INSERT INTO kinds (id, day, u, ids) VALUES ($1, $2, $3, $4)
SELECT id FROM kinds WHERE day + interval '12 hours' < $1 AND date_trunc('month', day) = $2 AND day - day > $3
SELECT sum(big) * $1, sum(id) * $2, avg(id) > $3, count(*) > $4 FROM kinds
SELECT at + $1, at - $2, (at - at) * $3, interval '1 day' / $4 FROM kinds
SELECT left(note, $1), lpad(note, $2), repeat(note, $3), split_part(note, ',', $4), substr(note, $5, $6) FROM kinds
SELECT round(price, $1), to_timestamp($2), sqrt($3) FROM kinds
SELECT array_append(ids, $1), array_prepend($2, ids), array_position(ids, $3), ARRAY[id, $4] FROM kinds
SELECT id FROM kinds WHERE $1 = ANY(ids) AND id = ANY($2) AND u <> ALL($3) AND ids @> $4 AND u BETWEEN $5 AND $6
SELECT id FROM kinds WHERE (day, id) > ($1, $2) AND $3 IS TRUE AND id IN (SELECT id + $4 FROM kinds) LIMIT $5
SELECT CASE WHEN $1 THEN id WHEN $2 THEN big ELSE $3 END, coalesce($4, day, at), coalesce($5, u) FROM kinds
SELECT lag(day, $1, $2) OVER (ORDER BY id), ntile($3) OVER (ORDER BY id), sum(id) OVER (ORDER BY id ROWS $4 PRECEDING) FROM kinds
SELECT day FROM kinds UNION SELECT $1
SELECT * FROM (VALUES (1), ($1)) v
SELECT doc #> $1, doc ->> $2, note || $3, id || $4 FROM kinds
SELECT id FROM kinds WHERE note LIKE ANY($1)
SELECT code FROM kinds WHERE id = $1
ALTER TABLE kinds ALTER code TYPE varchar(30)
SELECT code FROM kinds WHERE id = $1
SELECT id FROM kinds WHERE doc = $1 OR doc @> $2
UPDATE kinds SET doc = $1 WHERE id = $2 RETURNING ARRAY[u]
