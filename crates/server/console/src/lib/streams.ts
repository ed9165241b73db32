// Queries of stream tables. Each reads a bounded range of the primary key's index.

import type { SqlResult } from "../generated/alluvium/v1/admin_pb";
import { admin, Failure, identifier, literal, runSql, textRows } from "./api";

export const PAGE = 50;
/** The keys that one query reads in all its ranges. Above 1,024 it would scan the table. */
const KEYS_MAX = 1_000;
const LOCAL = { local: true };

export interface StreamTable {
  name: string;
  /** The columns that name a stream. Without any, the table is a single stream. */
  columns: { name: string; isBinary: boolean }[];
  version: string;
}

/** The text of each column that names a stream. Binary values are hexadecimal. */
export type StreamKey = string[];

export interface Counts {
  name: string;
  streams: bigint;
  lastPosition: bigint;
  firstVersion: string;
}

/** Returns the counts of all stream tables, or of the one with this name. */
export async function streamCounts(signal: AbortSignal, name?: string): Promise<Counts[]> {
  const where = name === undefined ? "" : `WHERE dataset = ${literal(name)}`;
  const sql = `SELECT dataset, streams, last_position, first_version FROM system.stream_tables ${where} ORDER BY dataset`;
  return textRows(await runSql(sql, LOCAL, signal)).map(([name = "", streams = "0", last = "0", firstVersion = ""]) => ({
    name,
    streams: BigInt(streams),
    lastPosition: BigInt(last),
    firstVersion,
  }));
}

export async function describeStreams(name: string, signal: AbortSignal): Promise<StreamTable> {
  const kind = (await admin.describeTable({ name }, { signal })).summary?.kind;
  const version = kind?.case === "table" ? kind.value.keyColumns.at(-1) : undefined;
  if (kind?.case !== "table" || version === undefined) throw new Failure(`${name} is not a stream table`);
  const keys = kind.value.keyColumns.slice(0, -1);
  const { columns } = await runSql(`SELECT ${[...keys, version].map(identifier).join(", ")} FROM ${relation(name)} LIMIT 0`, LOCAL, signal);
  return { name, version, columns: keys.map((name, at) => ({ name, isBinary: columns[at]?.sqlType === "bytea" })) };
}

/** Parses the JSON form of a key, which links have. */
export function parseKey(text: string | undefined, { columns }: StreamTable): StreamKey | undefined {
  try {
    const key: unknown = JSON.parse(text ?? "");
    return Array.isArray(key) && key.length === columns.length && key.every((it) => typeof it === "string") ? key : undefined;
  } catch {
    return undefined;
  }
}

function relation(name: string): string {
  return `public.${identifier(name)}`;
}

/** Binary values begin with `\x` in SQL, and with `0x` in the text of a key. */
function literals({ columns }: StreamTable, key: StreamKey, binaryPrefix = "\\x"): string[] {
  return key.map((text, at) => literal(columns[at]?.isBinary ? binaryPrefix + text : text));
}

/** Returns the head of each stream; undefined for one that has never had an event. */
async function heads(table: StreamTable, keys: StreamKey[], signal: AbortSignal): Promise<(string | undefined)[]> {
  if (keys.length === 0) return [];
  const name = literal(identifier(table.name));
  const calls = keys.map((key, at) => `stream_head(${[name, ...literals(table, key, "0x")].join(", ")}) AS h${at}`);
  return textRows(await runSql(`SELECT ${calls.join(", ")}`, LOCAL, signal))[0] ?? [];
}

export interface StreamPage {
  streams: { key: StreamKey; head?: string }[];
  /** The key that the next page starts after, if there is one. */
  next?: StreamKey;
}

/**
 * Lists the streams that have events, in key order. This is a skip scan: each query starts after
 * the last stream of the one before, so a long stream is not read to its end.
 */
export async function listStreams(table: StreamTable, after: StreamKey | undefined, signal: AbortSignal): Promise<StreamPage> {
  const columns = table.columns.map((it) => identifier(it.name)).join(", ");
  // A row comparison is one range for each column, and the limit applies to each.
  const limit = Math.floor(KEYS_MAX / table.columns.length);
  const found: StreamKey[] = [];
  while (found.length <= PAGE) {
    const last = found.at(-1) ?? after;
    const where = last ? `WHERE (${columns}) > (${literals(table, last).join(", ")})` : "";
    const range = `SELECT ${columns} FROM ${relation(table.name)} ${where} ORDER BY ${columns} LIMIT ${limit}`;
    const sql = `SELECT DISTINCT ${columns} FROM (${range}) AS k ORDER BY ${columns} LIMIT ${PAGE + 1}`;
    const rows = textRows(await runSql(sql, LOCAL, signal));
    if (rows.length === 0) break;
    found.push(...rows.map((row) => row.map((text) => text ?? "")));
  }
  const keys = found.slice(0, PAGE);
  const versions = await heads(table, keys, signal);
  return { streams: keys.map((key, at) => ({ key, head: versions[at] })), next: found.length > PAGE ? keys.at(-1) : undefined };
}

export interface EventPage {
  head?: string;
  events: SqlResult;
  /** The version that the next page starts below, if there is one. */
  older?: string;
}

/** Reads the newest events of a stream, or those below a version, and then its head. */
export async function readStream(table: StreamTable, key: StreamKey, before: string | undefined, signal: AbortSignal): Promise<EventPage> {
  const [version, values] = [identifier(table.version), literals(table, key)];
  const conditions = table.columns.map(({ name }, at) => `${identifier(name)} = ${values[at]}`);
  if (before !== undefined) conditions.push(`${version} < ${literal(before)}`);
  const where = conditions.length === 0 ? "" : `WHERE ${conditions.join(" AND ")}`;
  const sql = `SELECT _position, * FROM ${relation(table.name)} ${where} ORDER BY ${version} DESC LIMIT ${PAGE + 1}`;
  const result = await runSql(sql, LOCAL, signal);
  const [head] = await heads(table, [key], signal);
  const rows = result.rows.slice(0, PAGE);
  const oldest = rows.at(-1)?.values[result.columns.findIndex((it) => it.name === table.version)]?.text;
  return { head, events: { ...result, rows }, older: result.truncated || result.rows.length > PAGE ? oldest : undefined };
}
