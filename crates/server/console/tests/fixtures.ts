// What every test gets: a cluster, and a page that fails the test on a script error, a violation of
// the content security policy, or a request to another host.

import { basename, join } from "node:path";

import { AxeBuilder } from "@axe-core/playwright";
import { test as base, expect, type Locator, type Page } from "@playwright/test";

import { Cluster } from "./cluster";

export { expect };

export class Console {
  constructor(
    readonly page: Page,
    readonly cluster: Cluster,
  ) {}

  async open(node: number, link = "", token?: string): Promise<void> {
    await this.page.goto(`${this.cluster.node(node).console}#/${link}`);
    if (token === undefined) return;
    await expect(this.page.getByRole("button", { name: "Sign in" })).toBeVisible();
    const useToken = this.page.getByRole("button", { name: "Use a token" });
    if (await useToken.isVisible()) await useToken.click();
    await this.page.getByLabel("Token").fill(token);
    await this.page.keyboard.press("Enter");
  }

  async go(screen: string): Promise<void> {
    await this.page.getByRole("navigation").getByRole("link", { name: screen }).click();
    await expect(this.page.getByRole("heading", { level: 1 })).toHaveText(screen);
  }

  panel(name: string | RegExp): Locator {
    return this.page.getByRole("region", { name, exact: true });
  }

  /** Returns the row of a panel by its first cell. */
  row(panel: string, name: string | RegExp): Locator {
    return this.panel(panel).getByRole("row").filter({ has: this.page.getByRole("rowheader", { name }) });
  }

  fact(label: string): Locator {
    return this.page.locator(`dt:text-is("${label}") + dd`);
  }

  get dialog(): Locator {
    return this.page.getByRole("dialog");
  }

  /** Clicks a button, fills the fields of its dialog, and submits it. */
  async ask(within: Locator | Page, button: string, fields: Record<string, string> = {}): Promise<void> {
    await within.getByRole("button", { name: button, exact: true }).click();
    await this.submit(fields);
  }

  async submit(fields: Record<string, string> = {}): Promise<void> {
    for (const [label, value] of Object.entries(fields)) {
      const field = this.dialog.getByLabel(label);
      if (await field.evaluate((it) => it instanceof HTMLSelectElement)) await field.selectOption(value);
      else await field.fill(value);
    }
    await this.dialog.locator("button.primary").click();
  }

  async expectDone(message: string | RegExp): Promise<void> {
    await expect(this.page.locator(".toast")).toContainText(message);
    await expect(this.dialog).toBeHidden();
  }

  /** Replaces the text of the SQL editor. */
  async edit(text: string): Promise<void> {
    // When text is typed over a selection, Chromium tries an inline style, which the policy blocks.
    await this.page.getByRole("textbox", { name: "SQL" }).press("Control+A");
    await this.page.keyboard.press("Delete");
    await this.page.keyboard.insertText(text);
  }

  async sql(text: string, button = "Run"): Promise<void> {
    await this.edit(text);
    await this.page.getByRole("button", { name: button, exact: true }).click();
  }

  /** Runs axe in both themes. With ALLUVIUM_SCREENSHOTS, also saves the screen in that directory. */
  async inspect(name: string): Promise<void> {
    await expect(this.page.getByText("Loading…")).toHaveCount(0);
    for (const colorScheme of ["dark", "light"] as const) {
      await this.page.emulateMedia({ colorScheme });
      const { violations } = await new AxeBuilder({ page: this.page }).setLegacyMode().analyze();
      const found = violations.map(({ id, nodes }) => `${id}: ${nodes.map((it) => it.html).join(" ")}`);
      expect.soft(found, `${name}, ${colorScheme}`).toEqual([]);
      const directory = process.env["ALLUVIUM_SCREENSHOTS"];
      if (directory) await this.page.screenshot({ path: `${directory}/${name}-${colorScheme}.png`, fullPage: true });
    }
  }
}

export const test = base.extend<{ cluster: Cluster; ui: Console }>({
  // eslint-disable-next-line no-empty-pattern -- Playwright reads the names of the fixtures there
  async cluster({}, use) {
    const cluster = new Cluster();
    await use(cluster);
    await cluster.stop();
  },
  /** ALLUVIUM_TEST_DIST names a build to test in place of the one that the binary embeds. */
  async context({ context }, use) {
    const dist = process.env["ALLUVIUM_TEST_DIST"];
    if (dist) await context.route("**/console/*.{js,css}", (it) => it.fulfill({ path: join(dist, basename(it.request().url())) }));
    await use(context);
  },
  async ui({ page, cluster }, use) {
    const problems: string[] = [];
    page.on("pageerror", (error) => problems.push(String(error)));
    page.on("dialog", (dialog) => problems.push(`a script opened ${dialog.type()}`));
    page.on("console", (message) => {
      if (/Content Security Policy|Trusted/.test(message.text())) problems.push(`${message.location().url}: ${message.text()}`);
    });
    page.on("request", (request) => {
      const isOwn = new URL(request.url()).origin === new URL(page.url()).origin;
      if (!isOwn && !request.isNavigationRequest()) problems.push(`request to ${request.url()}`);
    });
    await use(new Console(page, cluster));
    expect(problems).toEqual([]);
  },
});
