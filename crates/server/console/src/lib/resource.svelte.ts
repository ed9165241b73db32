// The result of a request that a component shows.

import { Failure } from "./api";

/**
 * Runs `load` now, and again when the state that it read before its first `await` changes. A
 * request that is no longer needed is cancelled. The last value stays until the next one arrives.
 * Must be created while a component is initialized.
 */
export class Resource<T> {
  value = $state.raw<T>();
  failure = $state.raw<Failure>();
  loading = $state(true);
  #reloads = $state(0);

  constructor(load: (signal: AbortSignal) => Promise<T>, refreshMs?: number) {
    $effect(() => {
      void this.#reloads;
      const obsolete = new AbortController();
      let timer: ReturnType<typeof setTimeout> | undefined;
      const settle = (value?: T, failure?: Failure): void => {
        if (obsolete.signal.aborted) return;
        [this.value, this.failure, this.loading] = [value, failure, false];
        if (refreshMs !== undefined) timer = setTimeout(() => this.reload(), refreshMs);
      };
      this.loading = true;
      load(obsolete.signal).then(settle, (thrown) => settle(undefined, Failure.of(thrown)));
      return () => {
        obsolete.abort();
        clearTimeout(timer);
      };
    });
  }

  reload(): void {
    this.#reloads += 1;
  }
}
