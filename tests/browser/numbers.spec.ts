// Metrics during an incident: one site is down, one returns errors although its monitor passes, and one is healthy.
//
// The tests run in order, on one appliance, after some traffic has been recorded.

import http from "node:http";
import type { AddressInfo } from "node:net";

import { expect, type Locator, type Page, request, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, USER, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { clicks, shot, signIn } from "./support/console";
import { Origin, spread } from "./support/origin";

const LIMITED = "shopkeeper";
const GOOD_COUNT = 150;
const BAD_COUNT = 40;

const good = new Origin("good");
/** Passes its health check, but responds with 503 to every other request. */
const moody = http.createServer((request, response) => {
  response.statusCode = request.url === "/health" ? 200 : 503;
  response.end();
});

let appliance: Appliance;
let api: Api;

test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  await good.start();
  await new Promise<void>((resolve) => moody.listen(0, "127.0.0.1", resolve));
  appliance = await Appliance.start();
  const setUp = await request.newContext({ baseURL: appliance.url, ignoreHTTPSErrors: true });
  const administrator = { code: appliance.setupCode, username: USER, password: PASSWORD };
  expect((await setUp.post("/api/v1/setup", { data: administrator })).status()).toBe(201);
  await setUp.dispose();
  api = await appliance.signIn();
  await api.put("monitors/quick", {
    name: "quick",
    spec: { type: "http", interval_ms: 500, timeout_ms: 500, rise: 1, fall: 1, http: { path: "/health" } },
  });
  const shop = await site("shop", good.port);
  const forum = await site("forum", (moody.address() as AddressInfo).port);
  await site("archive", await freePort(), false);
  await expect.poll(upCount, "monitors have found both members").toBe(2);
  await spread(shop, GOOD_COUNT);
  await spread(forum, BAD_COUNT);
  await expect.poll(() => errorCount("forum"), "what was served is measured").toBe(BAD_COUNT);
});

test.afterAll(async () => {
  await appliance?.stop();
  moody.closeAllConnections();
  await Promise.all([good.stop(), new Promise((resolve) => moody.close(resolve))]);
});

test("errors from members are reported even though all monitors pass", async ({ page }) => {
  await signIn(page, appliance.url);
  const verdict = page.getByLabel("Cluster health");
  await expect(verdict).toContainText(/\d %.* of all requests are returning errors/);
  await expect(verdict).toHaveClass(/bad/);
  await expect(page.getByRole("figure", { name: "Errors per second" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "overview-errors");
});

test("the overview turns red when clients are rejected, and links to the cause", async ({ page }) => {
  const archive = await api.get("virtual-servers/archive");
  await api.put("virtual-servers/archive", { ...archive, spec: { ...archive.spec, enabled: true } });
  await signIn(page, appliance.url);
  const verdict = page.getByLabel("Cluster health");
  await expect(verdict).toContainText("2 virtual servers are unavailable");
  await expect(verdict).toContainText(`forum: ${BAD_COUNT} of the last ${BAD_COUNT} requests or connections failed`);
  await expect(verdict).toHaveClass(/bad/);
  await expect(verdict).toContainText(/refused/i);
  await expect(verdict.getByRole("link", { name: "virtual server archive" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "overview-trouble");
  const count = await clicks(page, () => verdict.getByRole("link", { name: "pool archive" }).click());
  expect(count).toBe(1);
  await expect(page.getByRole("heading", { name: "archive", level: 1 })).toBeVisible();
});

test("the p99 of the last hour is two clicks away, for any virtual server", async ({ page }) => {
  await signIn(page, appliance.url);
  const count = await clicks(page, async () => {
    await page.getByRole("link", { name: "Metrics", exact: true }).click();
    await page.getByRole("navigation", { name: "Show" }).getByRole("link", { name: "shop", exact: true }).click();
    await expect(page.getByRole("heading", { name: "Virtual server shop" })).toBeVisible();
  });
  expect(count).toBe(2);
  await expect(tile(page, "p99")).toContainText(/\d ms/);
  await expect(tile(page, "Requests")).toContainText(String(GOOD_COUNT));
  await expect(tile(page, "5xx")).toContainText("0 %");
  await expectAccessible(page);
  await shot(page, "measurements");

  await page.goto(`${appliance.url}/virtual-servers/forum`);
  await page.getByRole("main").getByRole("link", { name: "Metrics" }).click();
  await expect(tile(page, "5xx")).toContainText("100 %");
});

test("charts show the values at a point in time, with the mouse and the keyboard", async ({ page }) => {
  await signIn(page, `${appliance.url}/measurements?virtual_server=forum&last=15m`);
  const chart = page.getByRole("figure", { name: "Errors per second" });
  const moment = page.getByRole("slider");
  await expect(moment).toHaveAccessibleName("Latest values");
  await chart.getByRole("img").hover();
  await expect(moment).toHaveAccessibleName(/^Values at .*\d\d:\d\d:\d\d$/);
  await page.mouse.move(0, 0);
  await expect(moment).toHaveAccessibleName("Latest values");

  await moment.focus();
  await page.keyboard.press("ArrowLeft");
  await expect(moment).toHaveAccessibleName(/^Values at/);
  const now = page.getByRole("button", { name: "Back to latest" });
  await now.press("Enter");
  await expect(moment).toHaveAccessibleName("Latest values");

  await page.getByText("Data table").click();
  const rows = page.getByRole("group", { name: "Data table" }).getByRole("row");
  await expect(rows.nth(2)).toContainText(/\d\d:\d\d:\d\d/);
  const download = page.waitForEvent("download");
  await page.getByRole("link", { name: "Download as CSV" }).click();
  expect((await download).suggestedFilename()).toBe("measurements.csv");
});

test("dragging across a chart zooms in, and Back zooms out", async ({ page }) => {
  await signIn(page, `${appliance.url}/measurements`);
  const chart = page.getByRole("figure", { name: "Requests per second" }).getByRole("img");
  await chart.scrollIntoViewIfNeeded();
  const area = (await chart.boundingBox())!;
  const y = area.y + area.height / 2;
  const at = (part: number) => area.x + area.width * part;
  await page.mouse.move(at(0.3), y);
  await page.mouse.down();
  await page.mouse.move(at(0.6), y, { steps: 4 });
  await page.mouse.up();
  await expect(page).toHaveURL(/since_ms=\d+&until_ms=\d+/);
  await page.goBack();
  await expect(page).toHaveURL(/\/measurements$/);

  await page.getByRole("link", { name: "Zoom out" }).press("Enter");
  await expect(page).toHaveURL(/last=2h/);
  await expect(page.getByRole("link", { name: "Zoom out" }), "the same key goes on").toBeFocused();
});

test("changes are listed and linked next to the charts", async ({ page }) => {
  await signIn(page, `${appliance.url}/measurements?pool=archive`);
  const happened = page.getByRole("region", { name: "Events in this time range" });
  const change = happened.getByRole("link", { name: "admin changed pool archive" });
  await expect(change).toHaveAttribute("href", /^\/changes\/\d+$/);
  await expect(happened).toContainText(/of archive went down/);
});

test("a user scoped by label must select a resource, and sees no cluster totals", async ({ page }) => {
  const spec = { role: "viewer", password: PASSWORD, scope: ["team=shop"] };
  await api.put(`users/${LIMITED}`, { name: LIMITED, spec });
  await signIn(page, `${appliance.url}/measurements`, LIMITED);
  await expect(page.getByText("Select a virtual server or pool")).toBeVisible();
  await page.getByRole("navigation", { name: "Show" }).getByRole("link", { name: "shop", exact: true }).click();
  await expect(tile(page, "Requests")).toBeVisible();
  await page.getByRole("link", { name: "Overview" }).click();
  await expect(page.getByLabel("Cluster health")).toBeVisible();
  await expect(page.getByRole("figure")).toHaveCount(0);
});

test("both pages work on a phone, in both languages and themes", async ({ page }) => {
  await page.setViewportSize({ width: 390, height: 844 });
  await signIn(page, `${appliance.url}/measurements?virtual_server=forum`);
  await expect(page.getByRole("figure").first()).toBeVisible();
  await expectAccessible(page);
  await shot(page, "measurements-phone");
  await page.getByRole("button", { name: "简体中文" }).click();
  await expect(page.getByRole("figure", { name: "响应时间" })).toBeVisible();
  await expectAccessible(page);
  await page.getByRole("link", { name: "概览" }).click();
  await expect(page.getByRole("figure", { name: "响应时间" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "overview-phone-zh");
});

/** Creates a virtual server and a pool with one member, both labeled `team=<name>`. Returns the listening port. */
async function site(name: string, memberPort: number, enabled = true): Promise<number> {
  const [port, labels] = [await freePort(), { team: name }];
  const members = [{ address: "127.0.0.1", port: memberPort }];
  await api.put(`pools/${name}`, { name, labels, spec: { monitors: ["quick"], members } });
  const spec = { enabled, protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: name };
  await api.put(`virtual-servers/${name}`, { name, labels, spec });
  return port;
}

/** How many members are up. */
async function upCount(): Promise<number> {
  const { members } = (await api.get("status")).nodes[0].status;
  return members.filter((member: { health: string }) => member.health === "up").length;
}

/** The number of 5xx responses recorded so far for a virtual server. */
async function errorCount(virtualServer: string): Promise<number> {
  const measured = await api.get(`measurements?virtual_server=${virtualServer}`);
  return measured.total?.responses?.["5xx"] ?? 0;
}

/** The tile with this name, which summarizes the whole time range. */
function tile(page: Page, name: string): Locator {
  return page.locator(".tile").filter({ has: page.getByText(name, { exact: true }) });
}
