import { readFileSync } from "node:fs";

import { expect, test } from "./fixtures";

const ENDLESS = "SELECT max(value * 2) FROM generate_series(1, 1000000000000)";

test("SQL is completed, run, explained, downloaded and recalled", async ({ cluster, ui, page }) => {
  await cluster.start(3);
  await ui.open(2, "sql");
  await ui.sql(`CREATE TABLE readings (sensor bigint PRIMARY KEY, "Label" text);
    INSERT INTO readings SELECT value, 'n' || value FROM generate_series(1, 1500);
    SELECT missing FROM readings; DROP TABLE readings`);
  await expect(ui.panel("Result 2")).toContainText("INSERT 1,500");
  await expect(page.getByRole("alert")).toContainText(/After 2 statements: .*missing/);
  await ui.sql("BEGIN; DELETE FROM readings; ROLLBACK");
  await expect(page.getByRole("alert")).toContainText("no statement was run");
  await ui.sql("SELECT 1; DELETE FROM readings", "Explain");
  await expect(page.getByRole("alert")).toContainText("Only queries can be explained");

  const editor = page.getByRole("textbox", { name: "SQL" });
  await ui.edit("SELECT * FROM ");
  for (const [typed, name] of [["readi", "readings"], [" ORDER BY sens", "sensor"]]) {
    await editor.pressSequentially(typed!);
    await page.getByRole("option", { name: new RegExp(`^${name}`) }).click();
  }
  await expect(editor).toHaveText("SELECT * FROM readings ORDER BY sensor");
  await page.keyboard.press("Control+Enter");
  await expect(ui.panel("Result")).toContainText("First 1,000 rows");
  await ui.panel("Result").getByRole("button", { name: "Next" }).click();
  await expect(ui.panel("Result").getByRole("cell").first()).toHaveText("101");
  await ui.inspect("sql");

  for (const [format, content] of [["CSV", /^sensor,Label\n1,n1\n[^]*\n1500,n1500\n$/], ["Parquet", /^PAR1[^]*PAR1$/]] as const) {
    const saved = page.waitForEvent("download");
    await page.getByRole("button", { name: `Download ${format}` }).click();
    expect(readFileSync(await (await saved).path(), "latin1")).toMatch(content);
  }
  await page.getByRole("button", { name: "Explain", exact: true }).click();
  await expect(ui.panel("Result")).toContainText("Sort");
  await ui.inspect("explain");

  await page.reload();
  await ui.panel("History").getByRole("button", { name: "BEGIN" }).click();
  await expect(editor).toHaveText("BEGIN; DELETE FROM readings; ROLLBACK");
  await ui.open(2, "sql?q=DROP%20TABLE%20readings");
  await expect(editor).toHaveText("DROP TABLE readings");
  expect(await cluster.run(1, "sql", "SELECT count(*) AS n FROM readings", "-o", "csv")).toBe("n\n1500\n");
});

test("queries are cancelled and jobs are paused", async ({ cluster, ui, page }) => {
  await cluster.start(3);
  const running = () => cluster.run(2, "top");
  await ui.open(2, "sql");
  await ui.sql(ENDLESS);
  await expect.poll(running).toContain("generate_series");
  await page.getByRole("button", { name: "Cancel" }).click();
  await expect(page.getByRole("alert")).toContainText("Cancelled");
  await expect.poll(running).toContain("Queries (0)");

  await ui.go("Activity");
  await expect(page.getByText("No query is running.")).toBeVisible();
  const outcome = cluster.run(2, "sql", ENDLESS).catch((error) => error.stderr);
  await expect(ui.panel("Queries on this node")).toContainText(ENDLESS);
  await ui.ask(ui.row("Jobs", "compact"), "Pause");
  await expect(ui.row("Jobs", "compact")).toContainText("paused");
  await ui.inspect("activity");
  await ui.ask(ui.panel("Queries on this node"), "Cancel");
  await ui.expectDone(/Cancelled query \d+/);
  expect(await outcome).toContain("cancelled");
  await ui.ask(ui.row("Jobs", "compact"), "Resume");
  await expect(ui.row("Jobs", "compact")).not.toContainText("paused");
});

test("the console works by keyboard, in a chosen theme and in a narrow window", async ({ cluster, ui, page }) => {
  await cluster.start(1);
  await cluster.write("CREATE TABLE t (id int)");
  await page.goto(cluster.node(1).listening);
  await expect(ui.panel("Summary")).toContainText("durable on one node");
  const tabTo = async (name: string): Promise<void> => {
    const target = page.getByRole("link", { name, exact: true }).or(page.getByRole("button", { name, exact: true }));
    await expect(target).toBeVisible();
    for (let presses = 0; presses < 40 && !(await target.evaluate((it) => it === document.activeElement)); presses++) {
      await page.keyboard.press("Tab");
    }
    await expect(target).toBeFocused();
    await page.keyboard.press("Enter");
  };
  for (const name of ["SQL", "Tables", "t", "Drop"]) await tabTo(name);
  await page.keyboard.press("Tab");
  await page.keyboard.type("t\n");
  await ui.expectDone("Dropped t.");

  await page.getByLabel("Theme").selectOption("dark");
  await page.reload();
  await expect(page.locator("body")).toHaveCSS("background-color", "rgb(15, 20, 23)");
  await page.getByLabel("Theme").selectOption("system");
  await page.setViewportSize({ width: 400, height: 800 });
  await ui.go("Overview");
  await ui.inspect("narrow");
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(400);
  await ui.open(1, "nothing");
  await expect(page.getByText("There is no such screen.")).toBeVisible();
});

test("a linked query cannot be run until the editor has loaded", async ({ cluster, ui, page }) => {
  await cluster.start(1);
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  await page.route("**/editor.js", (request) => released.then(() => request.fallback()));
  await ui.open(1);
  await ui.open(1, `sql?q=${encodeURIComponent("SELECT 4000 + 321")}`);
  const run = page.getByRole("button", { name: "Run" });
  await expect(run).toBeDisabled();
  await expect(page.getByRole("button", { name: "Explain" })).toBeDisabled();
  release();
  await run.click();
  await expect(ui.panel("Result")).toContainText("4321");
});

test("the editor shows the dialect", async ({ cluster, ui }) => {
  await cluster.start(3);
  await ui.open(2, "sql");
  await expect(ui.panel("Editor")).toContainText("Dialect: alluvium");
  await ui.sql("ALTER SYSTEM SET dialect = 'postgresql'; SELECT pg_typeof(1)");
  await expect(ui.panel("Result 2")).toContainText("integer");
  await expect(ui.panel("Editor")).toContainText("Dialect: postgresql");
});
