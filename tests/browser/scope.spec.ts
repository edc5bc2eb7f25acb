// A scoped account is offered actions only for the resources that it can change.

import { expect, test } from "@playwright/test";

import { type Api, Appliance, freePort, PASSWORD } from "./support/appliance";
import { row, signIn } from "./support/console";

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
