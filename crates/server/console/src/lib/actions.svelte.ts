// Changes that the user confirms in a dialog, and the message about the last one.

import type { Statement } from "./cluster";

export interface Field {
  name: string;
  label: string;
  /** The default: `text`, or a list to choose from if there are `options`. */
  kind?: "text" | "lines" | "index" | "checkbox";
  options?: string[];
  value?: string;
  placeholder?: string;
  optional?: boolean;
}

/** The text of each field; a checked box is `on`. */
export type Values = (name: string) => string;

/** A table of what an action would do. It is shown once all fields are filled in. */
export interface Preview {
  label: string;
  /** A name that starts with `#` is numeric. */
  columns: string[];
  load: (values: Values, signal: AbortSignal) => Promise<string[][]>;
}

export interface Action {
  title: string;
  explanation: string;
  /** The label of the button that runs it. */
  verb: string;
  /** The quorum before and after. */
  quorum?: { before: Statement; after: Statement };
  fields?: Field[];
  preview?: Preview;
  /** The name that must be typed first, for an action that cannot be undone. */
  typedName?: string;
  /** Returns what was done, or a token, which is shown once. */
  run: (values: Values) => Promise<string | { token: string }>;
}

class Actions {
  open = $state.raw<Action>();
  message = $state("");
  /** Counts the actions that succeeded, so that lists reload. */
  done = $state(0);

  ask(action: Action): void {
    this.message = "";
    this.open = action;
  }
}

export const actions = new Actions();
