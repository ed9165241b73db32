import { readFileSync } from "node:fs";

import { expect, test } from "./fixtures";

const SALES = `CREATE SCHEMA sales; CREATE SCHEMA staging; CREATE TABLE orders (other int);
  CREATE TABLE sales.orders (id bigint PRIMARY KEY, site text, price numeric(10, 2), reference uuid);
  INSERT INTO sales.orders VALUES (1, 'Oslo', 5, NULL), (2, 'Oslo', 7, NULL);
  CREATE VIEW sales.totals (place, total) AS SELECT site, sum(price) FROM sales.orders GROUP BY site;
  COMMENT ON TABLE sales.orders IS 'One row per order'; COMMENT ON COLUMN sales.orders.price IS 'In euros';
  COMMENT ON VIEW sales.totals IS 'Revenue by site'`;

test("the schema tree leads to SQL types, comments and view definitions", async ({ cluster, ui }) => {
  await cluster.start(1);
  await cluster.run(1, "sql", SALES);
  await ui.open(1, "tables");
  const tree = ui.panel("Schemas");
  await expect(tree.getByRole("link")).toHaveText(["public", "sales", "staging"]);
  await tree.getByRole("link", { name: "sales" }).click();
  await expect(ui.panel("Tables and views in sales").getByRole("rowheader")).toHaveText(["sales.orders", "sales.totals"]);
  await tree.getByRole("button", { name: "Tables of sales" }).click();
  await tree.getByRole("link", { name: "orders" }).click();
  await expect(ui.page.getByText("One row per order")).toBeVisible();
  await expect(ui.panel("Columns").locator("code")).toHaveText(["bigint", "text", "numeric(10,2)", "uuid"]);
  await expect(ui.row("Columns", "price")).toContainText("In euros");
  await expect(ui.panel("Preview").getByRole("columnheader").first()).toContainText("bigint");
  await ui.inspect("schema-tree");

  await tree.getByRole("link", { name: "totals" }).click();
  await expect(ui.panel("Definition")).toContainText("GROUP BY site");
  await expect(ui.page.getByText("Revenue by site")).toBeVisible();
  await expect(ui.row("Columns", "place")).toContainText("text");
  await ui.inspect("view");
});

test("a generated column shows its expression", async ({ cluster, ui }) => {
  await cluster.start(1);
  await cluster.run(1, "sql", "CREATE TABLE t (amount int DEFAULT 1, price int, total int GENERATED ALWAYS AS (price * 2) STORED)");
  await ui.open(1, "tables?name=t");
  await expect(ui.row("Columns", "total")).toContainText(/generated.*price \* 2/);
  await expect(ui.row("Columns", "amount")).not.toContainText("generated");
  await ui.inspect("generated-column");
});

test("an aggregate view is changed from its own definition", async ({ cluster, ui }) => {
  await cluster.start(1);
  await cluster.run(1, "sql", SALES);
  await ui.open(1, "access");
  await ui.row("Views", "sales.totals").getByRole("button", { name: "Change" }).click();
  const offered = await ui.dialog.getByLabel("Definition").inputValue();
  await ui.submit({ Definition: offered.replace("sum(", "max(") });
  await ui.expectDone("Saved view sales.totals.");
  expect(await cluster.run(1, "sql", "SELECT * FROM sales.totals", "-o", "csv")).toBe("place,total\nOslo,7.00\n");
});

test("long values are collapsed", async ({ cluster, ui }) => {
  await cluster.start(1);
  await ui.open(1, "sql");
  await ui.sql("SELECT repeat('word ', 500) || 'end' AS wide, repeat(chr(10), 30) AS tall, 'short' AS short");
  const result = ui.panel("Result");
  await expect(result.getByRole("button", { name: "Show all" })).toHaveCount(2);
  await expect(result).not.toContainText("word end");
  await ui.inspect("long-values");
  await result.getByRole("button", { name: "Show all" }).first().click();
  await expect(result).toContainText("word end");
});

test("the selected branch is read and written, and has its own history", async ({ cluster, ui, page }) => {
  await cluster.start(1);
  await cluster.run(1, "sql", "CREATE TABLE t (id int); INSERT INTO t VALUES (1); CREATE BRANCH dev");
  await ui.open(1, "sql");
  const branch = page.getByRole("combobox", { name: "Branch" });
  await branch.selectOption("dev");
  await expect(page.getByText("not on main")).toBeVisible();
  await ui.sql("INSERT INTO t VALUES (2); SELECT count(*) AS n FROM t");
  const saved = page.waitForEvent("download");
  await page.getByRole("button", { name: "Download CSV" }).click();
  expect(readFileSync(await (await saved).path(), "utf8")).toBe("n\n2\n");

  await ui.go("Tables");
  await page.getByRole("link", { name: "t", exact: true }).click();
  await expect(ui.fact("Rows")).toHaveText("2");
  const appends = ui.panel("History").getByRole("row").filter({ hasText: "append" });
  await expect(appends).toHaveText([/console/]);
  await ui.inspect("branch");
  await branch.selectOption("main");
  await expect(ui.fact("Rows")).toHaveText("1");
  await expect(appends).toHaveCount(1);
  await expect(appends).not.toContainText("console");

  await ui.go("Log");
  await page.getByRole("link", { name: "dev/t as of" }).first().click();
  await expect(branch).toHaveValue("dev");
  await expect(ui.fact("Rows")).toHaveText("2");

  await cluster.write("DROP BRANCH dev");
  await page.reload();
  await expect(page.getByRole("alert").first()).toContainText("dev");
  await branch.selectOption("main");
  await expect(ui.fact("Rows")).toHaveText("1");
});

test("the writes of a deleted branch stay out of the history of main", async ({ cluster, ui }) => {
  await cluster.start(1);
  await cluster.run(1, "sql", "CREATE TABLE t (id int); CREATE BRANCH dev");
  await cluster.run(1, "sql", "INSERT INTO t VALUES (1)", "--branch", "dev");
  await cluster.write("DROP BRANCH dev");
  await ui.open(1, "tables?name=t");
  await expect(ui.panel("History")).toContainText("register");
  expect(await ui.panel("History").innerText()).not.toContain("append");
});
