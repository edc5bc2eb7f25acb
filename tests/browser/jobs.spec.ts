// Thirteen operator tasks, each starting at the overview. Each runs once with the mouse, counting clicks, and once with
// the keyboard only.
//
// The tests run under load, on two traffic nodes and a witness in a lab of network namespaces. Each task's changes are
// rolled back afterwards, so that the next one starts from the same configuration.

import type { ChildProcess } from "node:child_process";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";

import { expect, type Locator, type Page, test } from "@playwright/test";

import { type Api, Appliance, PASSWORD, USER } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { certificate } from "./support/certificate";
import { editor, go, row, signIn } from "./support/console";
import { Operator, type InputMethod } from "./support/operator";
import { Lab } from "./support/lab";

const SITE_COUNT = 300;
const INPUT_METHODS: InputMethod[] = ["mouse", "keyboard"];

interface Job {
  name: string;
  /** The maximum number of clicks that the task may take. */
  maxClicks: number;
  do(operator: Operator): Promise<void>;
}

let lab: Lab;
let api: Api;
let load: ChildProcess | undefined;
let folder: string;
let page: Page;

test.describe.configure({ mode: "serial" });

test.beforeAll(async ({ browser }) => {
  test.setTimeout(180_000);
  folder = fs.mkdtempSync(path.join(os.tmpdir(), "ballast-jobs-"));
  lab = await Lab.start();
  api = await lab.signIn("node-1");
  await api.post("apply?wait=applied", configuration());
  load = lab.load(`http://${lab.address("node-1")}:8080/`, 40);
  await expect.poll(async () => (await api.get("ha")).groups[0]?.owners).toHaveLength(1);
  const measured = async () => (await api.get("measurements?virtual_server=shop")).total?.requests ?? 0;
  await expect.poll(measured, { timeout: 40_000 }).toBeGreaterThan(0);
  page = await browser.newPage({ ignoreHTTPSErrors: true, locale: "en-US", viewport: { width: 1360, height: 900 } });
  await signIn(page, lab.url("node-1"), USER, lab.password);
});

test.afterAll(async () => {
  load?.kill();
  await page?.close();
  await lab?.stop();
  fs.rmSync(folder, { recursive: true, force: true });
});

const JOBS: Job[] = [
  {
    name: "find out why a site returns 503",
    maxClicks: 1,
    async do(operator) {
      const verdict = page.getByLabel("Cluster health");
      await operator.press(verdict.getByRole("link", { name: "virtual server archive" }));
      await expect(part("State")).toContainText("Service unavailable");
      await expect(part("Request path")).toContainText(/gone.*refused/is);
    },
  },
  {
    name: "create a site with a pool, two members and a monitor",
    maxClicks: 3,
    async do(operator) {
      await operator.press(navigation("Sites"));
      await operator.press(page.getByRole("link", { name: "New site" }));
      await operator.write(text("Name"), "kiosk");
      await operator.write(text("Port"), "8090");
      await operator.write(text("Servers"), [lab.origin("origin-1"), lab.origin("origin-2")].join("\n"));
      await operator.press(page.getByRole("button", { name: "Create site" }));
      await expect(part("Test request")).toContainText("200");
      expect((await api.get("pools/kiosk")).spec.monitors).toEqual(["kiosk"]);
    },
  },
  {
    name: "serve a site over HTTPS with a certificate",
    maxClicks: 5,
    async do(operator) {
      await operator.press(navigation("Sites"));
      await operator.press(page.getByRole("link", { name: "New site" }));
      await operator.write(text("Name"), "secure");
      await operator.choose(page.getByRole("combobox", { name: "Protocol", exact: true }), "HTTPS");
      const files = certificate(folder, "secure.test").map((file) => fs.readFileSync(file, "utf8"));
      await operator.write(text("Certificate and key"), files.join("\n"));
      await operator.write(text("Servers"), lab.origin("origin-1"));
      await operator.press(page.getByRole("button", { name: "Create site" }));
      await expect(part("Test request")).toContainText("200");
    },
  },
  {
    name: "drain a member before a deploy, and enable it again",
    maxClicks: 3,
    async do(operator) {
      await operator.find("web");
      await operator.press(page.getByRole("button", { name: "Drain… origin-1" }));
      await operator.press(page.getByRole("dialog").getByRole("button", { name: "Drain" }));
      await expect(row(page, "origin-1")).toContainText("Draining");
      expect(operator.clicks, "draining alone").toBeLessThanOrEqual(2);
      await operator.press(page.getByRole("button", { name: "Enable origin-1" }));
      await expect(row(page, "origin-1")).toContainText("Up");
    },
  },
  {
    name: "change the weight of ten members",
    maxClicks: 2,
    async do(operator) {
      await operator.find("ten");
      await operator.tick(page.getByLabel("Select all"));
      await operator.press(page.getByRole("button", { name: "Weight…" }));
      const dialog = page.getByRole("dialog", { name: "Set weight for 10 members" });
      await operator.write(dialog.getByRole("textbox", { name: "Weight" }), "7");
      await page.keyboard.press("Enter");
      await expect(dialog).toBeHidden();
      const { members } = (await api.get("pools/ten")).spec;
      expect(members.map((member: { weight: number }) => member.weight)).toEqual(Array(10).fill(7));
    },
  },
  {
    name: "find out which rule a request matches",
    maxClicks: 0,
    async do(operator) {
      await operator.find("shop");
      const trial = part("Test a request");
      await operator.write(trial.getByLabel("URL").first(), "/old");
      await page.keyboard.press("Enter");
      await expect(trial.getByRole("listitem").filter({ hasText: "routing/old" })).toContainText("matches");
    },
  },
  {
    name: "see who changed what, and when",
    maxClicks: 1,
    async do(operator) {
      await operator.press(navigation("Changes"));
      const first = page.locator(".past > li").filter({ hasText: "admin" }).first();
      await expect(first).toContainText(/\d\d:\d\d/);
    },
  },
  {
    name: "undo a change",
    maxClicks: 3,
    async do(operator) {
      const pool = await api.get("pools/web");
      await api.put("pools/web", { ...pool, description: "A mistake" });
      await operator.press(navigation("Changes"));
      const newest = page.locator(".past > li").filter({ hasText: "pool web" }).first();
      await operator.press(newest.getByRole("button", { name: /^Undo change/ }));
      await operator.press(page.getByRole("dialog").getByRole("button", { name: "Apply" }));
      await expect.poll(async () => (await api.get("pools/web")).description).not.toBe("A mistake");
    },
  },
  {
    name: "create a user and a token",
    maxClicks: 5,
    async do(operator) {
      const name = `made-by-${operator.input}`;
      await go(page, "Users", (it) => operator.press(it));
      await operator.press(page.getByRole("button", { name: "New user" }));
      const user = await editor(page, "New user");
      await operator.write(user.getByLabel("Name", { exact: true }), name);
      await operator.write(user.getByLabel("Password", { exact: true }), PASSWORD);
      await page.keyboard.press("Enter");
      await expect(row(page, name)).toBeVisible();
      await operator.press(page.getByRole("button", { name: "New token" }));
      await operator.write((await editor(page, "New token")).getByLabel("Name", { exact: true }), name);
      await page.keyboard.press("Enter");
      const secret = page.getByRole("dialog", { name: `Secret for token ${name}` });
      await operator.press(secret.getByRole("button", { name: "Close" }));
      expect((await api.get(`tokens/${name}`)).name).toBe(name);
    },
  },
  {
    name: "see the p99 of the last hour",
    maxClicks: 1,
    async do(operator) {
      await operator.press(navigation("Metrics"));
      const tile = page.locator(".tile").filter({ has: page.getByText("p99", { exact: true }) });
      await expect(tile).toContainText(/\d ms/);
    },
  },
  {
    name: "find one of 300 virtual servers",
    maxClicks: 0,
    async do(operator) {
      await operator.find("site-217");
    },
  },
  {
    name: "move an address to another node",
    maxClicks: 3,
    async do(operator) {
      const owner = async () => (await api.get("ha")).groups[0].owners;
      const before = await owner();
      await operator.press(navigation("High availability"));
      await operator.press(page.getByRole("button", { name: "Fail over blue" }));
      const dialog = page.getByRole("dialog", { name: "Fail over traffic group blue" });
      await operator.press(dialog.getByRole("button", { name: "Fail over", exact: true }));
      await expect(dialog.getByRole("status")).toContainText(/blue: node-\d → node-\d in [\d.]+ ms/);
      expect(await owner()).not.toEqual(before);
    },
  },
];

for (const input of INPUT_METHODS) {
  test(`sign in for the first time, by ${input}`, async ({ page }) => {
    const fresh = await Appliance.start();
    try {
      const operator = new Operator(page, input);
      await page.goto(fresh.url);
      await operator.write(page.getByLabel("Setup code"), fresh.setupCode);
      await operator.write(page.getByLabel("New password"), PASSWORD);
      await operator.write(page.getByLabel("Confirm password"), PASSWORD);
      await operator.press(page.getByRole("button", { name: "Create administrator" }));
      await expect(page.getByRole("link", { name: "Overview" })).toBeVisible();
      expect(operator.clicks).toBeLessThanOrEqual(1);
    } finally {
      await fresh.stop();
    }
  });
  for (const job of JOBS) {
    test(`${job.name}, by ${input}`, async () => {
      const before = (await api.get("status")).index;
      await page.goto(lab.url("node-1"));
      await expect(page.getByLabel("Cluster health")).toContainText("archive");
      const operator = new Operator(page, input);
      await job.do(operator);
      expect(operator.clicks).toBeLessThanOrEqual(input === "mouse" ? job.maxClicks : 0);
      const { items } = await api.get(`diff?from=${before}`);
      if (items.length > 0) {
        await api.post("rollback?wait=applied", { to: before });
      }
    });
  }
}

test("every page is accessible and fits the screen on a phone, in Chinese", async () => {
  test.setTimeout(180_000);
  await page.goto(lab.url("node-1"));
  await page.getByRole("button", { name: "简体中文" }).click();
  const links = page.locator(".sidebar a[title]");
  await expect(links.first()).toHaveText("概览");
  const titles = await links.evaluateAll((all) => all.map((link) => link.getAttribute("title")!));
  expect(titles.length).toBeGreaterThan(25);
  await page.setViewportSize({ width: 390, height: 844 });
  for (const title of titles) {
    await go(page, title);
    await expect(page.locator(".sidebar")).not.toHaveClass(/open/);
    await expectFitting();
  }
  for (const path of ["/account", "/virtual-servers/shop", "/pools/web", "/policies/routing", "/traffic-groups/blue"]) {
    await page.goto(lab.url("node-1") + path);
    await expectFitting();
  }
});

async function expectFitting(): Promise<void> {
  await expect(page.getByRole("heading", { level: 1 })).toBeVisible();
  await expect(page.getByText("正在加载…")).toHaveCount(0);
  await expectAccessible(page);
  const overhang = await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth);
  expect(overhang, page.url()).toBeLessThanOrEqual(0);
}

/** A link in the console's sidebar. */
function navigation(name: string): Locator {
  return page.locator(".sidebar").getByRole("link", { name, exact: true });
}

/** The page region with this heading or label. */
function part(name: string): Locator {
  return page.getByRole("region", { name, exact: true });
}

function text(name: string): Locator {
  return page.getByRole("textbox", { name, exact: true });
}

/** A working shop, an archive that is down, a pool with ten members, a floating address, and many other sites. */
function configuration(): object {
  const floating = lab.address("node-1").replace(/\d+$/, "100");
  const member = (name: string) => {
    const [address, port] = lab.origin(name).split(":");
    return { name, address, port: Number(port) };
  };
  const server = (port: number, pool: string) => ({ protocol: "http", addresses: ["0.0.0.0"], ports: [port], pool });
  const rules = [
    { name: "old", when: { path: { exact: "/old" } }, action: { redirect: { status: 301, path: { set: "/" } } } },
  ];
  const sites = Array.from({ length: SITE_COUNT }, (_, i) => ({
    name: `site-${String(i).padStart(3, "0")}`,
    spec: { ...server(10_000 + i, "web"), enabled: false },
  }));
  return {
    monitors: [{ name: "quick", spec: { type: "tcp", interval_ms: 500, timeout_ms: 500, rise: 1, fall: 1 } }],
    pools: [
      { name: "web", spec: { monitors: ["quick"], members: [member("origin-1"), member("origin-2")] } },
      { name: "old", spec: { monitors: ["quick"], members: [{ ...member("origin-3"), name: "gone", port: 9 }] } },
      {
        name: "ten",
        spec: { members: Array.from({ length: 10 }, (_, i) => ({ ...member("origin-3"), name: `m-${i}`, port: 7_000 + i })) },
      },
    ],
    policies: [{ name: "routing", spec: { rules } }],
    traffic_groups: [
      { name: "blue", spec: { virtual_router_id: 51, addresses: [{ address: floating }], nodes: ["node-1", "node-2"] } },
    ],
    virtual_servers: [
      { name: "shop", spec: { ...server(8_080, "web"), policies: ["routing"] } },
      { name: "archive", spec: server(8_081, "old") },
      ...sites,
    ],
  };
}
