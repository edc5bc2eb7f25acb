// The rule table of a policy: writing, reading and arranging rules, and values as people paste them.

import { expect, type Locator, type Page, test } from "@playwright/test";

import { type Api, Appliance, freePort, PASSWORD } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { clicks, editor, shot, signIn } from "./support/console";

/** Nothing fetches it: no virtual server uses a policy that requires a JWT. */
const JWKS_URL = "https://127.0.0.1/jwks.json";

let appliance: Appliance;
let api: Api;

test.use({ actionTimeout: 20_000 });

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
  for (const name of ["web", "canary"]) {
    await api.put(`pools/${name}`, { spec: { members: [{ address: "127.0.0.1", port: 9 }] } });
  }
  await api.put("jwt-providers/sso", { spec: { jwks_url: JWKS_URL } });
});

test.afterAll(() => appliance?.stop());

test("a policy with five rules takes at most 25 clicks", async ({ page }) => {
  await signIn(page, `${appliance.url}/policies`);
  const count = await clicks(page, async () => {
    await button(page, "New policy").first().click();
    const dialog = await editor(page, "New policy");
    await expect(input(dialog, "Name")).toBeFocused();
    await page.keyboard.type("shop");
    const form = dialog.locator(".rule-form");

    await addRule(page, "Forward", "/api");
    await enter(input(form, "Pool"), "web");

    await addRule(page, "Split traffic", "/shop");
    await enter(input(form, "Pool").nth(0), "web");
    await enter(input(form, "Pool").nth(1), "canary");
    await choose(form.getByLabel("Sticky by"), "header");
    await enter(input(form, "Header"), "X-User");
    await shot(page, "policy-new");

    await addRule(page, "Redirect", "/old");
    await enter(input(form, "Path").last(), "/new");

    await addRule(page, "Rate limit", "/login");
    await enter(input(form, "Requests"), "10");

    await addRule(page, "Require JWT", "/admin ");
    await enter(input(form, "Provider"), "sso");
    await enter(input(form, "Scopes"), "read write");
    await button(dialog, "Save").click();
    await expect(dialog).toBeHidden();
  });
  expect(count).toBeLessThanOrEqual(25);
  const shares = [{ pool: "web", percent: 90 }, { pool: "canary", percent: 10 }];
  expect((await api.get("policies/shop")).spec.rules).toMatchObject([
    { when: prefix("/api"), action: { pool: "web" } },
    { when: prefix("/shop"), action: { split: { pools: shares, stable_by: { header: "X-User" } } } },
    { when: prefix("/old"), action: { redirect: { path: { set: "/new" } } } },
    { when: prefix("/login"), rate_limits: [{ requests: 10 }] },
    { when: prefix("/admin"), require_jwt: { provider: "sso", scopes: ["read", "write"] } },
  ]);

  await page.goto(`${appliance.url}/policies/shop`);
  await expect(page.locator("td.rule-when").first()).toHaveText("Path starts with /api");
  await expect(page.locator("td.rule-action")).toHaveText([
    "Forward to web",
    "Split web 90%, canary 10% by header X-User",
    "Redirect (302) path → /new",
    "Rate limit 10/s per client IP · Continue",
    "Require JWT from sso, scope read, write · Continue",
  ]);
  await expectAccessible(page);
  await shot(page, "policy-rules");
});

test("rules are dragged, moved by keyboard, duplicated, inserted and deleted in one change", async ({ page }) => {
  await open(page, "order", ["/a", "/b", "/c"].map(forward));
  await button(page, "Move rule 3").dragTo(names(page).first());
  await expect(names(page)).toHaveText(["c", "a", "b"]);
  await expect(button(page, "Move rule 1")).toBeFocused();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("ArrowDown");
  await expect(names(page)).toHaveText(["a", "b", "c"]);
  await expect(button(page, "Move rule 3")).toBeFocused();
  await page.keyboard.press("Home");

  await button(page, "Duplicate: rule 2").click();
  await expect(page.locator(".rule").nth(2)).toContainText("Unreachable: shadowed by rule 2");
  await expect(input(page, "Name")).toHaveValue("a-copy");
  await expectAccessible(page);
  await shot(page, "policy-editing");
  await input(page, "Position").fill("4");
  await page.keyboard.press("Enter");
  await expect(names(page)).toHaveText(["c", "a", "b", "a-copy"]);
  await button(page, "Delete: rule 4").click();
  await expect(button(page, "Edit rule 3: b")).toBeFocused();

  await button(page, "Insert above: rule 1").click();
  await expect(input(page, "Path").last()).toBeFocused();
  await page.keyboard.type("/first");
  await button(page, "Edit rule 3: a").click();
  await expect(page.locator(".rule-form")).toHaveCount(1);
  await expect(page.locator(".rule").first()).toContainText("Invalid");
  await button(page, "Save").click();
  await expect(input(page, "Pool")).toBeFocused();
  await page.keyboard.type("x");
  await page.keyboard.press("Backspace");
  await page.keyboard.type("web");
  expect(await stored("order")).toEqual(["a", "b", "c"]);
  await button(page, "Save").click();
  await expect.poll(() => stored("order")).toEqual(["forward", "c", "a", "b"]);
  await expect(button(page, "Save")).toBeHidden();

  await button(page, "Undo").click();
  await expect(names(page)).toHaveText(["a", "b", "c"]);
});

test("a missing pool and JWT provider are created in place, and claims are rows", async ({ page }) => {
  await open(page, "place", [forward("/a")]);
  await button(page, "Edit").click();
  const dialog = await editor(page, "Edit policy place");
  await button(dialog, "Edit rule 1: a").click();
  await input(dialog, "Pool").fill("fresh");
  await button(dialog, "New pool").click();
  const pool = await editor(page, "New pool");
  await button(pool, "Save").click();
  await expect(input(pool, "Address")).toBeFocused();
  await input(pool, "Address").fill("127.0.0.1");
  await input(pool, "Port").fill("9");
  await button(pool, "Save").click();
  await expect(pool).toBeHidden();

  await button(dialog.getByRole("group", { name: "Add setting" }), "Require JWT").click();
  await button(dialog, "New JWT provider").click();
  const provider = await editor(page, "New JWT provider");
  await input(provider, "Name").fill("partners");
  await input(provider, "JWKS URL").fill(JWKS_URL);
  await button(provider, "Save").click();
  await expect(input(dialog, "Provider")).toHaveValue("partners");

  await button(dialog, "Add claim").click();
  await input(dialog, "Claim name").fill("roles");
  await button(dialog, "Save").click();
  await expect(dialog).toContainText("Each claim needs a unique name and a value");
  await dialog.getByLabel("Comparison").selectOption("contains");
  await input(dialog, "Value").fill("admin");
  await button(dialog, "Add claim").click();
  await input(dialog, "Claim name").nth(1).fill("verified");
  await input(dialog, "Value").nth(1).fill("true");
  await expectAccessible(page);
  await shot(page, "policy-claims");
  await button(dialog, "Save").click();
  await expect(dialog).toBeHidden();
  expect((await api.get("policies/place")).spec.rules[0]).toMatchObject({
    action: { pool: "fresh" },
    require_jwt: { provider: "partners", claims: { roles: { contains: "admin" }, verified: { equals: true } } },
  });
  await expect(page.locator("td.rule-action")).toContainText("claim roles contains admin");
});

test("a new order survives leaving the page and a concurrent change", async ({ page }) => {
  await open(page, "shared", ["/a", "/b"].map(forward));
  await button(page, "Move rule 2").press("ArrowUp");
  await page.getByRole("link", { name: "Overview" }).click();
  await expect(page.getByText("kept as a draft")).toBeVisible();
  await page.goBack();
  await expect(page.getByText("Draft, not applied yet")).toBeVisible();
  await api.put("policies/shared", { spec: { rules: ["/a", "/b", "/c"].map(forward) } });
  await button(page, "Save").click();
  await expect(page.getByText("Someone else changed this resource")).toBeVisible();
  await expect(names(page)).toHaveText(["b", "a", "c"]);
  await button(page, "Save").click();
  await expect.poll(() => stored("shared")).toEqual(["b", "a", "c"]);
  await expect(button(page, "Save")).toBeHidden();

  await button(page, "Delete: rule 1").click();
  await button(page, "Discard").click();
  await expect(names(page)).toHaveText(["b", "a", "c"]);

  await button(page, "Delete").click();
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await expect(page.getByRole("region", { name: "Rules" })).toBeHidden();
});

test("an open rule stays the same rule while others change the policy", async ({ page }) => {
  await open(page, "shift", five());
  await button(page, "Edit rule 3: c").click();
  await api.put("policies/shift", { spec: { rules: five().slice(1) } });
  await expect(page.getByText("Close the rule to see their changes")).toBeVisible();
  await input(page, "Pool").fill("canary");
  await button(page, "Save").click();
  await expect(page.getByText("Their changes to rules: Deleted: a")).toBeVisible();
  await button(page, "Save").click();
  await expect.poll(() => routes("shift")).toEqual(["b>web", "c>canary", "d>web", "e>web"]);
  await expect(button(page, "Save")).toBeHidden();

  await button(page, "Move rule 2").focus();
  await api.put("policies/shift", { spec: { rules: five() } });
  await expect(button(page, "Move rule 3")).toBeFocused();
});

test("rules with the same default name both survive, and a rename keeps a new JWT requirement", async ({ page }) => {
  await open(page, "both", ["/a", "/b"].map(forward));
  await button(page, "Edit rule 2: b").click();
  await input(page, "Name").fill("b2");
  await addRule(page, "Forward", "/bob");
  await input(page, "Pool").fill("canary");
  const guarded = { ...forward("/b"), require_jwt: { provider: "sso" } };
  await api.put("policies/both", { spec: { rules: [forward("/a"), guarded, { ...forward("/alice"), name: "forward" }] } });
  await button(page, "Save").click();
  await expect(page.getByText("your rule was renamed to forward-2")).toBeVisible();
  await expect(page.getByText("last change by admin")).toBeVisible();
  await shot(page, "policy-merged");
  await button(page, "Save").click();
  await expect.poll(() => routes("both")).toEqual(["a>web", "b2>web", "forward>web", "forward-2>canary"]);
  expect((await api.get("policies/both")).spec.rules[1].require_jwt.provider).toBe("sso");
});

test("conflicting changes show both versions, and nothing is saved without a choice", async ({ page }) => {
  await open(page, "clash", five());
  await button(page, "Move rule 3").press("End");
  await button(page, "Edit rule 2: b").click();
  await input(page, "Pool").fill("canary");
  const theirs = [forward("/a"), respond("/b"), ...["/c", "/d/admin", "/d", "/e"].map(forward)];
  await api.put("policies/clash", { spec: { rules: theirs } });
  const { revision } = await api.get("policies/clash");
  await button(page, "Save").click();
  const dialog = page.getByRole("dialog", { name: "Resolve conflicts" });
  await button(dialog, "Cancel").click();
  await button(page, "Keep as draft").click();
  await page.getByRole("link", { name: "Review" }).click();
  await page.getByRole("button", { name: "Review and apply…" }).click();
  await expect(page.getByText("Your draft of policy clash conflicts with")).toBeVisible();
  await page.keyboard.press("Escape");
  await button(page, "Edit policy clash").click();
  const form = await editor(page, "Edit policy clash");
  await button(form, "Save").click();

  const [rule, order] = ["Rule b", "Rule order"].map((name) => dialog.getByRole("group", { name }));
  await expect(rule.locator("label")).toContainText(["Forward to canary", "Respond with 200"]);
  await rule.getByLabel("Keep their version").check();
  await expect(button(dialog, "Merge")).toBeDisabled();
  await order.getByLabel("Keep my version").check();
  await expectAccessible(page);
  await shot(page, "policy-conflicts");
  await page.setViewportSize({ width: 390, height: 900 });
  await page.emulateMedia({ colorScheme: "dark" });
  await shot(page, "policy-conflicts-phone");
  await button(dialog, "Merge").click();
  await expect(form.getByText("but not saved yet")).toBeFocused();
  expect((await api.get("policies/clash")).revision).toBe(revision);
  await button(form, "Save").click();
  await expect.poll(() => routes("clash")).toEqual(["a>web", "b>-", "d-admin>web", "d>web", "e>web", "c>web"]);
});

test("Edit continues with the table's unsaved edits", async ({ page }) => {
  await open(page, "once", five());
  await button(page, "Move rule 5").press("Home");
  await button(page, "Edit").click();
  const dialog = await editor(page, "Edit policy once");
  await expect(dialog.locator("tbody .rule-name")).toHaveText(["e", "a", "b", "c", "d"]);
  await input(dialog, "Description").fill("Reordered");
  await button(dialog, "Edit rule 1: e").click();
  await page.keyboard.press("Escape");
  await expect(dialog.locator(".rule-form")).toBeHidden();
  await page.keyboard.press("Control+s");
  await expect.poll(() => stored("once")).toEqual(["e", "a", "b", "c", "d"]);
  await expect(button(page, "Save")).toHaveCount(0);
  await expect(names(page)).toHaveText(["e", "a", "b", "c", "d"]);
});

test("a typed position, path or header line is never dropped", async ({ page }) => {
  await open(page, "typed", five());
  await button(page, "Edit rule 5: e").click();
  await input(page, "Position").fill("first");
  await button(page, "Save").click();
  await expect(input(page, "Position")).toBeFocused();
  await input(page, "Position").fill("2");
  await button(page, "Done").click();
  await expect(button(page, "Edit rule 2: e")).toBeFocused();

  await button(page, "Edit rule 5: d").click();
  const selects = page.locator(".rule-match select");
  await selects.nth(1).selectOption("prefix_ignore_case");
  await selects.first().selectOption("not");
  await expect(page.locator("td.rule-when").last()).toHaveText("NOT (Path starts with /d (case-insensitive))");
  await button(page, "Modify response headers").click();
  await input(page, "Add").fill("Set-Cookie: a=1\nSet-Cookie: b=2");
  await button(page, "Save").click();
  await expect(page.getByText("each name only once")).toBeVisible();
  await input(page, "Add").fill("Set-Cookie: a=1");
  await input(page, "Position").fill("1");
  await button(page, "Save").click();
  await expect.poll(() => stored("typed")).toEqual(["d", "a", "e", "b", "c"]);
});

test("edits are marked, undone one by one, and saved by keyboard", async ({ page }) => {
  await open(page, "undone", five());
  await button(page, "Move rule 5").press("Home");
  await button(page, "Delete: rule 3").click();
  await expect(page.locator(".rule .badge")).toHaveText(["Moved"]);
  await expect(page.getByText("Deleted: b")).toBeVisible();
  await shot(page, "policy-marks");
  await page.keyboard.press("Control+z");
  await expect(names(page)).toHaveText(["e", "a", "b", "c", "d"]);
  await button(page, "Edit rule 2: a").click();
  await button(page, "Add condition").click();
  await expect(input(page, "Hosts")).toBeFocused();
  await button(page, "Undo edit").click();
  await expect(page.locator(".rule .badge")).toHaveText(["Moved"]);
  await button(page, "Discard").click();
  await expect(names(page)).toHaveText(["a", "b", "c", "d", "e"]);
  await button(page, "Undo").click();
  await expect(names(page)).toHaveText(["e", "a", "b", "c", "d"]);
  await page.keyboard.press("Control+s");
  await expect.poll(() => stored("undone")).toEqual(["e", "a", "b", "c", "d"]);
});

test("a bypassed guard is marked, and its warning outlasts Save", async ({ page }) => {
  await open(page, "guarded", [{ name: "guard", when: prefix("/admin"), require_jwt: { provider: "sso" } }, ...hosts(1)]);
  await button(page, "Move rule 2").press("Home");
  await page.keyboard.press("Control+s");
  await expect(page.locator(".toaster")).toContainText("rule guard does not protect");
  await expect(page.locator(".rule .badge")).toHaveText(["Bypassed by rule site-0"]);
  await shot(page, "policy-bypassed");
});

test("a pool that is created in a rule gets the policy's labels, and errors scroll into view", async ({ page }) => {
  await api.put("policies/team", { labels: { team: "api" }, spec: { rules: [respond("/a")] } });
  await api.put("users/sam", { spec: { role: "editor", password: PASSWORD, scope: ["team=api"] } });
  await signIn(page, `${appliance.url}/policies/team`, "sam");
  await addRule(page, "Forward", "/b");
  await input(page, "Pool").fill("orders");
  await button(page, "New pool").click();
  const pool = await editor(page, "New pool");
  await input(pool, "Address").fill("127.0.0.1");
  await input(pool, "Port").fill("9");
  await pool.locator("summary").last().click();
  await expect(input(pool, "Labels")).toHaveValue("team = api");
  await input(pool, "Labels").fill("");
  await input(pool, "Name").first().focus();
  await button(pool, "Save").click();
  await expect(input(pool, "Labels")).toBeFocused();
  const bottom = (box: { y: number; height: number } | null) => box!.y + box!.height;
  const footer = await pool.locator(".editor-foot").boundingBox();
  await expect.poll(async () => bottom(await pool.locator(".fault").boundingBox())).toBeLessThanOrEqual(footer!.y);
  await input(pool, "Labels").fill("team = api");
  await button(pool, "Save").click();
  await expect(pool).toBeHidden();
});

test("fifty rules fit on two screens, and hundreds are paged", async ({ page }) => {
  await open(page, "fifty", hosts(50));
  await expect(hits(page)).toHaveText(Array(50).fill("0"));
  const last = await names(page).last().boundingBox();
  expect(last!.y + last!.height).toBeLessThanOrEqual(2 * page.viewportSize()!.height);
  await shot(page, "policy-fifty");

  await api.put("policies/fifty", { spec: { rules: hosts(450) } });
  await expect(page.getByText("Rules 1–200 of 450")).toBeVisible();
  await button(page, "Move rule 1").press("End");
  await expect(button(page, "Move rule 450")).toBeFocused();
  await expect(names(page).last()).toHaveText("site-0");
});

test("a viewer reads the rules and gets no controls", async ({ page }) => {
  await api.put("policies/read", { spec: { rules: [forward("/a")] } });
  await api.put("users/reader", { spec: { role: "viewer", password: PASSWORD } });
  await signIn(page, `${appliance.url}/policies/read`, "reader");
  await expect(names(page)).toHaveText(["a"]);
  await expect(page.getByRole("region", { name: "Rules" }).getByRole("button")).toHaveCount(0);
});

test("hit counts are live and follow a rule that moves", async ({ page }) => {
  await open(page, "counted", ["/a", "/b", "/c"].map(respond));
  const origin = await serve("counted", ["counted"]);
  await expect(hits(page)).toHaveText(["0", "0", "0"]);
  for (const path of ["/a", "/b", "/b"]) {
    await expect(await page.request.get(origin + path)).toBeOK();
  }
  await expect(hits(page)).toHaveText(["1", "2", "0"]);

  await button(page, "Move rule 2").press("Home");
  await button(page, "Duplicate: rule 3").click();
  await expect(hits(page)).toHaveText(["2", "1", "0", "–"]);
  await button(page, "Delete: rule 4").click();
  await button(page, "Save").click();
  await expect.poll(() => stored("counted")).toEqual(["b", "a", "c"]);
  await expect(await page.request.get(`${origin}/c`)).toBeOK();
  await expect(hits(page)).toHaveText(["2", "1", "1"]);

  await page.route("**/policies/counted?status=true", (route) => route.abort());
  await expect(hits(page)).toHaveText(["?", "?", "?"]);
  await expect(page.getByText("Hit counts are unavailable.")).toBeVisible();
});

test("a rule that an earlier policy shadows is marked, and the path shows the evaluation order", async ({ page }) => {
  await api.put("policies/zone", { spec: { rules: [forward("/z"), respond("/api"), forward("/m")] } });
  await open(page, "app", [respond("/y"), forward("/api/v1"), respond("/b")]);
  const origin = await serve("front", ["zone", "app"]);
  await serve("back", ["app", "zone"]);
  await expect(await page.request.get(`${origin}/y`)).toBeOK();
  await expect(hits(page)).toHaveText(["1", "0", "0"]);
  await expect(page.locator(".rule .badge")).toHaveText(["Unreachable on front: shadowed by zone/api"]);
  await expect(page.locator(".rule").nth(1)).toContainText("Unreachable on front");
  await expectAccessible(page);
  await shot(page, "policy-hits");

  await button(page, "简体中文").click();
  await expect(page.getByRole("columnheader", { name: "命中次数" })).toBeVisible();
  await page.setViewportSize({ width: 390, height: 900 });
  await expect(page.getByText("在 front 上不可达：被 zone/api 覆盖")).toBeVisible();
  await expect(hits(page)).toHaveText(["1", "0", "0"]);
  expect(await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth)).toBeLessThanOrEqual(0);
  await shot(page, "policy-hits-phone");

  await api.put("policies/zone", { spec: { rules: [forward("/z"), respond("/x"), forward("/m")] } });
  await expect(page.locator(".rule .badge")).toHaveCount(0);
  await page.goto(`${appliance.url}/virtual-servers/front`);
  const order = ["zone/z", "zone/x", "zone/m", "app/y", "app/api-v1", "app/b"];
  await expect(page.locator(".way-rules").getByRole("link")).toHaveText(order);
});

test("a scoped editor gets controls for its own policy, and none for a shared one", async ({ page }) => {
  const spec = { rules: [respond("/a")] };
  await api.put("policies/common", { labels: { shared: "true" }, spec });
  await api.put("policies/mine", { labels: { team: "shop" }, spec });
  await api.put("users/shopkeeper", { spec: { role: "editor", password: PASSWORD, scope: ["team=shop"] } });
  await signIn(page, `${appliance.url}/policies/common`, "shopkeeper");
  const rules = page.getByRole("region", { name: "Rules" });
  await expect(rules).toContainText("Hit counts include only the virtual servers that you can see.");
  await expect(names(page)).toHaveText(["a"]);
  await expect(rules.getByRole("button")).toHaveCount(0);
  await expect(rules.locator("[draggable]")).toHaveCount(0);
  await expect(button(page, "Edit").or(button(page, "Delete"))).toHaveCount(0);
  await shot(page, "policy-shared");

  await page.goto(`${appliance.url}/policies/mine`);
  await expect(button(page, "Edit rule 1: a")).toBeVisible();
  await expect(button(page, "Edit")).toBeVisible();
  await api.put("policies/mine", { labels: { shared: "true" }, spec });
  await expect(rules.getByRole("button")).toHaveCount(0);
  await expect(names(page)).toHaveText(["a"]);
});

test("the table works on a phone and in Chinese", async ({ page }) => {
  const guarded = { ...forward("/a/b"), require_jwt: { provider: "sso", claims: { role: { equals: "admin" } } } };
  await open(page, "phone", [forward("/a"), guarded]);
  await button(page, "简体中文").click();
  await page.setViewportSize({ width: 390, height: 2_200 });
  await button(page, "编辑规则 2：a-b").click();
  await input(page, "名称").fill("b");
  await expect(page.getByText("不可达：被规则 1 覆盖")).toBeVisible();
  expect(await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth)).toBeLessThanOrEqual(0);
  await expectAccessible(page);
  await page.emulateMedia({ colorScheme: "dark" });
  await shot(page, "policy-phone");
});

test("pasted host lists, headers and addresses with a prefix length are understood", async ({ page }) => {
  await open(page, "pasted", [forward("/a")]);
  await button(page, "Edit rule 1: a").click();
  await button(page, "Add condition").click();
  await input(page, "Hosts").pressSequentially("a.example, bücher.example");
  await button(page, "Modify response headers").click();
  await input(page, "Set").fill("Cache-Control: max-age=60");
  await shot(page, "policy-conditions");
  await button(page, "Save").click();
  await expect(button(page, "Save")).toBeHidden();
  expect((await api.get("policies/pasted")).spec.rules[0]).toMatchObject({
    when: { all: [prefix("/a"), { host: ["a.example", "xn--bcher-kva.example"] }] },
    response_headers: { set: { "Cache-Control": "max-age=60" } },
  });

  await page.goto(`${appliance.url}/traffic-groups`);
  await button(page, "New traffic group").first().click();
  const dialog = await editor(page, "New traffic group");
  await input(dialog, "Address").pressSequentially("10.77.0.80/24");
  await expect(input(dialog, "Prefix length")).toHaveValue("24");
  await expect(input(dialog, "Address")).not.toHaveAttribute("aria-invalid");
});

function button(within: Page | Locator, name: string): Locator {
  return within.getByRole("button", { name, exact: true });
}

function input(within: Page | Locator, label: string): Locator {
  return within.getByLabel(label, { exact: true }).and(within.locator("input, textarea"));
}

function names(page: Page): Locator {
  return page.locator("tbody .rule-name");
}

function hits(page: Page): Locator {
  return page.locator("td.rule-hits");
}

/** Creates a virtual server with these policies, and returns its origin. */
async function serve(name: string, policies: string[]): Promise<string> {
  const port = await freePort();
  const spec = { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: "web", policies };
  await api.put(`virtual-servers/${name}`, { spec });
  return `http://127.0.0.1:${port}`;
}

/** Clicks into an input and types. */
async function enter(field: Locator, text: string): Promise<void> {
  await field.click();
  await field.fill(text);
}

/** Picks an option. That takes two clicks, and `selectOption` makes none. */
async function choose(select: Locator, value: string): Promise<void> {
  await select.dispatchEvent("pointerdown");
  await select.dispatchEvent("pointerdown");
  await select.selectOption(value);
}

/** Adds a rule, and types its path where the focus lands. */
async function addRule(page: Page, preset: string, path: string): Promise<void> {
  await button(page.getByRole("group", { name: "Add rule" }), preset).click();
  await expect(page.locator(".rule-match input")).toBeFocused();
  await page.keyboard.type(path);
}

async function open(page: Page, name: string, rules: object[]): Promise<void> {
  await api.put(`policies/${name}`, { spec: { rules } });
  await signIn(page, `${appliance.url}/policies/${name}`);
  await expect(names(page).first()).toBeVisible();
}

async function stored(name: string): Promise<string[]> {
  return (await api.get(`policies/${name}`)).spec.rules.map((rule: { name: string }) => rule.name);
}

/** Each stored rule as `name>pool`. */
async function routes(name: string): Promise<string[]> {
  const rules: { name: string; action: { pool?: string } }[] = (await api.get(`policies/${name}`)).spec.rules;
  return rules.map((rule) => `${rule.name}>${rule.action.pool ?? "-"}`);
}

function five(): object[] {
  return ["/a", "/b", "/c", "/d", "/e"].map(forward);
}

function prefix(path: string): object {
  return { path: { prefix: path } };
}

function forward(path: string): object {
  return { name: path.slice(1).replace("/", "-"), when: prefix(path), action: { pool: "web" } };
}

function respond(path: string): object {
  return { ...forward(path), action: { respond: { status: 200 } } };
}

function hosts(count: number): object[] {
  return Array.from({ length: count }, (_, i) => ({
    name: `site-${i}`,
    when: { host: [`site-${i}.example.com`] },
    action: { pool: "web" },
  }));
}
