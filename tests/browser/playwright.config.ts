// The console, driven in a real browser against a real ballastd.
//
// The tests of a spec share one appliance and run in order. `specs.rs` runs the specs side by side, each in its own network
// namespace.

import { defineConfig } from "@playwright/test";

import { launchOptions } from "./support/chromium.js";

/** Debian's Firefox ESR, driven with WebDriver BiDi. Playwright 1.65 sends a command that this version does not have. */
const FIREFOX = { browserName: "firefox", channel: "moz-firefox", launchOptions: { executablePath: "/usr/bin/firefox-esr" } } as const;

export default defineConfig({
  testDir: ".",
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
    ...(process.env.BALLAST_BROWSER === "firefox" ? FIREFOX : { launchOptions }),
  },
});
