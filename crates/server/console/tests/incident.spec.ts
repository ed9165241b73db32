import { expect, test } from "./fixtures";

const MARKUP = `<img src=x onerror="alert(1)"><script>alert(2)</script>`;

test("an operator follows a cluster through a failover and a lost quorum", { tag: "@quick" }, async ({ cluster, ui, page }) => {
  await cluster.start(3);
  await cluster.write(`CREATE TABLE notes (id int PRIMARY KEY, "<b>text</b>" text)`);
  const first = await cluster.write(`INSERT INTO notes VALUES (1, '${MARKUP}')`);
  await cluster.write("INSERT INTO notes VALUES (2, NULL)");
  const leader = await cluster.leader();
  const [watched, other] = [1, 2, 3].filter((id) => id !== leader) as [number, number];

  await ui.open(watched);
  await expect(ui.panel("Summary")).toContainText("Your data is safe: 3 of 3 voters are up");
  await expect(ui.row("Members", `Node ${leader}`)).toContainText(/leader\s+up.*[0-9a-f]{12} at \d/);
  await ui.inspect("overview");

  await ui.go("Log");
  await page.getByRole("link", { name: `notes as of index ${first}`, exact: true }).click();
  await expect(ui.panel("Preview").getByRole("cell")).toHaveText(["1", MARKUP]);
  await expect(ui.panel("Columns")).toContainText("<b>text</b>");

  await ui.go("Overview");
  await cluster.kill(leader);
  await expect(ui.row("Members", `Node ${leader}`)).toContainText(/voter\s+unreachable/);
  await expect(ui.panel("Summary")).toContainText("one more failure stops writes");
  await expect(ui.panel("Alarms and notices")).toContainText("Next step: alluvium cluster status");
  await ui.go("SQL");
  await ui.sql("INSERT INTO notes VALUES (3, 'after the failover')");
  await expect(ui.panel("Result")).toContainText("INSERT 1");

  await cluster.kill(other);
  await expect(page.getByRole("alert")).toContainText("No quorum.");
  await ui.sql("SELECT count(*) FROM notes");
  await expect(ui.panel("Result").getByRole("cell")).toHaveText(["3"]);
  await ui.go("Tables");
  await page.getByRole("link", { name: "notes" }).click();
  await expect(ui.panel("Preview")).toContainText("after the failover");
  await expect(page.getByRole("button", { name: "Drop" })).toBeDisabled();
  await page.reload();
  await ui.go("Overview");
  await expect(ui.panel("Summary")).toContainText("No quorum: this node reaches 1 of 3 voters");
});

test("a node that restarts without a quorum shows what it knows", async ({ cluster, ui, page }) => {
  await cluster.start(3, "--auth");
  await cluster.write("CREATE TABLE t (id int)");
  await cluster.write("INSERT INTO t VALUES (1), (2)");
  await ui.open(1, "", cluster.token);
  await expect(ui.panel("Members").getByRole("link")).toHaveCount(2);
  await ui.go("Tables");
  await expect(ui.row("Tables and views", "t")).toBeVisible();

  await cluster.kill(1, "SIGTERM");
  await expect(page.getByRole("alert").first()).toContainText("Disconnected");
  await expect(page.getByRole("link", { name: "Open node 2" })).toHaveAttribute("href", `${cluster.node(2).console}#/tables`);
  await ui.go("Overview");
  await expect(ui.panel("Summary")).toContainText("The current state is unknown");
  await ui.inspect("disconnected");

  await Promise.all([cluster.kill(2), cluster.kill(3)]);
  await cluster.serve(1);
  await expect(ui.panel("Summary")).toContainText("No quorum: this node reaches 1 of 3 voters");
  await ui.inspect("no-quorum");
  await ui.open(1, "tables?name=t");
  await expect(ui.fact("Rows")).toHaveText("2");
  for (const [screen, text] of [["Log", "append"], ["Activity", "compact"], ["Storage", "reachable"], ["Access", "admin"]]) {
    await ui.go(screen!);
    await expect(page.getByRole("main").getByRole("table").first()).toContainText(text!);
    await expect(page.getByRole("alert")).toHaveText(/^No quorum/);
  }
  expect(await cluster.run(1, "top")).toMatch(/no_quorum[^]*2 +voter +unreachable/);
  expect(JSON.parse(await cluster.run(1, "debug", "bundle", "-o", "json")).errors).toBe(0);

  await cluster.serve(2);
  await expect(page.getByRole("alert")).toHaveCount(0);
});
