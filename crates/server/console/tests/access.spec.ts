import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";

import { Console, expect, test } from "./fixtures";

test("an administrator manages users and views, and a user sees only what is granted", async ({ cluster, ui, page, context }) => {
  await cluster.start(3, "--auth");
  await cluster.run(1, "sql", `CREATE TABLE staff (id int, mail text); CREATE TABLE payroll (id int);
    INSERT INTO staff VALUES (1, 'margaret@example.com')`);
  await ui.open(2, "access", "admin.not-the-right-secret");
  await expect(page.getByRole("alert")).toContainText("Authentication failed");
  await ui.inspect("sign-in");
  await ui.open(2, "access", cluster.token);

  const definition = "SELECT id, mail AS contact FROM staff WHERE id < 5 WITH REDACTION (contact MASK(1, 3))";
  await ui.ask(ui.panel("Views"), "Add view", { Name: "directory", Definition: definition });
  await expect(ui.row("Views", "directory")).toContainText('"contact" MASK(1, 3)');
  // Saving the definition as it is offered keeps the redaction and the filter.
  await ui.ask(ui.row("Views", "directory"), "Change");
  await ui.expectDone("Saved view directory.");
  await ui.ask(ui.panel("Users"), "Add user", { Name: "ada" });
  const token = await ui.dialog.getByLabel("Token", { exact: true }).inputValue();
  await ui.submit();
  await ui.ask(ui.row("Users", "ada"), "Grant", { "Table, view or schema": "directory" });
  await expect(ui.row("Users", "ada")).toContainText("reader on directory");
  await expect(ui.row("Views", "directory")).toContainText("id < 5");
  await ui.inspect("access");

  const ada = new Console(await context.newPage(), cluster);
  await ada.open(3, "tables", token);
  await expect(ada.page.getByRole("rowheader")).toHaveText(["directory"]);
  await ada.page.getByRole("link", { name: "directory" }).click();
  await expect(ada.panel("Preview").getByRole("cell")).toHaveText(["1", "m***com"]);
  for (const screen of ["Overview", "Cluster", "Streams", "Log", "Activity", "Statements", "Storage", "Backups", "Connectors", "Access"]) {
    await ada.go(screen);
    await expect(ada.page.getByText("Loading…")).toHaveCount(0);
    await expect(ada.page.getByRole("main")).not.toContainText(/staff|payroll|admin\b/);
    await expect(ada.page.getByRole("main").getByRole("button")).toHaveCount(0);
  }
  await ada.open(3, "tables?name=payroll");
  await expect(ada.page.getByRole("alert")).toContainText("Permission denied");
  await ada.go("Activity");
  await ada.inspect("restricted");

  await ui.ask(ui.row("Users", "ada"), "Role", { "Global role": "reader" });
  await expect(ada.row("Jobs", "compact")).toBeVisible();
  await ui.ask(ui.row("Users", "ada"), "New token", { "Name of the token": "laptop" });
  await expect(ui.dialog).toContainText("Copy the token now");
  await ui.submit();
  await expect(ui.row("Users", "ada")).toContainText("laptop");
  await ui.ask(ui.row("Users", "ada"), "Revoke token", { "Type ada": "ada" });
  await ui.expectDone("Revoked the token first of ada.");
  await expect(ada.page.getByRole("button", { name: "Sign in" })).toBeVisible();

  await ui.ask(ui.row("Users", "ada"), "Remove", { "Type ada": "ada" });
  await expect(ui.row("Users", "ada")).toHaveCount(0);
  await ui.ask(ui.row("Views", "directory"), "Drop", { "Type directory": "directory" });
  await expect(ui.panel("Views")).toContainText("No views.");
  await page.getByRole("button", { name: "Sign out" }).click();
  await expect(page.getByRole("button", { name: "Sign in" })).toBeVisible();
});

test("buckets are added, changed, used for rescue and removed, and their failures are shown", async ({ cluster, ui, page }) => {
  await cluster.start(3);
  await ui.open(1, "storage");
  await expect(page.getByText("No request to a bucket has failed.")).toBeVisible();
  const path = (name: string): string => join(cluster.directory, name);
  for (const name of ["lake", "spare", "moved"]) mkdirSync(path(name));
  for (const name of ["lake", "spare"]) {
    await ui.ask(ui.panel("Buckets"), "Add bucket", { Name: name, URL: `file://${path(name)}` });
    await ui.expectDone(`Saved bucket ${name}.`);
  }
  await ui.ask(ui.row("Buckets", "lake"), "Change", { URL: `file://${path("moved")}` });
  await expect(ui.row("Buckets", "lake")).toContainText("moved");
  await ui.ask(ui.row("Buckets", "spare"), "Use for rescue");
  await expect(ui.fact("Rescue bucket")).toHaveText("spare");

  renameSync(path("moved"), path("away"));
  writeFileSync(path("moved"), "");
  await expect(ui.row("Buckets", "lake")).toContainText("failing");
  await ui.inspect("storage");

  await ui.ask(ui.panel("Rescue copies"), "Stop copying", { "Type spare": "spare" });
  await expect(ui.panel("Rescue copies")).toContainText("No rescue bucket is set");
  await ui.ask(ui.row("Buckets", "spare"), "Remove", { "Type spare": "spare" });
  await ui.expectDone("Removed bucket spare.");
});

test("a page of another site cannot use a node without authentication", async ({ cluster, page }) => {
  await cluster.start(1, "--allow-host", "lake.test");
  await cluster.write("CREATE TABLE t (id int)");
  const node = new URL(cluster.node(1).listening);
  const site = createServer((_request, response) => response.end("<title>Another site</title>"));
  await new Promise<void>((resolve) => site.listen(0, "127.0.0.1", resolve));
  try {
    await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}`);
    // A request that needs no preflight, with the gRPC frame of a DatasetRequest for "t".
    await page.evaluate(async (url) => {
      await fetch(url, { method: "POST", mode: "no-cors", body: new Uint8Array([0, 0, 0, 0, 3, 0x12, 1, 0x74]) });
    }, `${node.origin}/alluvium.v1.Lake/Drop`);
  } finally {
    site.close();
  }
  expect(await cluster.run(1, "sql", "SELECT count(*) AS n FROM t", "-o", "csv")).toBe("n\n0\n");

  // The browser resolves both names to the node, as after DNS rebinding.
  expect((await page.goto(`http://other.test:${node.port}/console/`))?.status()).toBe(403);
  await page.goto(`http://lake.test:${node.port}/console/#/tables`);
  await expect(page.getByRole("rowheader")).toHaveText(["t"]);
});
