// Behavior that all pages share: one event stream for all tabs, separate sessions for each cluster, the server's clock,
// and API errors in Chinese.
//
// The tests run on two appliances, which are separate clusters on one host.

import { expect, type Page, type Request, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, USER, freePort } from "./support/appliance";
import { row, shot, signIn } from "./support/console";
import { Origin } from "./support/origin";

/** One more than the number of HTTP/1.1 connections that browsers allow per server. */
const TAB_COUNT = 7;

const origin = new Origin("web-1");

let appliance: Appliance;
let other: Appliance;
let api: Api;

test.describe.configure({ mode: "serial" });

test.beforeAll(async () => {
  await origin.start();
  [appliance, other] = await Promise.all([Appliance.start(), Appliance.start()]);
  [api] = await Promise.all([appliance.setUp(), other.setUp()]);
  const members = [{ name: "web-1", address: "127.0.0.1", port: origin.port }];
  await api.put("pools/web", { name: "web", spec: { members } });
  await api.put("virtual-servers/shop", {
    name: "shop",
    spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [await freePort()], pool: "web" },
  });
});

test.afterAll(async () => {
  await Promise.all([appliance?.stop(), other?.stop(), origin.stop()]);
});

test("tabs share one connection, and another tab takes it over when the first closes", async ({ playwright, launchOptions }) => {
  // Force HTTP/1.1, as a proxy that intercepts TLS would.
  const args = [...(launchOptions.args ?? []), "--disable-http2"];
  const browser = await playwright.chromium.launch({ ...launchOptions, args });
  try {
    const context = await browser.newContext({ ignoreHTTPSErrors: true, locale: "en-US" });
    const streams = new Set<Request>();
    context.on("request", (sent) => {
      if (sent.url().endsWith("/api/v1/events")) {
        streams.add(sent);
      }
    });
    const streaming = () => [...streams].filter((sent) => !sent.frame().page().isClosed()).length;
    const first = await context.newPage();
    await signIn(first, `${appliance.url}/pools`);
    const tabs: Page[] = [];
    while (tabs.length < TAB_COUNT) {
      const tab = await context.newPage();
      await tab.goto(`${appliance.url}/pools`);
      await expect(tab.getByText("Live", { exact: true })).toBeVisible();
      tabs.push(tab);
    }
    expect(streaming()).toBe(1);
    await api.put("pools/told", { name: "told", spec: {} });
    for (const tab of [first, ...tabs]) {
      await expect(row(tab, "told")).toBeVisible();
    }

    await first.close();
    await expect.poll(streaming).toBe(1);
    await api.put("pools/later", { name: "later", spec: {} });
    for (const tab of tabs) {
      await expect(row(tab, "later")).toBeVisible();
    }
  } finally {
    await browser.close();
  }
});

test("two clusters on one host have independent sessions", async ({ page, context }) => {
  const beside = await context.newPage();
  await signIn(page, appliance.url);
  await signIn(beside, other.url);
  for (const tab of [page, beside]) {
    await tab.reload();
    await expect(tab.getByLabel("Cluster health")).toBeVisible();
  }
  await beside.getByRole("button", { name: "Sign out" }).click();
  await expect(beside.getByRole("heading", { name: "Sign in" })).toBeVisible();
  await page.reload();
  await expect(page.getByLabel("Cluster health")).toBeVisible();
});

test("a console module that fails to load can be retried", async ({ page }) => {
  await page.route(/\/split_\w+-\w+\.wasm$/, (route) => route.abort());
  await signIn(page, `${appliance.url}/pools`);
  const notice = page.getByRole("alert").filter({ hasText: "could not be loaded" });
  await expect(notice).toBeVisible();
  await page.unrouteAll();
  await notice.getByRole("button", { name: "Try again" }).click();
  await expect(row(page, "web")).toBeVisible();
  await expect(notice).toBeHidden();
});

test("the time until a deadline is based on the server's clock", async ({ page }) => {
  await page.clock.install({ time: Date.now() + 600_000 });
  await signIn(page, `${appliance.url}/pools/web`);
  await page.getByRole("button", { name: "Drain… web-1" }).click();
  const dialog = page.getByRole("dialog", { name: "Drain web-1" });
  await dialog.getByLabel("Close remaining sessions").selectOption({ label: "after 5 minutes" });
  await dialog.getByRole("button", { name: "Drain" }).click();
  await page.getByRole("button", { name: "Drain anyway" }).click();
  await expect(row(page, "web-1")).toContainText("sessions close in 4");
  await page.getByRole("button", { name: "Enable web-1" }).click();
  await expect(row(page, "web-1")).not.toContainText("Draining");
});

test("API errors are shown in Chinese, with their parameters", async ({ page }) => {
  await page.goto(appliance.url);
  await page.getByRole("button", { name: "简体中文" }).click();
  await page.getByLabel("用户名").fill(USER);
  await page.getByLabel("密码").fill("not this one");
  await page.getByRole("button", { name: "登录" }).click();
  await expect(page.getByRole("alert")).toContainText("用户名或密码不正确");
  await page.getByLabel("密码").fill(PASSWORD);
  await page.getByRole("button", { name: "登录" }).click();
  await expect(page.getByRole("link", { name: "概览" })).toBeVisible();

  await page.goto(`${appliance.url}/pools/web`);
  await page.getByRole("button", { name: "删除" }).click();
  const dialog = page.getByRole("dialog", { name: /web/ });
  await dialog.getByRole("button", { name: "删除" }).click();
  await expect(dialog.getByRole("alert")).toContainText("服务器池 web 正被以下资源使用：虚拟服务器 shop");
  await shot(page, "refusal-zh");
});
