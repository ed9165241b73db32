import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "./fixtures";
import { Postgres } from "./postgres";

test("statement statistics list the slowest first", async ({ cluster, ui, page }) => {
  await cluster.start(1);
  await cluster.run(1, "sql", "SELECT max(value * 2) FROM generate_series(1, 50000000)");
  await cluster.run(1, "sql", "SELECT 1 AS quick; SELECT 2 AS quick; SELECT 3 AS quick; SELECT name FROM system.jobs");
  await ui.open(1, "statements");
  const rows = ui.panel("Statements on this node").locator("tbody tr");
  await expect(rows).toHaveText([/generate_series/, /quick/]);
  await page.getByLabel("Sort by").selectOption("Calls");
  await expect(rows.first().getByRole("cell").nth(1)).toHaveText("3");
  await page.getByLabel("Catalog queries").check();
  await expect(rows.filter({ hasText: "jobs" })).toHaveCount(1);
  await ui.inspect("statements");
});

test("backups are listed with their schedule, and created", async ({ cluster, ui, page }) => {
  const [scheduled, manual] = [join(cluster.directory, "scheduled"), join(cluster.directory, "manual")];
  for (const path of [scheduled, manual]) mkdirSync(path);
  await cluster.start(1, "--backup-to", scheduled, "--backup-every", "5s", "--backup-keep", "3");
  await cluster.write("CREATE TABLE t (id int)");
  await ui.open(1, "backups");
  await expect(ui.fact("Every")).toHaveText("5 s");
  await expect(ui.fact("Keeps")).toHaveText("3 backups");
  const rows = ui.panel("Backups").locator("tbody tr");
  await expect(rows.first()).toBeVisible();

  await ui.ask(page, "Choose location", { URL: "nowhere" });
  await expect(page.getByRole("alert")).toBeVisible();
  await ui.ask(page, "Back up now", { URL: `file://${manual}` });
  await ui.expectDone(/Backed up index \d+/);
  await expect(rows).toHaveCount(1);
  await ui.inspect("backups");
});

test("a connector is shown, repaired, resumed and dropped", async ({ cluster, ui }) => {
  const source = new Postgres();
  try {
    await source.start();
    source.run("CREATE TABLE orders (id int PRIMARY KEY, due date)");
    await cluster.start(1);
    const passwordFile = join(cluster.directory, "password");
    writeFileSync(passwordFile, source.password, { mode: 0o600 });
    await cluster.run(1, "import", "orders", "--from", source.url, "--table", "orders", "--follow", "--password-file", passwordFile);
    await ui.open(1, "connectors");
    const row = ui.row("Connectors", "orders");
    await expect(row).toContainText("following");

    await cluster.run(1, "sql", "INSERT INTO orders VALUES (7, NULL)");
    await ui.ask(row, "Verify");
    await expect(row).toContainText("diverged");
    await ui.ask(row, "Repair");
    await expect(row).toContainText(/following\s*repaired/);

    source.run("INSERT INTO orders VALUES (1, 'infinity')");
    await expect(row).toContainText(/paused.*due/);
    await ui.inspect("connectors");
    source.run("DELETE FROM orders");
    await ui.ask(row, "Resume");
    await expect(row).toContainText("following");
    await ui.ask(row, "Drop", { "Type orders": "orders" });
    await expect(ui.panel("Connectors")).toContainText("No connectors.");
  } finally {
    await source.stop();
  }
});
