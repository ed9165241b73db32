import { defineConfig } from "@playwright/test";

export default defineConfig({
  testDir: "tests",
  // Each test runs a cluster.
  workers: 1,
  timeout: 240_000,
  expect: { timeout: 30_000 },
  forbidOnly: true,
  reporter: "list",
  use: {
    actionTimeout: 30_000,
    viewport: { width: 1360, height: 860 },
    launchOptions: {
      executablePath: process.env["ALLUVIUM_TEST_CHROMIUM"] ?? "/usr/bin/chromium",
      // The browser resolves no name but those of the tests, so it reaches only loopback.
      args: ["--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-proxy-server"],
    },
  },
});
