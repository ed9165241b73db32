// node-postgres, its pool and its stream of rows, as they are, against the server whose port is the first argument.

import { deepStrictEqual as expect } from "node:assert";
import { createRequire } from "node:module";

// Its dates are local time: what takes them for UTC shows nowhere else.
process.env.TZ = "Europe/Berlin";

// The packages are in the Python environment, whose interpreter is the second argument.
const load = createRequire(process.argv[3]);
const { Client, Pool } = load("pg");
const QueryStream = load("pg-query-stream");

const place = { host: "127.0.0.1", port: Number(process.argv[2]), user: "ada", database: "alluvium" };

/** The SQLSTATE with which an answer is refused. */
const stateOf = (answer) => answer.then(() => "nothing was refused", (error) => error.code);

async function valuesKeepTheirTypes(client) {
  await client.query(
    "CREATE TABLE kinds (id bigint PRIMARY KEY, small int, price numeric(12,2), ratio double precision," +
      " fine boolean, name text, at timestamp, since timestamptz, day date, raw bytea)",
  );
  const moment = new Date("2024-07-02T03:04:05.678Z");
  const day = new Date(2024, 1, 29);
  const raw = Buffer.from([0, 255, 92, 39]);
  const most = "9223372036854775807";
  const rows = [
    [most, -7, "-12345678.90", 0.1, true, "O'Neil \\ é", moment, moment, day, raw],
    ["2", ...Array(9).fill(null)],
  ];
  const insert = "INSERT INTO kinds VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)";
  for (const values of rows) {
    expect((await client.query(insert, values)).rowCount, 1);
  }
  const question = "SELECT * FROM kinds ORDER BY id DESC";
  const types = [20, 23, 1700, 701, 16, 25, 1114, 1184, 1082, 17];
  for (const values of [undefined, []]) {
    const found = await client.query({ text: question, values, rowMode: "array" });
    expect(found.rows, rows);
    expect(found.fields.map((field) => field.dataTypeID), types);
  }
  const clocks = "at = '2024-07-02 05:04:05.678' AS at, since = '2024-07-02 03:04:05.678+00' AS since";
  const told = await client.query(`SELECT ${clocks} FROM kinds WHERE fine`);
  expect(told.rows.map((row) => [row.at, row.since]), [[true, true]]);
  for (const [column, value] of [["id", most], ["price", "-12345678.9"], ["at", moment], ["day", day], ["raw", raw]]) {
    const found = await client.query(`SELECT small FROM kinds WHERE ${column} = $1`, [value]);
    expect([column, found.rows.map((row) => row.small)], [column, [-7]]);
  }
  const some = await client.query("SELECT id FROM kinds WHERE id = ANY($1)", [["2", "3"]]);
  expect(some.rows.map((row) => row.id), ["2"]);
  const several = await client.query("SELECT 1 AS one; SELECT 'x' AS two");
  expect(several.map((result) => ({ ...result.rows[0] })), [{ one: "1" }, { two: "x" }]);
}

async function aStatementIsPreparedOnceAndAskedByItsName(client) {
  const text = "SELECT name FROM kinds WHERE id = $1";
  const ask = async (id) => (await client.query({ name: "by-id", text, values: [id] })).rows;
  expect((await ask("9223372036854775807"))[0].name, "O'Neil \\ é");
  expect((await ask("2"))[0].name, null);
  expect(await ask("3"), []);
}

async function transactionsAreAllOrNothing(client) {
  const count = async () => (await client.query("SELECT count(*) AS n FROM people")).rows[0].n;
  await client.query("CREATE TABLE people (id bigint PRIMARY KEY, name text)");
  for (const [end, left] of [["ROLLBACK", "0"], ["COMMIT", "2"]]) {
    await client.query("BEGIN");
    const insert = "INSERT INTO people VALUES ($1, $2), ($3, $4) RETURNING id";
    const made = await client.query(insert, [1, "a", 2, "b"]);
    expect([made.command, made.rowCount, made.rows.map((row) => row.id)], ["INSERT", 2, ["1", "2"]]);
    expect(await count(), "2");
    await client.query(end);
    expect([end, await count()], [end, left]);
  }
}

async function errorsHaveTheirState(client) {
  expect(await stateOf(client.query("selec 1")), "42601");
  expect(await stateOf(client.query("SELECT * FROM nowhere WHERE id = $1", [1])), "42P01");
  expect(await stateOf(client.query("SELECT id FROM people WHERE id = $1", ["no number"])), "22P02");
  await client.query("BEGIN");
  expect(await stateOf(client.query("SELECT nothing FROM people")), "42703");
  expect(await stateOf(client.query("SELECT 1")), "25P02");
  await client.query("ROLLBACK");
  expect((await client.query("SELECT 1 AS one")).rows[0].one, "1");
  const hasty = new Client({ ...place, statement_timeout: 200 });
  await hasty.connect();
  const series = "generate_series(1, 1000000)";
  const endless = `SELECT count(*) FROM ${series} a, ${series} b WHERE a.value * b.value % 7 = 3`;
  expect(await stateOf(hasty.query(endless)), "57014");
  await hasty.end();
}

async function questionsAreSentBeforeTheFormerAreAnswered() {
  const client = new Client({ ...place, pipeline: true });
  await client.connect();
  const insert = (id) => client.query("INSERT INTO people VALUES ($1, $2)", [id, "late"]);
  const [first, refused, third, found] = await Promise.all([
    insert(10),
    stateOf(insert("no number")),
    insert(11),
    client.query("SELECT id FROM people WHERE id > 9"),
  ]);
  expect([first.rowCount, refused, third.rowCount], [1, "22P02", 1]);
  expect(found.rows.map((row) => row.id).sort(), ["10", "11"]);
  await client.end();
}

async function aPoolSharesItsConnections() {
  const pool = new Pool({ ...place, max: 3 });
  const numbers = Array.from({ length: 20 }, (_, number) => number);
  const answers = await Promise.all(numbers.map((number) => pool.query("SELECT $1::int AS n", [number])));
  expect(answers.map((answer) => answer.rows[0].n), numbers);
  expect([pool.totalCount, pool.idleCount, pool.waitingCount], [3, 3, 0]);
  await pool.end();
}

async function rowsComeAsAStream(client) {
  const text = "SELECT value FROM generate_series(1, 1000000) WHERE value <= $1 ORDER BY value";
  const all = client.query(new QueryStream(text, [1000], { batchSize: 64 }));
  let sum = 0;
  for await (const row of all) {
    sum += Number(row.value);
  }
  expect(sum, 500_500);
  // Whoever has enough closes the portal; the connection is good for the next question.
  const some = client.query(new QueryStream(text, [1_000_000], { batchSize: 10 }));
  for await (const row of some) {
    if (row.value === "15") break;
  }
  expect((await client.query("SELECT 1 AS one")).rows[0].one, "1");
}

const client = new Client(place);
await client.connect();
await valuesKeepTheirTypes(client);
await aStatementIsPreparedOnceAndAskedByItsName(client);
await transactionsAreAllOrNothing(client);
await errorsHaveTheirState(client);
await rowsComeAsAStream(client);
await client.end();
await questionsAreSentBeforeTheFormerAreAnswered();
await aPoolSharesItsConnections();
console.log("all is well");
