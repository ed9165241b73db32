import { expect, test } from "./fixtures";

test("a table is inspected at any index, maintained and dropped", async ({ cluster, ui, page }) => {
  await cluster.start(3);
  await ui.open(2, "tables");
  await expect(ui.panel("Tables and views")).toContainText("There are no tables");
  await cluster.write(`CREATE TABLE "Docs" (id bigint PRIMARY KEY, title text, e vector(2))
    WITH (lance = 'on', auto_compact = false, seal_after = 'off')`);
  const loaded = await cluster.write(`INSERT INTO "Docs"
    SELECT value, 'Title ' || value, CAST('[' || value || ',1]' AS vector(2)) FROM generate_series(1, 500)`);
  await cluster.write(`DELETE FROM "Docs" WHERE id <= 20`);
  await cluster.write(`CREATE INDEX nearest ON "Docs" USING hnsw (e)`);
  await cluster.write(`CREATE VIEW titles AS SELECT id, title FROM "Docs"`);
  await expect(ui.row("Tables and views", "titles")).toContainText("view");
  await ui.inspect("tables");

  await page.getByRole("link", { name: "Docs" }).click();
  await expect(ui.fact("Rows")).toHaveText("480");
  await expect(ui.fact("Hidden rows")).toHaveText("20");
  await expect(ui.fact("Unsealed rows")).toHaveText("500");
  await expect(ui.row("Columns", "id")).toContainText(/bigint\s*key/);
  await ui.ask(page, "Seal");
  await ui.expectDone("Sealed 500 rows in 1 file.");
  await expect(ui.fact("Unsealed rows")).toHaveText("0");
  await ui.ask(page, "Compact");
  await ui.expectDone(/Rewrote \d files? as \d/);
  await expect(ui.fact("Hidden rows")).toHaveText("0");
  await expect(ui.panel("Data files").getByRole("row").nth(1)).toContainText("480");
  await ui.ask(page, "Optimize");
  await ui.expectDone("index segment");
  await expect(ui.row("Indexes", "nearest")).toContainText("100%");
  await expect(ui.panel("History")).toContainText("tombstone");
  await ui.inspect("table");

  await page.getByRole("spinbutton", { name: "As of index" }).fill(String(loaded));
  await page.keyboard.press("Enter");
  await expect(ui.fact("Rows")).toHaveText("500");
  await expect(page.getByRole("button", { name: "Drop" })).toHaveCount(0);
  const past = page.url();
  await page.getByRole("button", { name: "Latest" }).click();
  await ui.ask(page, "Expire", { "Type Docs": "Docs" });
  await ui.expectDone("Expired the history of Docs.");
  await page.goto(past);
  await expect(page.getByRole("alert")).toContainText(String(loaded));
  await ui.inspect("table-expired");

  await ui.open(2, "tables?name=titles");
  await expect(ui.panel("Preview")).toContainText("Title");
  await cluster.write("DROP VIEW titles");
  await ui.open(2, "tables?name=Docs");
  await ui.ask(page, "Drop", { "Type Docs": "Docs" });
  await ui.expectDone("Dropped Docs.");
  await expect(ui.panel("Tables and views")).toContainText("There are no tables");
});

test("a table is cloned and undropped, a branch is merged, and a key is erased", async ({ cluster, ui, page }) => {
  await cluster.start(1);
  await cluster.write("CREATE TABLE stock (item text PRIMARY KEY, n int)");
  await cluster.write("INSERT INTO stock VALUES ('tea', 5), ('cake', 2)");
  await ui.open(1, "tables?name=stock");
  await ui.ask(page, "Clone", { "Name of the clone": "trial" });
  await ui.expectDone("Cloned stock.");
  await expect(page.getByRole("heading", { name: "/ trial" })).toBeVisible();
  await ui.ask(page, "Drop", { "Type trial": "trial" });
  await ui.expectDone("Dropped trial.");
  await ui.ask(ui.row("Dropped tables", "trial"), "Undrop");
  await expect(ui.row("Clones", "trial")).toContainText("stock");

  await cluster.write("ALTER TABLE trial CLUSTER BY (item)");
  await cluster.write("ALTER TABLE trial ADD CONSTRAINT counted CHECK (n > 0)");
  await cluster.write("CREATE SEQUENCE tickets INCREMENT 37");
  await ui.ask(page, "Create branch", { Name: "dev" });
  await ui.expectDone("Created branch dev.");
  await expect(ui.row("Clustering and TTL", "trial")).toContainText("item");
  await expect(ui.row("Constraints", "counted")).toContainText("n > 0");
  await expect(ui.row("Sequences", "tickets")).toContainText("37");
  await cluster.run(1, "sql", "UPDATE stock SET n = 7", "--branch", "dev");
  await cluster.write("UPDATE stock SET n = 0 WHERE item = 'tea'");
  await ui.row("Branches", "dev").getByRole("button", { name: "Diff" }).click();
  await expect(ui.panel("Diff of dev")).toContainText(/tea\s*updated on both/);
  await ui.inspect("branches");
  await cluster.write("UPDATE stock SET n = 7 WHERE item = 'tea'");
  await ui.ask(ui.row("Branches", "dev"), "Merge");
  await ui.expectDone("Merged branch dev.");

  await ui.open(1, "tables?name=stock");
  await page.getByRole("link", { name: "Changed rows" }).click();
  await page.getByRole("button", { name: "Run" }).click();
  await expect(page.getByRole("row").filter({ hasText: "cake" }).last()).toContainText(/insert\s*cake\s*7/);

  await ui.open(1, "tables?name=stock");
  await page.getByRole("button", { name: "Erase", exact: true }).click();
  const covered = ui.dialog.getByRole("group", { name: "What would be erased" }).locator("tbody tr");
  await ui.dialog.getByLabel("Key column item").fill("scone");
  await expect(covered).toHaveText([/stock\s*main\s*0\s*0/, /trial\s*main\s*0\s*0/]);
  await ui.dialog.getByLabel("Key column item").fill("cake");
  await expect(covered).toHaveText([/stock\s*main\s*1\s*2/, /trial\s*main\s*1\s*1/]);
  await ui.inspect("erasure-preview");
  await ui.submit({ "Type stock": "stock" });
  await ui.expectDone(/Erasure \d+ has begun/);
  const erasure = ui.row("Erasures", /^\d+$/);
  await expect(erasure).toContainText("stock");
  await erasure.getByRole("button", { name: "Receipt" }).click();
  await expect(ui.fact("Confirmed by nodes")).toHaveText("1");
  await ui.inspect("erasure");
});

test("the log is followed, filtered and paged", async ({ cluster, ui, page }) => {
  await cluster.start(3);
  await cluster.run(1, "sql", "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int)");
  await cluster.run(1, "sql", "INSERT INTO a VALUES (1);".repeat(70));
  await ui.open(3, "log");
  await cluster.run(1, "sql", "INSERT INTO b VALUES (1); DELETE FROM a WHERE id = 1", "--actor", "ada");
  const rows = ui.panel("Entries").locator("tbody tr");
  await expect(rows.filter({ hasText: "ada" })).toHaveCount(2);
  await expect(rows).toHaveCount(50);
  await ui.inspect("log");

  await page.getByLabel("User").fill("ada");
  await page.keyboard.press("Enter");
  await expect(rows).toHaveCount(2);
  await page.getByLabel("Table", { exact: true }).fill("b");
  await page.keyboard.press("Enter");
  await expect(rows).toHaveText([/append\s*b\s*ada/]);
  await page.getByLabel("Kind").selectOption("seal");
  await expect(ui.panel("Entries")).toContainText("No entry in the log matches.");

  await ui.open(3, "log?table=a&kind=append");
  await expect(rows).toHaveCount(50);
  await page.getByRole("link", { name: "Older" }).click();
  await expect(rows).toHaveCount(20);
  await expect(page.getByRole("link", { name: "Older" })).toHaveCount(0);
  await page.goBack();
  await expect(rows).toHaveCount(50);
});

test("10,000 tables are listed a page at a time, and a search reads past a request's bound", async ({ cluster, ui, page }) => {
  test.slow();
  await cluster.start(1);
  const create = async (at: number): Promise<void> => {
    const body = JSON.stringify({ name: `t${String(at).padStart(5, "0")}`, columns: [{ name: "id", type: "int64" }] });
    const headers = { "content-type": "application/json" };
    const response = await fetch(`${cluster.node(1).listening}/catalog/datasets`, { method: "POST", headers, body });
    expect(response.ok, await response.text()).toBe(true);
  };
  for (let from = 0; from < 10_000; from += 50) await Promise.all(Array.from({ length: 50 }, (_, at) => create(from + at)));

  await ui.open(1, "tables");
  await expect(page.getByText("1–50 of 10,000")).toBeVisible();
  await page.getByRole("button", { name: "Next" }).click();
  await expect(page.getByRole("rowheader").first()).toHaveText("t00050");
  await expect(page.getByRole("rowheader")).toHaveCount(50);
  await page.getByLabel("Filter by name").fill("T0999");
  await expect(page.getByRole("rowheader")).toHaveCount(10);
  await ui.open(1, "log?table=t02000");
  await expect(ui.panel("Entries").locator("tbody tr")).toHaveText([/register\s*t02000/]);
});
