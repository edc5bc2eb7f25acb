// A scoped account is offered actions only for the resources that it can change.

import { expect, test } from "@playwright/test";

import { type Api, Appliance, freePort, PASSWORD } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { row, shot, signIn } from "./support/console";

let appliance: Appliance;
let api: Api;

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
  const spec = { members: [{ name: "web-1", address: "127.0.0.1", port: await freePort() }] };
  for (const name of ["a-own", "c-own"]) await api.put(`pools/${name}`, { labels: { team: "shop" }, spec });
  await api.put("pools/b-shared", { labels: { shared: "true" }, spec });
  await api.put("users/shopkeeper", { spec: { role: "editor", password: PASSWORD, scope: ["team=shop"] } });
});

test.afterAll(async () => {
  await appliance?.stop();
});

test("the members of a shared pool have no actions", async ({ page }) => {
  await signIn(page, `${appliance.url}/pools/a-own`, "shopkeeper");
  await expect(page.getByRole("checkbox", { name: "Select web-1" })).toBeVisible();
  await page.goto(`${appliance.url}/pools/b-shared`);
  await expect(row(page, "web-1")).toBeVisible();
  await expect(page.getByRole("checkbox")).toHaveCount(0);
  await expect(page.getByRole("button", { name: /Add members|Disable web-1/ })).toHaveCount(0);
});

test("a team is not offered what it cannot change", async ({ page }) => {
  await api.put("pools/b-shared", { labels: { shared: "true" }, spec: { members: [{ address: "127.0.0.1", port: 81 }, { address: "127.0.0.2", port: 81 }] } });
  await signIn(page, `${appliance.url}/servers`, "shopkeeper");
  await expect(row(page, "127.0.0.2")).toBeVisible();
  await expect(row(page, "127.0.0.2").getByRole("button", { name: /Drain/ })).toHaveCount(0);
  await row(page, "127.0.0.1").getByRole("button", { name: /Drain/ }).click();
  await expect(row(page, "b-shared")).toContainText("you cannot change its members");
  await page.goto(`${appliance.url}/ha`);
  await expect(page.getByText("No traffic groups yet")).toBeVisible();
  await expect(page.getByRole("button", { name: "New traffic group" })).toHaveCount(0);
});

test("a bulk delete leaves out shared resources", async ({ page }) => {
  await signIn(page, `${appliance.url}/pools`, "shopkeeper");
  await expect(row(page, "b-shared")).toBeVisible();
  await expect(row(page, "b-shared").getByRole("checkbox")).toHaveCount(0);
  await page.getByRole("checkbox", { name: "Select all" }).check();
  await page.getByRole("region", { name: "2 selected" }).getByRole("button", { name: "Delete" }).click();
  const dialog = page.getByRole("dialog", { name: "Delete 2 resources?" });
  await expect(dialog).toContainText("a-own, c-own");
  await dialog.getByRole("button", { name: "Delete" }).click();
  await expect(page.getByRole("rowheader")).toHaveText(["b-shared"]);
  await expect(page.getByRole("checkbox")).toHaveCount(0);
});

test("a controller's resource is marked, and links only to a web page", async ({ page }) => {
  const put = (url: string) =>
    api.put("pools/kubernetes_shop_web_service_80-http1", {
      description: "Kubernetes Service shop/web",
      labels: { "ballast.lb/controller": "kubernetes", "ballast.lb/source-url": url },
      spec: { members: [{ address: "10.244.0.7", port: 8080 }] },
    });
  const link = page.getByRole("link", { name: "Open the source object" });
  await put("https://dashboard.example/services/shop/web");
  await signIn(page, `${appliance.url}/pools/kubernetes_shop_web_service_80-http1`);
  await expect(page.getByText("Managed by kubernetes")).toBeVisible();
  await expect(link).toHaveAttribute("href", "https://dashboard.example/services/shop/web");
  await page.screenshot({ path: "screenshots/controller.png" });
  await put("javascript:alert(1)");
  await expect(link).toHaveCount(0);
});

test("an account is limited by choosing its team, and the team's page lists it", async ({ page }) => {
  await api.put("teams/blog", { spec: { label: "team=blog", quotas: { member_max_count: 5 } } });
  await api.put("pools/blog", { labels: { team: "blog" }, spec: { members: [{ address: "127.0.0.1", port: 81 }] } });
  await api.put("users/bea", { labels: { team: "blog" }, spec: { role: "editor", password: PASSWORD } });
  await signIn(page, `${appliance.url}/users/bea`);
  await page.getByRole("button", { name: "Edit" }).click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText("has the label of team blog, but it can access all resources");
  await expectAccessible(page);
  await shot(page, "user-team");
  await dialog.getByLabel("Team", { exact: true }).selectOption("blog");
  await expect(dialog).not.toContainText("has the label of team");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect.poll(async () => (await api.get("users/bea")).spec.scope).toEqual(["team=blog"]);

  await page.goto(`${appliance.url}/teams/blog`);
  await expect(page.getByRole("region", { name: "Quota usage" })).toContainText("1 of 5");
  await expect(page.getByRole("region", { name: "Accounts" }).getByRole("link")).toHaveText(["user bea"]);
  await expectAccessible(page);
  await shot(page, "team");
});
