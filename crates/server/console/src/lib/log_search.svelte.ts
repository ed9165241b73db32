// One page of a search of the log. The newest page follows new entries.

import type { LogRecord } from "../generated/alluvium/v1/lake_pb";
import { admin, Failure } from "./api";

const FOLLOW_MS = 1_000;

export interface LogFilter {
  table?: string;
  actor?: string;
  kind?: string;
  hideCheckpoints?: boolean;
}

export class LogSearch {
  records = $state.raw<LogRecord[]>([]);
  /** Whether the page is still being filled. Each request reads a bounded part of the log. */
  searching = $state(true);
  /** The `before` of the next page, if there is one. */
  older = $state<bigint>();
  /** The first index that is still in the log. */
  first = $state(0n);
  failure = $state.raw<Failure>();

  constructor(
    readonly filter: LogFilter,
    readonly size: number,
  ) {}

  async run(before: bigint | undefined, follows: () => boolean, signal: AbortSignal): Promise<void> {
    try {
      let seen = await this.#fill(before, signal);
      this.searching = false;
      while (before === undefined && !signal.aborted) {
        await new Promise((resolve) => setTimeout(resolve, FOLLOW_MS));
        if (follows()) seen = await this.#prepend(seen, signal);
      }
    } catch (thrown) {
      if (!signal.aborted) this.failure = Failure.of(thrown);
    }
  }

  /** Returns the newest index that was searched. */
  async #fill(before: bigint | undefined, signal: AbortSignal): Promise<bigint> {
    let [seen, records]: [bigint | undefined, LogRecord[]] = [undefined, []];
    do {
      const limit = this.size - records.length;
      const page = await admin.listLog({ ...this.filter, before, limit }, { signal });
      seen ??= page.committed;
      records = [...records, ...page.records];
      before = page.nextBefore;
      [this.records, this.older, this.first] = [records, before, page.first];
    } while (before !== undefined && records.length < this.size);
    return seen;
  }

  async #prepend(after: bigint, signal: AbortSignal): Promise<bigint> {
    let [seen, before]: (bigint | undefined)[] = [];
    let records: LogRecord[] = [];
    do {
      const page = await admin.listLog({ ...this.filter, before, after, limit: this.size }, { signal });
      seen ??= page.committed;
      records = [...records, ...page.records];
      before = page.nextBefore;
    } while (before !== undefined && records.length < this.size);
    if (records.length === 0) return seen;
    records = [...records, ...this.records];
    if (before !== undefined || records.length > this.size) this.older = records[this.size - 1]?.index;
    this.records = records.slice(0, this.size);
    return seen;
  }
}
