// Everyday edits: creating a site with its dependencies, certificates, and members with their weights and states.
//
// The tests run in order, on one appliance with two origins behind it. Some of them count the clicks that a task takes.

import fs from "node:fs";
import https from "node:https";
import os from "node:os";
import path from "node:path";

import { expect, type Locator, type Page, request, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, USER, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { certificate } from "./support/certificate";
import { clicks, row, shot, signIn as signInAt } from "./support/console";
import { Origin, spread } from "./support/origin";

const ORIGINS = ["web-1", "web-2"].map((name) => new Origin(name));
const HOST = "shop.test";

let appliance: Appliance;
let api: Api;
let folder: string;
let shopPort: number;

test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), "ballast-making-"));
  await Promise.all(ORIGINS.map((origin) => origin.start()));
  appliance = await Appliance.start();
  const setUp = await request.newContext({ baseURL: appliance.url, ignoreHTTPSErrors: true });
  const data = { code: appliance.setupCode, username: USER, password: PASSWORD };
  expect((await setUp.post("/api/v1/setup", { data })).status()).toBe(201);
  await setUp.dispose();
  api = await appliance.signIn();
});

test.afterAll(async () => {
  await appliance?.stop();
  await Promise.all(ORIGINS.map((origin) => origin.stop()));
  fs.rmSync(folder, { recursive: true, force: true });
});

test("a site is created on one page and serves requests", async ({ page }) => {
  shopPort = await freePort();
  await signIn(page, "/virtual-servers");
  const count = await clicks(page, async () => {
    await page.getByRole("link", { name: "New site" }).click();
    await expect(text(page, "Name")).toBeFocused();
    await text(page, "Name").fill("shop");
    await text(page, "Port").fill(String(shopPort));
    await text(page, "Servers").fill("127.0.0.1\n127.0.0.1:1 backup");
    await expect(page.getByText("Line 1: the port is missing")).toBeVisible();
    await expect(page.getByText("Line 2: this is a backup server")).toBeVisible();
    await text(page, "Servers").fill(servers());
    await expect(page.getByText("Found 2 servers: web-1, web-2")).toBeVisible();
    await text(page, "Health check path").fill("/health");
    await expectAccessible(page);
    await shot(page, "new-site");
    await page.getByRole("button", { name: "Create site" }).click();
    await expect(page.getByRole("heading", { name: "Site shop created" })).toBeVisible();
  });
  expect(count).toBeLessThanOrEqual(2);

  const answer = page.getByRole("region", { name: "Test request" });
  await expect(answer).toContainText("200");
  await expect(answer.getByRole("group", { name: "Body preview" })).toHaveText(/^web-[12]$/);
  await expectAccessible(page);
  await shot(page, "new-site-made");
  await expect.poll(() => answering(shopPort)).toEqual(["web-1", "web-2"]);
  expect((await api.get("monitors/shop")).spec.http.path).toBe("/health");
});

test("form input survives navigation, and one undo removes the whole site", async ({ page }) => {
  await signIn(page, "/new-site");
  await text(page, "Name").fill("shop");
  await expect(page.getByText("virtual server shop already exists")).toBeVisible();
  await text(page, "Name").fill("short");
  await text(page, "Port").fill(String(shopPort));
  await text(page, "Servers").fill(servers());
  await expect(page.getByText(/virtual server shop, which already listens on/).first()).toBeVisible();
  await page.getByRole("link", { name: "Pools" }).click();
  await expect(row(page, "shop")).toBeVisible();
  await page.goBack();
  await expect(text(page, "Name")).toHaveValue("short");

  await text(page, "Port").fill(String(await freePort()));
  await page.getByRole("button", { name: "Create site" }).click();
  await expect(page.getByRole("heading", { name: "Site short created" })).toBeVisible();
  await api.get("pools/short");
  await page.getByRole("button", { name: "Undo" }).click();
  await expect(page.getByText(/^Change \d+ undone/)).toBeVisible();
  for (const gone of ["virtual-servers", "pools", "monitors"]) {
    await expect(api.get(`${gone}/short`)).rejects.toThrow("404");
  }
});

test("an HTTPS site loads its certificate and key from files", async ({ page }) => {
  const port = await freePort();
  await signIn(page, "/new-site");
  const count = await clicks(page, async () => {
    await text(page, "Name").fill("secure");
    await choice(page, "Protocol").selectOption("HTTPS");
    await expect(text(page, "Port")).toHaveValue("443");
    await text(page, "Port").fill(String(port));
    // Port 80 may be in use on this machine.
    await page.getByLabel("Redirect HTTP to HTTPS").uncheck();
    await files(page).setInputFiles(certificate(folder, HOST));
    // The certificate is self-signed, so the name appears twice: as subject and as issuer.
    await expect(page.getByText(HOST, { exact: true }).first()).toBeVisible();
    await choice(page, "Pool").selectOption("shop");
    await expectAccessible(page);
    await page.getByRole("button", { name: "Create site" }).click();
    await expect(page.getByRole("heading", { name: "Site secure created" })).toBeVisible();
  });
  expect(count).toBeLessThanOrEqual(3);
  await expect(page.getByRole("region", { name: "Test request" })).toContainText("200");
  await expect(text(page, "Host"), "the certificate's first name").toHaveValue(HOST);
  expect(await shownName(port)).toBe(HOST);
});

test("a certificate is replaced before it expires", async ({ page }) => {
  await signIn(page, "/certificates/secure");
  const shown = page.getByRole("region", { name: "Certificate details" });
  await expect(shown).toContainText(HOST);
  await page.getByRole("button", { name: "Replace…" }).click();
  const dialog = page.getByRole("dialog", { name: "Replace certificate secure" });
  await dialog.locator("input[type=file]").setInputFiles(certificate(folder, "www.shop.test"));
  await expect(dialog.getByText("www.shop.test", { exact: true }).first()).toBeVisible();
  await dialog.getByLabel("Replace it anyway").check();
  await expectAccessible(page);
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  await expect(shown).toContainText("www.shop.test");
  await shot(page, "certificate");
});

test("a member is drained with the mouse and enabled with the keyboard", async ({ page }) => {
  await signIn(page, "/pools/shop");
  await expect(state(page, "web-1")).toContainText("Up");
  const drained = await clicks(page, async () => {
    await page.getByRole("button", { name: "Drain… web-1" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Drain" }).click();
    await expect(state(page, "web-1")).toContainText("Draining");
  });
  expect(drained).toBeLessThanOrEqual(2);
  expect(await answering(shopPort)).toEqual(["web-2"]);
  await page.getByRole("button", { name: "Enable web-1" }).press("Enter");
  await expect(state(page, "web-1")).toContainText("Up");

  await row(page, "web-1").getByRole("button", { name: "web-1", exact: true }).press("Enter");
  const details = page.getByRole("dialog", { name: "web-1" });
  await expect(details).toContainText("Up");
  await expectAccessible(page);
  await page.keyboard.press("Escape");
  await expect(details).toBeHidden();
});

test("the weight of ten members is changed at once, and the change is undone", async ({ page }) => {
  await signIn(page, "/pools");
  await api.put("pools/ten", { name: "ten", spec: {} });
  await page.getByRole("link", { name: "ten", exact: true }).click();
  await page.getByRole("button", { name: "Add members…" }).click();
  const adding = page.getByRole("dialog", { name: "Add members" });
  const lines = Array.from({ length: 10 }, (_, i) => `127.0.0.1:${i + 1}`);
  await text(adding, "Servers").fill(lines.join("\n"));
  await expect(adding.getByText(/^Found 10 servers/)).toBeVisible();
  await expectAccessible(page);
  await adding.getByRole("button", { name: "Save" }).click();
  await expect(adding).toBeHidden();
  await expect(page.getByRole("rowheader")).toHaveCount(10);

  const count = await clicks(page, async () => {
    await page.getByLabel("Select all").check();
    await page.getByRole("button", { name: "Weight…" }).click();
    const dialog = page.getByRole("dialog", { name: "Set weight for 10 members" });
    await text(dialog, "Weight").fill("5");
    await page.keyboard.press("Enter");
    await expect(dialog).toBeHidden();
  });
  expect(count).toBeLessThanOrEqual(2);
  expect(await weights("ten")).toEqual(Array(10).fill(5));
  await shot(page, "pool-selected");
  await page.getByRole("button", { name: "Undo" }).last().click();
  await expect.poll(() => weights("ten")).toEqual(Array(10).fill(1));
});

test("disabling or removing all members warns about the impact", async ({ page }) => {
  await signIn(page, "/pools/shop");
  await expect(state(page, "web-1")).toContainText("Up");
  await page.getByLabel("Select all").check();
  const selected = page.getByRole("region", { name: "2 selected" });
  await selected.getByRole("button", { name: "Disable" }).click();
  const disabling = page.getByRole("dialog", { name: "Disable 2 members?" });
  await expect(disabling).toContainText("shop");
  expect(await answering(shopPort), "nothing is done yet").toEqual(["web-1", "web-2"]);
  await page.keyboard.press("Escape");
  await expect(disabling).toBeHidden();

  await selected.getByRole("button", { name: "Remove…" }).click();
  const removing = page.getByRole("dialog", { name: "Remove 2 members?" });
  await expect(removing.getByText("Impact of this change")).toBeVisible();
  await expectAccessible(page);
  await page.keyboard.press("Escape");
  expect((await api.get("pools/shop")).spec.members).toHaveLength(2);
});

test("a site is created with the keyboard only", async ({ page }) => {
  await signIn(page, "/virtual-servers");
  await page.getByRole("link", { name: "New site" }).focus();
  await page.keyboard.press("Enter");
  await expect(text(page, "Name")).toBeFocused();
  await page.keyboard.type("keys");
  await tabTo(page, text(page, "Port"));
  await page.keyboard.press("Control+A");
  await page.keyboard.type(String(await freePort()));
  await tabTo(page, text(page, "Servers"));
  await page.keyboard.type(`127.0.0.1:${ORIGINS[0].port}`);
  await tabTo(page, page.getByRole("button", { name: "Create site" }));
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { name: "Site keys created" })).toBeVisible();
  await expect(page.getByRole("region", { name: "Test request" })).toContainText("web-1");
});

test("the site and member pages work on a phone and in Chinese", async ({ page }) => {
  await page.setViewportSize({ width: 390, height: 844 });
  await signIn(page, "/pools/shop");
  const disable = page.getByRole("button", { name: "Disable web-1" });
  await disable.scrollIntoViewIfNeeded();
  await expect(row(page, "web-1").getByRole("rowheader"), "its name is beside the button").toBeInViewport();
  await expect(disable).toBeInViewport({ ratio: 1 });
  await expectAccessible(page);
  await shot(page, "pool-phone");
  await page.getByRole("button", { name: "简体中文" }).click();
  await page.goto(`${appliance.url}/new-site`);
  await expect(page.getByRole("heading", { name: "新建站点" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "new-site-phone-zh");
});

function signIn(page: Page, path: string): Promise<void> {
  return signInAt(page, appliance.url + path);
}

/** The text field with this name. */
function text(within: Page | Locator, name: string): Locator {
  return within.getByRole("textbox", { name, exact: true });
}

function choice(page: Page, name: string): Locator {
  return page.getByRole("combobox", { name, exact: true });
}

/** The file input for a certificate and its key. */
function files(page: Page): Locator {
  return page.getByLabel("Certificate and key: Choose files…");
}

/** The table cell with a member's overall state. */
function state(page: Page, member: string): Locator {
  return row(page, member).locator("td.state");
}

/** The origins, as `server` lines of an HAProxy configuration. */
function servers(): string {
  return ORIGINS.map((origin) => `  server ${origin.name} 127.0.0.1:${origin.port} check inter 2s`).join("\n");
}

/** The sorted names of the origins that respond on `port`. */
async function answering(port: number): Promise<string[]> {
  return Object.keys(await spread(port, 20)).sort();
}

async function weights(pool: string): Promise<number[]> {
  const members: { weight: number }[] = (await api.get(`pools/${pool}`)).spec.members;
  return members.map((member) => member.weight);
}

/** Presses Tab until `wanted` has the focus. */
async function tabTo(page: Page, wanted: Locator): Promise<void> {
  for (let i = 0; i < 40; i += 1) {
    await page.keyboard.press("Tab");
    if (await wanted.evaluate((element) => element === document.activeElement)) {
      return;
    }
  }
  await expect(wanted, "it is reached with Tab").toBeFocused();
}

/** The common name of the certificate that is served on `port`. */
function shownName(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { host: "127.0.0.1", port, servername: HOST, rejectUnauthorized: false, agent: false as const };
    const asked = https.get(options, (response) => {
      const { subject } = (response.socket as import("node:tls").TLSSocket).getPeerCertificate();
      response.resume();
      response.once("end", () => resolve(subject.CN));
    });
    asked.once("error", reject);
  });
}
