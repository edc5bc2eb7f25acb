// Helpers for all console tests: signing in, finding table rows and taking screenshots.

import path from "node:path";

import { expect, type Locator, type Page } from "@playwright/test";

import { PASSWORD, USER } from "./appliance";

/** Opens the console at `url` and signs in. */
export async function signIn(page: Page, url: string, user = USER, password = PASSWORD): Promise<void> {
  await page.goto(url);
  await page.getByLabel("Username").fill(user);
  await page.getByLabel("Password").fill(password);
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByRole("link", { name: "Overview" })).toBeVisible();
}

/** Opens a page from the sidebar, by way of its section. `press` can count the clicks, or use the keyboard. */
export async function go(page: Page, title: string, press = (what: Locator) => what.click()): Promise<void> {
  const link = page.locator(`.sidebar a[title="${title}"]`);
  const section = page.locator(".nav-section").filter({ has: page.locator(`a[title="${title}"]`) });
  await expect(link).toBeAttached();
  const menu = page.locator(".nav-menu");
  if (!(await link.isVisible()) && (await menu.isVisible())) {
    await press(menu);
  } else if (!(await link.isVisible()) && !(await section.locator(".nav-pages").isVisible())) {
    await press(section.locator("> a"));
    await expect(section).toHaveClass(/current/);
  }
  if (await link.evaluate((it) => it.classList.contains("folded") && !it.closest(".open"))) {
    await press(section.locator(".nav-more"));
  }
  await press(link);
}

/** Whether the tests run in Firefox. */
export const IS_FIREFOX = process.env.BALLAST_BROWSER === "firefox";

/** Saves a picture for the manual, of the window or of one part. Copy it to `docs/images` if the console has changed. */
export async function picture(of: Page | Locator, name: string): Promise<void> {
  const page = "page" in of ? of.page() : of;
  const hideToasts = (hide: boolean) => page.locator(".toaster").evaluate((it, hide) => (it.style.opacity = hide ? "0" : ""), hide);
  await page.evaluate(() => window.scrollTo(0, 0));
  await hideToasts(true);
  await of.screenshot({ path: path.join(__dirname, "../screenshots", IS_FIREFOX ? "firefox" : "manual", `${name}.png`), animations: "disabled" });
  await hideToasts(false);
}

/** The table row whose header cell contains `name`. */
export function row(page: Page, name: string): Locator {
  return page.getByRole("row").filter({ has: page.getByRole("rowheader", { name }) });
}

/** Waits until the dialog for creating or editing a resource is ready for input, and returns it. */
export async function editor(page: Page, title: string): Promise<Locator> {
  const dialog = page.getByRole("dialog", { name: title });
  await expect(dialog.getByLabel("Name", { exact: true }).first()).toBeVisible();
  return dialog;
}

/** Counts the clicks during `job`, which must not load another document. */
export async function clicks(page: Page, job: () => Promise<void>): Promise<number> {
  await page.evaluate(() => {
    const counter = window as unknown as { clicks: number };
    counter.clicks = 0;
    window.addEventListener("pointerdown", () => (counter.clicks += 1), { capture: true });
  });
  await job();
  return page.evaluate(() => (window as unknown as { clicks: number }).clicks);
}

/** Saves a full-page screenshot for manual review. */
export async function shot(page: Page, name: string): Promise<void> {
  await page.evaluate(() => window.scrollTo(0, 0));
  const file = path.join(__dirname, "../screenshots", `${name}.png`);
  await page.screenshot({ path: file, fullPage: true, animations: "disabled" });
}
