// A rule set is uploaded, a block is looked up and excluded, a client is banned, and a browser passes the challenge.

import { expect, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { editor, shot, signIn } from "./support/console";
import { Origin } from "./support/origin";

const origin = new Origin("shop");
let appliance: Appliance;
let api: Api;

async function serve(name: string, filters: object): Promise<string> {
  const port = await freePort();
  const http = { filters, trusted_proxies: ["127.0.0.1"] };
  await api.put(`virtual-servers/${name}`, { spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: "shop", http } });
  const url = `http://127.0.0.1:${port}`;
  await expect.poll(() => fetch(url).then(() => true, () => false)).toBe(true);
  return url;
}

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
  await origin.start();
  await api.put("pools/shop", { spec: { members: [{ address: "127.0.0.1", port: origin.port }] } });
});

test.afterAll(async () => {
  await appliance?.stop();
  await origin.stop();
});

test("a block is looked up and excluded, and its client is banned and unbanned", async ({ page, request }) => {
  await signIn(page, `${appliance.url}/waf-rule-sets`);
  await page.getByRole("button", { name: "New WAF rule set" }).first().click();
  const dialog = await editor(page, "New WAF rule set");
  await dialog.getByLabel("Name", { exact: true }).fill("own");
  const upload = (text: string) =>
    dialog.getByLabel("Add an archive or files").setInputFiles({ name: "own.conf", mimeType: "text/plain", buffer: Buffer.from(text) });
  await upload("\nSecRuleScript a.lua");
  await expect(dialog).toContainText(/own.conf, line 2/i);
  await expectAccessible(page);
  await shot(page, "waf-upload");
  await upload(`SecRule ARGS "@contains <b>" "id:1001,deny,msg:'HTML in a parameter'"`);
  await expect(dialog).not.toContainText("line 2");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();

  const url = await serve("shop", { waf: { rule_set: "own", mode: "block" } });
  const send = (text: string) => request.get(`${url}/notes`, { params: { text }, headers: { "x-forwarded-for": "203.0.113.5" } });
  const status = async (text: string) => (await send(text)).status();
  const id = (await send("<b>bold</b>")).headers()["x-block-id"];
  await page.goto(`${appliance.url}/security`);
  const search = page.getByLabel("Find a block ID or client address");
  await search.fill(`Block ID: ${id}`);
  await expect(page.getByRole("region", { name: "WAF events" }).locator("code")).toHaveText("<b>bold</b>");
  await search.clear();

  await page.getByRole("button", { name: "Ban 1 h: 203.0.113.5" }).click();
  await expect.poll(() => status("plain")).toBe(403);
  const unban = page.getByRole("button", { name: "Unban 203.0.113.5" });
  await expect(unban).toBeVisible();
  await expectAccessible(page);
  await shot(page, "security");
  await unban.click();
  await expect.poll(() => status("plain")).toBe(200);

  await page.reload();
  await page.getByRole("button", { name: /^Apply: Exclude ARGS:text from 1001/ }).click();
  await expect.poll(() => status("<b>")).toBe(200);
  await page.getByRole("button", { name: "Undo" }).click();
  await expect.poll(() => status("<b>")).toBe(403);

  await page.getByRole("button", { name: /^Apply: / }).click();
  await page.getByText("WAF exclusions: 1").click();
  await expect.poll(() => status("<b>")).toBe(200);
  await shot(page, "security-exclusions");
  await page.getByRole("button", { name: /^Remove: Exclude ARGS:text/ }).click();
  await expect.poll(() => status("<b>")).toBe(403);
});

test("a browser solves the proof of work, and one without JavaScript passes with the cookie", async ({ page, browser }) => {
  const hard = await serve("hard", { challenge: { cookie_requests_per_minute: 0, difficulty_bits: 16 } });
  const challenge = await (await fetch(hard)).text();
  await page.setContent(challenge.replace(/<script>[^]*<\/script>/, ""));
  await expectAccessible(page);
  await shot(page, "challenge");
  await page.goto(hard, { waitUntil: "commit" });
  await expect(page.locator("body")).toContainText("shop");

  // Its later requests must not depend on the allowance of the cookie alone.
  await page.goto(await serve("gallery", { challenge: { cookie_requests_per_minute: 2 } }), { waitUntil: "commit" });
  await expect(page.locator("body")).toContainText("shop");
  expect(await page.evaluate(() => Promise.all([1, 2, 3].map(async (it) => (await fetch(`/${it}.png`)).status)))).toEqual([200, 200, 200]);

  const plain = await browser.newPage({ javaScriptEnabled: false });
  await plain.goto(await serve("easy", { challenge: {} }));
  await plain.getByRole("link", { name: "Continue" }).click();
  await expect(plain.locator("body")).toContainText("shop");
  await plain.close();
});

test("the challenge resubmits the site's own form, but never another site's", async ({ page, context }) => {
  const url = await serve("forms", { challenge: { exempt_paths: ["/form"] } });
  const submitFrom = async (from: string) => {
    await context.clearCookies();
    await page.goto(from);
    await page.evaluate((html) => (document.body.innerHTML = html), `<form method="post" action="${url}/save"><button>Send</button></form>`);
    await page.getByRole("button").click();
  };
  await submitFrom(`${url}/form`);
  await expect(page.locator("body")).toHaveText("shop");

  await submitFrom(`http://localhost:${origin.port}`);
  await page.waitForFunction(() => document.cookie.split(".").length === 3);
  await expect(page.getByRole("status")).toContainText("Your form was not submitted");
  await expect(page.getByRole("link")).toHaveCount(0);
});
