// The daily jobs on sites, pools and servers. Each starts on the Overview, has a limit on its clicks, and is checked by
// what a client gets.

import http from "node:http";

import { expect, type Locator, type Page, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { go, IS_FIREFOX, picture, row, shot, signIn } from "./support/console";
import { Operator } from "./support/operator";
import { Origin } from "./support/origin";

const [current, next] = ["current", "next"].map((name) => new Origin(name));
const POOL_COUNT = 25;
/** A second loopback address. Nothing listens there, and it gets no requests. */
const MACHINE = "127.0.0.7";

let appliance: Appliance;
let api: Api;
let port: number;
let page: Page;
let operator: Operator;

// Later jobs build on the site that earlier ones have changed.
test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  await Promise.all([current.start(), next.start()]);
  appliance = await Appliance.start();
  api = await appliance.setUp();
  port = await freePort();
  const pool = (name: string, members: object[]) => ({ name, spec: { members } });
  const member = (name: string, origin: Origin) => ({ name, address: "127.0.0.1", port: origin.port });
  const others = Array.from({ length: POOL_COUNT }, (_, i) =>
    pool(`team-${i}`, [member("app-1", current), { name: "app-7", address: MACHINE, port: current.port }]),
  );
  const rule = 'SecRule ARGS "@contains attack" "id:1,phase:2,deny,status:403"';
  await api.post("apply?wait=applied", {
    pools: [pool("shop", [member("app-1", current)]), pool("shop-next", [member("app-1", next)]), ...others],
    virtual_servers: [{ name: "http", spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], sites_only: true } }],
    sites: [{ name: "shop", spec: { domains: ["shop.example.com"], virtual_servers: ["http"], pool: "shop" } }],
    waf_rule_sets: [{ name: "rules", spec: { files: { "rules.conf": rule } } }],
  });
});

test.afterAll(async () => {
  await appliance?.stop();
  await Promise.all([current.stop(), next.stop()]);
});

test.beforeEach(async ({ page: opened }) => {
  page = opened;
  operator = new Operator(page, "mouse");
  await signIn(page, appliance.url);
});

test("a machine leaves all its pools in at most 4 clicks, as one change that can be undone", async () => {
  await api.post("pools/team-3/members/app-7/disable");
  await open("Servers");
  await expect(row(page, MACHINE)).toContainText("Partly in service");
  await operator.press(button(`Drain… ${MACHINE}`));
  await expect(dialog().getByRole("row")).toHaveCount(POOL_COUNT + 1);
  await look("server-drain");
  await picture(dialog(), "server-drain");
  await operator.press(button("Drain"));
  await expect(row(page, MACHINE)).toContainText("Idle");
  expect(operator.clicks).toBeLessThanOrEqual(4);
  expect((await api.get("pools/team-0")).revision).toBe((await api.get("pools/team-24")).revision);
  await look("servers");

  await button("Undo").click();
  await expect(row(page, MACHINE)).toContainText(`${POOL_COUNT - 1} of ${POOL_COUNT} members still get new clients`);
});

test("taking a member out of one pool names the other pools that use it", async () => {
  await operator.find("team-11");
  await button("Force offline app-7").click();
  await expect(dialog()).toContainText("will still receive traffic in these pools: team-0");
  await dialog().getByRole("link", { name: "Take it out of all pools" }).click();
  await expect(page.getByRole("rowheader")).toHaveText([new RegExp(MACHINE)]);
});

test("a canary that is canceled changes nothing", async () => {
  const { revision } = await api.get("sites/shop");
  await openShop();
  await button("Canary…").click();
  await dialog().getByRole("radio", { name: "shop-next" }).check();
  await picture(dialog(), "canary");
  await button("Cancel").click();
  await expect(dialog()).toBeHidden();
  expect((await api.get("sites/shop")).revision).toBe(revision);
});

test("/admin gets a password and an allow list in at most 8 clicks", async () => {
  await openShop();
  await operator.press(button("Protect a path…"));
  await operator.write(dialog().getByLabel("Path"), "/admin");
  await operator.write(dialog().getByLabel("Allowed addresses"), "127.0.0.1, 192.0.2.0/24");
  await operator.write(dialog().getByLabel("Username"), "ada");
  await operator.write(dialog().getByLabel("Password"), "open sesame");
  await look("site-protect");
  await picture(dialog(), "protect-a-path");
  await operator.press(button("Protect"));
  await expect(row(page, "admin")).toContainText("/admin");
  expect(operator.clicks).toBeLessThanOrEqual(8);

  const auth = "ada:open sesame";
  expect((await send("/admin/users")).statusCode).toBe(401);
  expect((await send("/Admin/users")).statusCode).toBe(401);
  expect((await send("/admin/users", { auth })).statusCode).toBe(200);
  expect((await send("/admin/users", { auth, localAddress: "127.0.0.9" })).statusCode).toBe(403);
  expect((await send("/")).statusCode).toBe(200);
});

test("compression is on in 3 clicks, and says that it works", async () => {
  await turnOn("Compression");
  const response = await send("/long", { headers: { "accept-encoding": "gzip" } });
  expect(response.headers["content-encoding"]).toBe("gzip");
  await expect(features()).toContainText("Responses compressed: 1");
});

test("caching is on in 3 clicks, and says why it has no hits", async () => {
  await turnOn("Caching");
  await send("/");
  await expect.poll(async () => (await api.get("measurements?virtual_server=site:shop")).total?.cache?.miss).toBeGreaterThan(0);
  await page.reload();
  await expect(features()).toContainText("0% hits: the backend sends max-age=0 or no lifetime");
  await picture(features(), "site-features");
});

test("turning a feature off asks first, because its settings are removed", async () => {
  await openShop();
  await page.getByRole("switch", { name: "Caching" }).click();
  await expect(dialog()).toContainText("turn it off and remove its settings?");
  await button("Cancel").click();
  await expect(page.getByRole("switch", { name: "Caching" })).toBeChecked();
  expect((await api.get("sites/shop")).spec.filters.cache).toBeTruthy();
});

test("the WAF is on in 3 clicks, and blocks after one more", async () => {
  await turnOn("Web application firewall (WAF)");
  await expect(features()).toContainText("Detecting only");
  expect((await send("/?q=attack")).statusCode).toBe(200);
  await expect(async () => {
    await send("/?q=attack");
    await page.reload();
    await expect(features()).toContainText(/would have been blocked: \d/);
    await expect(features()).toContainText(/would have been blocked: [1-9]/, { timeout: 2000 });
  }).toPass();
  await button("Start blocking").click();
  await expect(features()).toContainText("Blocking.");
  await expect.poll(async () => (await send("/?q=attack")).statusCode).toBe(403);
  await page.getByRole("switch", { name: "Web application firewall (WAF)" }).click();
  await expect(dialog()).toContainText("it only detects attacks until you start blocking");
  await button("Cancel").click();
});

test("a pool gets a health check in 4 clicks, which is tried first", async () => {
  await open("Pools");
  await operator.press(page.getByRole("link", { name: "shop", exact: true }));
  await operator.press(button("Add a health check…"));
  await operator.write(dialog().getByLabel("Path"), "/status/404");
  await expect(dialog()).toContainText("Checks passed: 0 of 1");
  await expect(button("Add anyway")).toBeVisible();
  await look("pool-check-failing");
  await operator.write(dialog().getByLabel("Path"), "/health");
  await expect(dialog()).toContainText("Checks passed: 1 of 1");
  await picture(dialog(), "health-check");
  await operator.press(button("Add health check"));
  await expect(row(page, "app-1")).toContainText("Up");
  expect(operator.clicks).toBeLessThanOrEqual(4);
  expect((await api.get("monitors/shop-check")).spec.http.path).toBe("/health");
});

test("a change to a monitor that every member fails needs a confirmation", async () => {
  await open("Monitors");
  await page.getByRole("link", { name: "shop-check" }).click();
  await button("Edit").click();
  await dialog().getByLabel("Path", { exact: true }).fill("/status/404");
  await button("Save").click();
  await expect(dialog()).toContainText("Every member of pool shop fails this check");
  await expect(button("Save anyway")).toBeVisible();
  await look("monitor-failing");
  await dialog().getByLabel("Path", { exact: true }).fill("/status/200");
  await button("Save").click();
  await expect.poll(async () => (await api.get("monitors/shop-check")).spec.http.path).toBe("/status/200");
});

test("a pool shows its errors and response time, and weights are edited in the row", async () => {
  await operator.find("shop-next");
  const weight = page.getByLabel("Weight of app-1");
  // Firefox sends the change event only for text that was typed.
  const enter = async (text: string) => {
    await weight.selectText();
    await weight.pressSequentially(text);
    await weight.press("Enter");
  };
  await enter("999");
  await expect(dialog().getByRole("alert")).toContainText("256");
  await button("Cancel").click();
  await enter("7");
  await expect.poll(async () => (await api.get("pools/shop-next")).spec.members[0].weight).toBe(7);
  await expect(weight).toHaveValue("7");

  await go(page, "Pools");
  const shop = page.getByRole("row").filter({ has: page.getByRole("link", { name: "shop", exact: true }) });
  await expect(async () => {
    await Promise.all(["/", "/status/503"].map((path) => send(path)));
    await expect(shop).toContainText(/[1-9][\d.]* %.*\d ms/, { timeout: 500 });
  }).toPass();
  await look("pools");
});

test("settings are a page with sections, without the members", async () => {
  await page.goto(`${appliance.url}/pools/team-1?tab=settings`);
  await page.getByLabel("Algorithm").selectOption({ label: "Least connections" });
  await expect(page.getByLabel("Address", { exact: true })).toHaveCount(0);
  await look("pool-settings");
  await button("Save").click();
  await expect(button("Save")).toBeHidden();
  const { spec } = await api.get("pools/team-1");
  expect([spec.algorithm, spec.members.length]).toEqual(["least_connections", 2]);
  for (const path of ["sites/shop", "virtual-servers/http"]) {
    await page.goto(`${appliance.url}/${path}?tab=settings`);
    await expect(page.getByRole("heading", { name: "Timeouts and limits" })).toBeVisible();
    await look(`settings-${path.split("/")[0]}`);
  }
});

test("10% of clients go to a canary in at most 5 clicks, and its route can be turned off", async () => {
  await openShop();
  await operator.press(button("Canary…"));
  await operator.tick(dialog().getByRole("radio", { name: "shop-next" }));
  await look("site-canary");
  await operator.press(button("Save"));
  await expect(row(page, "canary")).toContainText("shop-next");
  expect(operator.clicks).toBeLessThanOrEqual(5);
  const share = await canaryShare();
  expect(share).toBeGreaterThan(0.02);
  expect(share).toBeLessThan(0.25);
  await look("site");
  await picture(page, "site");

  await page.getByRole("switch", { name: "Use route canary" }).click();
  await expect.poll(canaryShare).toBe(0);

  await button("Add route…").click();
  await dialog().getByPlaceholder("/api").fill("/v2");
  await dialog().getByLabel("Pool", { exact: true }).fill("shop-next");
  // axe reports whichever button is scrolled halfway behind the dialog's footer. Show the whole dialog instead.
  const viewport = page.viewportSize()!;
  await page.setViewportSize({ ...viewport, height: 2 * viewport.height });
  await look("site-route");
  await page.setViewportSize(viewport);
  await button("Save").click();
  await expect(page.getByRole("region", { name: "Routes" }).getByRole("rowheader")).toHaveText([/^route/, /^canary/]);
  expect((await send("/v2")).body).toBe("next");

  // Above the other route, the canary would take its requests.
  await button("Move up: canary").click();
  await expect(page.getByRole("region", { name: "Routes" }).getByRole("rowheader").first()).toContainText("canary");
  await page.getByRole("switch", { name: "Use route canary" }).click();
  await expect(dialog()).toContainText("is never reached");
  await button("Save").click();
  await expect(row(page, "route")).toContainText("Unreachable: canary matches first");
  await button("Undo").last().click();
  await expect(row(page, "canary").first()).toContainText("Disabled");
});

test("a warning that the site already has is not shown as the impact of another change", async () => {
  const site = await api.get("sites/shop");
  const cache = { default_ttl: [{ statuses: ["200"], ttl_s: 60 }], ignore_cookies: true };
  const assets = { name: "assets", when: { path: { prefix: "/assets" } }, filters: { cache } };
  await api.put("sites/shop", { spec: { ...site.spec, routes: [assets, ...site.spec.routes] } });
  await openShop();
  await expect(row(page, "assets")).toContainText("Caching");
  await page.getByRole("switch", { name: "Caching" }).click();
  await expect(dialog()).toContainText("It stays on for the routes that have their own settings: assets");
  await expect(dialog()).toContainText(/Warnings that this change does not cause: \d.*the cache ignores cookies/);
  await expect(dialog()).not.toContainText("Impact of this change");
  await look("site-earlier-warnings");
  await api.put("sites/shop", { spec: site.spec });
});

test("two people who edit a site's protections keep both of their changes", async () => {
  const { spec } = await api.get("sites/shop");
  const deny = (name: string) => ({ name, when: { path: { prefix: `/${name}` } }, allow_sources: ["192.0.2.1/32"] });
  const put = (...names: string[]) => api.put("sites/shop", { spec: { ...spec, protections: names.map(deny) } });
  await put("first", "edited", "payroll");
  await openShop();
  await button("Edit: edited").click();
  await dialog().getByLabel("Allowed addresses").fill("127.0.0.1/32");
  await put("edited", "payroll");
  await button("Save").click();
  await expect(dialog()).toContainText("Deleted: first");
  await expect(dialog().getByLabel("Name", { exact: true })).toHaveValue("edited");
  await button("Save").click();
  await expect.poll(async () => (await send("/edited")).statusCode).toBe(200);
  expect((await send("/payroll")).statusCode).toBe(403);

  await button("Edit: payroll").click();
  await dialog().getByLabel("Allowed addresses").fill("127.0.0.1/32");
  await put("edited");
  await button("Save").click();
  await page.getByRole("radio", { name: "Keep their version" }).check();
  await look("site-conflict");
  await button("Merge").click();
  await expect(page.getByText("Someone else removed this entry")).toBeVisible();
  await api.put("sites/shop", { spec });
});

test("a second protection that would lock everybody out is refused", async () => {
  await openShop();
  await button("Protect a path…").click();
  await dialog().getByLabel("Path").fill("/admin/reports");
  await dialog().getByLabel("Allowed addresses").fill("198.51.100.7");
  await button("Protect").click();
  await expect(dialog()).toContainText("they allow no address in common");
  expect((await send("/admin/reports", { auth: "ada:open sesame" })).statusCode).toBe(200);
});

test("a canary that someone else has just rolled back is not turned on unnoticed", async () => {
  const { spec } = await api.get("sites/shop");
  const put = (enabled: boolean) => api.put("sites/shop", { spec: { ...spec, routes: spec.routes.map((it: any) => ({ ...it, enabled })).filter((it: any) => it.name === "canary") } });
  await put(true);
  await openShop();
  const planned = page.waitForResponse((it) => it.url().includes("/plan"));
  await button("Canary…").click();
  await dialog().getByLabel("Share of clients (%)").fill("70");
  await planned;
  await put(false);
  await button("Save").click();
  await expect(dialog()).toContainText("Someone else has just changed the same setting");
  await expect(dialog()).toContainText("The canary is turned off");
  expect((await api.get("sites/shop")).spec.routes[0].enabled).toBe(false);
  await api.put("sites/shop", { spec });
});

test("maintenance keeps serving the allowed addresses, and the Overview shows it", async () => {
  await openShop();
  await button("Start maintenance…").click();
  await dialog().getByLabel("Allowed addresses").fill("127.0.0.9");
  await button("Start maintenance").click();
  await expect.poll(async () => (await send("/")).statusCode).toBe(503);
  expect((await send("/", { localAddress: "127.0.0.9" })).statusCode).toBe(200);
  await open("Overview");
  await expect(page.getByRole("region", { name: "Incident actions" })).toContainText("shop");
  await expect(page.getByRole("region", { name: "Cluster health" })).not.toContainText("All systems operational");
  await openShop();
  // In a configuration file, the maintenance would never end.
  await page.getByRole("link", { name: "YAML" }).click();
  await expect(page.locator("pre").first()).toContainText("domains");
  await expect(page.locator("pre").first()).not.toContainText("maintenance");
  await openShop();
  await button("End maintenance").click();
  await expect.poll(async () => (await send("/")).statusCode).toBe(200);
});

test("a request ID leads to its cause in 2 clicks", async () => {
  const denied = await send("/admin?token=secret", { localAddress: "127.0.0.9" });
  await send("/status/503");
  await operator.press(page.getByRole("button", { name: "Search everything" }));
  await operator.write(page.getByRole("combobox", { name: "Search everything" }), String(denied.headers["x-request-id"]));
  await operator.press(page.getByRole("option", { name: "Find a request" }));
  const main = page.getByRole("main");
  await expect(main).toContainText("Rule site:shop/admin");
  await expect(main).toContainText("127.0.0.9");
  await expect(main).not.toContainText("secret");
  expect(operator.clicks).toBeLessThanOrEqual(2);
  await look("request");

  await page.getByRole("searchbox").fill("shop /status 5xx");
  await expect(main).toContainText("Member app-1 of pool shop responded with 503");
  await main.getByRole("rowheader").first().getByRole("button").click();
  await picture(main, "find-a-request");

  await page.goto(`${appliance.url}/sites/shop`);
  const errors = page.getByRole("list", { name: "Recent errors from rules and members" });
  await errors.getByRole("link", { name: "503 Member app-1 of pool shop" }).click();
  await expect(main).toContainText("Member app-1 of pool shop responded with 503");
});

test("the new pages fit a phone, in Chinese", async () => {
  await page.getByRole("button", { name: "简体中文" }).click();
  await expect(page.getByRole("link", { name: "概览" })).toBeVisible();
  for (const path of ["sites/shop", "sites/shop?tab=settings", "pools", "pools/shop", "servers", "requests"]) {
    await page.setViewportSize({ width: 390, height: 844 });
    await page.goto(`${appliance.url}/${path}`);
    await expect(page.locator("#main .card:visible").first()).toBeVisible();
    await expect(page.getByText("正在加载…")).toHaveCount(0);
    expect(await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth), path).toBeLessThanOrEqual(0);
    await shot(page, `phone-${path.replace(/\W+/g, "-")}`);
  }
  await page.getByRole("button", { name: "菜单" }).click();
  await shot(page, "phone-menu");
});

function button(name: string): Locator {
  return page.getByRole("button", { name, exact: true });
}

function dialog(): Locator {
  return page.locator("dialog[open]");
}

function features(): Locator {
  return page.getByRole("region", { name: "Features" });
}

function open(title: string): Promise<void> {
  return go(page, title, (it) => operator.press(it));
}

async function openShop(): Promise<void> {
  await open("Sites");
  await operator.press(button("shop"));
}

async function turnOn(name: string): Promise<void> {
  await openShop();
  const toggle = page.getByRole("switch", { name });
  await operator.press(toggle);
  await expect(page.getByText("Site shop saved")).toBeVisible();
  await expect(toggle).toBeChecked();
  expect(operator.clicks).toBeLessThanOrEqual(3);
}

/** Checks the page with axe, and keeps a screenshot. Playwright cannot switch Firefox between the themes that axe checks. */
async function look(name: string): Promise<void> {
  if (!IS_FIREFOX) {
    await expectAccessible(page);
  }
  await shot(page, IS_FIREFOX ? `firefox/${name}` : name);
}

/** The share of 200 client addresses that the canary serves. */
async function canaryShare(): Promise<number> {
  let count = 0;
  for (let i = 1; i <= 200; i += 1) {
    count += Number((await send("/", { localAddress: `127.0.1.${i}` })).body === "next");
  }
  return count / 200;
}

function send(path: string, options: http.RequestOptions = {}): Promise<http.IncomingMessage & { body: string }> {
  return new Promise((resolve, reject) => {
    const headers = { host: "shop.example.com", ...options.headers };
    const request = http.get({ host: "127.0.0.1", port, path, agent: false, ...options, headers }, (response) => {
      let body = "";
      response.on("data", (chunk) => (body += chunk));
      response.on("end", () => resolve(Object.assign(response, { body })));
    });
    request.once("error", reject);
  });
}

test("a monitor that is added to a pool is tried before it is saved", async () => {
  await api.put("monitors/wrong", { spec: { type: "http", http: { path: "/status/404" } } });
  await page.goto(`${appliance.url}/pools/shop-next`);
  await button("Edit").click();
  await dialog().getByLabel("Add monitor").first().selectOption("wrong");
  await button("Save").click();
  await expect(dialog()).toContainText("Every member of pool shop-next fails this check");
  expect((await api.get("pools/shop-next")).spec.monitors).toEqual([]);
});

test("a test request follows the scheme of its URL", async () => {
  await openShop();
  const tester = page.getByRole("region", { name: "Test a request" });
  for (const [scheme, expected] of [["https", "The site is not served over HTTPS"], ["http", "Would be sent to member app-1"]]) {
    await tester.getByLabel("URL").first().fill(`${scheme}://shop.example.com/`);
    await page.keyboard.press("Enter");
    await expect(tester).toContainText(expected);
  }
});

test("a canary is finished in one step", async () => {
  const { spec } = await api.get("sites/shop");
  const pools = [{ pool: "shop", percent: 90 }, { pool: "shop-next", percent: 10 }];
  await api.put("sites/shop", { spec: { ...spec, routes: [{ name: "canary", action: { split: { pools } } }] } });
  await openShop();
  await button("Finish canary…").click();
  // The button moves when the plan arrives, so a click could miss it.
  await button("Save").press("Enter");
  await expect.poll(async () => (await api.get("sites/shop")).spec.pool).toBe("shop-next");
  await expect(row(page, "canary")).toHaveCount(0);
});

test("a rollout shows how the pools compare, and can be aborted", async () => {
  const { spec } = await api.get("sites/shop");
  await api.put("sites/shop", { spec: { domains: spec.domains, virtual_servers: spec.virtual_servers, pool: "shop" } });
  await openShop();
  await button("Start rollout…").click();
  const newPool = dialog().getByLabel("Pool with the new version");
  await expect(newPool.getByRole("option", { name: "shop", exact: true })).toHaveCount(0);
  await newPool.selectOption({ label: "shop-next" });
  await dialog().getByLabel("Steps (%)").fill("50, 20");
  await button("Start rollout").press("Enter");
  await expect(dialog()).toContainText("ascending order");
  await dialog().getByLabel("Steps (%)").fill("50, 80");
  await look("site-rollout-start");
  await button("Start rollout").press("Enter");
  const card = page.getByRole("region", { name: "Automatic rollout" });
  await expect(card).toContainText("Pool shop-next gets 50%");
  await expect.poll(canaryShare).toBeGreaterThan(0);
  await expect(card.getByRole("row", { name: /^shop-next/ }).getByRole("cell").first()).toHaveText(/^[1-9]/);
  // Opening the dialog has scrolled the page, and axe refuses buttons that are half under the top bar.
  await page.evaluate(() => window.scrollTo(0, 0));
  await look("site-rollout");
  await button("Abort rollout").click();
  await expect(card).toContainText("Pool shop gets all traffic");
  await expect.poll(canaryShare).toBe(0);
});
