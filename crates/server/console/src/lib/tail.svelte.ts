// The newest changes of a table or view, as its change feed delivers them.

import { Failure, followChanges } from "./api";

export const CHANGES_MAX = 500;
const CHARS_MAX = 2_000;
const RENDER_MS = 200;

/** The values of a change by column, in the order of the feed. NULL has no text. */
export type Change = Map<string, { text?: string; truncated: boolean }>;

function parse(json: string): Change {
  const { _index, _change, ...row }: Record<string, unknown> = JSON.parse(json);
  delete row["_cursor"];
  const values = [...Object.entries({ _index, _change }), ...Object.entries(row)].map(([column, value]) => {
    if (value === null) return [column, { truncated: false }] as const;
    const text = typeof value === "string" ? value : JSON.stringify(value);
    // A slice alone would keep the whole string in memory.
    return [column, { text: structuredClone(text.slice(0, CHARS_MAX)), truncated: text.length > CHARS_MAX }] as const;
  });
  return new Map<string, { text?: string; truncated: boolean }>(values);
}

export class Tail {
  /** The newest first. */
  changes = $state.raw<Change[]>([]);
  /** Also counts the changes that are no longer kept. */
  received = $state(0);
  state = $state<"idle" | "connecting" | "following" | "stopped">("idle");
  isRunning = $derived(this.state === "connecting" || this.state === "following");
  failure = $state.raw<Failure>();
  #cursor?: string;
  #connection?: AbortController;
  /** What has arrived since the last render, the oldest first. */
  #pending: { changes: Change[]; count: number } = { changes: [], count: 0 };
  #timer?: ReturnType<typeof setTimeout>;

  constructor(readonly name: string) {}

  /** Continues after the last change that was received, or else starts now. */
  start(): void {
    this.disconnect();
    this.#connection = new AbortController();
    [this.state, this.failure] = ["connecting", undefined];
    void this.#follow(this.#connection.signal);
  }

  stop(): void {
    this.disconnect();
    this.state = "stopped";
  }

  /** Closes the connection, and leaves the state as it is. */
  disconnect(): void {
    this.#connection?.abort();
    this.#render();
  }

  /** Discards the changes. A stopped tail also discards its cursor, which may have expired. */
  clear(): void {
    this.#render();
    [this.changes, this.received] = [[], 0];
    if (!this.isRunning) [this.state, this.failure, this.#cursor] = ["idle", undefined, undefined];
  }

  async #follow(signal: AbortSignal): Promise<void> {
    let failure = new Failure("the node has stopped");
    try {
      for await (const { cursor, changes } of followChanges(this.name, this.#cursor, signal)) {
        if (signal.aborted) return;
        const kept = [...this.#pending.changes, ...changes.slice(-CHANGES_MAX).map(parse)].slice(-CHANGES_MAX);
        this.#pending = { changes: kept, count: this.#pending.count + changes.length };
        [this.#cursor, this.state] = [cursor, "following"];
        this.#timer ??= setTimeout(() => this.#render(), RENDER_MS);
      }
    } catch (thrown) {
      failure = Failure.of(thrown);
    }
    if (signal.aborted) return;
    this.stop();
    this.failure = failure;
  }

  #render(): void {
    const { changes, count } = this.#pending;
    clearTimeout(this.#timer);
    [this.#pending, this.#timer] = [{ changes: [], count: 0 }, undefined];
    if (count === 0) return;
    this.changes = [...changes.reverse(), ...this.changes].slice(0, CHANGES_MAX);
    this.received += count;
  }
}
