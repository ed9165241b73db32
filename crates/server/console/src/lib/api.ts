// The clients of the node that served this page, over gRPC-Web.

import { Code, ConnectError, createClient, type Interceptor } from "@connectrpc/connect";
import { createGrpcWebTransport } from "@connectrpc/connect-web";

import { Admin, type SqlResult } from "../generated/alluvium/v1/admin_pb";
import { Lake } from "../generated/alluvium/v1/lake_pb";
import { ErrorInfoSchema } from "../generated/error_info_pb";
import { MAIN, route } from "./route.svelte";

const CREDENTIALS_KEY = "alluvium.authorization";
const BRANCH_HEADER = "alluvium-branch";
const BASE_URL = new URL("..", location.href).href;

/** The client name in the log entries of a node without authentication. */
export const caller = { actor: "console" };

/** The headers of a call that must work even if the selected branch has been deleted. */
export const ON_MAIN = { [BRANCH_HEADER]: MAIN };

/** The Authorization header lasts as long as the tab. It is never a cookie, so no other page can send it. */
export function storedCredentials(): string | null {
  return sessionStorage.getItem(CREDENTIALS_KEY);
}

export function storeCredentials(credentials: string | null): void {
  if (credentials === null) sessionStorage.clear();
  else sessionStorage.setItem(CREDENTIALS_KEY, credentials);
}

/** Adds the credentials and the selected branch. */
function addContext(headers: Headers): Headers {
  const credentials = storedCredentials();
  if (credentials !== null) headers.set("authorization", credentials);
  const branch = headers.get(BRANCH_HEADER) ?? route.branch;
  if (branch === MAIN) headers.delete(BRANCH_HEADER);
  // A link can hold any text. Encoding changes no valid name.
  else headers.set(BRANCH_HEADER, encodeURIComponent(branch));
  return headers;
}

const withContext: Interceptor = (next) => (request) => {
  addContext(request.header);
  return next(request);
};

const transport = createGrpcWebTransport({ baseUrl: BASE_URL, interceptors: [withContext] });
export const admin = createClient(Admin, transport);
export const lake = createClient(Lake, transport);

/** An error as it is shown. */
export class Failure extends Error {
  constructor(
    message: string,
    readonly hint?: string,
    readonly code: Code = Code.Unknown,
  ) {
    super(message);
  }

  static of(thrown: unknown): Failure {
    if (thrown instanceof Failure) return thrown;
    const error = ConnectError.from(thrown);
    // How `fetch` reports a connection that failed.
    if (error.cause instanceof TypeError) {
      const hint = "a change that was being sent may or may not have taken effect";
      return new Failure("the node does not respond", hint, Code.Unavailable);
    }
    const hint = error.findDetails(ErrorInfoSchema)[0]?.metadata["hint"];
    return new Failure(error.rawMessage, hint, error.code);
  }
}

/** The state that a query reads. `local` needs no quorum. */
export interface ReadPoint {
  asOf?: bigint;
  local?: boolean;
  onMain?: boolean;
}

/** Runs one statement. */
export async function runSql(sql: string, at: ReadPoint = {}, signal?: AbortSignal): Promise<SqlResult> {
  const results: SqlResult[] = [];
  const { asOf, local, onMain } = at;
  const options = { signal, headers: onMain ? ON_MAIN : undefined };
  for await (const result of admin.runSql({ caller, sql, asOf, local }, options)) results.push(result);
  const [first] = results;
  if (first === undefined) throw new Failure("the node sent no result");
  return first;
}

/** Returns the values of each row. NULL is undefined. */
export function textRows({ rows }: SqlResult): (string | undefined)[][] {
  return rows.map((row) => row.values.map((value) => value.text));
}

/** Sends a request to the HTTP API: a POST if it has a JSON body. Throws its error. */
async function http(path: string, accept: string, { body, signal }: { body?: string; signal?: AbortSignal }): Promise<Response> {
  const headers = addContext(new Headers({ accept }));
  if (body !== undefined) headers.set("content-type", "application/json");
  const response = await fetch(new URL(path, BASE_URL), {
    method: body === undefined ? "GET" : "POST",
    // Otherwise the browser asks for a password when the token has been revoked.
    credentials: "omit",
    // Otherwise a second tab's request for the same feed waits for the first to end.
    cache: "no-store",
    headers,
    body,
    signal,
  });
  if (response.ok) return response;
  const problem: { detail?: string; hint?: string } = await response.json();
  throw new Failure(problem.detail ?? response.statusText, problem.hint);
}

/**
 * Follows a table or view after a cursor, or from now. Yields changes as JSON texts, with the cursor
 * after them. It is `FollowChanges` as server-sent events, because the gRPC messages hold Arrow
 * (ADR 0050). `EventSource` cannot send the credentials.
 */
export async function* followChanges(
  name: string,
  cursor: string | undefined,
  signal: AbortSignal,
): AsyncGenerator<{ cursor?: string; changes: string[] }> {
  const query = cursor === undefined ? "" : `?cursor=${encodeURIComponent(cursor)}`;
  const path = `catalog/datasets/by-name/${encodeURIComponent(name)}/changes${query}`;
  const reader = (await http(path, "text/event-stream", { signal })).body?.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  for (let chunk = await reader?.read(); chunk?.value !== undefined; chunk = await reader?.read()) {
    const events = (partial + chunk.value).split("\n\n");
    partial = events.pop() ?? "";
    const changes: string[] = [];
    let failure: Failure | undefined;
    for (const lines of events.map((event) => event.split("\n"))) {
      const field = (prefix: string): string | undefined => lines.find((it) => it.startsWith(prefix))?.slice(prefix.length);
      const data = field("data: ");
      cursor = field("id: ") ?? cursor;
      if (field("event: ") === "error") failure = new Failure(JSON.parse(data ?? "{}").detail);
      else if (data !== undefined) changes.push(data);
    }
    yield { cursor, changes };
    if (failure) throw failure;
  }
}

/** Runs a query again through the HTTP API, which has no row limit, and saves its result. */
export async function download(sql: string, index: bigint, format: "csv" | "parquet"): Promise<void> {
  const accept = format === "csv" ? "text/csv" : "application/vnd.apache.parquet";
  const response = await http("query/sql", accept, { body: JSON.stringify({ sql, as_of: Number(index), local: true }) });
  const link = document.createElement("a");
  link.href = URL.createObjectURL(await response.blob());
  link.download = `result-${index}.${format}`;
  link.click();
  URL.revokeObjectURL(link.href);
}

/** Quotes a name for SQL. */
export function identifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Quotes a string for SQL. */
export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}
