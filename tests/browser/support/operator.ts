// Simulates a user who works either with the mouse, counting clicks, or with the keyboard only.

import { expect, type Locator, type Page } from "@playwright/test";

/** More than the number of tab stops before the target on any page. */
const TAB_MAX_COUNT = 250;

export type InputMethod = "mouse" | "keyboard";

export class Operator {
  /** Clicks so far; always 0 with the keyboard. Filling in a field is not a click, because users reach it with Tab. */
  clicks = 0;

  constructor(
    readonly page: Page,
    readonly input: InputMethod,
  ) {}

  /** Presses a button or follows a link. */
  async press(what: Locator): Promise<void> {
    if (this.input === "mouse") {
      this.clicks += 1;
      return what.click();
    }
    await this.reach(what);
    await this.page.keyboard.press("Enter");
  }

  /** Checks a checkbox. */
  async tick(box: Locator): Promise<void> {
    if (this.input === "mouse") {
      this.clicks += 1;
      return box.check();
    }
    await this.reach(box);
    await this.page.keyboard.press("Space");
    await expect(box).toBeChecked();
  }

  /** Types or pastes text into a field, replacing its contents. */
  async write(field: Locator, text: string): Promise<void> {
    if (this.input === "mouse") {
      return field.fill(text);
    }
    await this.reach(field);
    await this.page.keyboard.press("Control+A");
    await this.page.keyboard.insertText(text);
  }

  /** Selects an option of a list. With the mouse this takes two clicks: one to open the list and one to select. */
  async choose(list: Locator, label: string): Promise<void> {
    if (this.input === "mouse") {
      this.clicks += 2;
      await list.selectOption({ label });
      return;
    }
    await this.reach(list);
    await this.page.keyboard.type(label);
    await expect(list.locator("option:checked")).toHaveText(label);
  }

  /** Opens a resource through the global search, which needs no mouse. */
  async find(name: string): Promise<void> {
    await this.page.keyboard.press("Control+k");
    await expect(this.page.getByRole("combobox", { name: "Search everything" })).toBeFocused();
    await this.page.keyboard.type(name);
    const first = this.page.getByRole("listbox", { name: "Search results" }).getByRole("option").first();
    await expect(first).toContainText(name);
    await this.page.keyboard.press("Enter");
    await expect(this.page.getByRole("heading", { name, level: 1 })).toBeVisible();
  }

  /** Presses Tab until `wanted` has the focus. */
  private async reach(wanted: Locator): Promise<void> {
    await expect(wanted).toBeVisible();
    for (let i = 0; i < TAB_MAX_COUNT; i += 1) {
      if (await wanted.evaluate((element) => element === document.activeElement)) {
        return;
      }
      await this.page.keyboard.press("Tab");
    }
    await expect(wanted, "it is reached with Tab").toBeFocused();
  }
}
