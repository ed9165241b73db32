import { freeAddress } from "./cluster";
import { expect, test } from "./fixtures";

test("members are added, promoted, made leader and removed", async ({ cluster, ui }) => {
  await cluster.start(3);
  await ui.open(1, "cluster");
  const address = await freeAddress();
  await ui.ask(ui.panel("Members"), "Add learner", { "Peer address": address });
  await ui.expectDone("Added node 4 as a learner.");
  const added = ui.row("Members", "Node 4");
  await expect(added).toContainText(/learner\s+unreachable/);
  await expect(added.getByRole("button")).toHaveText(["Remove"]);
  await ui.ask(ui.panel("Members"), "Add learner", { "Peer address": cluster.node(2).peer });
  await expect(ui.dialog.getByRole("alert")).toContainText(cluster.node(2).peer);
  await ui.page.keyboard.press("Escape");

  await cluster.serve(4, ["--peer", address, "--learner"]);
  await expect(added).toContainText(/learner\s+up\s*0/);
  await ui.inspect("cluster");
  await added.getByRole("button", { name: "Promote" }).click();
  await expect(ui.dialog).toContainText("After 4 of 4 voters up, 3 needed: tolerates 1 failure.");
  await ui.submit();
  await ui.expectDone("Node 4 is a voter.");
  await ui.ask(added, "Make leader");
  await ui.expectDone("Node 4 is the leader.");
  await expect(added).toContainText(/leader\s+up/);

  await cluster.kill(2);
  await expect(ui.row("Members", "Node 2")).toContainText("unreachable");
  await ui.row("Members", "Node 3").getByRole("button", { name: "Remove" }).click();
  await expect(ui.dialog).toContainText("After 2 of 3 voters up, 2 needed: one more failure stops writes.");
  await ui.dialog.getByLabel("Type node 3").fill("node 2");
  await expect(ui.dialog.getByRole("button", { name: "Remove" })).toBeDisabled();
  await ui.inspect("remove-member");
  await ui.page.keyboard.press("Escape");
  await ui.ask(ui.row("Members", "Node 2"), "Remove", { "Type node 2": "node 2" });
  await ui.expectDone("Removed node 2.");
  await expect(ui.row("Members", "Node 2")).toHaveCount(0);
  await expect(ui.page.getByText("3 of 3 voters up, 2 needed: tolerates 1 failure.")).toBeVisible();
});

test("a replica that diverged is shown in quarantine and reinstalled", async ({ cluster, ui, page }) => {
  await cluster.start(3);
  await cluster.write("CREATE TABLE t (id int)");
  await cluster.kill(3);
  const post = async (path: string, body: object, headers = {}) => {
    const request = { method: "POST", headers: { "content-type": "application/json", ...headers }, body: JSON.stringify(body) };
    const response = await fetch(cluster.node(1).listening + path, request);
    expect(response.ok).toBe(true);
    return response.json();
  };
  const ttl_ms = 5_000;
  const { session } = await post("/sessions", { ttl_ms });
  await post("/catalog/datasets/by-name/t/rows", [{ id: 1 }], { "alluvium-session": `${session}/1` });
  // With this injected bug, a node that applies the write after the session's time rejects it.
  await new Promise((resolve) => setTimeout(resolve, ttl_ms));
  await cluster.serve(3, ["--reinstall", "by-hand"], { ALLUVIUM_PLANT: "session-expiry-by-local-clock" });
  await ui.open(1, "cluster");
  await expect(ui.row("Members", "Node 3")).toContainText("quarantined");
  await cluster.kill(3);
  await cluster.serve(3, ["--reinstall", "by-hand"]);

  await page.getByRole("link", { name: "Reinstall on its console" }).click();
  await expect(page.getByText("This node is in quarantine:")).toBeVisible();
  await ui.inspect("quarantine");
  await ui.go("Tables");
  await expect(ui.panel("Tables and views").getByRole("alert")).toContainText(/quarantine/i);
  await ui.go("Cluster");
  await ui.ask(ui.row("Members", "Node 3"), "Reinstall", { "Type node 3": "node 3" });
  await ui.expectDone("Node 3 is being reinstalled.");
  await ui.go("Overview");
  await expect(ui.panel("Summary")).toContainText("Your data is safe: 3 of 3 voters are up", { timeout: 90_000 });
});
