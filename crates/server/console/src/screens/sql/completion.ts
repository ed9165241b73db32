// Completion of table and column names. Names are requested as they are typed, so the number of
// tables does not matter.

import type { Completion, CompletionContext, CompletionResult } from "@codemirror/autocomplete";

import { admin, identifier, runSql } from "../../lib/api";

const TABLES_MAX = 20;
const NAMED_TABLES_MAX = 5;
/** A table name after one of these keywords, with or without quotes. */
const NAMED_TABLE = /\b(?:from|join|into|update)\s+(?:public\.)?(?:"([^"]+)"|([\w.]+))/gi;

function option(label: string, type: string, detail?: string): Completion {
  return { label, type, detail, boost: 1, apply: /^[a-z_][a-z0-9_]*$/.test(label) ? label : identifier(label) };
}

async function tables(filter: string): Promise<Completion[]> {
  const page = await admin.listTables({ filter, limit: TABLES_MAX });
  return page.tables.map(({ name, kind }) => option(name, "class", kind.case));
}

async function columns(name: string): Promise<Completion[]> {
  // This fails for an incomplete name, which so stays out of the statement statistics.
  await admin.describeTable({ name });
  const result = await runSql(`SELECT * FROM public.${identifier(name)} LIMIT 0`, { local: true });
  return result.columns.map((it) => option(it.name, "property", it.sqlType));
}

export async function complete(context: CompletionContext): Promise<CompletionResult | null> {
  const word = context.matchBefore(/\w*/);
  if (word === null || (word.text === "" && !context.explicit)) return null;
  const matches = [...context.state.doc.toString().matchAll(NAMED_TABLE)];
  const named = new Set(matches.map(([, quoted, plain]) => quoted ?? plain?.toLowerCase() ?? ""));
  const requests = [tables(word.text), ...[...named].slice(0, NAMED_TABLES_MAX).map(columns)];
  // A name that is still being typed is no table.
  const found = await Promise.allSettled(requests);
  return { from: word.from, options: found.flatMap((it) => (it.status === "fulfilled" ? it.value : [])) };
}
