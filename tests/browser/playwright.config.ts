// The console, driven in a real browser against a real ballastd.
//
// One worker: the tests tell one story, of one appliance, from its first start on.

import { defineConfig } from "@playwright/test";

import { launchOptions } from "./support/chromium.js";

export default defineConfig({
  testDir: ".",
  // Those that tell a whole story of each page take minutes more: `cargo xtask sweep` runs them.
  testMatch: process.env.BALLAST_SWEEP ? "*.spec.ts" : ["autopilot.spec.ts", "chinese.spec.ts", "console.spec.ts", "domains.spec.ts", "global.spec.ts", "ha.spec.ts", "import.spec.ts", "mesh.spec.ts", "policy.spec.ts"],
  outputDir: "test-results",
  workers: 1,
  fullyParallel: false,
  forbidOnly: true,
  retries: 0,
  timeout: 90_000,
  expect: { timeout: 20_000 },
  reporter: [["list"]],
  use: {
    ignoreHTTPSErrors: true,
    locale: "en-US",
    viewport: { width: 1360, height: 900 },
    // A trace costs a quarter more CPU time: run a test that fails again with `--trace on`.
    screenshot: "only-on-failure",
    launchOptions,
  },
});
