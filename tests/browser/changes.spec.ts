// The change history, rollback, drafts and the audit trail.
//
// The tests run in order, on one appliance. A deploy job changes the same pools as the user in the browser.

import { type APIRequestContext, expect, type Locator, type Page, request, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, USER, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { clicks, editor, go, shot, signIn } from "./support/console";
import { Origin, spread } from "./support/origin";

const [BLUE, GREEN] = ["blue", "green"].map((name) => new Origin(name));
const NOTE = "More for the new machine";

let appliance: Appliance;
let api: Api;
let job: APIRequestContext;
let port: number;

test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  await Promise.all([BLUE.start(), GREEN.start()]);
  appliance = await Appliance.start();
  port = await freePort();
  const setUp = await request.newContext({ baseURL: appliance.url, ignoreHTTPSErrors: true });
  const administrator = { code: appliance.setupCode, username: USER, password: PASSWORD };
  expect((await setUp.post("/api/v1/setup", { data: administrator })).status()).toBe(201);
  await setUp.dispose();
  api = await appliance.signIn();
  const token = await api.post("tokens", { name: "deploy", spec: { role: "editor" } });
  job = await request.newContext({
    baseURL: appliance.url,
    ignoreHTTPSErrors: true,
    extraHTTPHeaders: { authorization: `Bearer ${token.secret}` },
  });
  await api.put("monitors/quick", {
    name: "quick",
    spec: { type: "http", interval_ms: 500, timeout_ms: 500, rise: 1, fall: 1, http: { path: "/health" } },
  });
  await api.put("pools/empty", { name: "empty", spec: {} });
  await api.put("pools/web", pool(2));
  await api.put("virtual-servers/shop", server("empty"));
  await api.put("virtual-servers/shop", server("web"));
  await deploy("pools/web", pool(5), NOTE);
});

test.afterAll(async () => {
  await job?.dispose();
  await appliance?.stop();
  await Promise.all([BLUE.stop(), GREEN.stop()]);
});

test("one click shows who changed what, when and why", async ({ page }) => {
  await signIn(page, appliance.url);
  const count = await clicks(page, async () => {
    await page.getByRole("link", { name: "Changes", exact: true }).click();
    await expect(line(page, NOTE)).toContainText("token deploy");
  });
  expect(count).toBe(1);
  await expect(line(page, NOTE).getByRole("link", { name: "pool web" })).toBeVisible();
  await expect(page.getByRole("heading", { name: "Today" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "changes");

  await page.keyboard.press("/");
  await page.keyboard.type("shop admin");
  await expect(line(page, NOTE)).toHaveCount(0);
  await expect(line(page, "virtual server shop")).toHaveCount(2);
});

test("a change shows the member with its old and new values", async ({ page }) => {
  await signIn(page, `${appliance.url}/pools/web`);
  await page.getByRole("link", { name: "History", exact: true }).click();
  await expect(page.getByText("Only pools/web")).toBeVisible();
  await line(page, NOTE).getByRole("link", { name: /^Changed/ }).click();
  const weight = page.getByRole("row").filter({ hasText: "Weight" });
  await expect(weight).toContainText(`127.0.0.1:${BLUE.port}`);
  await expect(weight.locator("del")).toHaveText("2");
  await expect(weight.locator("ins")).toHaveText("5");
  await expectAccessible(page);
  await shot(page, "change");

  await page.getByLabel("Compare with").selectOption("now");
  await page.getByRole("button", { name: "Compare", exact: true }).click();
  await expect(page.getByRole("heading", { name: /until now$/ })).toBeVisible();
  await expect(page.getByText("No differences")).toBeVisible();
});

test("a change is undone after a preview, and the undo can be undone", async ({ page }) => {
  await signIn(page, `${appliance.url}/changes`);
  const dialog = page.getByRole("dialog", { name: /^Undo change/ });
  const count = await clicks(page, async () => {
    await undo(page, NOTE).click();
    await expect(dialog.locator("ins")).toHaveText("2");
    await dialog.getByRole("button", { name: "Apply" }).click();
    await expect(page.getByText("1 resource changed")).toBeVisible();
  });
  expect(count).toBe(2);
  expect(await weight()).toBe(2);
  await page.getByRole("button", { name: "Undo", exact: true }).click();
  await expect(page.getByText(/^Change \d+ undone$/)).toBeVisible();
  expect(await weight()).toBe(5);
});

test("the undo preview warns about lost changes and rejected clients", async ({ page }) => {
  await deploy("pools/web", { ...pool(5), description: "Front ends" }, "Tell what it is");
  await signIn(page, `${appliance.url}/changes`);
  await undo(page, NOTE).click();
  const dialog = page.getByRole("dialog", { name: /^Undo change/ });
  await expect(dialog.getByText("These later changes will also be lost")).toBeVisible();
  await expect(dialog).toContainText("Tell what it is");
  await expectAccessible(page);
  await page.keyboard.press("Escape");
  await expect(dialog).toBeHidden();

  // The latest change to the virtual server gave it a pool with members.
  await undo(page, "virtual server shop").first().click();
  await expect(dialog.getByText("Impact of this change")).toBeVisible();
  await expect(dialog.getByRole("button", { name: "Apply anyway" })).toBeVisible();
  await shot(page, "change-that-turns-away");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  expect(Object.keys(await spread(port, 5))).toEqual(["blue"]);
});

test("drafts from several pages are applied together as a confirmed commit", async ({ page }) => {
  await signIn(page, `${appliance.url}/pools`);
  await page.getByRole("button", { name: "New pool" }).click();
  const made = await editor(page, "New pool");
  await made.getByLabel("Name", { exact: true }).first().fill("next");
  await made.getByLabel("Address", { exact: true }).last().fill("127.0.0.1");
  await made.getByLabel("Port", { exact: true }).last().fill(String(GREEN.port));
  await made.getByRole("button", { name: "Keep as draft" }).click();
  await expect(made).toBeHidden();

  await go(page, "Virtual servers");
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await page.getByRole("button", { name: "Edit", exact: true }).click();
  const changed = await editor(page, "Edit virtual server shop");
  await changed.getByLabel("Pool", { exact: true }).fill("next");
  await changed.getByRole("button", { name: "Keep as draft" }).click();
  await expect(changed).toBeHidden();
  expect(Object.keys(await spread(port, 5)), "nothing is in force yet").toEqual(["blue"]);

  // Meanwhile, another user changes the same virtual server.
  const theirs = await api.get("virtual-servers/shop");
  await api.put("virtual-servers/shop", { ...theirs, description: "The shop" });

  await expect(page.getByText("2 drafts have not been applied")).toBeVisible();
  await page.getByRole("link", { name: "Review" }).click();
  await expect(page.getByRole("heading", { name: "Drafts" })).toBeVisible();
  await expectAccessible(page);
  await shot(page, "drafts");
  await page.getByRole("button", { name: "Review and apply…" }).click();
  const review = page.getByRole("dialog", { name: "Review and apply" });
  await expect(review).toContainText("virtual server shop was changed by someone else");
  await review.getByLabel("Comment").fill("To the new machines");
  await review.getByLabel(/^Roll back automatically/).selectOption({ label: "within 15 min" });
  await review.getByRole("button", { name: /^Apply/ }).click();
  await expect(review).toBeHidden();
  await expect(page.getByRole("heading", { name: "Drafts" })).toBeHidden();
  await expect.poll(async () => Object.keys(await spread(port, 5))).toEqual(["green"]);
  expect((await api.get("virtual-servers/shop")).description, "both changes are in it").toBe("The shop");

  const countdown = page.getByText(/^Change \d+ by admin will be rolled back in 14/);
  await expect(countdown).toBeVisible();
  await page.getByRole("link", { name: "Overview" }).click();
  await expect(countdown, "wherever one looks").toBeVisible();
  await expectAccessible(page);
  await shot(page, "countdown");
  await page.getByRole("button", { name: "Confirm change" }).click();
  await expect(countdown).toBeHidden();
  expect(await api.get("unconfirmed")).toEqual([]);
  expect(Object.keys(await spread(port, 5))).toEqual(["green"]);
});

test("an unconfirmed change can be rolled back immediately", async ({ page }) => {
  await signIn(page, appliance.url);
  const before = await api.get("pools/web");
  await deploy("pools/web", { ...pool(9), description: before.description }, "Try it", { confirm_within_ms: "600000" });
  const notice = page.getByText(/^Change \d+ by token deploy will be rolled back in/);
  await expect(notice).toBeVisible();
  await page.getByRole("button", { name: "Roll back now" }).click();
  await expect(notice).toBeHidden();
  expect(await weight()).toBe(5);
});

test("member failures can be listed among the changes", async ({ page }) => {
  const { members } = (await api.get("pools/next")).spec;
  await api.put("pools/next", { name: "next", spec: { members, monitors: ["quick"] } });
  await signIn(page, `${appliance.url}/pools/next`);
  const member = page.getByRole("row").filter({ hasText: String(GREEN.port) });
  await expect(member).toContainText("Up");
  await GREEN.stop();
  await expect(member).toContainText("Down");
  await page.getByRole("link", { name: "Changes", exact: true }).click();
  const failure = line(page, `127.0.0.1:${GREEN.port} of next went down`);
  await expect(line(page, "To the new machines")).toBeVisible();
  await expect(failure).toHaveCount(0);
  await page.getByLabel("Include member failures").check();
  await expect(failure).toBeVisible();
});

test("the audit trail lists denied requests and passes verification", async ({ page }) => {
  test.slow();
  const stranger = await request.newContext({ baseURL: appliance.url, ignoreHTTPSErrors: true });
  const wrong = { username: USER, password: "not this one" };
  expect((await stranger.post("/api/v1/sessions", { data: wrong })).status()).toBe(401);
  await stranger.dispose();

  await signIn(page, `${appliance.url}/audit`);
  await page.getByLabel("Denied only").check();
  // Denied requests are added to the trail in batches: after 10 seconds, or up to 80 if there were earlier ones.
  const codes = async () =>
    (await api.get("audit")).items.map((entry: { refusal?: { code: string } }) => entry.refusal?.code);
  await expect.poll(codes, { timeout: 90_000 }).toContain("credentials_invalid");
  await expect(line(page, "Denied: invalid username or password")).toBeVisible();
  await expect(line(page, NOTE)).toHaveCount(0);
  await page.getByRole("button", { name: "Verify integrity" }).click();
  await expect(page.getByText("Intact and identical on every node that responded")).toBeVisible();
  await expectAccessible(page);
  await shot(page, "audit");

  const saving = page.waitForEvent("download");
  await page.getByRole("link", { name: "Download latest 500 (JSON)" }).click();
  expect((await saving).suggestedFilename()).toBe("audit.json");
});

test("the history works on a phone, in Chinese, and with the keyboard only", async ({ page }) => {
  await page.setViewportSize({ width: 390, height: 844 });
  await signIn(page, `${appliance.url}/changes`);
  await page.getByRole("button", { name: "简体中文" }).click();
  await expect(page.getByRole("heading", { name: "更改", exact: true })).toBeVisible();
  await expect(line(page, NOTE)).toContainText("令牌 deploy");
  await expectAccessible(page);
  await shot(page, "changes-phone-zh");
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(390);

  await line(page, NOTE).getByRole("button").focus();
  await page.keyboard.press("Enter");
  const dialog = page.getByRole("dialog", { name: /^撤销更改/ });
  await expect(dialog.getByRole("button", { name: "应用" })).toBeVisible();
  await expectAccessible(page);
  await dialog.getByRole("button", { name: "应用" }).focus();
  await page.keyboard.press("Enter");
  await expect(dialog).toBeHidden();
  expect(await weight()).toBe(2);
});

test("a viewer sees the history but cannot roll back", async ({ page }) => {
  await api.put("users/watcher", { name: "watcher", spec: { role: "viewer", password: PASSWORD } });
  await signIn(page, `${appliance.url}/changes`, "watcher");
  await expect(line(page, NOTE)).toBeVisible();
  await expect(page.getByRole("button", { name: /^Undo change/ })).toHaveCount(0);
  await line(page, NOTE).getByRole("link", { name: /^Changed/ }).click();
  await expect(page.locator("ins").first()).toBeVisible();
  await expect(page.getByRole("button", { name: /^(Undo|Roll back|Restore only|Only)/ })).toHaveCount(0);
});

/** The history entries that contain `text`. */
function line(page: Page, text: string): Locator {
  return page.locator(".past > li").filter({ hasText: text });
}

/** The Undo button of the history entries that contain `text`. */
function undo(page: Page, text: string): Locator {
  return line(page, text).getByRole("button", { name: /^Undo change/ });
}

function pool(weight: number): { name: string; spec: object; description?: string } {
  return { name: "web", spec: { members: [{ address: "127.0.0.1", port: BLUE.port, weight }] } };
}

function server(name: string): object {
  return { name: "shop", spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: name } };
}

/** Writes a resource as the deploy job. */
async function deploy(path: string, data: object, note: string, more: Record<string, string> = {}): Promise<void> {
  const answer = await job.put(`/api/v1/${path}`, { data, params: { note, wait: "applied", ...more } });
  expect(answer.ok(), await answer.text()).toBe(true);
}

async function weight(): Promise<number> {
  return (await api.get("pools/web")).spec.members[0].weight;
}
