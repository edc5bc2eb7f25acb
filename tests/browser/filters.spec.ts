// Filters, credential sets and monitor scripts are set up in the console, and take effect.

import { expect, type Page, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { editor, row, shot, signIn } from "./support/console";
import { Origin } from "./support/origin";

const origin = new Origin("shop");
let appliance: Appliance;
let api: Api;
let port: number;

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
  await origin.start();
  port = await freePort();
  await api.put("pools/shop", { spec: { members: [{ address: "127.0.0.1", port: origin.port }] } });
  await api.put("virtual-servers/shop", { spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: "shop" } });
});

test.afterAll(async () => {
  await appliance?.stop();
  await origin.stop();
});

test("the cache is enabled on a virtual server, and purged", async ({ page, request }) => {
  const cacheStatus = async () => (await request.get(`http://127.0.0.1:${port}/a`)).headers()["cache-status"] ?? "";
  const dialog = await edit(page, "virtual-servers/shop");
  const filters = dialog.getByRole("group", { name: "Add filter" });
  await expect(filters.getByRole("button", { name: "Disabled filters" })).toHaveCount(0);
  await filters.getByRole("button", { name: "Cache", exact: true }).click();
  await dialog.getByRole("button", { name: "Add: Default lifetimes" }).click();
  const lifetime = dialog.getByRole("group", { name: "Default lifetimes 1" });
  await lifetime.getByLabel(/^Status/).fill("200");
  await lifetime.getByLabel(/\(s\)$/).fill("600");
  await expectAccessible(page);
  await shot(page, "filters");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  await expect.poll(cacheStatus).toContain("hit");

  const cache = page.getByRole("region", { name: "Cache" });
  await cache.getByLabel("Exact URL", { exact: true }).fill(`http://127.0.0.1:${port}/a`);
  await cache.getByRole("button", { name: "Purge on all nodes" }).click();
  await expect(cache).toContainText("Responses purged: 1");
  expect(await cacheStatus()).toContain("fwd=uri-miss");
});

test("a new site on the same port does not inherit the cache", async ({ page }) => {
  await signIn(page, `${appliance.url}/new-site`);
  await page.getByLabel("Name", { exact: true }).fill("blog");
  await page.getByLabel("Domains", { exact: true }).fill("blog.test");
  await page.getByLabel("Address", { exact: true }).selectOption("127.0.0.1 (used by shop)");
  await page.getByLabel("Port", { exact: true }).fill(String(port));
  await page.getByRole("textbox", { name: "Servers" }).fill(`uwsgi_pass 127.0.0.1:${origin.port};`);
  await expect(page.locator("main")).toContainText("policies and filters do not apply to the site.");
  await shot(page, "new-site-filters");
  await page.getByRole("button", { name: "Create site" }).click();
  await expect(page.getByText("Site blog created").first()).toBeVisible();
  expect((await api.get("sites/blog")).spec.filters).toBeUndefined();
  expect((await api.get("pools/blog")).spec.protocol).toBe("uwsgi");
});

test("a generated API key works, and an expired one is marked", async ({ page, request }) => {
  await api.put("credential-sets/partners", { spec: { api_keys: [{ name: "old", secret: "0123456789abcdef", expires_at_ms: 1e12 }] } });
  const [keyPort, filters] = [await freePort(), { api_key: { credential_set: "partners" } }];
  await api.put("virtual-servers/api", { spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [keyPort], pool: "shop", http: { filters } } });
  const dialog = await edit(page, "credential-sets/partners");
  await dialog.getByRole("button", { name: "Add: API keys" }).click();
  const entry = dialog.getByRole("group", { name: "API keys 2" });
  await entry.getByLabel("Name").fill("acme");
  await entry.getByRole("button", { name: "Generate" }).click();
  await expect(entry.getByLabel("Key", { exact: true })).toHaveValue(/^[0-9a-f]{64}$/);
  const headers = { "x-api-key": await entry.getByLabel("Key", { exact: true }).inputValue() };
  await shot(page, "api-key");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(row(page, "acme")).toContainText("Active");
  await expect(row(page, "old")).toContainText("Expired");
  await expect.poll(async () => (await request.get(`http://127.0.0.1:${keyPort}/`, { headers })).status()).toBe(200);
  await shot(page, "credential-set");
});

test("a script keeps its line endings, and the monitor's page shows the result", async ({ page }) => {
  const steps = [{ send: "GET / HTTP/1.0\r\n\r\n", expect: "well" }];
  await api.put("monitors/script", { spec: { type: "tcp", interval_ms: 500, timeout_ms: 500, rise: 1, fall: 1, tcp: { steps } } });
  await api.put("pools/unused", { spec: { monitors: ["script"], members: [{ name: "a", address: "127.0.0.1", port: origin.port }] } });
  const dialog = await edit(page, "monitors/script");
  await expect(dialog.getByLabel("Send text")).toHaveValue(String.raw`GET / HTTP/1.0\r\n\r\n`);
  await expect(page.locator("main")).toContainText('step 1 expected "well"');
  await dialog.getByLabel("Send text").fill(String.raw`GET /health HTTP/1.0\r\n\r\n`);
  await shot(page, "monitor-script");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(row(page, "unused / a")).toContainText("Up");
  expect((await api.get("monitors/script")).spec.tcp.steps[0].send).toBe("GET /health HTTP/1.0\r\n\r\n");
  await expectAccessible(page);
  await shot(page, "monitor-results");
});

test("a database monitor asks for its user, and for the password again on another port", async ({ page }) => {
  await signIn(page, `${appliance.url}/monitors`);
  await page.getByRole("button", { name: "New monitor" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name", { exact: true }).fill("pg");
  await dialog.getByLabel("Type", { exact: true }).selectOption("postgresql");
  await dialog.getByLabel(/^User/).fill("check");
  await expect(dialog.getByLabel("Use the stored password")).toHaveCount(0);
  await dialog.getByLabel("Password", { exact: true }).fill("secret");
  await dialog.getByRole("button", { name: "Save" }).click();
  await row(page, "pg").getByRole("link").click();
  await page.getByRole("button", { name: "Edit" }).click();
  await expect(dialog.getByLabel("Use the stored password")).toBeChecked();
  await dialog.getByLabel("Port", { exact: true }).fill("5433");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toContainText("Enter the password again");
  await shot(page, "monitor-password");
});

async function edit(page: Page, path: string) {
  await signIn(page, `${appliance.url}/${path}`);
  await page.getByRole("button", { name: "Edit", exact: true }).click();
  return editor(page, "Edit");
}
