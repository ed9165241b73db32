// The maintenance of one table.

import type { Action } from "./actions.svelte";
import { caller, lake } from "./api";
import { count, counted } from "./format";
import { href, MAIN, route } from "./route.svelte";

export function seal(name: string): Action {
  return {
    title: `Seal ${name}`,
    explanation: "Writes the unsealed rows from the log to a data file.",
    verb: "Seal",
    async run() {
      const { rows, files } = await lake.seal({ caller, name });
      return `Sealed ${counted(rows, "row")} in ${counted(files.length, "file")}.`;
    },
  };
}

export function compact(name: string): Action {
  return {
    title: `Compact ${name}`,
    explanation: "Seals the table, then rewrites its data files without the deleted rows. Its history is kept.",
    verb: "Compact",
    async run() {
      const { filesIn, filesOut, rowsHidden } = await lake.compact({ caller, name });
      return `Rewrote ${counted(filesIn, "file")} as ${count(filesOut)}, without ${counted(rowsHidden, "deleted row")}.`;
    },
  };
}

export function optimize(name: string): Action {
  return {
    title: `Optimize ${name}`,
    explanation: "Compacts the table, then indexes the rows that its indexes do not cover.",
    verb: "Optimize",
    async run() {
      const { filesIn, segmentsBuilt } = await lake.optimize({ caller, name });
      return `Rewrote ${counted(filesIn, "file")} and built ${counted(segmentsBuilt, "index segment")}.`;
    },
  };
}

export function expire(name: string): Action {
  return {
    title: `Expire the history of ${name}`,
    explanation:
      "The table can no longer be read as of an earlier index, and files that only its history needs are deleted.",
    verb: "Expire",
    fields: [{ name: "floor", label: "Keep history from index", kind: "index", optional: true, placeholder: "latest" }],
    typedName: name,
    async run(values) {
      await lake.expire({ caller, name, floor: values("floor") ? BigInt(values("floor")) : undefined });
      return `Expired the history of ${name}.`;
    },
  };
}

export function drop(name: string): Action {
  const isOnMain = route.branch === MAIN;
  return {
    title: `Drop ${name}`,
    explanation: isOnMain
      ? "Removes the table. Unless it is purged, it can be brought back during its grace period."
      : `Removes the table from branch ${route.branch}. This cannot be undone.`,
    verb: "Drop",
    fields: isOnMain ? [{ name: "purge", label: "Purge its rows, files and history now", kind: "checkbox" }] : [],
    typedName: name,
    async run(values) {
      await (values("purge") === "on" ? lake.dropAndPurge : lake.drop)({ caller, name });
      location.hash = href("tables");
      return `Dropped ${name}.`;
    },
  };
}
