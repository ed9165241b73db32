CREATE TABLE events (stream TEXT, version BIGINT, kind TEXT, at TIMESTAMPTZ DEFAULT now(), data JSONB,
  PRIMARY KEY (stream, version));
INSERT INTO events (stream, version, kind, data)
  SELECT md5((g % (:rows/20))::text), g / (:rows/20) + 1, 'kind ' || g % 7,
    ('{"amount": ' || g % 1000 || '}')::jsonb
  FROM generate_series(0, :rows - 1) s(g);
CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance BIGINT, team INT, mail TEXT);
INSERT INTO accounts
  SELECT g, 0, g::bigint * 7919 % (:rows/20), md5(g::text)
  FROM generate_series(1, :rows) s(g);
CREATE INDEX ON accounts (team);
CREATE TABLE inbox (id BIGSERIAL PRIMARY KEY, message TEXT UNIQUE);
INSERT INTO inbox (message)
  SELECT md5(g::text)
  FROM generate_series(1, :rows) s(g);
CREATE TABLE audit (id BIGSERIAL PRIMARY KEY, at TIMESTAMPTZ DEFAULT now(), amount INT CHECK (amount >= 0));

-- a row by key
SELECT * FROM accounts WHERE id = :k;

-- a stream's 20 events
SELECT version, kind, data FROM events WHERE stream = md5(:s) ORDER BY version;

-- a stream's last version
SELECT max(version) FROM events WHERE stream = md5(:s);

-- the next 20 rows by key
SELECT * FROM accounts WHERE id > :k ORDER BY id LIMIT 20;

-- rows by an indexed column
SELECT * FROM accounts WHERE team = :s;

-- a join by key
SELECT a.balance, i.message FROM accounts a JOIN inbox i ON i.id = a.team + 1 WHERE a.id = :k;

-- append an event
INSERT INTO events (stream, version, kind, data) VALUES (md5(:s), :new, 'paid', '{"amount": 5}');

-- insert with a serial id
INSERT INTO audit (amount) VALUES (:s) RETURNING id;

-- insert with a unique value
INSERT INTO inbox (message) VALUES (md5(:new));

-- add to a total
INSERT INTO accounts (id, balance) VALUES (:k, 1) ON CONFLICT (id) DO UPDATE SET balance = accounts.balance +
  1;

-- a transaction of three statements
BEGIN;
INSERT INTO events (stream, version, kind, data) VALUES (md5(:s), :new, 'paid', '{"amount": 5}');
UPDATE accounts SET balance = balance + 5 WHERE id = :k;
SELECT balance FROM accounts WHERE id = :k;
COMMIT;
