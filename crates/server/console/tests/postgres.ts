// A PostgreSQL server on loopback, as the source of a connector.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { chownSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect } from "@playwright/test";

import { freeAddress, LIFETIME } from "./cluster";

const VERSIONS = "/usr/lib/postgresql";
const NOBODY = 65534;

function program(name: string): string {
  return join(VERSIONS, String(Math.max(...readdirSync(VERSIONS).map(Number))), "bin", name);
}

export class Postgres {
  readonly password = randomUUID();
  url = "";
  #directory = mkdtempSync(join(tmpdir(), "alluvium-console-postgres-"));
  #child?: ChildProcess;

  async start(): Promise<void> {
    // PostgreSQL refuses to run as root.
    const owner = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
    if (owner) chownSync(this.#directory, owner.uid, owner.gid);
    const options = { cwd: this.#directory, ...owner };
    writeFileSync(join(this.#directory, "password"), this.password);
    execFileSync(program("initdb"), "-D data -U tester --pwfile=password --auth=scram-sha-256 -N -E UTF8 --locale=C".split(" "), options);
    this.url = `postgresql://tester@${await freeAddress()}/postgres`;
    const args = ["-D", "data", "-F", "-h", "127.0.0.1", "-p", new URL(this.url).port, "-k", "", "--wal_level=logical"];
    this.#child = spawn("timeout", ["--signal=QUIT", LIFETIME, program("postgres"), ...args], { ...options, stdio: "ignore" });
    await expect(() => this.run("SELECT 1")).toPass({ timeout: 30_000 });
  }

  run(sql: string): void {
    execFileSync(program("psql"), ["-X", "-c", sql, this.url], { env: { PGPASSWORD: this.password }, stdio: "pipe" });
  }

  async stop(): Promise<void> {
    if (this.#child?.kill("SIGQUIT")) await once(this.#child, "exit");
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }
}
