// The forms and pages of service discovery. `cargo xtask discovery` tests it with real sources.

import { expect, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { editor, shot, signIn } from "./support/console";

let appliance: Appliance;
let api: Api;

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
});

test.afterAll(() => appliance?.stop());

test("a source is created, and its page says why it fails", async ({ page }) => {
  await signIn(page, `${appliance.url}/discovery-sources`);
  await page.getByRole("button", { name: "New discovery source" }).first().click();
  const dialog = await editor(page, "New discovery source");
  await dialog.getByLabel("Name", { exact: true }).fill("consul");
  await dialog.getByLabel("URL", { exact: true }).fill(`http://127.0.0.1:${await freePort()}`);
  await expect(dialog.getByLabel("ACL token", { exact: true })).toHaveAttribute("type", "password");
  await expect(dialog.getByLabel("Use published ports")).toBeHidden();
  await expectAccessible(page);
  await shot(page, "discovery-form");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();

  await api.put("pools/shop", { spec: { services: [{ source: "consul", service: "shop" }] } });
  await page.goto(`${appliance.url}/pools/shop`);
  await page.getByRole("link", { name: "consul/shop" }).first().click();
  const seen = page.getByRole("region", { name: "What the nodes see" });
  await expect(seen).toContainText(/Failing.*members from consul\/shop: 0/s);
  await expect(page.locator("#main")).toContainText("cannot connect");
  await expectAccessible(page);
  await shot(page, "discovery-source");
});
