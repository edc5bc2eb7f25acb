// What `cargo xtask bench console` has a browser do: `node measure.js TASK URL ROUNDS`, with the administrator's password
// in PASSWORD. Prints one line of JSON, `{"bytes": …, "times_ms": […]}`, and ends with its standard input.
//
//   load    the first load with nothing kept from before: bytes as they come, and when the first field can be typed in
//   list    a key in the search of a list of virtual servers, until the rows that are left are painted
//   pages   with 500 pools and 1,000 sites, a click on a link to each of the main pages, until its content is painted
//   watch   the overview stays open

const { chromium } = require("@playwright/test");

const { launchOptions } = require("./support/chromium.js");

const [task, url, rounds] = process.argv.slice(2);
const TYPED = "site-0421";
/** Longest wait for a page, in ms: thousands of resources take a while. */
const TIMEOUT_MS = 60_000;

/** The main pages, each with a text that appears only when its data has arrived. */
const PAGES = {
  "/sites": "site-0.example.com",
  "/sites/site-500": "site-500.example.com",
  "/pools": "pool-0",
  "/pools/pool-250": "member-49",
  "/pools/pool-250?tab=settings": "Retries and overload",
  "/servers": "127.1.0.1",
  "/virtual-servers/http": "site-0",
  "/": "Members up",
};

const tasks = { load, list, pages, watch };

async function main() {
  const browser = await chromium.launch(launchOptions);
  try {
    const figures = await tasks[task](browser);
    console.log(JSON.stringify(figures));
    await new Promise((resolve) => process.stdin.resume().once("end", resolve));
  } finally {
    await browser.close();
  }
}

async function open(browser) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, locale: "en-US" });
  context.setDefaultTimeout(TIMEOUT_MS);
  return context.newPage();
}

async function load(browser) {
  const found = { bytes: 0, times_ms: [] };
  for (let round = 0; round < Number(rounds); round += 1) {
    const page = await open(browser);
    await page.goto(url, { waitUntil: "commit" });
    const ready = await page.waitForFunction(
      () => document.activeElement?.tagName === "INPUT" && performance.now(),
      undefined,
      { polling: "raf" },
    );
    found.times_ms.push(await ready.jsonValue());
    found.bytes = await page.evaluate(() => {
      const files = performance.getEntriesByType("resource").filter((entry) => !entry.name.includes("/api/"));
      const all = [...performance.getEntriesByType("navigation"), ...files];
      return all.reduce((sum, entry) => sum + entry.encodedBodySize, 0);
    });
    await page.context().close();
  }
  return found;
}

async function signIn(browser, path) {
  const page = await open(browser);
  await page.goto(url + path);
  await page.getByLabel("Username").fill("admin");
  await page.getByLabel("Password").fill(process.env.PASSWORD);
  await page.getByRole("button", { name: "Sign in" }).click();
  return page;
}

async function list(browser) {
  const page = await signIn(browser, "/virtual-servers");
  await page.getByRole("rowheader", { name: "site-00000" }).waitFor();
  const times_ms = [];
  for (let round = 0; round < Number(rounds); round += 1) {
    const round_ms = await page.getByRole("searchbox").evaluate(async (input, typed) => {
      const times = [];
      for (let length = 1; length <= typed.length; length += 1) {
        const begun = performance.now();
        input.value = typed.slice(0, length);
        input.dispatchEvent(new Event("input", { bubbles: true }));
        // A frame begins, and after it is painted comes the next task.
        await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
        times.push(performance.now() - begun);
      }
      return times;
    }, TYPED);
    await page.getByRole("rowheader", { name: `${TYPED}0` }).waitFor();
    times_ms.push(...round_ms);
  }
  return { bytes: 0, times_ms };
}

async function pages(browser) {
  const page = await signIn(browser, "/requests");
  await page.getByText("Live", { exact: true }).waitFor();
  const times_ms = [];
  for (let round = 0; round < Number(rounds); round += 1) {
    for (const [path, text] of Object.entries(PAGES)) {
      const time_ms = await page.evaluate(visit, { path, text, timeout_ms: TIMEOUT_MS });
      console.error(`${path}: ${Math.round(time_ms)} ms`);
      times_ms.push(time_ms);
    }
  }
  return { bytes: 0, times_ms };
}

/** Runs in the browser. Follows a link to `path`, and returns the time until `text` is painted. */
async function visit({ path, text, timeout_ms }) {
  const link = Object.assign(document.createElement("a"), { href: path });
  const started = performance.now();
  document.body.appendChild(link).click();
  link.remove();
  do {
    if (performance.now() - started > timeout_ms) {
      throw new Error(`${path} did not show ${text}`);
    }
    await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
  } while (!document.querySelector("main").textContent.includes(text));
  return performance.now() - started;
}

async function watch(browser) {
  const page = await signIn(browser, "/");
  await page.getByText("Live", { exact: true }).waitFor();
  return { bytes: 0, times_ms: [] };
}

main().catch((error) => {
  console.error(error);
  process.exitCode = 1;
});
