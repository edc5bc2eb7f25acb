// An HAProxy configuration is dropped on the import page, completed, reviewed and applied, and then serves traffic.

import { expect, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { shot, signIn } from "./support/console";
import { Origin } from "./support/origin";

const origin = new Origin("app");
let appliance: Appliance;
let api: Api;

const file = (name: string, text: string) => ({ name, mimeType: "text/plain", buffer: Buffer.from(text) });

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
  await origin.start();
});

test.afterAll(async () => {
  await appliance?.stop();
  await origin.stop();
});

test("the report leads from the files to a running site", async ({ page }) => {
  const port = await freePort();
  const status = (path: string) => fetch(`http://127.0.0.1:${port}${path}`).then((it) => it.status, () => 0);
  const original = `listen blog
    mode http
    bind 127.0.0.1:${port}
    balance source
    http-request deny if { path_beg /admin } !{ src -f /etc/haproxy/office.lst }
    http-request lua.<b>audit</b> if { path /audit }
    server blog1 "127.0.0.1:\${APP_PORT}"
`;
  await signIn(page, `${appliance.url}/virtual-servers`);
  await page.getByRole("link", { name: "Import", exact: true }).first().click();
  await page.getByLabel("Choose files…").setInputFiles(file("haproxy.cfg", original));
  await expect(page.getByRole("row").nth(1)).toContainText("Denied");
  await expect(page.getByRole("main")).toContainText("lua.<b>audit</b>");
  await expect(page.getByRole("button", { name: "Review changes…" })).toBeDisabled();
  await shot(page, "import-incomplete");
  await expectAccessible(page);

  await page.getByLabel("Choose files…").setInputFiles(file("office.lst", "192.0.2.0/24\n"));
  await expect(page.getByRole("main")).not.toContainText("These files are missing");
  await page.getByLabel("APP_PORT").fill(String(origin.port));
  await page.getByRole("button", { name: "Convert again" }).click();
  await page.getByRole("button", { name: "Review changes…" }).click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText("blog");
  await shot(page, "import-review");
  await dialog.getByRole("button", { name: /^Apply/ }).click();
  await expect.poll(() => status("/")).toBe(200);
  expect(await status("/admin")).toBe(403);
  expect((await api.get("pools/blog")).spec.members[0].name).toBe("blog1");
});
