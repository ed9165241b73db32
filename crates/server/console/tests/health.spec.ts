import { mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { create, toBinary } from "@bufbuild/protobuf";

import { LiveStatusSchema } from "../src/generated/alluvium/v1/admin_pb";
import { type Console, expect, test } from "./fixtures";

/** Opens node 1 of three, led by node 3, in a state that a real cluster leaves too soon to test. */
async function openWithStatus(ui: Console, responding: bigint[], alarms: { kind: string; object: string }[] = []): Promise<void> {
  const members = [1n, 2n, 3n].map((node) => ({ node, votes: true, leads: node === 3n, behind: 0n, silentMs: 0n }));
  const reports = responding.map((node) => ({ node }));
  const status = create(LiveStatusSchema, { hasQuorum: true, reports, status: { nodeId: 1n, members, health: { alarms } } });
  const message = toBinary(LiveStatusSchema, status);
  const header = Buffer.alloc(5);
  header.writeUInt32BE(message.length, 1);
  // A route cannot keep a stream open.
  await ui.page.addInitScript((frame) => {
    const body = () => new ReadableStream({ start: (stream) => stream.enqueue(new Uint8Array(frame)) });
    window.fetch = async () => new Response(body(), { headers: { "content-type": "application/grpc-web+proto" } });
  }, [...header, ...message]);
  await ui.cluster.start(1);
  await ui.open(1);
}

for (const [title, kind, object, verdict] of [
  ["corruption on another member", "corruption", "table t on node 2", "Data may be at risk"],
  ["a follower that refuses writes", "writes_refused", "node 2", "writes are refused on node 2."],
  ["a leader that refuses writes", "writes_refused", "node 3", "new writes are refused."],
] as const) {
  test(`the summary reports ${title}`, async ({ ui }) => {
    await openWithStatus(ui, [1n, 2n, 3n], [{ kind, object }]);
    await expect(ui.panel("Summary")).toContainText(verdict);
  });
}

test("a dead node is not the leader, even before the election", async ({ ui }) => {
  await openWithStatus(ui, [1n, 2n]);
  await expect(ui.row("Members", "Node 3")).toContainText(/voter\s+unreachable/);
  await expect(ui.row("Members", "Node 2")).toContainText(/up\s*unknown/);
});

test("members show their resources and lag, or that they are unknown", async ({ cluster, ui }) => {
  await cluster.start(3);
  const leader = await cluster.leader();
  const follower = (leader % 3) + 1;
  await ui.open(leader);
  for (const id of [1, 2, 3]) {
    await expect(ui.row("Resources", `Node ${id}`).getByRole("cell")).toHaveText([/iB free of \d/, /iB of \d/, /of \d+ core/]);
  }
  await cluster.kill(follower);
  await expect(ui.row("Resources", `Node ${follower}`)).toContainText("unknown");
  await expect(ui.row("Members", `Node ${follower}`)).toContainText(/unreachable.*unknown/);
  await cluster.kill(leader);
  await expect(ui.panel("Members")).not.toContainText("leader");
});

test("a bucket that is down is one alarm, and the data is not called safe", async ({ cluster, ui }) => {
  await cluster.start(3);
  const path = join(cluster.directory, "lake");
  mkdirSync(path);
  await cluster.run(1, "bucket", "add", "lake", `file://${path}`);
  await cluster.write("CREATE TABLE t (n bigint) WITH (bucket = 'lake', seal_after = '1 second')");
  await cluster.write("INSERT INTO t VALUES (1)");
  await cluster.run(1, "seal", "t");
  await ui.open(2);
  await expect(ui.panel("Summary")).toContainText("Your data is safe");
  const before = Date.now();
  renameSync(path, `${path}.away`);
  writeFileSync(path, "");
  await cluster.write("INSERT INTO t VALUES (2)");
  await expect(ui.panel("Summary")).toContainText("A bucket is unreachable", { timeout: 90_000 });

  const alarm = ui.panel("Alarms and notices").getByRole("listitem");
  const reports = alarm.locator("details p");
  await expect(reports.filter({ hasText: "it cannot be reached" })).toHaveCount(3);
  await expect(reports.filter({ hasText: "cannot be written" }).first()).toBeAttached();
  await expect(alarm).toHaveCount(1);
  await expect(ui.page.getByRole("navigation").locator(".badge")).toHaveText(/^1\D/);
  const shown = await alarm.innerText();
  expect(shown).toContain("Bucket lake cannot be reached, so background jobs fail.");
  expect(shown).toContain("Next step: alluvium bucket list");
  expect(shown).not.toContain(path);
  const start = async (): Promise<number> => Date.parse(`${/Nodes 1, 2 and 3, since (.+) UTC/.exec(await alarm.innerText())?.[1]}Z`);
  const first = await start();
  expect(first).toBeGreaterThan(before - 1000);
  await ui.inspect("bucket-down");
  await alarm.getByText("Details").click();
  await expect(reports.filter({ hasText: path }).first()).toBeVisible();

  // Another cause is another alarm.
  await cluster.kill(3);
  await expect(alarm.locator("> p > b")).toHaveText([/^Bucket lake cannot be reached/, /^Node 3 has not responded/]);

  // A member that starts later learns the start from the others.
  await cluster.serve(3);
  await ui.open(3);
  await expect(alarm).toHaveCount(1);
  await expect(async () => expect(Math.abs((await start()) - first)).toBeLessThan(4000)).toPass({ timeout: 60_000 });
  await ui.open(2);
  rmSync(path);
  renameSync(`${path}.away`, path);
  await expect(ui.panel("Summary")).toContainText("Your data is safe", { timeout: 90_000 });
});

test("checkpoints are left out of the log and the write chart by default", async ({ cluster, ui, page }) => {
  await cluster.start(3);
  await ui.open(1, "log?kind=checkpoint");
  const checkpoints = page.getByRole("cell", { name: "checkpoint", exact: true });
  await expect(checkpoints.first()).toBeVisible();
  await page.getByLabel("Kind").selectOption("any");
  await expect(page.getByRole("cell", { name: "membership", exact: true }).first()).toBeVisible();
  await expect(checkpoints).toHaveCount(0);
  await page.getByLabel("Checkpoints").check();
  await expect(checkpoints.first()).toBeVisible();

  await ui.go("Overview");
  const rate = ui.panel("Writes and queries").locator(".legend b").first();
  await expect(async () => {
    await page.getByLabel("Checkpoints").check();
    expect(parseFloat(await rate.innerText())).toBeGreaterThan(0);
    await page.getByLabel("Checkpoints").uncheck();
    expect(await rate.innerText()).toBe("0/s");
  }).toPass({ timeout: 30_000 });
});
