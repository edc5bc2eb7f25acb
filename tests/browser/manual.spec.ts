// The manual that every node serves, and the console's links to it.

import { expect, type Page, test } from "@playwright/test";

import { Appliance } from "./support/appliance";
import { go, shot, signIn } from "./support/console";

let appliance: Appliance;

test.beforeAll(async () => {
  appliance = await Appliance.start();
  await appliance.setUp();
});

test.afterAll(() => appliance?.stop());

test("the manual has a sidebar, pictures and search, and needs nothing from elsewhere", async ({ page }) => {
  const faults: string[] = [];
  page.on("console", (message) => void (message.type() === "error" && faults.push(message.text())));
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("request", (request) => void (request.url().startsWith(appliance.url) || faults.push(request.url())));
  await page.goto(`${appliance.url}/manual`);
  await page.getByRole("navigation", { name: "Table of contents" }).getByRole("link", { name: "Tutorial" }).click();
  await expect(page.getByRole("main").getByRole("img").first()).toHaveJSProperty("complete", true);
  await shot(page, "manual-tutorial");
  await page.getByRole("button", { name: "Toggle Searchbar" }).click();
  await page.getByRole("searchbox").pressSequentially("brotli");
  await page.locator("#mdbook-searchresults").getByRole("link", { name: /^Compression/ }).first().click();
  await expect(page).toHaveURL(/compression\.html/);
  expect(faults).toEqual([]);
});

test("problems, errors and failure reasons have anchors", async ({ page }) => {
  for (const [name, code] of [["problems", "member_down"], ["errors", "revision_mismatch"], ["reasons", "no_member"]]) {
    await page.goto(`${appliance.url}/manual/${name}.html#${code}`);
    await expect(page.locator(`#${code}`)).toBeInViewport();
  }
  expect((await page.request.get(`${appliance.url}/manual/missing.html`)).status()).toBe(404);
});

test("each page links to its chapter, and the search finds features", async ({ page }) => {
  await signIn(page, appliance.url);
  await go(page, "Servers");
  await expectOpening(page, "Patch a server", () => page.getByRole("link", { name: "Manual" }).click());
  for (const [typed, heading] of [["help", "Ballast manual"], ["compression", "Compression"], ["maintenance page", "Show a maintenance page"]]) {
    await page.keyboard.press("Control+k");
    await page.getByRole("combobox", { name: "Search everything" }).fill(typed);
    await expectOpening(page, heading, () => page.getByRole("option").first().click());
  }
});

async function expectOpening(page: Page, heading: string, action: () => Promise<void>): Promise<void> {
  const [manual] = await Promise.all([page.context().waitForEvent("page"), action()]);
  await expect(manual.getByRole("main").getByRole("heading", { level: 1 })).toContainText(heading);
  await manual.close();
}
