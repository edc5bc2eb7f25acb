// A mesh is set up from its page, real sidecars enroll, a denied call is allowed, and workloads are drained and revoked.

import { expect, type Page, test } from "@playwright/test";

import { type Api, Appliance, freePort, PASSWORD } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { editor, row, shot, signIn } from "./support/console";
import { Origin } from "./support/origin";
import { Sidecar } from "./support/sidecar";

test.describe.configure({ mode: "serial" });

const origin = new Origin("app");
const sidecars: Sidecar[] = [];
let appliance: Appliance;
let api: Api;
/** The port at which `web` reaches `orders`. */
let ordersPort: number;
let shopPort: number;

const status = (port: number, path: string, method = "GET") =>
  fetch(`http://127.0.0.1:${port}${path}`, { method }).then((it) => it.status, () => 0);
const region = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
const edge = (page: Page, ends: string) => page.locator(".mesh-edge").filter({ hasText: ends });

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
  await origin.start();
});

test.afterAll(async () => {
  await Promise.all(sidecars.map((it) => it.stop()));
  await appliance?.stop();
  await origin.stop();
});

test("the empty page leads to a mesh, a service and an enrolled sidecar", async ({ page }) => {
  const create = async (button: string, title: string, name: string) => {
    await page.getByRole("button", { name: button, exact: true }).click();
    const dialog = await editor(page, title);
    await dialog.getByLabel("Name", { exact: true }).first().fill(name);
    return dialog;
  };
  const save = async () => {
    await page.getByRole("dialog").getByRole("button", { name: "Save", exact: true }).click();
    await expect(page.getByRole("dialog")).toBeHidden();
  };
  await signIn(page, `${appliance.url}/mesh`);
  let dialog = await create("New mesh", "New mesh", "main");
  await dialog.getByLabel("Trust domain").fill("example.internal");
  await dialog.getByLabel("Port", { exact: true }).fill(String(await freePort()));
  await save();
  await expect(page.getByText("No mesh services yet")).toBeVisible();
  await shot(page, "mesh-empty");
  await create("New pool for workloads", "New pool", "web");
  await save();
  await create("New mesh service", "New mesh service", "web");
  await save();

  ordersPort = await freePort();
  const calls = [{ service: "orders", port: ordersPort }];
  await api.put("pools/orders", { spec: {} });
  await api.put("mesh-services/orders", { spec: { pools: ["orders"] } });
  await api.put("mesh-services/web", { labels: { team: "shop" }, spec: { pools: ["web"], allow: [{ from: ["ingress"] }], calls } });
  await expect.poll(async () => (await api.get("mesh")).servers).toHaveLength(1);
  const [server] = (await api.get("mesh")).servers;

  const tokens = region(page, "Enrollment tokens");
  await expect(row(page, "web → orders")).toContainText("No allow rule");
  await tokens.getByLabel("Service").selectOption("orders");
  await tokens.getByRole("button", { name: "New enrollment token" }).click();
  dialog = page.getByRole("dialog", { name: "New enrollment token for orders" });
  await dialog.getByLabel("Application port").fill(String(origin.port));
  await dialog.getByRole("button", { name: "Create token" }).click();
  await expect(dialog.locator("pre").last()).toContainText(new RegExp(`--server ${server}[^]*--app ${origin.port}`));
  sidecars.push(await Sidecar.start(server, await dialog.locator("pre").first().innerText(), "orders-1", origin.port));
  await expectAccessible(page);
  await shot(page, "mesh-token");
  await dialog.getByRole("button", { name: "Done" }).click();
  await expect(row(page, "orders / orders-1")).toContainText("Healthy");

  await tokens.getByRole("button", { name: /^Delete token/ }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await expect(tokens).toContainText("no unexpired tokens");

  sidecars.push(await Sidecar.start(server, (await api.post("mesh-services/web/tokens", {})).token, "web-1", origin.port));
  shopPort = await freePort();
  await api.put("virtual-servers/shop", { spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [shopPort], pool: "web" } });
  await expect.poll(() => status(shopPort, "/")).toBe(200);
});

test("the graph shows traffic, and a denied call is allowed from the page", async ({ page }) => {
  await expect.poll(() => status(ordersPort, "/orders/7")).toBe(403);
  expect(await status(ordersPort, "/admin", "POST")).toBe(403);
  await signIn(page, `${appliance.url}/mesh`);
  await expect(async () => {
    expect([await status(shopPort, "/"), await status(ordersPort, "/orders/7")]).toEqual([200, 403]);
    await expect(edge(page, "ingress → web")).toContainText(/\/s · [\d.]+% errors[^]* ms/, { timeout: 1_000 });
    await expect(edge(page, "web → orders")).toContainText("Denied", { timeout: 1_000 });
  }).toPass();
  await expect(page.locator(".mesh-node").filter({ hasText: "orders" })).toContainText("1/1 healthy");

  const explain = region(page, "Explain a call");
  await explain.getByLabel("Caller", { exact: true }).selectOption("web");
  await explain.getByLabel("Path").fill("/orders/7");
  await explain.getByRole("button", { name: "Explain" }).click();
  await expect(explain).toContainText("No rule matches");
  await expectAccessible(page);
  await shot(page, "mesh");
  await page.getByRole("button", { name: "简体中文" }).click();
  await expect(region(page, "被拒绝的调用")).toContainText("GET /orders/");
  await shot(page, "mesh-zh");
  await page.getByRole("button", { name: "English" }).click();

  await page.getByRole("button", { name: "Allow GET /orders/ from web to orders" }).click();
  const dialog = page.getByRole("dialog", { name: "Allow calls from web to orders" });
  await expect(dialog.getByLabel("Path prefix", { exact: true })).toHaveValue("/orders/");
  await dialog.getByLabel("Path prefix", { exact: true }).fill("/orders/*");
  await expect(dialog.getByRole("alert")).toContainText("without wildcards");
  await shot(page, "mesh-allow");
  await dialog.getByLabel("Path prefix", { exact: true }).fill("/orders");
  await dialog.getByRole("button", { name: "Allow" }).click();
  await expect.poll(() => status(ordersPort, "/orders/8")).toBe(200);
  expect(await status(ordersPort, "/admin", "POST")).toBe(403);
  await expect(region(page, "Denied calls")).not.toContainText("/orders/");
  await page.getByRole("button", { name: "Undo" }).click();
  await expect.poll(() => status(ordersPort, "/orders/8")).toBe(403);
});

test("a scoped account acts only on its own service, and a viewer on none", async ({ page }) => {
  await api.put("users/shopkeeper", { spec: { role: "editor", password: PASSWORD, scope: ["team=shop"] } });
  await api.put("users/reader", { spec: { role: "viewer", password: PASSWORD } });
  await signIn(page, `${appliance.url}/mesh`, "shopkeeper");
  await expect(page.locator(".mesh-node").filter({ hasText: "orders" })).toContainText("Outside your scope");
  await expect(page.getByRole("button", { name: "Revoke web/web-1" })).toBeVisible();
  await expect(region(page, "Denied calls")).toContainText("POST /admin");
  await expect(region(page, "Denied calls").getByRole("button")).toHaveCount(0);
  await page.context().clearCookies();
  await signIn(page, `${appliance.url}/mesh`, "reader");
  await expect(row(page, "web / web-1")).toBeVisible();
  await expect(page.getByRole("main").getByRole("button")).toHaveText(["Explain"]);
});

test("the CA is rotated on the mesh page", async ({ page }) => {
  await signIn(page, `${appliance.url}/mesh`);
  const card = region(page, "Certificate authority");
  const old = await card.locator("code").innerText();
  await card.getByRole("button", { name: "Rotate CA…" }).click();
  await page.getByLabel("Your own CA").first().fill("not a certificate");
  await page.getByRole("button", { name: "Start rotation" }).click();
  await expect(page.getByRole("dialog")).toContainText("The operation failed");
  await shot(page, "mesh-ca-dialog");
  await page.getByLabel("Your own CA").first().fill("");
  await page.getByRole("button", { name: "Start rotation" }).click();
  await expect(card.getByRole("button", { name: "Finish rotation…" })).toBeVisible({ timeout: 60_000 });
  await expect(card).not.toContainText("Waiting for", { timeout: 60_000 });
  await expectAccessible(page);
  await shot(page, "mesh-ca-rotation");
  await card.getByRole("button", { name: "Finish rotation…" }).click();
  await page.getByRole("dialog").getByRole("button", { name: /^Finish/ }).click();
  await expect(card.getByRole("button", { name: "Rotate CA…" })).toBeVisible();
  await expect(card).not.toContainText(old);
  await expect.poll(() => status(shopPort, "/")).toBe(200);
});

test("a pool lists its workloads, which are drained and revoked on the mesh page", async ({ page }) => {
  await signIn(page, `${appliance.url}/pools/web`);
  await expect(row(page, "web-1")).toBeVisible();
  await expect(page.getByRole("button", { name: /Add members|Disable web-1/ })).toHaveCount(0);
  await shot(page, "mesh-pool");
  await page.getByRole("link", { name: "View workloads and calls" }).click();
  await expect(region(page, "Workloads").getByRole("rowheader")).toHaveText([/^web \/ web-1\s*Sidecar \d+\.\d+\.\d+$/]);

  await page.getByRole("button", { name: "Drain web/web-1" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Drain anyway" }).click();
  await expect.poll(() => status(shopPort, "/")).toBe(503);
  await page.getByRole("button", { name: "Enable web/web-1" }).click();
  await expect.poll(() => status(shopPort, "/")).toBe(200);
  await page.getByRole("button", { name: "Edit web" }).click();
  await editor(page, "Edit mesh service web");
  await shot(page, "mesh-service-form");
  await page.keyboard.press("Escape");

  await page.getByRole("button", { name: "Revoke web/web-1" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Revoke permanently" }).click();
  await expect(row(page, "web / web-1")).toContainText("Revoked");
  await expect.poll(() => sidecars[1].exitCode).toBe(1);
});

test("a large graph with cycles is narrowed to one service", async ({ page }) => {
  // These services have no sidecars, so nothing listens on their ports.
  const count = 32;
  for (let i = 0; i < count; i += 1) {
    const callees = [2 * i + 1, 2 * i + 2].filter((it) => it < count).concat(i % 9 === 4 ? [1] : []);
    const calls = callees.map((it) => ({ service: `service-${it}`, port: 9000 + it }));
    await api.put(`mesh-services/service-${i}`, { spec: { allow: i === 5 ? [] : [{ from: ["*"] }], calls } });
  }
  await signIn(page, `${appliance.url}/mesh`);
  await expect(edge(page, "service-2 → service-5")).toContainText("No allow rule");
  await shot(page, "mesh-large");
  await page.locator(".mesh-node").filter({ has: page.getByText("service-4", { exact: true }) }).click();
  await expect(page.locator(".mesh-name")).toHaveText(["service-1", "service-10", "service-4", "service-9"]);
  await expect(page.getByLabel("Focus on").locator("option:checked")).toHaveText("service-4");
  await shot(page, "mesh-focus");
});
