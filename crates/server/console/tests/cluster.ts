// Real `alluvium serve` processes on loopback, in a temporary directory.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

import { expect } from "@playwright/test";

const BINARY = process.env["ALLUVIUM_TEST_BINARY"] ?? "alluvium";
/** A server that outlives its test run is killed after this long. */
export const LIFETIME = "15m";

export interface Node {
  node_id: number;
  pid: number;
  listening: string;
  console: string;
  peer: string;
  child: ChildProcess;
}

export async function freeAddress(): Promise<string> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return `127.0.0.1:${port}`;
}

export class Cluster {
  readonly directory = mkdtempSync(join(tmpdir(), "alluvium-console-"));
  readonly nodes = new Map<number, Node>();
  token?: string;
  #flags: string[] = [];
  #children: ChildProcess[] = [];

  /** Starts voters with the IDs 1 to `count`. */
  async start(count: number, ...flags: string[]): Promise<void> {
    this.#flags = flags;
    for (let id = 1; id <= count; id++) {
      await this.serve(id);
      await expect.poll(() => fetch(`${this.node(id).listening}/readyz`).then((it) => it.status)).toBe(200);
      if (flags.includes("--auth")) this.token ??= readFileSync(join(this.directory, "1/admin-token"), "utf8").trim();
      await expect.poll(() => this.run(1, "status")).toContain(`${id} of ${id} voters`);
    }
  }

  /** Starts a node, or restarts it at its previous addresses. */
  async serve(id: number, flags: string[] = [], env: Record<string, string> = {}): Promise<Node> {
    const before = this.nodes.get(id);
    const listen = before ? new URL(before.listening).host : "127.0.0.1:0";
    const args = ["serve", "--data-dir", join(this.directory, String(id)), "--listen", listen, "--node-id", String(id)];
    if (!flags.includes("--peer")) args.push("--peer", before?.peer ?? "127.0.0.1:0");
    if (id !== 1) args.push("--join", this.node(1).peer);
    args.push("--segment-bytes", "16MiB", "--compare-every", "2s", "--heartbeat", "200ms", ...this.#flags, ...flags);
    const log = openSync(join(this.directory, `${id}.log`), "a");
    const child = spawn("timeout", ["--signal=KILL", LIFETIME, BINARY, ...args], {
      env: { ...process.env, ...env },
      stdio: ["ignore", "pipe", log],
    });
    this.#children.push(child);
    for await (const line of createInterface(child.stdout!)) {
      this.nodes.set(id, { ...JSON.parse(line), child });
      return this.node(id);
    }
    throw new Error(`node ${id} did not start: ${readFileSync(join(this.directory, `${id}.log`), "utf8")}`);
  }

  node(id: number): Node {
    return this.nodes.get(id)!;
  }

  async kill(id: number, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    const { pid, child } = this.node(id);
    process.kill(pid, signal);
    await once(child, "exit");
  }

  /** Runs a command against a node as the administrator, and returns its output. */
  async run(id: number, ...args: string[]): Promise<string> {
    const env = { ...process.env, ALLUVIUM_CONNECT: this.node(id).listening, ALLUVIUM_TOKEN: this.token };
    return (await promisify(execFile)(BINARY, args, { env, cwd: this.directory })).stdout;
  }

  /** Runs a statement through node 1, and returns its log index. */
  async write(sql: string): Promise<number> {
    return JSON.parse(await this.run(1, "sql", sql, "-o", "json")).index;
  }

  async leader(): Promise<number> {
    return JSON.parse(await this.run(1, "status", "-o", "json")).leader;
  }

  async stop(): Promise<void> {
    for (const child of this.#children.filter((it) => it.exitCode === null && it.signalCode === null)) {
      // `timeout` leads a process group with its server.
      process.kill(-child.pid!, "SIGKILL");
      await once(child, "exit");
    }
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}
