// Sites by host name: several on one port, certificates from ACME, the certificate list, and search by domain.
//
// The tests run in order, on one appliance. The site `shop` exists from the start, with a path rule for /api.

import { execFileSync } from "node:child_process";
import fs from "node:fs";
import http from "node:http";
import https from "node:https";
import type { AddressInfo } from "node:net";
import os from "node:os";
import path from "node:path";

import { expect, type Locator, type Page, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { certificate } from "./support/certificate";
import { go, row, shot, signIn } from "./support/console";
import { Operator } from "./support/operator";
import { Origin } from "./support/origin";
import { Pebble } from "./support/pebble";

const [shop, shopApi, blog] = ["shop", "shop-api", "blog"].map((name) => new Origin(name));
const pebble = new Pebble();

let appliance: Appliance;
let api: Api;
let folder: string;
let port: number;
let plainPort: number;
let shopPem: string;

test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), "ballast-domains-"));
  await Promise.all([shop, shopApi, blog].map((origin) => origin.start()));
  appliance = await Appliance.start();
  api = await appliance.setUp();
  [port, plainPort] = await Promise.all([freePort(), freePort()]);
  for (const { name, port } of [shop, shopApi]) {
    await put("pools", name, { members: [{ address: "127.0.0.1", port }] });
  }
  shopPem = await putCertificate("shop", "shop.example.test");
  await put("policies", "paths", { rules: [{ name: "api", when: { path: { prefix: "/api" } }, action: { pool: "shop-api" } }] });
  const server = { addresses: ["0.0.0.0"], pool: "shop" };
  await put("virtual-servers", "shop", { ...server, protocol: "https", ports: [port], certificates: ["shop"], policies: ["paths"] });
  await put("virtual-servers", "plain", { ...server, protocol: "http", ports: [plainPort], http: { force_https: { port } } });
  await pebble.start(folder, plainPort, port);
});

test.afterAll(async () => {
  await appliance?.stop();
  await Promise.all([pebble, shop, shopApi, blog].map((it) => it.stop()));
  fs.rmSync(folder, { recursive: true, force: true });
});

test("the first ACME account is created with the site, and a failed order is reported", async ({ page }) => {
  await signIn(page, `${appliance.url}/new-site`);
  await choice(page, "Protocol").selectOption("HTTPS");
  await page.getByLabel("Redirect HTTP to HTTPS").uncheck();
  await choice(page, "Certificate").selectOption("Automatic (ACME)");
  await text(page, "ACME directory URL").fill(pebble.directoryUrl);
  await fill(page, "untrusted", "untrusted.example.test", port);
  await create(page).click();
  await expect(page.getByText("You must accept the terms")).toBeFocused();
  await page.getByLabel("I accept the terms of service").check();
  await expectAccessible(page);
  await shot(page, "new-site-first-account");
  await create(page).click();
  // The new account does not trust Pebble's API certificate.
  await expect(part(page, "Certificate")).toContainText("The order failed");
  await expect(part(page, "Site untrusted created")).toContainText("Certificate error");
  await expect(part(page, "Certificate")).toContainText("The CA's TLS certificate is not trusted");
  await expect(page.getByRole("button", { name: "Retry now" })).toBeVisible();
  await shot(page, "new-site-order-failed");
  await expectAccessible(page);
  await expectShopUnchanged();

  await page.getByRole("button", { name: "Undo" }).click();
  await expect(page.getByText(/^Change \d+ undone/)).toBeVisible();
  const { spec } = await api.get("virtual-servers/shop");
  expect([spec.policies, spec.certificates]).toEqual([["paths"], ["shop"]]);
  for (const gone of ["acme-accounts/acme", "certificates/site.untrusted", "sites/untrusted", "pools/untrusted"]) {
    await expect(api.get(gone)).rejects.toThrow("404");
  }
});

test("a second HTTPS site on the same port gets an ACME certificate in at most 8 clicks", async ({ page }) => {
  await put("acme-accounts", "pebble", { directory_url: pebble.directoryUrl, ca_pem: pebble.apiPem, terms_of_service_agreed: true });
  await signIn(page, appliance.url);
  const operator = new Operator(page, "mouse");
  await go(page, "Virtual servers", (it) => operator.press(it));
  await operator.press(page.getByRole("link", { name: "New site" }));
  await operator.choose(choice(page, "Protocol"), "HTTPS");
  // The test must not depend on port 80 of this machine.
  await operator.press(page.getByLabel("Redirect HTTP to HTTPS"));
  await fill(page, "blog", "", port);
  await expect(page.getByText("Virtual server shop already uses this port")).toBeVisible();
  await operator.write(text(page, "Domains"), "Blog.example.test, https://bücher.example.test/");
  await expect(page.getByText("The site will be added to virtual server shop")).toBeVisible();
  await expect(page.getByText("policies and filters do not apply to the site.")).toBeVisible();
  await expectAccessible(page);
  await shot(page, "new-site-shared");
  await operator.press(create(page));
  await expect(part(page, "Certificate")).toContainText("The certificate was issued", { timeout: 60_000 });
  expect(operator.clicks).toBeLessThanOrEqual(8);
  await expect(part(page, "Test request").getByRole("group", { name: "Body preview" })).toHaveText("blog");
  await expectAccessible(page);
  await shot(page, "new-site-issued");

  expect(await get("blog.example.test", "/api", pebble.rootPem)).toBe("blog");
  expect(await get("xn--bcher-kva.example.test", "/", pebble.rootPem)).toBe("blog");
  await expectShopUnchanged();
  const created = ["sites/blog", "pools/blog", "monitors/blog"];
  const revisions = await Promise.all(created.map(async (it) => (await api.get(it)).revision));
  expect(new Set(revisions).size, "it is one change").toBe(1);
});

test("a domain that is taken, and a port that only redirects, are explained", async ({ page }) => {
  await signIn(page, `${appliance.url}/new-site`);
  await fill(page, "again", "blog.example.test", plainPort);
  await expect(page.getByText("Virtual server plain redirects all requests on this port to HTTPS")).toBeVisible();
  await choice(page, "Protocol").selectOption("HTTPS");
  await page.getByLabel("Redirect HTTP to HTTPS").uncheck();
  await text(page, "Port").fill(String(port));
  await create(page).click();
  await expect(page.getByText("blog.example.test: is already served by site blog")).toBeVisible();
  await text(page, "Domains").fill("shop.example.test");
  await expect(page.getByText("That traffic will move to the new site")).toBeVisible();
  await expect(api.get("pools/again")).rejects.toThrow("404");
});

test("a wildcard site with a DER certificate leaves the existing sites alone", async ({ page }) => {
  const [key, chain] = certificate(folder, "*.apps.example.test");
  const [der, pfx] = ["wildcard.der", "wildcard.pfx"].map((name) => path.join(folder, name));
  execFileSync("openssl", ["x509", "-in", chain, "-outform", "DER", "-out", der]);
  execFileSync("openssl", ["pkcs12", "-export", "-in", chain, "-inkey", key, "-passout", "pass:test", "-out", pfx]);
  await signIn(page, `${appliance.url}/new-site`);
  await choice(page, "Protocol").selectOption("HTTPS");
  await page.getByLabel("Redirect HTTP to HTTPS").uncheck();
  await fill(page, "rest", "*.example.test", port);
  await expect(page.getByText("Site shop already serves shop.example.test.")).toBeVisible();
  await text(page, "Domains").fill("*.apps.example.test");
  await choice(page, "Certificate").selectOption("Upload or paste");
  await choice(page, "Pool").selectOption("shop-api");
  const files = page.getByLabel("Certificate and key: Choose files…");
  await files.setInputFiles([pfx, key]);
  await expect(part(page, "Certificate")).toContainText(/PKCS ?#12/);
  await files.setInputFiles([der, key]);
  await expect(text(page, "Certificate and key")).toHaveValue(/BEGIN CERTIFICATE/);
  await create(page).click();
  await expect(page.getByRole("heading", { name: "Site rest created" })).toBeVisible();
  expect(await get("other.apps.example.test", "/", fs.readFileSync(chain, "utf8"))).toBe("shop-api");
  expect(await get("blog.example.test", "/", pebble.rootPem)).toBe("blog");
  await expectShopUnchanged();
  expect((await api.get("virtual-servers/shop")).spec.policies).toEqual(["paths"]);
});

test("a second HTTP site warns that a guard does not cover it, and leaves the virtual server as it is", async ({ page }) => {
  const httpPort = await freePort();
  const guard = { name: "admin", when: { path: { prefix: "/admin" } }, action: { respond: { status: 403 } } };
  await put("policies", "guards", { rules: [guard] });
  const spec = { protocol: "http", addresses: ["127.0.0.1"], ports: [httpPort], pool: "shop", policies: ["guards"] };
  await put("virtual-servers", "intranet", spec);
  await signIn(page, `${appliance.url}/new-site`);
  await choice(page, "Address").selectOption("127.0.0.1 (used by intranet)");
  await fill(page, "wiki", "wiki.corp.test", httpPort);
  await expect(page.getByRole("status").filter({ hasText: "Impact of this change" })).toContainText("does not apply to its sites");
  const { revision } = await api.get("virtual-servers/intranet");
  await create(page).click();
  await expect(page.getByRole("group", { name: "Body preview" })).toHaveText("blog");
  expect((await api.get("virtual-servers/intranet")).revision).toBe(revision);
  expect((await fetch(`http://127.0.0.1:${httpPort}/admin`)).status).toBe(403);
});

test("the certificate list shows domains, issuer, expiry and state, worst first", async ({ page }) => {
  await putCertificate("unused", "soon.example.org", 5);
  await put("acme-accounts", "untrusted", { directory_url: pebble.directoryUrl, terms_of_service_agreed: true });
  await put("certificates", "wanted", { acme: { account: "untrusted", names: ["wanted.example.org"] } });
  await signIn(page, `${appliance.url}/certificates`);
  await expect(row(page, "wanted")).toContainText(/Order failed.*wanted\.example\.org/s);
  await expect(row(page, "unused")).toContainText(/Expiring soon.*soon\.example\.org.*\(4 days left\)/s);
  await expect(row(page, "site.blog")).toContainText(/Valid.*blog\.example\.test.*Pebble.*Automatic.*blog/s);
  await expect(page.getByRole("rowheader").nth(0)).toHaveText("wanted");
  await expect(page.getByRole("rowheader").nth(1)).toHaveText("unused");
  await expectAccessible(page);
  await shot(page, "certificates");
});

test("search finds domains and tasks", async ({ page }) => {
  for (let i = 0; i < 7; i += 1) {
    await put("virtual-servers", `off-${i}`, { enabled: false, protocol: "http", addresses: ["127.0.0.1"], ports: [plainPort], pool: "shop" });
  }
  await signIn(page, `${appliance.url}/virtual-servers`);
  for (const domain of ["blog.example.test", "shop.example.test", "any.apps.example.test"]) {
    await page.getByRole("searchbox").fill("off-");
    await expect(page.getByRole("rowheader")).toHaveCount(7);
    await page.getByRole("searchbox").fill(domain);
    await expect(page.getByRole("rowheader")).toHaveText(["shop"]);
  }
  await page.keyboard.press("Control+k");
  const search = choice(page, "Search everything");
  const results = page.getByRole("listbox", { name: "Search results" }).getByRole("option");
  await search.fill("blog.example.test");
  await expect(results).toHaveCount(5);
  await expect(results.first()).toHaveText(/^blog\.example\.test.*site$/);
  for (const hasText of [/^blogblog.*site$/i, /^site\.blog.*certificate$/i, /^blog.*pool$/i, /^shop.*virtual server$/i]) {
    await expect(results.filter({ hasText })).toHaveCount(1);
  }
  await search.fill("backup");
  await expect(results.first()).toContainText("Backups");
  await expect(results.filter({ hasText: "Settings" })).toHaveCount(1);
  await search.fill("restore a backup");
  await expect(results.first()).toContainText("Settings");
  await page.keyboard.press("Enter");
  await expect(page).toHaveURL(/\/settings$/);
});

test("pasted https:// servers are reached over TLS, and every address is taken", async ({ page }) => {
  const [key, cert] = certificate(folder, "backend.test").map((file) => fs.readFileSync(file));
  const backend = https.createServer({ key, cert }, (_, response) => response.end("secure"));
  await new Promise<void>((resolve) => backend.listen(0, "127.0.0.1", resolve));
  try {
    const url = `https://127.0.0.1:${(backend.address() as AddressInfo).port}`;
    await signIn(page, `${appliance.url}/new-site`);
    await fill(page, "tls", "", await freePort());
    await text(page, "Servers").fill(`127.0.0.1:${shop.port},127.0.0.1:${blog.port}`);
    await expect(page.getByText(/^Found 2 servers/)).toBeVisible();
    await text(page, "Servers").fill(url);
    await expect(page.getByText("The pool will connect to these servers over TLS")).toBeVisible();
    await page.getByLabel("Verify the servers' certificates").uncheck();
    await create(page).click();
    await expect(page.getByRole("group", { name: "Body preview" })).toHaveText("secure");

    await page.goto(`${appliance.url}/pools/blog`);
    await page.getByRole("button", { name: "Add members…" }).click();
    await text(page, "Servers").fill(url);
    await expect(page.getByText("“https://” and “ssl” are ignored here")).toBeVisible();
  } finally {
    backend.closeAllConnections();
    backend.close();
  }
});

test("a replacement that drops a domain must be confirmed", async ({ page }) => {
  await signIn(page, `${appliance.url}/certificates/shop`);
  await page.getByRole("button", { name: "Replace…" }).click();
  const dialog = page.getByRole("dialog", { name: "Replace certificate shop" });
  await dialog.locator("input[type=file]").setInputFiles(certificate(folder, "other.example.org"));
  await expect(dialog.getByRole("group", { name: "Current certificate" })).toContainText("shop.example.test");
  await expect(dialog.getByRole("group", { name: "New certificate" })).toContainText("other.example.org");
  await expect(dialog).toContainText("The new certificate does not cover shop.example.test.");
  await expect(dialog.getByRole("button", { name: "Save" })).toBeDisabled();
  await expectAccessible(page);
  await shot(page, "certificate-replace");
  await expectShopUnchanged();
  await dialog.getByLabel("Replace it anyway").check();
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  await expect(part(page, "Certificate details")).toContainText("other.example.org");
});

test("the form and the list fit a phone, in Chinese and in the dark theme", async ({ page }) => {
  await page.emulateMedia({ colorScheme: "dark" });
  await signIn(page, `${appliance.url}/new-site`);
  await page.getByRole("button", { name: "简体中文" }).click();
  await page.setViewportSize({ width: 390, height: 844 });
  await choice(page, "协议").selectOption("HTTPS");
  await text(page, "端口").fill(String(port));
  await text(page, "域名").fill("news.example.test");
  await expect(page.getByText("此站点将添加到虚拟服务器 shop")).toBeVisible();
  await expectFits(page, "new-site-shared-phone");
  await page.goto(`${appliance.url}/certificates`);
  await expect(row(page, "unused")).toContainText("即将过期");
  await expectFits(page, "certificates-phone");
});

async function expectFits(page: Page, name: string): Promise<void> {
  expect(await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth)).toBeLessThanOrEqual(0);
  await expectAccessible(page);
  await shot(page, name);
}

/** The first site's clients get the same certificate and pools as before, with or without a host name. */
async function expectShopUnchanged(): Promise<void> {
  expect(await get("shop.example.test", "/", shopPem)).toBe("shop");
  expect(await get("shop.example.test", "/api", shopPem)).toBe("shop-api");
  expect(await get("", "/", shopPem)).toBe("shop");
}

/** The body that `host` returns over HTTPS. Fails unless its certificate is trusted by `ca`. */
function get(host: string, path: string, ca: string): Promise<string> {
  const named = host ? { servername: host, headers: { host } } : { checkServerIdentity: () => undefined };
  return new Promise((resolve, reject) => {
    const read = (response: http.IncomingMessage) => {
      let body = "";
      response.on("data", (chunk) => (body += chunk));
      response.on("end", () => resolve(body));
    };
    https.get({ host: "127.0.0.1", port, path, ca, agent: false, ...named }, read).once("error", reject);
  });
}

function put(kind: string, name: string, spec: unknown): Promise<unknown> {
  return api.put(`${kind}/${name}`, { name, spec });
}

/** Stores a new self-signed certificate, and returns its PEM. */
async function putCertificate(name: string, host: string, days?: number): Promise<string> {
  const [private_key_pem, chain_pem] = certificate(folder, host, days).map((file) => fs.readFileSync(file, "utf8"));
  await put("certificates", name, { chain_pem, private_key_pem });
  return chain_pem;
}

async function fill(page: Page, name: string, domains: string, port: number): Promise<void> {
  await text(page, "Name").fill(name);
  await text(page, "Domains").fill(domains);
  await text(page, "Port").fill(String(port));
  await text(page, "Servers").fill(`127.0.0.1:${blog.port}`);
}

function text(page: Page, name: string): Locator {
  return page.getByRole("textbox", { name, exact: true });
}

function choice(page: Page, name: string): Locator {
  return page.getByRole("combobox", { name, exact: true });
}

function part(page: Page, name: string): Locator {
  return page.getByRole("region", { name, exact: true });
}

function create(page: Page): Locator {
  return page.getByRole("button", { name: "Create site" });
}
