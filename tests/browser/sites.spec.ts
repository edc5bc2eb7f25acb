// The Sites page: each site's own state, deleting a site, and certificate chains.
//
// The tests run in order, on one appliance. `blog` is the default site of the HTTPS port; the site resources `shop` and
// `books` share it.

import { execFileSync } from "node:child_process";
import fs from "node:fs";
import http from "node:http";
import https from "node:https";
import type { AddressInfo } from "node:net";
import os from "node:os";
import path from "node:path";

import { expect, type Locator, type Page, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { clicks, shot, signIn } from "./support/console";
import { Origin } from "./support/origin";

const BOOKS = "xn--bcher-kva.test";

const blog = new Origin("blog");
/** Like Django with basic authentication: it rejects other hosts, and `/` requires a login. */
const shop = http.createServer((request, response) => {
  response.statusCode = request.headers.host !== "shop.test" ? 500 : request.url === "/" ? 401 : 200;
  response.end("shop");
});

let appliance: Appliance;
let api: Api;
let folder: string;
let port: number;

test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), "ballast-sites-"));
  issue("root");
  issue("intermediate", "root");
  issue("other-ca", "root");
  await Promise.all([blog.start(), new Promise<void>((resolve) => shop.listen(0, "127.0.0.1", resolve))]);
  appliance = await Appliance.start();
  api = await appliance.setUp();
  port = await freePort();
  issue("blog", "intermediate", "blog.test");
  await api.put("certificates/blog", { name: "blog", spec: { chain_pem: read("blog.crt", "intermediate.crt"), private_key_pem: read("blog.key") } });
  await api.put("pools/blog", { name: "blog", spec: { members: [{ address: "127.0.0.1", port: blog.port }] } });
  const server = { addresses: ["0.0.0.0"], pool: "blog" };
  const spec = { ...server, protocol: "https", ports: [port], certificates: ["blog"] };
  await api.put("virtual-servers/blog", { name: "blog", description: "blog.test", spec });
  const redirect = { ...server, protocol: "http", ports: [await freePort()], http: { force_https: { port } } };
  await api.put("virtual-servers/blog-http", { name: "blog-http", spec: redirect });
});

test.afterAll(async () => {
  await appliance?.stop();
  shop.closeAllConnections();
  await Promise.all([blog.stop(), new Promise((resolve) => shop.close(resolve))]);
  fs.rmSync(folder, { recursive: true, force: true });
});

test("upload errors name their subject, a chain is sorted, and a strict backend stays up", async ({ page }) => {
  issue("shop", "intermediate", "shop.test");
  openssl("pkcs12", "-export", "-in", "shop.crt", "-inkey", "shop.key", "-passout", "pass:test", "-out", "shop.pfx");
  openssl("crl2pkcs7", "-nocrl", "-certfile", "shop.crt", "-out", "shop.p7b");
  openssl("crl2pkcs7", "-nocrl", "-certfile", "shop.crt", "-outform", "DER", "-out", "binary.p7b");
  await signIn(page, `${appliance.url}/new-site`);
  await begin(page, "shop", "shop.test");
  const part = page.getByRole("region", { name: "Certificate", exact: true });
  await files(page).setInputFiles(paths("shop.pfx"));
  await expect(part).toContainText("shop.pfx is PKCS #12");
  await files(page).setInputFiles(paths("binary.p7b"));
  await expect(part).toContainText("binary.p7b is PKCS #7");
  await expect(text(page, "Certificate and key")).toHaveValue("");
  await files(page).setInputFiles(paths("shop.p7b", "shop.key"));
  await expect(part).toContainText(/The input contains no certificate.*openssl pkcs7 -print_certs/);
  await text(page, "Certificate and key").fill(read("shop.crt"));
  await expect(part).toContainText("The private key is missing");
  await expect(part).toContainText("The chain has no intermediate certificate");
  await text(page, "Servers").fill(`real_server 127.0.0.1 ${(shop.address() as AddressInfo).port} {`);
  await text(page, "Certificate and key").fill(read("shop.crt", "blog.key"));
  await expect(part).toContainText("The private key does not belong to this certificate");
  await text(page, "Certificate and key").fill(read("root.crt", "shop.key", "intermediate.crt", "shop.crt"));
  await create(page).click();
  await expect(page.getByRole("region", { name: "Site shop created" })).toContainText("Online");
  await shot(page, "site-created");
  expect(await get("shop.test")).toBe("200 shop");
});

test("a taken name is refused, a takeover is confirmed, and Undo shows on the result page", async ({ page }) => {
  await signIn(page, `${appliance.url}/new-site`);
  await begin(page, "shop", "blog.test");
  await expect(page.getByText("Site shop already exists")).toBeVisible();
  await text(page, "Name").fill("thief");
  await choice(page, "Certificate").selectOption("blog");
  await text(page, "Servers").fill(`127.0.0.1：${blog.port}`);
  await create(page).click();
  await expect(page.getByText("Confirm the move")).toBeFocused();
  await expect(api.get("pools/thief")).rejects.toThrow("404");
  await expectAccessible(page);
  await page.getByLabel("Move it anyway").check();
  await create(page).click();
  await expect(page.getByRole("heading", { name: "Site thief created" })).toBeVisible();
  await page.getByRole("button", { name: "Undo" }).click();
  await expect(page.getByRole("heading", { name: "Site thief was removed" })).toBeVisible();
  await expect(page.getByRole("region", { name: "Test request" })).toBeHidden();
});

test("each site has its own state, and is found by its Unicode name or a URL", async ({ page }) => {
  issue("books", "intermediate", BOOKS);
  await signIn(page, `${appliance.url}/new-site`);
  await begin(page, "books", "Bücher.test");
  await text(page, "Certificate and key").fill(read("books.crt", "intermediate.crt", "books.key"));
  await text(page, "Servers").fill(`127.0.0.1:${await freePort()}`);
  await create(page).click();
  await expect(page.getByRole("region", { name: "Site books created" })).toContainText("Unavailable");
  await shot(page, "site-created-down");
  await page.getByRole("link", { name: "View all sites" }).click();
  await expect(page.locator(".row-name")).toHaveText(["books", "blog", "shop"]);
  await expect(site(page, "books")).toContainText(/Unavailable.*refused.*bücher\.test \(xn--bcher-kva\.test\).*days left/is);
  await expect(site(page, "blog")).toContainText(/Default site.*Online.*blog\.test/s);
  await expect(site(page, "shop").getByRole("link")).toHaveText(["shop", "shop", "blog"]);
  await expectAccessible(page);
  await shot(page, "sites");

  await page.keyboard.press("Control+k");
  const results = page.getByRole("listbox", { name: "Search results" }).getByRole("option");
  await choice(page, "Search everything").fill("https://shop.test/cart");
  await expect(results.filter({ hasText: /pool$/i })).toHaveText([/^shop/]);
  await choice(page, "Search everything").fill("bücher");
  await expect(results.first()).toContainText(/^bücher\.test.*site$/);
  await page.keyboard.press("Enter");
  await expect(page.locator(".row-name")).toHaveText(["books"]);
  await page.getByRole("button", { name: "books", exact: true }).click();
  await expect(page).toHaveURL(/\/sites\/books$/);
  await expect(page.getByRole("status").filter({ hasText: "all requests fail" })).toBeVisible();
  await expect(page.getByRole("region", { name: "Live requests" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "site");
});

test("the list and the dialog fit a phone, in Chinese and in the dark theme", async ({ page }) => {
  await page.emulateMedia({ colorScheme: "dark" });
  await signIn(page, `${appliance.url}/sites`);
  await page.getByRole("button", { name: "简体中文" }).click();
  await page.setViewportSize({ width: 390, height: 844 });
  await expect(site(page, "books")).toContainText("服务不可用");
  expect(await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth)).toBeLessThanOrEqual(0);
  await expectAccessible(page);
  await shot(page, "sites-phone");
  await page.getByRole("button", { name: "删除站点 blog" }).click();
  await expect(page.getByRole("list", { name: "将删除" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "sites-delete-phone");
});

test("Replace keeps the intermediate that issued the new leaf, and warns otherwise", async ({ page }) => {
  issue("renewed", "intermediate", "shop.test");
  issue("foreign", "other-ca", "shop.test");
  await signIn(page, `${appliance.url}/certificates/shop`);
  await page.getByRole("button", { name: "Replace…" }).click();
  const dialog = page.getByRole("dialog");
  await files(page).setInputFiles(paths("foreign.crt", "foreign.key"));
  await expect(dialog).toContainText("The chain has no intermediate certificate");
  await expect(dialog.getByRole("button", { name: "Save" })).toBeDisabled();
  await files(page).setInputFiles(paths("renewed.crt", "renewed.key"));
  await expect(dialog).toContainText("so they are kept");
  await shot(page, "certificate-replace-kept");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  expect((await api.get("certificates/shop")).spec.chain_pem).toBe(read("renewed.crt", "intermediate.crt", "root.crt"));
  expect(await get("shop.test")).toBe("200 shop");
});

test("deleting a virtual server lists the domains that go offline", async ({ page }) => {
  await signIn(page, `${appliance.url}/virtual-servers`);
  await expect(page.getByRole("row").nth(1), "only one of its sites is down").toContainText("Degraded");
  await page.getByRole("table").getByRole("link", { name: "blog", exact: true }).first().click();
  await expect(page.getByRole("region", { name: "State" })).toContainText("Degraded");
  await expect(page.locator("#main")).toBeFocused();
  expect(await page.evaluate(() => window.scrollY)).toBe(0);
  await expect(list(page, "Sites")).toHaveText([/books/, /shop/]);
  await shot(page, "virtual-server-sites");
  await page.getByRole("button", { name: "Delete" }).click();
  await expect(list(page, "These domains will go offline")).toHaveText(["blog.test", "shop.test", /^bücher\.test/]);
  await expectAccessible(page);
  await shot(page, "virtual-server-delete");
});

test("a site is deleted in one change that can be undone, and the site that gets its requests is named", async ({ page }) => {
  await signIn(page, `${appliance.url}/sites`);
  const count = await clicks(page, async () => {
    await page.getByRole("button", { name: "Delete site shop" }).click();
    await expect(list(page, "Will be deleted")).toHaveText(["Certificate shop", "Monitor shop", "Pool shop", "Site shop"]);
    await expect(page.getByRole("dialog")).toContainText("Visitors of these domains will see site blog");
    await expectAccessible(page);
    await shot(page, "sites-delete");
    await confirm(page);
  });
  expect(count).toBeLessThanOrEqual(2);
  await expect(site(page, "shop")).toBeHidden();
  expect(await get("shop.test", false)).toBe("200 blog");
  expect(await get("blog.test")).toBe("200 blog");
  await expect(api.get("certificates/shop")).rejects.toThrow("404");
  await page.getByRole("button", { name: "Undo" }).click();
  await expect(site(page, "shop")).toContainText("Online");
  await expect.poll(() => get("shop.test").catch(String)).toBe("200 shop");
});

test("what another site uses is kept", async ({ page }) => {
  await api.put("pools/spare", { name: "spare", spec: { monitors: ["books"], members: [{ address: "127.0.0.1", port: blog.port }] } });
  await signIn(page, `${appliance.url}/sites`);
  await page.getByRole("button", { name: "Delete site books" }).click();
  await expect(list(page, "Kept, because they are shared")).toHaveText(["Monitor books"]);
  await confirm(page);
  expect(await get(BOOKS, false)).toBe("200 blog");
  await api.get("monitors/books");
});

test("the default site goes without its neighbors, and the last site takes the virtual server along", async ({ page }) => {
  await signIn(page, `${appliance.url}/sites`);
  await page.getByRole("button", { name: "Delete site blog" }).click();
  await expect(list(page, "Will be deleted")).toHaveText(["Certificate blog", "Pool blog"]);
  await confirm(page);
  await expect(page.locator(".row-name")).toHaveText(["shop"]);
  await expect(get("blog.test", false), "no certificate is left for it").rejects.toThrow("alert");
  expect(await get("shop.test")).toBe("200 shop");

  // The name and the domain can be used again.
  await page.getByRole("link", { name: "New site" }).click();
  await text(page, "Name").fill("blog");
  await text(page, "Domains").fill("blog.test");
  await expect(page.getByText("Virtual server blog-http already redirects HTTP to HTTPS")).toBeVisible();
  await text(page, "Certificate and key").fill(read("blog.crt", "intermediate.crt", "blog.key"));
  await text(page, "Servers").fill(`127.0.0.1:${blog.port}`);
  await create(page).click();
  await expect(page.getByRole("region", { name: "Site blog created" })).toContainText("Online");
  expect(await get("blog.test")).toBe("200 blog");

  await page.getByRole("link", { name: "View all sites" }).click();
  for (const name of ["shop", "blog"]) {
    await page.getByRole("button", { name: `Delete site ${name}` }).click();
    await confirm(page);
  }
  await expect(page.getByText("No sites yet")).toBeVisible();
  const left = Object.entries(await api.get("export")).flatMap(([kind, all]) => (all as { name: string }[]).map((it) => `${kind}/${it.name}`));
  expect(left.sort()).toEqual(["monitors/books", "pools/spare"]);
});

test("a scoped editor deletes its team's hand-written sites, and nothing of others", async ({ page }) => {
  const [labels, members, plainPort] = [{ team: "web" }, [{ address: "127.0.0.1", port: blog.port }], await freePort()];
  const listener = { protocol: "http", addresses: ["127.0.0.1"] };
  await api.put("pools/common", { labels: { shared: "true" }, spec: { members } });
  await api.put("virtual-servers/common", { labels: { shared: "true" }, spec: { ...listener, ports: [await freePort()], pool: "common" } });
  await api.put("pools/rest", { labels, spec: { members } });
  const rules = [
    { name: "wiki", when: { host: ["wiki.test"] }, action: { pool: "common" } },
    { name: "rest", action: { pool: "rest" } },
  ];
  await api.put("policies/hosts", { labels, spec: { rules } });
  await api.put("virtual-servers/web", { labels, spec: { ...listener, ports: [plainPort], pool: "rest", policies: ["hosts"] } });
  await api.put("users/sam", { spec: { role: "editor", password: PASSWORD, scope: ["team=web"] } });
  await signIn(page, `${appliance.url}/sites`, "sam");
  await expect(page.locator(".row-name")).toHaveText(["common", "web", "wiki"]);
  await expect(site(page, "common").getByRole("button")).toHaveCount(1);
  await page.getByRole("button", { name: "Delete site web" }).click();
  await expect(list(page, "Will be deleted")).toHaveText(["Pool rest"]);
  await confirm(page);
  expect((await fetch(`http://127.0.0.1:${plainPort}/`)).status).toBe(404);
  await page.getByRole("button", { name: "Delete site wiki" }).click();
  await expect(list(page, "Kept, because they are shared")).toHaveText(["Pool common"]);
  await confirm(page);
  await expect(page.locator(".row-name")).toHaveText(["common"]);
  await Promise.all(["pools/common", "pools/spare", "monitors/books"].map((kept) => api.get(kept)));
});

test("when port 80 only redirects, a new site defaults to HTTPS", async ({ page }) => {
  // Disabled, and enabled only in the response, so that the test does not need port 80 of this machine.
  const spec = { enabled: false, protocol: "http", addresses: ["0.0.0.0"], ports: [80], pool: "idle", http: { force_https: { port: 443 } } };
  await api.put("pools/idle", { spec: { members: [{ address: "127.0.0.1", port: blog.port }] } });
  await api.put("virtual-servers/redirect", { spec });
  await page.route(/\/api\/v1\/virtual-servers(\?|$)/, async (route) => {
    const json = await (await route.fetch()).json();
    json.items.find((it: { name: string }) => it.name === "redirect").spec.enabled = true;
    await route.fulfill({ json });
  });
  await signIn(page, `${appliance.url}/new-site`);
  await expect(choice(page, "Protocol").locator("option:checked")).toHaveText("HTTPS");
  await expect(text(page, "Port")).toHaveValue("443");
  await page.unrouteAll({ behavior: "wait" });
});

test("a host rule is deleted without handing its domain over, and the others become sites", async ({ page }) => {
  const plainPort = await freePort();
  const rules = ["docs", "news", "old"].map((name) => ({ name, when: { host: [`${name}.test`] }, action: { pool: "spare" } }));
  await api.put("policies/by-host", { spec: { rules } });
  const spec = { protocol: "http", addresses: ["127.0.0.1"], ports: [plainPort], pool: "idle", policies: ["by-host"] };
  await api.put("virtual-servers/portal", { spec });
  await signIn(page, `${appliance.url}/sites`);
  await page.getByRole("button", { name: "Delete site old" }).click();
  await expect(page.getByRole("dialog")).toContainText("Otherwise, site portal will serve");
  await confirm(page);
  expect(await statusOf(plainPort, "old.test")).toBe(404);

  await page.goto(`${appliance.url}/virtual-servers/portal`);
  await page.getByRole("button", { name: "Convert to sites…" }).click();
  await expect(page.getByText("No request gets another result.")).toBeVisible();
  await page.getByRole("button", { name: "Review changes…" }).click();
  await shot(page, "convert-to-sites");
  await page.getByRole("dialog").getByRole("button", { name: /^Apply/ }).click();
  await expect(list(page, "Sites")).toHaveText([/docs/, /news/, /old/]);
  expect([await statusOf(plainPort, "docs.test"), await statusOf(plainPort, "old.test")]).toEqual([200, 404]);
});

test("a team publishes a site on the port that it was given, within its domains", async ({ page }) => {
  const plainPort = await freePort();
  await api.put("virtual-servers/front", { spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [plainPort], sites_only: true } });
  await api.put("teams/web", { spec: { label: "team=web", domains: ["*.web.test"], virtual_servers: ["front"] } });
  await signIn(page, `${appliance.url}/new-site`, "sam");
  await expect(text(page, "Port")).toHaveValue(String(plainPort));
  await text(page, "Name").fill("wiki");
  await text(page, "Domains").fill("wiki.db.test");
  await text(page, "Servers").fill(`127.0.0.1:${blog.port}`);
  await expect(page.getByText("wiki.db.test: is not one of the domains of team web")).toBeVisible();
  await shot(page, "new-site-team");
  await text(page, "Domains").fill("wiki.web.test");
  await create(page).click();
  await expect(page.getByRole("region", { name: "Site wiki created" })).toContainText("Online");
  await expect(page.getByRole("group", { name: "Body preview" })).toHaveText("blog");
  expect((await api.get("sites/wiki")).labels).toEqual({ team: "web" });

  await page.getByRole("link", { name: "View all sites" }).click();
  await page.getByRole("button", { name: "Edit site wiki" }).click();
  await page.getByRole("dialog").getByLabel("Enabled", { exact: true }).uncheck();
  await expect(page.getByRole("dialog").getByRole("group", { name: "Add filter" })).toBeVisible();
  await shot(page, "site-edit");
  await page.getByRole("dialog").getByRole("button", { name: "Save anyway" }).click();
  await expect(site(page, "wiki")).toContainText("Disabled");
  await page.getByRole("button", { name: "Delete site wiki" }).click();
  await expect(list(page, "Will be deleted")).toHaveText(["Monitor wiki", "Pool wiki", "Site wiki"]);
  await confirm(page);
  expect(await statusOf(plainPort, "wiki.web.test")).toBe(404);
});

function statusOf(port: number, host: string): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const options = { host: "127.0.0.1", port, headers: { host }, agent: false };
    http.get(options, (response) => resolve(response.resume().statusCode)).once("error", reject);
  });
}

/** Issues `name.crt` with `name.key`: a leaf for `host`, or else a CA. Without an `issuer` it is self-signed. */
function issue(name: string, issuer?: string, host?: string): void {
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", `${name}.key`];
  const signer = issuer ? ["-CA", `${issuer}.crt`, "-CAkey", `${issuer}.key`] : [];
  const leaf = host ? ["-addext", `subjectAltName=DNS:${host}`, "-addext", "basicConstraints=CA:FALSE"] : [];
  openssl("req", "-x509", "-subj", `/CN=${host ?? name}`, "-days", "90", ...key, ...signer, ...leaf, "-out", `${name}.crt`);
}

function openssl(...parameters: string[]): void {
  execFileSync("openssl", parameters, { cwd: folder, stdio: "pipe" });
}

function paths(...names: string[]): string[] {
  return names.map((name) => path.join(folder, name));
}

function read(...names: string[]): string {
  return paths(...names).map((file) => fs.readFileSync(file, "utf8")).join("");
}

/** The status and body that `host` returns, to a client that trusts only the root CA. */
function get(host: string, rejectUnauthorized = true): Promise<string> {
  const options = { host: "127.0.0.1", port, path: "/page", servername: host, headers: { host }, agent: false };
  return new Promise((resolve, reject) => {
    const receive = (response: http.IncomingMessage) => {
      let body = "";
      response.on("data", (chunk) => (body += chunk));
      response.on("end", () => resolve(`${response.statusCode} ${body}`));
    };
    https.get({ ...options, ca: read("root.crt"), rejectUnauthorized }, receive).once("error", reject);
  });
}

async function begin(page: Page, name: string, domains: string): Promise<void> {
  await text(page, "Name").fill(name);
  await text(page, "Domains").fill(domains);
  await choice(page, "Protocol").selectOption("HTTPS");
  // The test must not depend on port 80 of this machine.
  await page.getByLabel("Redirect HTTP to HTTPS").uncheck();
  await text(page, "Port").fill(String(port));
}

async function confirm(page: Page): Promise<void> {
  await page.getByRole("dialog").getByRole("button", { name: "Delete site" }).click();
  await expect(page.getByRole("dialog")).toBeHidden();
}

function site(page: Page, name: string): Locator {
  return page.getByRole("row").filter({ has: page.getByRole("button", { name, exact: true }) });
}

function list(page: Page, name: string): Locator {
  return page.getByRole("list", { name }).getByRole("listitem");
}

function files(page: Page): Locator {
  return page.getByLabel("Certificate and key: Choose files…");
}

function text(page: Page, name: string): Locator {
  return page.getByRole("textbox", { name, exact: true });
}

function choice(page: Page, name: string): Locator {
  return page.getByRole("combobox", { name, exact: true });
}

function create(page: Page): Locator {
  return page.getByRole("button", { name: "Create site" });
}
