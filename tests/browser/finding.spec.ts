// Search and administration: global search, the map, accounts, backups and adding a node.
//
// The tests run in order, on one appliance with 300 disabled virtual servers and one that rejects its clients.

import crypto from "node:crypto";
import fs from "node:fs";

import { expect, type Locator, type Page, request, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, USER, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { clicks, editor, go, row, shot, signIn } from "./support/console";

const SITE_COUNT = 300;
const PASSPHRASE = "a staple for the horse";
const NEWCOMER = "eve";

let appliance: Appliance;
let api: Api;

test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  appliance = await Appliance.start();
  const setUp = await request.newContext({ baseURL: appliance.url, ignoreHTTPSErrors: true });
  const administrator = { code: appliance.setupCode, username: USER, password: PASSWORD };
  expect((await setUp.post("/api/v1/setup", { data: administrator })).status()).toBe(201);
  await setUp.dispose();
  api = await appliance.signIn();
  const [closed, port] = [await freePort(), await freePort()];
  const sites = Array.from({ length: SITE_COUNT }, (_, i) => ({
    name: `site-${String(i).padStart(3, "0")}`,
    // A disabled virtual server does not need a local address.
    spec: { enabled: false, protocol: "http", addresses: ["192.0.2.1"], ports: [10_000 + i], pool: "web" },
  }));
  const member = (name: string, port: number) => ({ name, address: "127.0.0.1", port });
  const quick = { type: "tcp", interval_ms: 500, timeout_ms: 500, rise: 1, fall: 1 };
  const dead = { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: "dead" };
  await api.post("apply", {
    monitors: [{ name: "quick", spec: quick }],
    pools: [
      { name: "web", description: "As it was", spec: { members: [member("front-1", 8_001)] } },
      { name: "dead", spec: { monitors: ["quick"], members: [member("gone", closed)] } },
    ],
    virtual_servers: [...sites, { name: "blog", spec: dead }],
  });
});

test.afterAll(async () => {
  await appliance?.stop();
});

test("one of 300 virtual servers is found without a click", async ({ page }) => {
  await signIn(page, appliance.url);
  const count = await clicks(page, async () => {
    await page.keyboard.press("Control+k");
    await expect(search(page)).toBeFocused();
    await page.keyboard.type("site-217");
    await expect(found(page)).toHaveCount(1);
    await page.keyboard.press("Enter");
    await expect(page.getByRole("heading", { name: "site-217", level: 1 })).toBeVisible();
  });
  expect(count).toBe(0);
  await expect(search(page)).toBeHidden();

  await page.keyboard.press("Control+k");
  await expect(search(page)).toBeFocused();
  await page.keyboard.type("192.0.2.1:10042");
  await expect(found(page)).toContainText("site-042");
  await page.keyboard.press("Shift+Enter");
  const dialog = await editor(page, "Edit virtual server site-042");
  await page.keyboard.press("Control+k");
  await expect(search(page), "a form is not left by mistake").toBeHidden();
  await page.keyboard.press("Escape");
  await expect(dialog).toBeHidden();
});

test("an empty search suggests unhealthy resources, then recently viewed ones", async ({ page }) => {
  await signIn(page, `${appliance.url}/pools/web`);
  await go(page, "Map");
  await page.getByRole("button", { name: /^Search everything/ }).click();
  const options = found(page);
  await expect(options.first()).toContainText("blog");
  await expect(options.filter({ hasText: "web" }).first()).toBeVisible();
  await expectAccessible(page);
  await shot(page, "search");
  await search(page).fill("front-1");
  await expect(options).toHaveCount(1);
  await expect(options).toContainText("127.0.0.1:8001");
  await search(page).fill("no such thing");
  await expect(page.getByText("No results")).toBeVisible();
  await page.keyboard.press("Escape");
  await expect(search(page)).toBeHidden();
  await expect(page.getByRole("button", { name: /^Search everything/ })).toBeFocused();
});

test("the map starts with unhealthy sites, and finds a site by its members", async ({ page }) => {
  await signIn(page, `${appliance.url}/map`);
  const sites = page.locator(".map-site");
  await expect(sites).toHaveCount(1);
  await expect(sites).toContainText("Unavailable");
  await expect(sites.getByRole("list", { name: "Members" })).toContainText("gone Down");
  await expectAccessible(page);
  await shot(page, "map");
  await page.getByLabel("Unhealthy only").uncheck();
  await page.getByRole("searchbox", { name: "Search" }).fill("front-1 site-11");
  await expect(sites).toHaveCount(10);
  await sites.first().getByRole("link", { name: "pool web" }).focus();
  await expect(page.locator(".map-way.pointed"), "the same pool is lit everywhere").toHaveCount(10);
});

test("a user and a token are created with five clicks", async ({ page }) => {
  await signIn(page, appliance.url);
  const count = await clicks(page, async () => {
    await go(page, "Users");
    await page.getByRole("button", { name: "New user" }).click();
    const dialog = await editor(page, "New user");
    await dialog.getByLabel("Name", { exact: true }).fill(NEWCOMER);
    await dialog.getByLabel("Password", { exact: true }).fill(PASSWORD);
    await page.keyboard.press("Enter");
    await expect(row(page, NEWCOMER)).toContainText("Password only");
    await page.getByRole("button", { name: "New token" }).click();
    const token = await editor(page, "New token");
    await token.getByLabel("Name", { exact: true }).fill("ci");
    await page.keyboard.press("Enter");
    await page.getByRole("dialog", { name: "Secret for token ci" }).getByRole("button", { name: "Close" }).click();
  });
  expect(count).toBe(5);
  await go(page, "Tokens");
  await expect(row(page, "ci")).toContainText("Never expires");
});

test("a user who requires 2FA sets it up at the first sign-in", async ({ page }) => {
  const eve = await api.get(`users/${NEWCOMER}`);
  eve.spec.second_factor_required = true;
  await api.put(`users/${NEWCOMER}`, eve);
  await page.goto(appliance.url);
  await enter(page);
  const dialog = page.getByRole("dialog", { name: "Set up two-factor authentication" });
  await dialog.getByLabel("Password").fill(PASSWORD);
  await dialog.getByRole("button", { name: "Continue" }).click();
  await expect(dialog.getByRole("img", { name: /QR code/ })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "second-factor");
  const secret = await dialog.locator("pre").innerText();
  await dialog.getByLabel("Verification code").fill(codeOf(secret.trim()));
  await dialog.getByRole("button", { name: "Enable 2FA" }).click();
  await expect(dialog.getByText("2FA is enabled")).toBeVisible();
  const codes = (await dialog.locator("pre").innerText()).trim().split("\n");
  expect(codes).toHaveLength(10);
  await dialog.getByRole("button", { name: "I have saved these codes" }).click();
  await expect(dialog).toBeHidden();
  await expect(page.getByLabel("Cluster health")).toBeVisible();

  await page.getByRole("button", { name: "Sign out" }).click();
  await enter(page);
  await page.getByLabel("Code", { exact: true }).fill(codes[0]);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByTitle("Signed in").click();
  await expect(page.getByText("Recovery codes left: 9")).toBeVisible();
});

test("an administrator resets a user's 2FA after confirming", async ({ page }) => {
  await signIn(page, `${appliance.url}/users`);
  await expect(row(page, NEWCOMER)).toContainText("Password and 2FA");
  await row(page, NEWCOMER).getByRole("link").click();
  await page.getByRole("button", { name: "Reset 2FA…" }).click();
  const dialog = page.getByRole("dialog", { name: `Reset 2FA for ${NEWCOMER}?` });
  await expectAccessible(page);
  await dialog.getByRole("button", { name: "Reset 2FA" }).click();
  await expect(dialog).toBeHidden();
  await expect(page.getByText("2FA setup required")).toBeVisible();
  expect((await api.get(`users/${NEWCOMER}`)).spec.second_factor).toBeUndefined();
});

test("a backup is downloaded, and a single resource is restored from it", async ({ page }) => {
  await signIn(page, `${appliance.url}/settings`);
  await expect(page.getByText("No node has scheduled backups")).toBeVisible();
  await page.getByLabel("Passphrase", { exact: true }).fill(PASSPHRASE);
  await page.getByRole("button", { name: "Download backup" }).click();
  await expect(page.getByText("Passphrases do not match")).toBeVisible();
  await page.getByLabel("Confirm passphrase").fill(PASSPHRASE);
  const file = await saved(page, page.getByRole("button", { name: "Download backup" }));
  expect(fs.readFileSync(file, "utf8")).toContain("BEGIN AGE ENCRYPTED FILE");

  for (const name of ["web", "dead"]) {
    await api.put(`pools/${name}`, { ...(await api.get(`pools/${name}`)), description: "Changed since" });
  }
  await page.getByLabel("Backup file").setInputFiles(file);
  await page.getByLabel("Backup passphrase").fill("not this one at all");
  const look = page.getByRole("button", { name: "Preview changes…" }).first();
  await look.click();
  const dialog = page.getByRole("dialog", { name: /^Restore/ });
  await expect(dialog.getByText("does not decrypt the backup")).toBeVisible();
  await page.keyboard.press("Escape");
  await expect(dialog).toBeHidden();

  await page.getByLabel("Backup passphrase").fill(PASSPHRASE);
  await look.click();
  await expect(dialog.locator("ins").filter({ hasText: "As it was" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "restore");
  await dialog.getByRole("button", { name: "Restore only this… pool web" }).click();
  await expect(dialog.getByRole("heading", { name: "Restore web from the backup" })).toBeVisible();
  await dialog.getByRole("button", { name: "Apply" }).click();
  await expect(dialog).toBeHidden();
  expect((await api.get("pools/web")).description).toBe("As it was");
  expect((await api.get("pools/dead")).description).toBe("Changed since");
  await page.getByRole("button", { name: "Undo", exact: true }).click();
  await expect.poll(async () => (await api.get("pools/web")).description).toBe("Changed since");
});

test("the configuration is exported, and an import is previewed before it is applied", async ({ page }) => {
  await signIn(page, `${appliance.url}/settings`);
  const file = await saved(page, page.getByRole("button", { name: "Export configuration" }));
  const declaration = JSON.parse(fs.readFileSync(file, "utf8"));
  expect(declaration.virtual_servers).toHaveLength(SITE_COUNT + 1);
  const choose = page.getByLabel("Configuration file (JSON)");
  const look = page.getByRole("button", { name: "Preview changes…" }).last();
  await choose.setInputFiles({ name: "site.yaml", mimeType: "text/plain", buffer: Buffer.from("pools: []") });
  await look.click();
  await expect(page.getByText(/Invalid JSON at line 1/)).toBeVisible();
  const changed = { pools: [{ ...declaration.pools[0], description: "From a file" }] };
  const buffer = Buffer.from(JSON.stringify(changed));
  await choose.setInputFiles({ name: "site.json", mimeType: "application/json", buffer });
  await look.click();
  const dialog = page.getByRole("dialog", { name: "Import configuration" });
  await expect(dialog.locator("ins")).toHaveText("From a file");
  await dialog.getByRole("button", { name: "Apply" }).click();
  await expect(dialog).toBeHidden();
  expect((await api.get(`pools/${declaration.pools[0].name}`)).description).toBe("From a file");
});

test("adding a node generates the join commands", async ({ page }) => {
  await signIn(page, `${appliance.url}/nodes`);
  await page.getByRole("button", { name: "Add node" }).click();
  const dialog = page.getByRole("dialog", { name: "Add node" });
  await dialog.getByLabel("Name", { exact: true }).fill("lb2");
  await dialog.getByRole("button", { name: "Generate commands" }).click();
  await expect(dialog.getByText("is not a valid address or host name")).toBeVisible();
  await dialog.getByLabel("Address").fill("192.0.2.12");
  await dialog.getByRole("button", { name: "Generate commands" }).click();
  const commands = dialog.locator("pre");
  await expect(commands).toContainText('advertise = "192.0.2.12:7400"');
  await expect(commands).toContainText(/ballastd join --token \S+ --peer \S+:\d+/);
  await expect(dialog.getByText("Waiting for the node to join")).toBeVisible();
  await expectAccessible(page);
  await shot(page, "add-node");
});

test("the pages are accessible on a desktop and on a phone, in both languages", async ({ page }) => {
  await signIn(page, appliance.url);
  for (const [i, path] of ["/map", "/settings", "/account", "/users", "/tokens", `/users/${USER}`].entries()) {
    await page.goto(appliance.url + path);
    await expect(page.getByRole("heading", { level: 1 })).toBeVisible();
    await expect(page.getByText(/Loading…|正在加载/)).toHaveCount(0);
    await expectAccessible(page);
    // Make the viewport as tall as the page, or axe reports targets behind the bottom bar as too small.
    await page.setViewportSize({ width: 390, height: 5_000 });
    const overhang = await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth);
    expect(overhang, path).toBeLessThanOrEqual(0);
    await expectAccessible(page);
    await shot(page, `${path.split("/")[1]}-phone-${i}`);
    await page.setViewportSize({ width: 1360, height: 900 });
    if (i === 2) {
      await page.getByRole("button", { name: "简体中文" }).click();
      // The page is rendered again once the translations have loaded.
      await expect(page.getByRole("button", { name: "English" })).toBeVisible();
      await page.keyboard.press("Control+k");
      await expect(page.getByRole("combobox", { name: "搜索全部" })).toBeFocused();
      await page.keyboard.press("Escape");
    }
  }
});

/** Signs in with the new user's name and password. */
async function enter(page: Page): Promise<void> {
  await page.getByLabel("Username").fill(NEWCOMER);
  await page.getByLabel("Password").fill(PASSWORD);
  await page.getByRole("button", { name: "Sign in" }).click();
}

/** The input field of the global search. */
function search(page: Page): Locator {
  return page.getByRole("combobox", { name: "Search everything" });
}

/** The search results. */
function found(page: Page): Locator {
  return page.getByRole("listbox", { name: "Search results" }).getByRole("option");
}

/** Clicks `button` and returns the path of the downloaded file. */
async function saved(page: Page, button: Locator): Promise<string> {
  const download = page.waitForEvent("download");
  await button.click();
  return (await download).path();
}

/** The current TOTP code for a Base32 secret (RFC 6238, RFC 4226 §5.3). */
function codeOf(secret: string): string {
  const bits = [...secret].map((c) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(c).toString(2).padStart(5, "0")).join("");
  const key = Buffer.from((bits.match(/.{8}/g) ?? []).map((byte) => parseInt(byte, 2)));
  const step = Buffer.alloc(8);
  step.writeBigUInt64BE(BigInt(Math.floor(Date.now() / 30_000)));
  const digest = crypto.createHmac("sha1", key).update(step).digest();
  const offset = digest[19] & 15;
  return String((digest.readUInt32BE(offset) & 0x7fffffff) % 1_000_000).padStart(6, "0");
}
