// Troubleshooting failed requests to a site: the cause, the request path, common traits, and the matching rules.
//
// The tests run in order, on one appliance. One member responds with 503 to every client request, and the pool behind
// /api is down.

import http from "node:http";
import type { AddressInfo } from "node:net";

import { expect, type Locator, type Page, request, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, USER, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { clicks, go, shot, signIn } from "./support/console";
import { Origin, spread } from "./support/origin";

const API_COUNT = 12;
const SPREAD_COUNT = 20;

const good = new Origin("good");
/** Passes its health check, but responds with 503 to every other request. */
const moody = http.createServer((request, response) => {
  response.statusCode = request.url === "/health" ? 200 : 503;
  response.end();
});

let appliance: Appliance;
let api: Api;
let port: number;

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
  const member = (name: string, port: number) => ({ name, address: "127.0.0.1", port });
  const members = [member("good", good.port), member("moody", (moody.address() as AddressInfo).port)];
  await pool("web", members);
  await pool("api", [member("api-1", await freePort())]);
  await api.put("policies/routing", {
    name: "routing",
    spec: {
      rules: [
        { name: "api", when: { path: { prefix: "/api" } }, action: { pool: "api" } },
        { name: "old", when: { path: { exact: "/old" } }, action: { redirect: { status: 301, path: { set: "/" } } } },
      ],
    },
  });
  port = await freePort();
  await api.put("virtual-servers/shop", {
    name: "shop",
    spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: "web", policies: ["routing"] },
  });
  await expect.poll(async () => health("api-1"), "the monitor has found the member").toBe("down");
  await expect.poll(async () => health("moody")).toBe("up");
  for (let i = 0; i < API_COUNT; i += 1) {
    expect(await ask("/api/cart")).toBe(503);
  }
});

test.afterAll(async () => {
  await appliance?.stop();
  moody.closeAllConnections();
  await Promise.all([good.stop(), new Promise((resolve) => moody.close(resolve))]);
});

test("the cause of a site's 503 responses is two clicks away", async ({ page }) => {
  await signIn(page, appliance.url);
  const count = await clicks(page, async () => {
    await go(page, "Sites");
    await page.getByRole("table").getByRole("link", { name: "shop" }).first().click();
    await expect(part(page, "State")).toContainText("Service unavailable");
  });
  expect(count).toBeLessThanOrEqual(2);
  await expect(part(page, "State")).toContainText("requests handled by policy routing");

  const way = part(page, "Request path");
  await expect(way).toContainText(`127.0.0.1:${port}`);
  await expect(way.getByRole("listitem").filter({ hasText: "routing/api" }).first()).toContainText(/api-1.*refused/is);
  await expect(way).toContainText("Redirect: 301");
  await expect(way).toContainText("All other requests");
  await way.getByRole("link", { name: "pool web" }).focus();
  await page.keyboard.press("Enter");
  await expect(page).toHaveURL(/\/pools\/web$/);
});

test("live requests show what failures have in common, and which rules they match", async ({ page }) => {
  await open(page);
  const requests = part(page, "Live requests");
  await requests.getByRole("button", { name: "5xx" }).click();
  await expect(requests.getByText("Live", { exact: true })).toBeVisible();
  await spread(port, SPREAD_COUNT);
  await expect(requests.getByRole("row").nth(1)).toContainText("503");

  const common = requests.getByRole("button", { name: /Member moody/ });
  await expect(common).toContainText(/(\d+) of \1/);
  await common.click();
  await expect(requests.getByRole("button", { name: "Remove filter: Member moody" })).toBeVisible();
  await expect(requests.getByText("Live", { exact: true })).toBeVisible();
  await spread(port, SPREAD_COUNT);

  const first = requests.getByRole("row").nth(1);
  await expect(first).toContainText("moody");
  await first.getByRole("button").focus();
  await page.keyboard.press("Enter");
  await expect(requests).toContainText("Time to first byte");
  await expectAccessible(page);
  await shot(page, "site-requests");
  await requests.getByRole("button", { name: "Show matching rules" }).click();
  const trial = part(page, "Test a request");
  await expect(trial.getByRole("heading")).toBeFocused();
  await expect(trial).toContainText(/Would be sent to member (good|moody) of pool web/);
  await expect(trial).toContainText("No rule matches");

  await requests.getByRole("button", { name: "Pause" }).click();
  await expect(requests.getByText("Paused")).toBeVisible();
});

test("an invalid filter is rejected", async ({ page }) => {
  await open(page);
  const requests = part(page, "Live requests");
  await requests.getByText("Filter", { exact: true }).click();
  await requests.getByLabel("Status").fill("teapot");
  await requests.getByLabel("Client").fill("192.0.2.7/24");
  await page.keyboard.press("Enter");
  await expect(requests.getByText("Enter a status such as 503")).toBeVisible();
  await expect(requests.getByText("Enter an IP address or a network")).toBeVisible();
  await expect(requests.getByLabel("Status")).toBeFocused();
});

test("a request is tested without being sent", async ({ page }) => {
  await open(page);
  const trial = part(page, "Test a request");
  await trial.getByLabel("URL").first().fill("https://shop.example/api/cart?id=1");
  await page.keyboard.press("Enter");
  await expect(trial).toContainText("The request would fail with status 503");
  await expect(trial).toContainText("No pool member is available");
  await expect(trial.getByRole("listitem").filter({ hasText: "routing/api" })).toContainText("matches");

  await trial.getByLabel("URL").first().fill("/old");
  await trial.getByRole("button", { name: "Test" }).click();
  await expect(trial).toContainText("A rule would respond with 301");
  await trial.getByRole("button", { name: "Send request" }).click();
  await expect(trial).toContainText(`from 127.0.0.1:${port}`);
  await trial.getByText("Headers and client address").click();
  await trial.getByLabel("Headers").fill("nonsense");
  await trial.getByRole("button", { name: "Test" }).click();
  await expect(trial.getByText("“nonsense” is not a valid header")).toBeVisible();
  await expectAccessible(page);
});

test("responses are grouped by status class, and failures by reason", async ({ page }) => {
  await open(page);
  const answers = part(page, "Responses in the last hour");
  const reason = answers.getByRole("listitem").filter({ hasText: "No pool member is available" });
  await expect(reason).toContainText(String(API_COUNT), { timeout: 40_000 });
  await expect(answers.getByRole("list", { name: "By status" })).toContainText("5xx");
  await page.getByRole("main").getByRole("link", { name: "Metrics" }).click();
  await expect(page.getByRole("figure", { name: "Response time" })).toBeVisible();
  await page.getByRole("link", { name: "Summary" }).click();

  await reason.getByRole("button", { name: "Watch no_member" }).click();
  const requests = part(page, "Live requests");
  await expect(requests.getByText("Live", { exact: true })).toBeVisible();
  await ask("/api/cart");
  await expect(requests.getByRole("row").nth(1)).toContainText("/api/cart");
  await expectAccessible(page);
  await shot(page, "site");
});

test("disabling a site explains the impact, and can be undone", async ({ page }) => {
  await open(page);
  await page.getByRole("button", { name: "Disable…" }).click();
  const dialog = page.getByRole("dialog", { name: "Disable shop?" });
  await expect(dialog).toContainText("Clients will no longer be able to connect");
  await dialog.getByRole("button", { name: "Disable" }).click();
  await expect(part(page, "State")).toContainText("Disabled: clients cannot connect");
  await expect(ask("/")).rejects.toThrow(/ECONNREFUSED/);

  await page.getByRole("button", { name: "Undo" }).click();
  await expect(part(page, "State")).toContainText("Service unavailable");
  await expect.poll(() => ask("/old").catch(() => undefined)).toBe(301);
});

test("the page works on a phone, in Chinese", async ({ page }) => {
  await page.setViewportSize({ width: 390, height: 844 });
  await open(page);
  await page.getByRole("button", { name: "简体中文" }).click();
  await expect(part(page, "请求路径")).toContainText("所有其他请求");
  const trial = part(page, "测试请求");
  await trial.getByLabel("URL").first().fill("/api");
  await trial.getByRole("button", { name: "测试" }).click();
  await expect(trial).toContainText("请求将失败，状态码 503");
  const overflow = await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth);
  expect(overflow, "nothing is wider than the screen").toBeLessThanOrEqual(0);
  await expectAccessible(page);
  await shot(page, "site-phone");
});

async function pool(name: string, members: unknown[]): Promise<void> {
  await api.put(`pools/${name}`, { name, spec: { algorithm: "round_robin", monitors: ["quick"], members } });
}

/** A member's health, as reported by its monitors. */
async function health(member: string): Promise<string | undefined> {
  const status = await api.get("status");
  return status.nodes[0].status.members.find((it: { member: string }) => it.member === member)?.health;
}

async function open(page: Page): Promise<void> {
  await signIn(page, `${appliance.url}/virtual-servers/shop`);
  await expect(page.getByRole("heading", { name: "shop", exact: true })).toBeVisible();
}

/** The page region with this heading or label. */
function part(page: Page, name: string): Locator {
  return page.getByRole("region", { name, exact: true });
}

/** Sends a request to the site and returns the response status. */
function ask(path: string): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const sent = http.get({ host: "127.0.0.1", port, path, agent: false }, (response) => {
      response.resume();
      response.on("end", () => resolve(response.statusCode));
    });
    sent.once("error", reject);
  });
}
