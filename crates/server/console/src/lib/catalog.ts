// What only the SQL catalog has: SQL types, comments, generation expressions and the queries of views.

import { literal, runSql, textRows } from "./api";

export interface Description {
  comment?: string;
  isMaterialized: boolean;
  /** The query of a view, if the user may see it. */
  definition?: string;
  columns: { name?: string; type?: string; comment?: string; generated?: string }[];
}

/** Describes a table or view as it is now. */
export async function describe(name: string, signal: AbortSignal): Promise<Description> {
  const from = "pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace";
  // A name in the default schema can contain a dot too.
  const where = `c.relkind <> 'i'
    AND CASE WHEN n.nspname = 'public' THEN c.relname ELSE n.nspname || '.' || c.relname END = ${literal(name)}`;
  const queries = [
    `SELECT obj_description(c.oid, 'pg_class'), pg_get_viewdef(c.oid), c.relkind FROM ${from} WHERE ${where}`,
    `SELECT a.attname, format_type(a.atttypid, a.atttypmod), col_description(c.oid, a.attnum), pg_get_expr(d.adbin, d.adrelid)
      FROM ${from} JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid
      LEFT JOIN pg_catalog.pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum AND a.attgenerated <> ''
      WHERE a.attnum > 0 AND ${where}`,
  ];
  const [relations = [], columns = []] = await Promise.all(queries.map((sql) => runSql(sql, { local: true }, signal).then(textRows)));
  const [comment, definition, kind] = relations[0] ?? [];
  return {
    comment,
    definition,
    isMaterialized: kind === "m",
    columns: columns.map(([name, type, comment, generated]) => ({ name, type, comment, generated })),
  };
}

/** Returns the queries of views by name. A truncated one is left out, because saving it would change the view. */
export async function viewQueries(names: string[], signal: AbortSignal): Promise<Map<string, string | undefined>> {
  const sql = `SELECT name, query FROM system.views WHERE name IN (${names.map(literal).join(", ")})`;
  const { rows } = await runSql(sql, { local: true }, signal);
  return new Map(rows.map(({ values: [name, query] }) => [name?.text ?? "", query?.truncated ? undefined : query?.text]));
}
