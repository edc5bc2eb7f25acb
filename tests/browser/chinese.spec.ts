// Errors and warnings from the API are translated by their message keys, and keep their facts.

import { expect, type Locator, type Page, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { go, shot, signIn } from "./support/console";
import { Origin } from "./support/origin";

const PASSPHRASE = "a staple for the horse";

const origin = new Origin("web-1");

let appliance: Appliance;
let api: Api;

test.beforeAll(async () => {
  await origin.start();
  appliance = await Appliance.start();
  api = await appliance.setUp();
  await api.put("pools/web", { name: "web", spec: { members: [{ name: "web-1", address: "127.0.0.1", port: origin.port }] } });
  const rules = [
    { name: "old", when: { path: { prefix: "/old" } }, action: { respond: { status: 410 } } },
    { name: "api", when: { method: ["GET"] }, action: { pool: "web" } },
  ];
  await api.put("policies/routes", { name: "routes", spec: { rules } });
  const spec = { protocol: "http", addresses: ["127.0.0.1"], ports: [await freePort()], pool: "web", policies: ["routes"] };
  await api.put("virtual-servers/shop", { name: "shop", spec });
});

test.afterAll(async () => {
  await appliance?.stop();
  await origin.stop();
});

test("a validation error", async ({ page }) => {
  await api.put("monitors/quick", { name: "quick", spec: { type: "tcp" } });
  await open(page, "/monitors/quick");
  await page.getByRole("button", { name: "编辑" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("检查间隔").fill("7");
  await dialog.getByRole("button", { name: "保存" }).click();
  await expect(dialog).toContainText(/必须在 \d+ 到 \d+ 之间（当前为 7）/);
  await expectNoEnglish(dialog);
  await shot(page, "zh-validation");
});

test("a rejected delete", async ({ page }) => {
  await open(page, "/policies/routes");
  await page.getByRole("button", { name: "删除", exact: true }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("button", { name: "删除" }).click();
  await expect(dialog.getByRole("alert")).toContainText("策略 routes 正被以下资源使用：虚拟服务器 shop");
  await expectNoEnglish(dialog);
  await shot(page, "zh-delete");
});

test("a plan warning", async ({ page }) => {
  await open(page, "/pools/web");
  await page.getByRole("button", { name: "停用 web-1" }).click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText(/服务器池 web.*将没有.*已启用的成员/);
  await expect(dialog).toContainText("shop");
  await expectNoEnglish(dialog);
  await expectAccessible(page);
  await shot(page, "zh-warning");
});

test("the rules that a test request passes", async ({ page }) => {
  await open(page, "/virtual-servers/shop");
  await expect(page.getByRole("region", { name: "请求路径" })).toContainText("old");
  const trial = page.getByRole("region", { name: "测试请求" });
  await trial.getByLabel("URL").first().fill("/api");
  await trial.getByRole("button", { name: "测试" }).click();
  await expect(trial.locator(".trial-steps").first()).toContainText("转发到 web");
  await expect(trial.locator(".notice")).toContainText(/由 \w+ 算法选中/);
  await expect(trial).not.toContainText("详细说明（英文）");
  await expectNoEnglish(trial);
  await shot(page, "zh-trial");
});

test("the reason why a member went down", async ({ page }) => {
  await api.put("monitors/port", { name: "port", spec: { type: "tcp", interval_ms: 500, timeout_ms: 500, fall: 1 } });
  const port = await freePort();
  await api.put("pools/dead", { name: "dead", spec: { monitors: ["port"], members: [{ address: "127.0.0.1", port }] } });
  await expect.poll(async () => JSON.stringify((await api.get("measurements?pool=dead")).marks)).toContain("down");
  await open(page, "/changes");
  await page.getByLabel("包括成员故障和故障切换").check();
  const event = page.locator(".past > li").filter({ hasText: "发生故障" });
  await expect(event).toContainText(new RegExp(`健康检查 port：.*${port}.*拒绝`));
  await expectNoEnglish(event);
  await shot(page, "zh-events");
});

test("a restore names the checkbox instead of the API's option", async ({ page }) => {
  await api.put("users/eve", { name: "eve", spec: { role: "viewer", password: "seven lazy otters swim" } });
  await open(page, "/settings");
  await page.getByLabel("口令", { exact: true }).fill(PASSPHRASE);
  await page.getByLabel("确认口令").fill(PASSPHRASE);
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "下载备份" }).click();
  await page.getByLabel("备份文件").setInputFiles(await (await download).path());
  await api.put("pools/web", { ...(await api.get("pools/web")), description: "2" });
  await page.getByLabel("备份口令").fill(PASSPHRASE);
  await page.getByRole("button", { name: "预览更改…" }).first().click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText(/已跳过 \d+ 个账户。如需恢复，请勾选“同时恢复用户和令牌”/);
  await expect(dialog).not.toContainText("with_accounts");
  await expectNoEnglish(dialog);
  await shot(page, "zh-restore");
});

test("a file that is not JSON", async ({ page }) => {
  await open(page, "/settings");
  const card = page.getByRole("region", { name: "导入与导出" });
  for (const [buffer, why] of [
    [Buffer.from('{"pools": [],}'), "最后一项后面多了逗号"],
    [Buffer.from('{"pools": []，"policies": []}'), "此处应为半角"],
    [Buffer.from([0x7b, 0x22, 0xc9, 0xcc, 0x22]), "字节 0xc9 不是有效的 UTF-8"],
  ] as const) {
    await card.getByLabel("配置文件（JSON）").setInputFiles({ name: "ballast.json", mimeType: "application/json", buffer });
    await card.getByRole("button", { name: "预览更改…" }).click();
    await expect(card).toContainText(why);
  }
});

test("the history and the audit trail", async ({ page }) => {
  await api.put("monitors/slow", { spec: { type: "tcp", interval_ms: 5_000 } });
  await api.put("monitors/slow", { spec: { type: "tcp", interval_ms: 6_000 } });
  await open(page, "/changes");
  const lines = page.locator(".past > li").filter({ hasText: "slow" });
  await expect(lines.first()).toContainText("检查间隔 5000 → 6000");
  await go(page, "审计日志");
  await expect(page.getByRole("heading", { name: "审计日志", exact: true })).toBeVisible();
  await expect(lines.last()).toContainText("创建了");
});

test("the leader, and names and addresses on a phone", async ({ page }) => {
  await api.put("pools/payments", { spec: { members: [{ address: "127.0.0.1", port: origin.port }] } });
  await open(page, "/nodes");
  await page.setViewportSize({ width: 390, height: 844 });
  await expect(page.getByRole("rowheader")).toContainText("Leader");
  await expect(page.getByRole("button", { name: /^移除/ })).toBeInViewport({ ratio: 1 });
  await expectAccessible(page);
  await shot(page, "zh-phone-nodes");
  await page.goto(`${appliance.url}/pools`);
  await expect.poll(() => lineCount(page.locator(".row-name", { hasText: "payments" }))).toBe(1);
  await shot(page, "zh-phone-pools");
  await page.goto(`${appliance.url}/virtual-servers`);
  await expect.poll(() => lineCount(page.locator("td.address"))).toBe(1);
  await expectAccessible(page);
  await shot(page, "zh-phone-servers");
});

test("a port that is in use, and keys that cannot be fetched", async ({ page }) => {
  await api.put("virtual-servers/taken", { spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [await freePort()], pool: "web" } });
  await api.put("jwt-providers/sso", { spec: { jwks_url: `http://127.0.0.1:${await freePort()}/keys` } });
  await open(page, "/virtual-servers/taken");
  await page.getByRole("button", { name: "编辑", exact: true }).click();
  await page.getByRole("dialog").getByLabel("端口", { exact: true }).fill(`${origin.port}`);
  await page.getByRole("dialog").getByRole("button", { name: "保存" }).click();
  await expect(page.locator(".toast.bad")).toContainText("应用失败，原因见概览");
  await go(page, "节点");
  await expect(page.getByRole("table")).toContainText(`虚拟服务器 taken：127.0.0.1:${origin.port} 已被其他进程占用`);
  await page.getByRole("link", { name: "概览" }).click();
  await expect(page.getByLabel("集群健康状况")).toContainText("代理模块出现错误：虚拟服务器 taken：");
  await page.goto(`${appliance.url}/jwt-providers/sso`);
  await expect(page.locator("#main .notice")).toContainText("无法连接：连接被拒绝");
  await shot(page, "zh-jwks");
});

function lineCount(text: Locator): Promise<number> {
  return text.evaluate((element) => {
    const range = document.createRange();
    range.selectNodeContents(element);
    return new Set([...range.getClientRects()].map((line) => Math.round(line.top))).size;
  });
}

async function open(page: Page, path: string): Promise<void> {
  await signIn(page, appliance.url + path);
  await page.getByRole("button", { name: "简体中文" }).click();
  await expect(page.getByRole("link", { name: "概览" })).toBeVisible();
}

/** Names and values stay as they are, but three English words in a row are a sentence. */
async function expectNoEnglish(within: Locator): Promise<void> {
  await expect(within.locator("[lang=en]:visible")).toHaveCount(0);
  expect(await within.innerText()).not.toMatch(/[a-z]{2,} [a-z]{2,} [a-z]{2,}/i);
}
