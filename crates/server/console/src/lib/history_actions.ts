// Clones, branches, dropped tables, erasures and materialized views.

import type { Action, Values } from "./actions.svelte";
import { caller, identifier, lake, runSql } from "./api";
import { count } from "./format";
import { MAIN, href } from "./route.svelte";

/** An action that is one statement without fields. */
function statement(sql: string, done: string, dialog: Omit<Action, "run">): Action {
  return {
    ...dialog,
    async run() {
      await runSql(sql);
      return done;
    },
  };
}

export function clone(source: string, asOf?: bigint): Action {
  const at = asOf === undefined ? "" : ` AS OF ${asOf}`;
  return {
    title: asOf === undefined ? `Clone ${source}` : `Clone ${source} as of index ${asOf}`,
    explanation: "Creates a table that shares this table's data files. Neither sees the other's later writes.",
    verb: "Clone",
    fields: [{ name: "name", label: "Name of the clone" }],
    async run(values) {
      await runSql(`CREATE TABLE ${identifier(values("name"))} CLONE ${identifier(source)}${at}`);
      location.hash = href("tables", { name: values("name") });
      return `Cloned ${source}.`;
    },
  };
}

export function materialize(name: string): Action {
  return statement(`ALTER TABLE ${identifier(name)} MATERIALIZE`, `Materializing ${name}.`, {
    title: `Materialize ${name}`,
    explanation: "The compaction job replaces the clone's shared files with files of its own.",
    verb: "Materialize",
  });
}

export function refreshView(name: string): Action {
  return statement(`REFRESH MATERIALIZED VIEW ${identifier(name)}`, `Refreshed ${name}.`, {
    title: `Refresh ${name}`,
    explanation: "Brings the view up to date with its sources. Readers see its old rows until that commits.",
    verb: "Refresh",
  });
}

export function dropView(name: string): Action {
  return {
    title: `Drop ${name}`,
    explanation: "Removes the materialized view with its rows and history. This cannot be undone.",
    verb: "Drop",
    typedName: name,
    async run() {
      await runSql(`DROP MATERIALIZED VIEW ${identifier(name)}`);
      location.hash = href("tables");
      return `Dropped ${name}.`;
    },
  };
}

export function createBranch(): Action {
  return {
    title: "Create a branch",
    explanation: "Clones every table of main. Select the branch at the top of the screen to work on it.",
    verb: "Create",
    fields: [{ name: "name", label: "Name" }],
    async run(values) {
      await runSql(`CREATE BRANCH ${identifier(values("name"))}`);
      return `Created branch ${values("name")}.`;
    },
  };
}

export function mergeBranch(name: string): Action {
  return statement(`MERGE BRANCH ${identifier(name)}`, `Merged branch ${name}.`, {
    title: `Merge branch ${name}`,
    explanation: "Applies its changes to main and deletes the branch. With any conflict, nothing changes.",
    verb: "Merge",
  });
}

export function deleteBranch(name: string): Action {
  return statement(`DROP BRANCH ${identifier(name)}`, `Deleted branch ${name}.`, {
    title: `Delete branch ${name}`,
    explanation: "Deletes the branch with all its changes. This cannot be undone.",
    verb: "Delete",
    typedName: name,
  });
}

export function undrop(name: string): Action {
  return statement(`UNDROP TABLE ${identifier(name)}`, `Brought back ${name}.`, {
    title: `Undrop ${name}`,
    explanation: "Brings back the last dropped table of this name, with its history, grants and indexes.",
    verb: "Undrop",
  });
}

export function purge(name: string): Action {
  return statement(`PURGE TABLE ${identifier(name)}`, `Purged ${name}.`, {
    title: `Purge ${name}`,
    explanation: "Deletes the rows, files and history of the dropped tables of this name. This cannot be undone.",
    verb: "Purge",
    typedName: name,
  });
}

/** A stream is a key without its version. */
export function erase(name: string, columns: string[], what: "key" | "stream" = "key"): Action {
  const keys = (values: Values): { values: string[] }[] => [{ values: columns.map((_, at) => values(`key${at}`)) }];
  return {
    title: `Erase a ${what} from ${name}`,
    explanation:
      "Removes its rows from all history and all files, on main and every branch, also in clones and dropped tables. Backups keep them. This cannot be undone.",
    verb: "Erase",
    fields: columns.map((column, at) => ({ name: `key${at}`, label: `Key column ${column}` })),
    preview: {
      label: "What would be erased",
      columns: ["Table", "Branch", "#Rows now", "#Versions in history"],
      async load(values, signal) {
        const { tables } = await lake.previewErasure({ name, keys: keys(values) }, { signal });
        return tables.map((it) => [
          it.dropped ? `${it.table} (dropped)` : it.table,
          it.branch ?? MAIN,
          count(it.rows),
          count(it.versions),
        ]);
      },
    },
    typedName: name,
    async run(values) {
      const { id } = await lake.erase({ caller, name, keys: keys(values) });
      location.hash = href("tables");
      return `Erasure ${id} has begun.`;
    },
  };
}

export function verifyErasure(id: bigint): Action {
  return {
    title: `Verify erasure ${id}`,
    explanation: "Every member reads the keys of all earlier rows again. The receipt shows what they find.",
    verb: "Verify",
    async run() {
      await lake.verifyErasure({ caller, id });
      return `The members are checking erasure ${id}.`;
    },
  };
}
