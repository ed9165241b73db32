import { generateKeyPairSync, sign } from "node:crypto";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

import { Console, expect, test } from "./fixtures";

test("a user signs in with a password", async ({ cluster, ui, page }) => {
  const password = "with:colon.and-dot";
  await cluster.start(1, "--auth");
  await cluster.write(`CREATE USER ada PASSWORD '${password}'`);
  await ui.open(1);
  await page.getByLabel("User").fill("ada");
  await page.getByLabel("Password").fill("not the password €");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("alert")).toContainText("Authentication failed");
  await ui.inspect("password");
  await page.getByLabel("Password").fill(password);
  await page.keyboard.press("Enter");
  await expect(page.getByText("Signed in as ada")).toBeVisible();
  await page.reload();
  await expect(page.getByText("Signed in as ada")).toBeVisible();
});

test("a user signs in with an OpenID Connect token", async ({ cluster, ui, page }) => {
  const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const keys = [{ ...publicKey.export({ format: "jwk" }), kid: "only", alg: "RS256" }];
  // One document serves as both the configuration and the key set.
  const server = createServer((_request, response) => response.end(JSON.stringify({ issuer, jwks_uri: `${issuer}/keys`, keys })));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const issuer: string = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  try {
    await cluster.start(1, "--auth", "--oidc-issuer", issuer, "--oidc-audience", "lake", "--oidc-claim", "sub");
    await cluster.run(1, "user", "add", "ada");
    const claims = { iss: issuer, aud: "lake", sub: "ada", exp: Math.floor(Date.now() / 1000) + 600 };
    const signed = [{ alg: "RS256", kid: "only" }, claims].map((it) => Buffer.from(JSON.stringify(it)).toString("base64url")).join(".");
    await ui.open(1, "", `${signed}.${sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`);
    await expect(page.getByText("Signed in as ada")).toBeVisible();
  } finally {
    server.close();
  }
});

test("a schema is granted, and a token expires", async ({ cluster, ui, page, context }) => {
  await cluster.start(1, "--auth");
  await cluster.run(1, "sql", "CREATE SCHEMA sales; CREATE TABLE payroll (id int)");
  await ui.open(1, "access", cluster.token);
  await ui.ask(page, "Add user", { Name: "ada", "expires in": "soon" });
  await expect(ui.dialog.getByRole("alert")).toContainText("Invalid lifetime");
  await ui.submit({ "expires in": "90d" });
  const token = await ui.dialog.getByLabel("Token", { exact: true }).inputValue();
  await ui.submit();
  const row = ui.row("Users", "ada");
  await expect(row).toContainText(/first\s+expires \d{4}-/);
  await ui.ask(row, "Grant", { "Table, view or schema": "sales.*" });
  await expect(row).toContainText("reader on sales.*");
  await cluster.write("CREATE TABLE sales.orders (id int)");

  await ui.ask(row, "New token", { "Name of the token": "brief", "Expires in": "5s" });
  const brief = await ui.dialog.getByLabel("Token", { exact: true }).inputValue();
  await ui.submit();
  await expect(row).toContainText(/brief\s+expired/);
  await ui.inspect("expiring-tokens");

  const ada = new Console(await context.newPage(), cluster);
  await ada.open(1, "tables", brief);
  await expect(ada.page.getByRole("alert")).toContainText("Authentication failed");
  await ada.open(1, "tables", token);
  await expect(ada.page.getByRole("rowheader")).toHaveText(["sales.orders"]);
  await ada.page.getByRole("link", { name: "sales.orders" }).click();
  await expect(ada.row("Columns", "id")).toContainText("integer");
});
