// The console's frame and shared parts: navigation, themes, tabs, lists, charts and the change history.

import http from "node:http";
import type { AddressInfo } from "node:net";

import { expect, type Locator, type Page, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { row, shot, signIn } from "./support/console";
import { spread } from "./support/origin";

const SITE_COUNT = 150;
const PHONE = { width: 390, height: 844 };

/** Has no health endpoint. */
const backend = http.createServer((request, response) => {
  response.statusCode = request.url === "/health" ? 404 : 200;
  response.end();
});

let appliance: Appliance;
let api: Api;

test.beforeAll(async () => {
  await new Promise<void>((resolve) => backend.listen(0, "127.0.0.1", resolve));
  appliance = await Appliance.start();
  api = await appliance.setUp();
});

test.afterAll(async () => {
  await appliance?.stop();
  backend.closeAllConnections();
  await new Promise((resolve) => backend.close(resolve));
});

test("an empty cluster leads to the first site", async ({ page }) => {
  await signIn(page, appliance.url);
  const verdict = page.getByLabel("Cluster health");
  await expect(verdict).toContainText("Ready for your first site");
  await shot(page, "overview-empty");
  await verdict.getByRole("link", { name: "New site" }).click();
  await expect(page).toHaveURL(/\/new-site$/);
});

test("the sidebar has ten entries, and folds away the features that are not in use", async ({ page }) => {
  await signIn(page, appliance.url);
  const links = page.getByRole("navigation", { name: "Main" }).getByRole("link");
  await expect(links).toHaveCount(10);
  await links.getByText("High availability").click();
  await expect(links.getByText("Nodes")).toBeVisible();
  await expect(page.getByRole("link", { name: "Service mesh" })).toHaveCount(0);
  await page.getByRole("button", { name: "Show more" }).click();
  await page.getByRole("link", { name: "Service mesh" }).click();
  await expect(page).toHaveURL(/\/mesh$/);
  await expect(page.getByRole("button", { name: "Dark theme" })).toBeInViewport({ ratio: 1 });
});

test("a theme overrides the system's and is remembered", async ({ page }) => {
  const [light, dark] = ["rgb(244, 246, 249)", "rgb(14, 19, 26)"];
  const body = page.locator("body");
  await signIn(page, appliance.url);
  await page.getByRole("button", { name: "Dark theme" }).press("Enter");
  await expect(body).toHaveCSS("background-color", dark);
  await page.reload();
  await expect(page.getByRole("button", { name: "Dark theme" })).toHaveAttribute("aria-pressed", "true");
  await expect(body).toHaveCSS("background-color", dark);
  await page.emulateMedia({ colorScheme: "dark" });
  await page.getByRole("button", { name: "Light theme" }).click();
  await expect(body).toHaveCSS("background-color", light);
  await page.getByRole("button", { name: "System theme" }).click();
  await expect(body).toHaveCSS("background-color", dark);
});

test("YAML and history have their own tabs, and the history sums up each change", async ({ page }) => {
  await putPool("web", 1, 1);
  await putPool("web", 11, 1);
  await putPool("web", 11, 3);
  await signIn(page, `${appliance.url}/pools/web`);
  const code = page.getByRole("region", { name: "View as code" });
  await expect(row(page, "m-11")).toBeVisible();
  await expect(code).toHaveCount(0);
  await tab(page, "YAML").press("Enter");
  await expect(tab(page, "YAML")).toBeFocused();
  await expect(row(page, "m-11")).toBeHidden();
  await page.reload();
  await expect(code).toContainText("name: web");
  await expectAccessible(page);

  await tab(page, "History").click();
  const lines = page.locator(".past > li");
  await expect(lines).toContainText(["weight 1 → 3 for 11 members", "10 members added", "Created"]);
  const change = (await lines.first().innerText()).match(/#\d+/)![0];
  await lines.first().getByRole("button", { name: /^Undo change/ }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Apply" }).click();
  await expect(lines.first()).toContainText(`Reverts change ${change}`);
  await expect(lines.first()).toContainText("weight 3 → 1 for 11 members");
  await expectAccessible(page);
  await shot(page, "pool-history");
  await page.goBack();
  await expect(code).toBeVisible();
});

test("Shift-click selects a range, and notifications leave the selection bar free", async ({ page }) => {
  await putPool("range", 12, 1);
  await signIn(page, `${appliance.url}/pools/range`);
  for (const name of ["m-2", "m-3", "m-4"]) {
    await page.getByRole("button", { name: `Disable ${name}`, exact: true }).click();
    await expect(page.locator(".toast").filter({ hasText: name })).toBeVisible();
  }
  await page.getByLabel("Select m-5").click();
  await page.getByLabel("Select m-10").click({ modifiers: ["Shift"] });
  const bar = page.getByRole("region", { name: "6 selected" });
  for (const size of [page.viewportSize()!, PHONE]) {
    await page.setViewportSize(size);
    const [toasts, below] = [(await page.locator(".toaster").boundingBox())!, (await bar.boundingBox())!];
    expect(toasts.y + toasts.height).toBeLessThanOrEqual(below.y);
    await shot(page, `selection-${size.width}`);
  }
});

test("a member that is down names its check and links to the monitor", async ({ page }) => {
  const http = { path: "/health" };
  await api.put("monitors/blog", { name: "blog", spec: { type: "http", interval_ms: 500, timeout_ms: 500, fall: 1, http } });
  await site("blog", ["blog"]);
  await signIn(page, appliance.url);
  for (const path of ["/", "/virtual-servers/blog", "/pools/blog"]) {
    await page.goto(appliance.url + path);
    await expectFailedCheck(page.getByRole("main"), "blog");
    await shot(page, `failing-check${path.replaceAll("/", "-")}`);
    await expectAccessible(page);
  }
  await page.getByRole("rowheader").getByRole("button").click();
  await expectFailedCheck(page.getByRole("dialog"), "blog");
  await page.getByRole("dialog").getByRole("link", { name: "View monitor blog" }).click();
  await expect(page.getByRole("heading", { level: 1 })).toContainText("blog");
  await expect(page).toHaveURL(/\/monitors\/blog$/);
});

test("New site shows why its members are down", async ({ page }) => {
  await signIn(page, `${appliance.url}/new-site`);
  const field = (name: string) => page.getByRole("textbox", { name, exact: true });
  await field("Name").fill("wiki");
  await page.getByRole("combobox", { name: "Address", exact: true }).selectOption("Other…");
  await field("Other address").fill("127.0.0.1");
  await field("Port").fill(String(await freePort()));
  await field("Servers").fill(`127.0.0.1:${(backend.address() as AddressInfo).port}`);
  await field("Health check path").fill("/health");
  await page.getByRole("button", { name: "Create site" }).click();
  await expectFailedCheck(page.getByRole("list", { name: "Members that are down" }), "wiki");
  await page.getByRole("button", { name: "Send" }).click();
  await expect(page.getByRole("region", { name: "Test request" })).toContainText("No pool member is available");
  await expectAccessible(page);
  await shot(page, "new-site-down");
});

test("the searches on Changes and Map are in the URL", async ({ page }) => {
  await signIn(page, appliance.url);
  const search = page.getByRole("searchbox", { name: "Search" });
  for (const path of ["/changes", "/map"]) {
    await page.goto(appliance.url + path);
    await search.fill("blog");
    await expect(page).toHaveURL(`${appliance.url}${path}?q=blog`);
    await page.reload();
    await expect(search).toHaveValue("blog");
    await expect(page.getByRole("main")).toContainText("blog");
    await expect(page.getByRole("main")).not.toContainText("wiki");
  }
});

test("on a phone, every control can be scrolled clear of notifications", async ({ page }) => {
  await page.setViewportSize(PHONE);
  await putPool("phone", 4, 1);
  await signIn(page, `${appliance.url}/pools/phone`);
  for (const name of ["m-1", "m-2", "m-3"]) {
    await page.getByRole("button", { name: `Disable ${name}`, exact: true }).click();
    await expect(page.locator(".toast:visible")).toHaveText([new RegExp(name)]);
  }
  await page.evaluate(() => window.scrollTo(0, document.body.scrollHeight));
  const box = async (selector: string) => (await page.locator(selector).last().boundingBox())!;
  const [content, toast, navigation] = [await box("#main .card"), await box(".toaster"), await box(".sidebar")];
  expect(content.y + content.height).toBeLessThanOrEqual(toast.y);
  expect(toast.y + toast.height).toBeLessThanOrEqual(navigation.y);
  await shot(page, "toast-phone");
});

test("events are ticks under the axis, quantiles differ in colour, and charts line up", async ({ page }) => {
  await spread(await site("shop"), 30);
  await expect.poll(async () => (await api.get("measurements?virtual_server=shop")).total?.requests).toBe(30);
  await signIn(page, `${appliance.url}/virtual-servers/shop?tab=metrics`);
  const chart = page.getByRole("figure", { name: "Response time" });
  const plot = (await chart.getByRole("img").boundingBox())!;
  const tick = (await chart.locator(".chart-mark").first().boundingBox())!;
  expect(tick.y).toBeGreaterThanOrEqual(plot.y + plot.height);
  const colours = await chart.locator(".chart-key path").evaluateAll((keys) => keys.map((key) => getComputedStyle(key).stroke));
  expect(new Set(colours).size).toBe(3);
  const offsets = await page.getByRole("figure").evaluateAll((charts) =>
    charts.map((it) => Math.round(it.querySelector("[role=img]")!.getBoundingClientRect().y - it.getBoundingClientRect().y)),
  );
  expect(new Set(offsets).size).toBe(1);
  await expectAccessible(page);
  await shot(page, "site-metrics");
  await page.getByLabel("Mark on charts").uncheck();
  await expect(page.locator(".chart-mark")).toHaveCount(0);
});

test("a long list sorts numbers, keeps state and address in view, and has its filter in the URL", async ({ page }) => {
  await putPool("parked", 0, 1);
  const name = (i: number) => `customer-frontend-${i}`;
  // Disabled virtual servers bind no address.
  const spec = (i: number) => ({ enabled: false, protocol: "http", addresses: ["192.0.2.1"], ports: [10_000 + i], pool: "parked" });
  await api.post("apply", { virtual_servers: Array.from({ length: SITE_COUNT }, (_, i) => ({ name: name(i), spec: spec(i) })) });
  await signIn(page, `${appliance.url}/virtual-servers?q=customer`);
  await expect(page.getByRole("rowheader").nth(2)).toHaveText(name(2));
  for (const size of [PHONE, { width: 1440, height: 900 }]) {
    await page.setViewportSize(size);
    await shot(page, `long-list-${size.width}`);
    for (const text of ["Disabled", "192.0.2.1:10002"]) {
      await expect(page.getByRole("row").nth(3).getByText(text)).toBeInViewport({ ratio: 0.99 });
    }
  }
  const search = page.getByRole("searchbox", { name: "Search" });
  await search.fill("100% a&b");
  await expect(page).toHaveURL(/\?q=100%25%20a%26b$/);
  await expect(search).toBeFocused();
  await page.reload();
  await expect(search).toHaveValue("100% a&b");
  await search.fill("frontend-14");
  await page.getByRole("link", { name: name(147) }).click();
  await page.getByRole("main").getByRole("link", { name: "Virtual servers" }).click();
  await expect(search).toHaveValue("frontend-14");
  await expect(page).toHaveURL(/\?q=frontend-14$/);
});

test("a large change is searched in full, and an unrelated undo does not warn about it", async ({ page }) => {
  await putPool("small", 1, 1);
  await api.post("apply", { pools: Array.from({ length: 150 }, (_, i) => ({ name: `bulk-${100 + i}`, spec: {} })) });
  await signIn(page, `${appliance.url}/changes`);
  const lines = page.locator(".past > li");
  await lines.filter({ hasText: "pool small" }).getByRole("button", { name: /^Undo change/ }).click();
  const dialog = page.getByRole("dialog");
  await expect(dialog.getByRole("button", { name: "Apply" })).toBeVisible();
  await expect(dialog).not.toContainText("will also be lost");
  await page.keyboard.press("Escape");
  await shot(page, "changes-summaries");
  await page.getByRole("searchbox", { name: "Search" }).fill("bulk-249");
  await expect(lines).toHaveText([/Created.*150 resources/]);
});

test("old processes and members from DNS are explained", async ({ page }) => {
  await putPool("dns", 1, 1);
  // Both are added to the API's responses: a real one would need an upgrade or a DNS server.
  await page.route(/\/api\/v1\/pools(\?|$)/, async (route) => {
    const json = await (await route.fetch()).json();
    json.items.find((it: any) => it.name === "dns").spec.dns_members = [{ host: "app.test", port: 80 }];
    await route.fulfill({ json });
  });
  await page.route("**/api/v1/status", async (route) => {
    const json = await (await route.fetch()).json();
    const node = json.nodes[0].status;
    node.old_processes = [{ pid: 42, version: "0.2.9", connections: 17, counted_index: 1 }];
    const member = node.members.find((it: any) => it.pool === "dns");
    node.members.push({ ...member, member: "app.test@192.0.2.9:80", address: "192.0.2.9:80" });
    await route.fulfill({ json });
  });
  await signIn(page, `${appliance.url}/nodes`);
  await expect(page.getByText("Old process 0.2.9: 17 connections")).toBeVisible();
  await shot(page, "nodes-old-process");
  await page.goto(`${appliance.url}/pools/dns`);
  await expect(page.getByText("Discovered members can be drained or disabled one by one")).toBeVisible();
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

test("dropped nodes share one notice", async ({ page }) => {
  // Added to the API's response; ha.spec.ts drops real nodes.
  await page.route("**/api/v1/status", async (route) => {
    const json = await (await route.fetch()).json();
    const dropped = (node: string) => ({ code: "node_dropped", severity: "warning", parameters: { node }, message: node });
    await route.fulfill({ json: { ...json, diagnostics: ["lb2", "witness"].map(dropped) } });
  });
  await signIn(page, `${appliance.url}/nodes`);
  const notice = page.getByRole("status").filter({ hasText: "ballastd rejoin" });
  await expect(notice.getByRole("listitem")).toContainText(["lb2 was dropped", "witness was dropped"]);
  for (const size of [page.viewportSize()!, PHONE]) {
    await page.setViewportSize(size);
    await expect(notice.getByRole("button", { name: "Copy" })).toBeInViewport({ ratio: 1 });
    await expectAccessible(page);
    await shot(page, `dropped-${size.width}`);
  }
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

async function expectFailedCheck(within: Locator, monitor: string): Promise<void> {
  await expect(within).toContainText(new RegExp(`monitor ${monitor}: GET /health returned 404, expected 200-399`, "i"));
  const link = within.getByRole("link", { name: `View monitor ${monitor}` }).first();
  await expect(link).toHaveAttribute("href", `/monitors/${monitor}`);
}

function tab(page: Page, name: string): Locator {
  return page.getByRole("navigation", { name: "Tabs" }).getByRole("link", { name });
}

/** A pool without monitors that gets no traffic, so nothing connects to its members. */
async function putPool(name: string, count: number, weight: number): Promise<void> {
  const member = (_: unknown, i: number) => ({ name: `m-${i + 1}`, address: `192.0.2.${i + 1}`, port: 80, weight });
  await api.put(`pools/${name}`, { name, spec: { members: Array.from({ length: count }, member) } });
}

/** Creates a virtual server and its pool; returns the port. */
async function site(name: string, monitors: string[] = []): Promise<number> {
  const members = [{ address: "127.0.0.1", port: (backend.address() as AddressInfo).port }];
  await api.put(`pools/${name}`, { name, spec: { monitors, members } });
  const port = await freePort();
  await api.put(`virtual-servers/${name}`, { name, spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: name } });
  return port;
}
