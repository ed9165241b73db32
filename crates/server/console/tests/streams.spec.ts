import { expect, test } from "./fixtures";

test("streams are browsed, a table is tailed, and a lagging consumer is marked", { tag: "@quick" }, async ({ cluster, ui, page }) => {
  await cluster.start(1);
  await cluster.write(`CREATE TABLE "Carts" (cart text, version bigint, item text, PRIMARY KEY (cart, version)) WITH (stream = 'on')`);
  await cluster.write(`CREATE CONSUMER slow FOR "Carts" WITH (hold = '1 second')`);
  await cluster.write(`CREATE CONSUMER mailer FOR "Carts"`);
  // The first stream is longer than one step of the skip scan.
  await cluster.write(`INSERT INTO "Carts" SELECT 'ada''s', value, 'tea' FROM generate_series(1, 1200) ORDER BY value`);
  await cluster.write(`INSERT INTO "Carts" SELECT 'c' || value, 1, 'cake' FROM generate_series(10, 69) ORDER BY value`);
  await cluster.write(`CREATE CONSUMER fresh FOR "Carts"`);

  await ui.open(1, "streams");
  await expect(ui.row("Stream tables", "Carts").getByRole("cell")).toHaveText(["61", "1,260", "1"]);
  await expect(ui.row("Consumers", "slow")).toContainText("past half of its hold");
  await expect(ui.row("Consumers", "mailer")).toContainText(/behind\s*Carts.*7 d/);
  await expect(ui.row("Consumers", "fresh")).toContainText("up to date");
  await ui.inspect("streams");

  await page.getByRole("link", { name: "Carts" }).click();
  const streams = ui.panel("Streams").getByRole("rowheader");
  await expect(streams).toHaveCount(50);
  await page.getByRole("link", { name: "Next" }).click();
  await expect(streams).toHaveText(Array.from({ length: 11 }, (_, at) => `c${59 + at}`));
  await expect(page.getByRole("link", { name: "Next" })).toHaveCount(0);
  await page.getByRole("link", { name: "First" }).click();
  await expect(ui.row("Streams", "ada's").getByRole("cell")).toHaveText("1200");
  await page.getByRole("link", { name: "ada's" }).click();
  const newest = ui.panel(/^Events of/).locator("tbody tr").first().getByRole("cell");
  await expect(ui.fact("Head")).toHaveText("1200");
  await expect(newest).toHaveText(["1200", "ada's", "1200", "tea"]);
  await page.getByRole("link", { name: "Older" }).click();
  await expect(newest).toHaveText(["1150", "ada's", "1150", "tea"]);
  await page.getByRole("link", { name: "All streams" }).click();
  await page.getByLabel("cart", { exact: true }).fill("c69");
  await page.keyboard.press("Enter");
  await expect(newest).toHaveText(["1260", "c69", "1", "cake"]);

  const tail = ui.panel("Live changes");
  const changes = tail.locator("tbody tr");
  const click = (name: string): Promise<void> => tail.getByRole("button", { name }).click();
  await click("Follow");
  await expect(tail).toContainText("Waiting for changes.");
  await cluster.write(`INSERT INTO "Carts" VALUES ('c69', 2, 'jam')`);
  await expect(changes).toHaveText([/insert\s*c69\s*2\s*jam\s*1261/]);
  await ui.inspect("stream");
  await click("Stop");
  await cluster.write(`INSERT INTO "Carts" SELECT 'bo', value, 'milk' FROM generate_series(1, 600) ORDER BY value`);
  await expect(changes).toHaveCount(1);
  await click("Resume");
  await expect(tail).toContainText("601 changes, of which the newest 500 are kept");
  await expect(tail).toContainText("1–100 of 500");
  await expect(changes.first()).toContainText(/bo\s*600/);
  await click("Clear");
  await expect(changes).toHaveCount(0);

  await page.getByRole("link", { name: "Open in Tables" }).click();
  await ui.ask(page, "Erase stream", { "Key column cart": "c69", "Type Carts": "Carts" });
  await ui.expectDone(/Erasure \d+ has begun/);
  await ui.open(1, `streams?name=Carts&stream=["c69"]`);
  await expect(ui.panel("Events of c69")).toContainText(/Head\s*2\s*A TTL or an erasure has removed all its events/);

  await cluster.write("CREATE TABLE plain (id bigint PRIMARY KEY)");
  await ui.open(1, "tables?name=plain");
  await click("Follow");
  await expect(tail).toContainText("Waiting for changes.");
  await cluster.run(1, "sql", "INSERT INTO plain VALUES (9007199254740993); DELETE FROM plain WHERE id > 0");
  await expect(changes).toHaveText([/delete\s*9007199254740993/, /insert\s*9007199254740993/]);
  await cluster.write("DROP TABLE plain");
  await expect(tail.getByRole("alert")).toContainText("plain");
  await expect(tail.getByRole("button", { name: "Resume" })).toBeVisible();
});
