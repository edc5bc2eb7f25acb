// An operator's first day: from the one-time code to a member that is drained before a deploy.
//
// The tests run in order, on one appliance, with three origins behind it.

import { expect, type Locator, type Page, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, USER, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { clicks, editor, go, row, shot, signIn as signInAt } from "./support/console";
import { Origin, spread } from "./support/origin";

const ORIGINS = ["web-1", "web-2", "web-3"].map((name) => new Origin(name));
const VIEWER = "watcher";

let appliance: Appliance;
let api: Api;
let port: number;

test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  await Promise.all(ORIGINS.map((origin) => origin.start()));
  appliance = await Appliance.start();
  port = await freePort();
});

test.afterAll(async () => {
  await appliance?.stop();
  await Promise.all(ORIGINS.map((origin) => origin.stop()));
});

test("the one-time code makes the first administrator", async ({ page }) => {
  await page.goto(appliance.url);
  await expect(page.getByRole("heading", { name: "Welcome to your cluster" })).toBeVisible();
  await expectAccessible(page);

  await page.getByLabel("Setup code").fill("AAAA-AAAA-AAAA");
  await page.getByLabel("New password").fill(PASSWORD);
  await page.getByLabel("Confirm password").fill(`${PASSWORD}!`);
  await page.getByRole("button", { name: "Create administrator" }).click();
  await expect(page.getByText("Passwords do not match")).toBeVisible();

  await page.getByLabel("Confirm password").fill(PASSWORD);
  await page.getByRole("button", { name: "Create administrator" }).click();
  await expect(page.getByRole("alert")).toContainText("setup code");
  await expectAccessible(page);
  await shot(page, "set-up");

  await page.getByLabel("Setup code").fill(appliance.setupCode);
  await page.getByRole("button", { name: "Create administrator" }).click();
  await expect(page.getByRole("link", { name: "Overview" })).toBeVisible();
  await expect(page.getByText("No pools yet")).toBeVisible();
  await expectAccessible(page);
  api = await appliance.signIn();
});

test("a wrong password is refused, the right one opens the console", async ({ page }) => {
  await page.goto(appliance.url);
  await page.getByLabel("Username").fill(USER);
  await page.getByLabel("Password").fill("not this one");
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByRole("alert")).toContainText("Sign-in failed");
  await expectAccessible(page);

  await page.getByLabel("Password").fill(PASSWORD);
  await page.keyboard.press("Enter");
  await expect(page.getByRole("link", { name: "Overview" })).toBeVisible();

  await page.reload();
  await expect(page.getByRole("link", { name: "Overview" })).toBeVisible();
  await page.getByRole("button", { name: "Sign out" }).click();
  await expect(page.getByRole("heading", { name: "Sign in" })).toBeVisible();
});

test("a pool is made in the console and serves a virtual server", async ({ page }) => {
  await api.put("monitors/quick", {
    name: "quick",
    spec: {
      type: "http",
      interval_ms: 1_000,
      timeout_ms: 1_000,
      rise: 1,
      fall: 2,
      http: { path: "/health", expect_status: ["200"], expect_body: "well" },
    },
  });
  await signIn(page, "/pools");
  await page.getByRole("button", { name: "New pool" }).click();
  const dialog = await editor(page, "New pool");
  const field = (label: string) => dialog.getByLabel(label, { exact: true });
  await expect(field("Name").first()).toBeFocused();
  await field("Name").first().fill("web");
  await field("Description").fill("The shop's front ends");
  await dialog.getByLabel("Add monitor").selectOption("quick");
  for (const [i, origin] of ORIGINS.entries()) {
    // There is a row to begin with.
    if (i > 0) {
      await dialog.getByRole("button", { name: "Add: Members", exact: true }).click();
      await expect(field("Address")).toHaveCount(i + 1);
    }
    await field("Address").last().fill("127.0.0.1");
    await field("Port").last().fill(String(origin.port));
    await field("Name").last().fill(origin.name);
  }

  await field("Address").last().fill("web.example");
  await expect(dialog.getByText("is not a valid IPv4 or IPv6 address"), "it is said while typing").toBeVisible();
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(field("Address").last()).toBeFocused();
  await expectAccessible(page);
  await shot(page, "pool-form");

  await field("Address").last().fill("127.0.0.1");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  await expect(page.getByText("Pool web saved")).toBeVisible();

  await api.put("virtual-servers/shop", {
    name: "shop",
    spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: "web" },
  });
  await page.getByRole("link", { name: "web", exact: true }).click();
  for (const origin of ORIGINS) {
    await expect(state(page, origin.name)).toContainText("Up");
  }
  await expect.poll(() => answering(30)).toEqual(["web-1", "web-2", "web-3"]);
  await expectAccessible(page);
});

test("a dead origin is seen at once, with the reason", async ({ page }) => {
  await signIn(page, "/pools/web");
  await expect(page.getByText("Live", { exact: true })).toBeVisible();
  await expect(state(page, "web-3")).toContainText("Up");
  // From here on nothing but the stream of events can bring news.
  await page.route("**/api/v1/status", () => new Promise(() => {}));
  await ORIGINS[2].stop();
  await expect(state(page, "web-3")).toContainText("Down");
  await expect(row(page, "web-3")).toContainText(/refused/i);
  await page.unroute("**/api/v1/status");

  await page.reload();
  await expect(row(page, "web-3")).toContainText(/refused/i);
  await expectAccessible(page);
  await expectTraffic(row(page, "web-1").getByText(/\/s$/));
  await shot(page, "pool");
  await page.getByRole("link", { name: "Overview" }).click();
  await expect(page.getByLabel("Cluster health")).toContainText("web-3");
  await expectTraffic(page.locator(".tile-value").first());
  await expectAccessible(page);
  await shot(page, "overview");
  await expect.poll(() => answering(20)).toEqual(["web-1", "web-2"]);

  await ORIGINS[2].start();
  await page.goto(`${appliance.url}/pools/web`);
  await expect(state(page, "web-3")).toContainText("Up");
  await expect.poll(() => answering(30)).toEqual(["web-1", "web-2", "web-3"]);
});

test("traffic follows what the operator does", async ({ page }) => {
  await signIn(page, "/pools/web");

  await act(page, "web-1", "Disable");
  await expect(page.getByText("web-1: disabled")).toBeVisible();
  await expect(state(page, "web-1")).toContainText("Disabled");
  expect(await answering(30)).toEqual(["web-2", "web-3"]);

  await act(page, "web-1", "Enable");
  await expect(page.getByText("web-1: enabled")).toBeVisible();
  await expect(state(page, "web-1")).toContainText("Up");
  expect(await answering(30)).toEqual(["web-1", "web-2", "web-3"]);

  await act(page, "web-2", "Drain…");
  const drain = page.getByRole("dialog", { name: "Drain web-2" });
  await expectAccessible(page);
  await drain.getByLabel("Close remaining sessions").selectOption({ label: "after 15 minutes" });
  await drain.getByRole("button", { name: "Drain" }).click();
  await expect(page.getByText("web-2: draining")).toBeVisible();
  await expect(state(page, "web-2")).toContainText("Draining");
  await expect(state(page, "web-2")).toContainText("sessions close in 14");
  expect(await answering(30)).toEqual(["web-1", "web-3"]);
  await shot(page, "drain");

  await act(page, "web-3", "Force offline");
  await page.getByRole("dialog").getByRole("button", { name: "Force offline" }).click();
  await expect(page.getByText("web-3: forced offline")).toBeVisible();
  await expect(state(page, "web-3")).toContainText("Forced offline");
  expect(await answering(30)).toEqual(["web-1"]);

  for (const name of ["web-2", "web-3"]) {
    await act(page, name, "Enable");
    await expect(state(page, name)).toContainText("Up");
  }
  await expect.poll(() => answering(30)).toEqual(["web-1", "web-2", "web-3"]);
});

test("what two people change at once is put together", async ({ page }) => {
  await signIn(page, "/pools/web");
  await page.getByRole("button", { name: "Edit" }).click();
  const dialog = await editor(page, "Edit pool web");
  const [description, weight] = [dialog.getByLabel("Description"), dialog.getByLabel("Weight", { exact: true }).first()];
  await weight.fill("5");

  const pool = await api.get("pools/web");
  pool.description = "Changed by somebody else";
  await api.put("pools/web", pool);

  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog.getByText("Someone else changed this resource while you were editing")).toBeVisible();
  await expect(description).toHaveValue("Changed by somebody else");
  await expect(weight).toHaveValue("5");
  await expectAccessible(page);
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  const saved = await api.get("pools/web");
  expect(saved.description).toBe("Changed by somebody else");
  expect(saved.spec.members[0].weight).toBe(5);
});

test("Escape throws nothing away, and a change can be taken back", async ({ page }) => {
  await signIn(page, "/pools/web");
  await page.getByRole("button", { name: "Edit" }).click();
  const dialog = await editor(page, "Edit pool web");
  await dialog.getByLabel("Description").fill("Half a sentence");
  await page.keyboard.press("Escape");
  const question = page.getByRole("dialog", { name: "Discard your changes?" });
  await expectAccessible(page);
  await question.getByRole("button", { name: "Keep editing" }).click();
  await expect(question).toBeHidden();
  await expect(dialog.getByLabel("Description")).toHaveValue("Half a sentence");

  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  expect((await api.get("pools/web")).description).toBe("Half a sentence");
  await page.getByRole("button", { name: "Undo" }).click();
  await expect(page.getByText("Pool web reverted")).toBeVisible();
  expect((await api.get("pools/web")).description).toBe("Changed by somebody else");

  await page.getByRole("button", { name: "Edit" }).click();
  await dialog.getByLabel("Description").fill("Of no account");
  await page.keyboard.press("Escape");
  await question.getByRole("button", { name: "Discard" }).click();
  await expect(dialog).toBeHidden();
});

test("who would turn clients away is told first, and can go back", async ({ page }) => {
  const only = { name: "only", address: "127.0.0.1", port: ORIGINS[0].port };
  await api.put("pools/lone", { name: "lone", spec: { members: [only] } });
  const lonePort = await freePort();
  await api.put("virtual-servers/blog", {
    name: "blog",
    spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [lonePort], pool: "lone" },
  });
  await signIn(page, "/pools/lone");
  await expect(state(page, "only")).toContainText("Not monitored");
  await act(page, "only", "Drain…");
  await page.getByRole("dialog", { name: "Drain only" }).getByRole("button", { name: "Drain" }).click();
  const last = page.getByRole("dialog", { name: "Drain the last healthy member?" });
  await expect(last).toContainText("blog");
  await expect(last.getByRole("button", { name: "Drain anyway" })).toBeVisible();
  await last.getByRole("button", { name: "Cancel" }).click();
  await act(page, "only", "Disable");
  const dialog = page.getByRole("dialog", { name: "Disable only?" });
  await expect(dialog).toContainText("blog");
  await expectAccessible(page);
  expect(await spread(lonePort, 3), "nothing is done yet").toEqual({ "web-1": 3 });
  await dialog.getByRole("button", { name: "Disable" }).click();
  await expect(state(page, "only")).toContainText("Disabled");
  await expect.poll(() => spread(lonePort, 3)).toEqual({ "status 503": 3 });

  await go(page, "Virtual servers");
  await expect(row(page, "blog"), "its badge is red, with the reason").toContainText("Unavailable");
  await shot(page, "virtual-servers");
  await page.getByRole("button", { name: "Undo" }).click();
  await expect.poll(() => spread(lonePort, 3)).toEqual({ "web-1": 3 });
  await expect(row(page, "blog")).toContainText("Listening");

  await page.goto(`${appliance.url}/pools/lone`);
  await page.getByRole("button", { name: "Edit" }).click();
  const form = await editor(page, "Edit pool lone");
  await form.getByRole("button", { name: "Remove: Members 1" }).click();
  await form.getByRole("button", { name: "Save" }).click();
  await expect(form.getByText("Impact of this change")).toBeVisible();
  await expect(form.getByRole("button", { name: "Save anyway" })).toBeVisible();
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Discard" }).click();
  expect((await api.get("pools/lone")).spec.members).toHaveLength(1);
});

test("every kind is made in the same way", async ({ page }) => {
  await signIn(page, "/monitors");
  const count = await clicks(page, async () => {
    await page.getByRole("button", { name: "New monitor" }).click();
    const dialog = await editor(page, "New monitor");
    await dialog.getByLabel("Name", { exact: true }).fill("slow");
    await dialog.getByLabel("Path", { exact: true }).fill("/ready");
    await dialog.getByRole("button", { name: "Save" }).click();
    await expect(dialog).toBeHidden();
  });
  expect(count).toBeLessThanOrEqual(2);
  await expect(row(page, "slow")).toContainText("HTTP");
  await row(page, "slow").getByRole("link").click();
  await page.getByRole("link", { name: "YAML" }).click();
  await expect(page.getByRole("region", { name: "View as code" })).toContainText("path: /ready");
  await expectAccessible(page);
  await shot(page, "monitor");

  await page.getByRole("button", { name: "Duplicate" }).click();
  const copy = await editor(page, "New monitor");
  await copy.getByLabel("Name", { exact: true }).fill("slower");
  await copy.getByRole("button", { name: "Save" }).click();
  await expect(copy).toBeHidden();
  expect((await api.get("monitors/slower")).spec.http.path).toBe("/ready");

  await page.getByRole("button", { name: "Delete" }).click();
  await page.getByRole("dialog", { name: "Delete monitor slow?" }).getByRole("button", { name: "Delete" }).click();
  await expect(page.getByRole("heading", { name: "Monitors", level: 1 })).toBeVisible();
  await expect(row(page, "slower")).toBeVisible();
  await expect(page.getByRole("link", { name: "slow", exact: true })).toHaveCount(0);

  await go(page, "Tokens");
  await page.getByRole("button", { name: "New token" }).click();
  const token = await editor(page, "New token");
  await token.getByLabel("Name", { exact: true }).fill("ci");
  await token.getByRole("button", { name: "Save" }).click();
  const secret = page.getByRole("dialog", { name: "Secret for token ci" });
  await expect(secret.locator("pre")).not.toBeEmpty();
  await page.keyboard.press("Escape");
  await expect(secret, "nobody could read it again").toBeVisible();
  await expectAccessible(page);
  await secret.getByRole("button", { name: "Close" }).click();
  await expect(row(page, "ci")).toBeVisible();
});

test("who signs in or out in one tab has done so in all", async ({ page, context }) => {
  const other = await context.newPage();
  await page.goto(`${appliance.url}/pools/web`);
  await expect(page.getByLabel("Username")).toBeVisible();
  await signInAt(other, appliance.url);
  await act(page, "web-1", "Disable");
  await expect(state(page, "web-1")).toContainText("Disabled");
  await act(page, "web-1", "Enable");
  await expect(state(page, "web-1")).toContainText("Up");
  await other.getByRole("button", { name: "Sign out" }).click();
  await expect(page.getByRole("dialog", { name: "Sign in" })).toContainText("Your session has ended");
});

test("a form outlives the session that it was opened in", async ({ page, context }) => {
  await signIn(page, "/pools/web");
  await page.getByRole("button", { name: "Edit" }).click();
  const dialog = await editor(page, "Edit pool web");
  await dialog.getByLabel("Description").fill("Written before the session ended");

  await context.clearCookies();
  const again = page.getByRole("dialog", { name: "Sign in" });
  await expect(again).toContainText("Your session has ended");
  await expectAccessible(page);
  await shot(page, "session-ended");
  await page.keyboard.press("Escape");
  await page.keyboard.press("Escape");
  await expect(again).toBeVisible();
  await again.getByLabel("Username").fill(USER);
  await again.getByLabel("Password").fill(PASSWORD);
  await again.getByRole("button", { name: "Sign in" }).click();
  await expect(again).toBeHidden();

  await expect(dialog.getByLabel("Description")).toHaveValue("Written before the session ended");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  expect((await api.get("pools/web")).description).toBe("Written before the session ended");
});

test("a member's row shows where it is now", async ({ page }) => {
  await api.put("pools/shop.example.com", {
    name: "shop.example.com",
    spec: { members: [{ name: "one", address: "127.0.0.1", port: 1 }] },
  });
  await signIn(page, "/pools/shop.example.com");
  await expect(row(page, "one")).toContainText("127.0.0.1:1");
  const pool = await api.get("pools/shop.example.com");
  pool.spec.members[0].port = 2;
  await api.put("pools/shop.example.com", pool);
  await expect(row(page, "one")).toContainText("127.0.0.1:2");
  await page.reload();
  await expect(row(page, "one")).toContainText("127.0.0.1:2");
});

test("a pool in use is not deleted", async ({ page }) => {
  await signIn(page, "/pools/web");
  await page.getByRole("button", { name: "Delete" }).click();
  const dialog = page.getByRole("dialog", { name: "Delete pool web?" });
  await expect(dialog.getByRole("link", { name: "virtual server shop" })).toBeVisible();
  await dialog.getByRole("button", { name: "Delete" }).click();
  await expect(dialog.getByRole("alert")).toContainText("is in use by virtual server shop");
  await page.keyboard.press("Escape");
  await expect(dialog).toBeHidden();
});

test("one of hundreds is found, and several are deleted at once", async ({ page }) => {
  const names = Array.from({ length: 150 }, (_, i) => `many-${String(i).padStart(3, "0")}`);
  await api.post("apply", { pools: names.map((name) => ({ name, spec: {} })) });
  await signIn(page, "/pools");
  await expect(row(page, "many-000")).toBeVisible();
  expect(await page.getByRole("row").count(), "only rows in view are drawn").toBeLessThan(100);
  await expectAccessible(page);
  await page.keyboard.press("/");
  await expect(page.getByRole("searchbox", { name: "Search" })).toBeFocused();
  await page.keyboard.type("many-14");
  await expect(page.getByRole("rowheader")).toHaveCount(10);
  await page.getByLabel("Select all").check();
  await expect(page.getByRole("region", { name: "10 selected" })).toBeVisible();
  await expectAccessible(page);
  await page.getByRole("button", { name: "Delete" }).click();
  const dialog = page.getByRole("dialog", { name: "Delete 10 resources?" });
  await dialog.getByRole("button", { name: "Delete" }).click();
  await expect(dialog).toBeHidden();
  await expect(page.getByRole("searchbox", { name: "Search" }), "the search outlives it").toHaveValue("many-14");
  await expect(page.getByRole("rowheader")).toHaveCount(0);
  await page.getByRole("searchbox", { name: "Search" }).fill("many-07");
  await expect(page.getByRole("rowheader")).toHaveCount(10);
  await expect(page).toHaveURL(/\?q=many-07$/);
  await page.getByRole("link", { name: "many-071" }).click();
  await expect(page.getByRole("heading", { name: "many-071" })).toBeVisible();
  await page.goBack();
  await expect(page.getByRole("searchbox", { name: "Search" }), "who comes back finds it").toHaveValue("many-07");
  await expect(page.getByRole("rowheader")).toHaveCount(10);
});

test("every page is accessible in both themes, on a desk and on a phone", async ({ page }) => {
  // A dozen pages, each looked at four times.
  test.slow();
  await signIn(page, "/");
  const kinds = ["monitors", "policies", "certificates", "users", "traffic-groups"].map((kind) => `/${kind}`);
  const pages = ["/", "/virtual-servers", "/virtual-servers/shop", "/pools", "/pools/web", "/nodes", "/nowhere"];
  for (const path of [...pages, ...kinds]) {
    await page.goto(appliance.url + path);
    await expect(page.getByRole("heading", { level: 1 })).toBeAttached();
    await expect(page.getByText("Loading…")).toHaveCount(0);
    await expectAccessible(page);
    await page.setViewportSize({ width: 390, height: 844 });
    await expectAccessible(page);
    await page.setViewportSize({ width: 1360, height: 900 });
    if (path === "/nodes") {
      await shot(page, path.slice(1));
    }
  }
});

test("the console works from the keyboard", async ({ page }) => {
  await signIn(page, "/pools/web");
  await expect(row(page, "web-1")).toBeVisible();
  await page.locator("body").press("Tab");
  await expect(page.getByRole("link", { name: "Skip to content" })).toBeFocused();
  await page.getByRole("button", { name: "Drain… web-1" }).focus();
  await page.keyboard.press("Enter");
  await expect(page.getByRole("dialog", { name: "Drain web-1" })).toBeVisible();
  await page.keyboard.press("Escape");
  await expect(page.getByRole("dialog")).toBeHidden();
  await expect(page.getByRole("button", { name: "Drain… web-1" })).toBeFocused();
});

test("a viewer sees everything and can change nothing", async ({ page }) => {
  await api.put(`users/${VIEWER}`, { name: VIEWER, spec: { role: "viewer", password: PASSWORD } });
  await signIn(page, "/pools/web", VIEWER);
  await expect(state(page, "web-1")).toContainText("Up");
  for (const name of ["Edit", "Delete", "Disable web-1", "Drain… web-1", "Force offline web-1"]) {
    await expect(page.getByRole("button", { name })).toHaveCount(0);
  }
});

test("the console speaks Chinese and remembers it", async ({ page }) => {
  await signIn(page, "/");
  await page.getByRole("button", { name: "简体中文" }).click();
  await expect(page.locator("html")).toHaveAttribute("lang", "zh-CN");
  await expect(page.getByRole("link", { name: "服务器池", exact: true })).toBeVisible();
  await page.reload();
  await expect(page.getByRole("link", { name: "概览" })).toBeVisible();
  await expect(page.locator("html")).toHaveAttribute("lang", "zh-CN");
  await expectAccessible(page);
  await shot(page, "overview-zh");
  await page.getByRole("link", { name: "服务器池", exact: true }).click();
  // Of a long list only the rows in view are part of the page.
  await page.getByRole("searchbox", { name: "搜索" }).fill("web");
  await page.getByRole("link", { name: "web", exact: true }).click();
  await expect(state(page, "web-1")).toContainText("正常");
  await shot(page, "pool-zh");
});

test("an appliance that does not answer is said to be silent, and found again", async ({ page, context }) => {
  await signIn(page, "/pools/web");
  await expect(page.getByText("Live", { exact: true })).toBeVisible();
  await expect(state(page, "web-1")).toContainText("Up");
  await context.setOffline(true);
  await expect(page.getByText("Disconnected")).toBeVisible();
  await expect(page.getByText(/No response from the cluster for .*: this data is out of date/)).toBeVisible();
  await expectAccessible(page);
  await context.setOffline(false);
  await expect(page.getByText("Disconnected")).toBeHidden();
  await expect(page.getByText(/this data is out of date/)).toBeHidden();
});

function signIn(page: Page, path: string, user = USER): Promise<void> {
  return signInAt(page, appliance.url + path, user);
}

/** What the console says of a member as a whole. */
function state(page: Page, member: string): Locator {
  return row(page, member).locator("td.state");
}

async function act(page: Page, member: string, action: string): Promise<void> {
  await page.getByRole("button", { name: `${action} ${member}`, exact: true }).click();
}

/** Who answers, by name. */
async function answering(count: number): Promise<string[]> {
  return Object.keys(await spread(port, count)).sort();
}

/** Sends requests until the console shows that they flow. */
async function expectTraffic(rate: Locator): Promise<void> {
  await expect
    .poll(async () => {
      await spread(port, 50);
      return rate.innerText();
    })
    .toMatch(/[1-9]/);
}
