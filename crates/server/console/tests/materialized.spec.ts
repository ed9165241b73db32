import { expect, test } from "./fixtures";

test("a materialized view shows its sources, lag, method and last error", async ({ cluster, ui, page }) => {
  await cluster.start(1);
  await cluster.write("CREATE TABLE packs (id int PRIMARY KEY, size int)");
  await cluster.write("INSERT INTO packs VALUES (1, 4)");
  await cluster.write("CREATE MATERIALIZED VIEW total AS SELECT sum(size) AS size FROM packs");
  await cluster.write("CREATE MATERIALIZED VIEW best AS SELECT id FROM packs ORDER BY size LIMIT 1");
  await cluster.write("CREATE MATERIALIZED VIEW shares WITH (refresh = '1 second') AS SELECT 12 / size AS share FROM packs");
  await cluster.write("INSERT INTO packs VALUES (2, 0)");

  await ui.open(1, "tables");
  const row = (name: string): ReturnType<typeof ui.row> => ui.row("Materialized views", name);
  await expect(row("shares")).toContainText(/failing\s*packs\s*1 s.*Last error: .*by zero/s);
  await expect(row("total")).toContainText("behind");
  await ui.ask(row("total"), "Refresh now");
  await ui.expectDone(/Refreshed total/);
  await expect(row("total")).toContainText(/up to date.*incremental/s);
  await ui.ask(row("best"), "Refresh now");
  await ui.expectDone(/Refreshed best/);
  await expect(row("best")).toContainText("full: it has LIMIT or OFFSET");
  await ui.inspect("materialized-views");

  await row("total").getByRole("link", { name: "total" }).click();
  await expect(ui.panel("Definition")).toContainText("sum(");
  await expect(ui.row("Refresh", "total")).toContainText("up to date");
  await expect(page.getByRole("button", { name: "Clone" })).toHaveCount(0);
  await ui.ask(page, "Drop", { "Type total": "total" });
  await ui.expectDone(/Dropped total/);
  await expect(row("total")).toHaveCount(0);
});
