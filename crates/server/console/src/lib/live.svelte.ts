// The status stream of the node, which reconnects by itself and keeps the last known state.

import { Code } from "@connectrpc/connect";

import type { LiveStatus, Sample } from "../generated/alluvium/v1/admin_pb";
import { Role } from "../generated/alluvium/v1/lake_pb";
import { admin, Failure, ON_MAIN, storeCredentials, storedCredentials } from "./api";

const RECONNECT_MS = 1_000;
/** A node that sends nothing for this long counts as unreachable. */
const SILENCE_MS = 10_000;
const SAMPLES_MAX = 450;

class Live {
  current = $state.raw<LiveStatus>();
  samples = $state.raw<Sample[]>([]);
  /** When `current` arrived. */
  receivedAt = $state(0);
  /** Why `current` is stale, or why the login was refused. */
  failure = $state.raw<Failure>();
  needsLogin = $state(false);
  /** Whether a change can succeed now, as far as is known. */
  writable = $derived(this.failure === undefined && this.current?.hasQuorum === true);
  applied = $derived(this.current?.status?.applied ?? 0n);
  #role = $derived(this.current?.role ?? Role.NONE);
  #watching?: AbortController;

  /** Whether the user has a global role. */
  can(role: Role): boolean {
    return this.#role >= role;
  }

  start(): void {
    this.stop();
    this.#watching = new AbortController();
    void this.#watch(this.#watching.signal);
  }

  stop(): void {
    this.#watching?.abort();
  }

  signIn(credentials: string): void {
    storeCredentials(credentials);
    this.failure = undefined;
    this.start();
  }

  async #watch(stopped: AbortSignal): Promise<void> {
    while (!stopped.aborted) {
      const failure = await this.#follow(stopped);
      if (stopped.aborted) return;
      // A failed login is never retried: the node throttles repeated attempts.
      if (failure.code === Code.Unauthenticated || this.needsLogin) {
        this.failure = storedCredentials() === null ? undefined : new Failure(failure.message);
        this.current = undefined;
        this.needsLogin = true;
        storeCredentials(null);
        return;
      }
      this.failure = failure;
      await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
    }
  }

  /** Reads one stream, and returns why it ended. */
  async #follow(stopped: AbortSignal): Promise<Failure> {
    const silent = new AbortController();
    let timer = setTimeout(() => silent.abort(), SILENCE_MS);
    // A new stream starts with all samples again.
    let samples: Sample[] = [];
    try {
      const signal = AbortSignal.any([stopped, silent.signal]);
      for await (const status of admin.watchStatus({}, { signal, headers: ON_MAIN })) {
        clearTimeout(timer);
        timer = setTimeout(() => silent.abort(), SILENCE_MS);
        samples = [...samples, ...status.samples].slice(-SAMPLES_MAX);
        this.samples = samples;
        this.current = status;
        this.receivedAt = Date.now();
        this.failure = undefined;
        this.needsLogin = false;
      }
      return new Failure("the node has stopped");
    } catch (thrown) {
      return silent.signal.aborted ? new Failure("the node does not respond") : Failure.of(thrown);
    } finally {
      clearTimeout(timer);
    }
  }
}

export const live = new Live();
