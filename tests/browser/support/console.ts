// What every test of the console does: sign in, find a row, take a picture.

import path from "node:path";

import { expect, type Locator, type Page } from "@playwright/test";

import { PASSWORD, USER } from "./appliance";

/** Opens a page of the console at `url`, and signs in there. */
export async function signIn(page: Page, url: string, user = USER, password = PASSWORD): Promise<void> {
  await page.goto(url);
  await page.getByLabel("Username").fill(user);
  await page.getByLabel("Password").fill(password);
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByRole("link", { name: "Overview" })).toBeVisible();
}

/** The row of a table whose first cell says `name`. */
export function row(page: Page, name: string): Locator {
  return page.getByRole("row").filter({ has: page.getByRole("rowheader", { name }) });
}

/** The dialog in which a resource is made or changed, once it can be filled in. */
export async function editor(page: Page, title: string): Promise<Locator> {
  const dialog = page.getByRole("dialog", { name: title });
  await expect(dialog.getByLabel("Name", { exact: true }).first()).toBeVisible();
  return dialog;
}

/** How often the user clicks in `job`; no other page may be loaded in it. */
export async function clicks(page: Page, job: () => Promise<void>): Promise<number> {
  await page.evaluate(() => {
    const counter = window as unknown as { clicks: number };
    counter.clicks = 0;
    window.addEventListener("pointerdown", () => (counter.clicks += 1), { capture: true });
  });
  await job();
  return page.evaluate(() => (window as unknown as { clicks: number }).clicks);
}

/** Keeps a picture of the whole page, for people to look at. */
export async function shot(page: Page, name: string): Promise<void> {
  await page.evaluate(() => window.scrollTo(0, 0));
  const file = path.join(__dirname, "../screenshots", `${name}.png`);
  await page.screenshot({ path: file, fullPage: true, animations: "disabled" });
}
