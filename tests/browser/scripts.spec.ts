// A script is written, tested and saved in the console, and its page shows what it does.

import { expect, test } from "@playwright/test";

import { type Api, Appliance, freePort } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { editor, row, shot, signIn } from "./support/console";
import { Origin } from "./support/origin";

const SOURCE = `-- <b>Tags</b> canary requests.
function on_request()
  if request.header("X-Fail") == "1" then error("broken") end
  if request.header("X-Canary") == "1" then
    request.set_header("X-Track", "canary")
  end
end
`;

const origin = new Origin("shop");
let appliance: Appliance;
let api: Api;

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
  await origin.start();
  await api.put("pools/shop", { spec: { members: [{ address: "127.0.0.1", port: origin.port }] } });
});

test.afterAll(async () => {
  await appliance?.stop();
  await origin.stop();
});

test("a script is tested before it is saved, and its page shows calls, errors and shared entries", async ({ page, request }) => {
  await signIn(page, `${appliance.url}/scripts`);
  await page.getByRole("button", { name: "New script" }).first().click();
  const dialog = await editor(page, "New script");
  const source = dialog.getByLabel("Source code");
  await expect(source).toHaveValue(/function on_request/);
  await dialog.getByLabel("Name", { exact: true }).fill("canary");
  await source.fill("function on_request()\n  local = 1\nend\n");
  await expect(source).toHaveAccessibleDescription(/line 2/i);
  await expect(dialog.locator(".lua-line.faulty")).toHaveText("  local = 1");
  await shot(page, "script-syntax-error");

  await source.fill(SOURCE);
  await expect(dialog.locator(".lua-comment")).toHaveText("-- <b>Tags</b> canary requests.");
  await source.press("Tab");
  await source.press("Enter");
  await expect(source).toHaveValue(`${SOURCE}  \n  `);
  await source.fill(SOURCE);
  await source.press("Escape");
  await source.press("Tab");
  await expect(source).not.toBeFocused();
  await dialog.getByText("API reference").click();
  await expect(dialog.getByRole("group", { name: "API reference" })).toContainText("set_header");

  const panel = dialog.getByRole("region", { name: "Test" });
  await panel.getByLabel("Request headers").fill("X-Fail: 1");
  // Enter runs the test and does not save the script.
  await panel.getByLabel("Path").press("Enter");
  await expect(panel).toContainText("The script failed on line 3");
  await panel.getByLabel("Request headers").fill("X-Canary: 1");
  await panel.getByRole("button", { name: "Run test" }).click();
  await expect(panel.getByRole("group", { name: "Forwarded request" })).toContainText(/x-track: canary/i);
  await expect(row(page, "on_request")).toContainText("µs");
  await expectAccessible(page);
  await panel.getByRole("group", { name: "Forwarded request" }).evaluate((it) => it.scrollIntoView({ block: "center" }));
  await shot(page, "script-test");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  expect((await api.get("scripts/canary")).spec.source).toBe(SOURCE);

  const [port, filters] = [await freePort(), { lua: { scripts: ["canary"] } }];
  await api.put("virtual-servers/shop", { spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: "shop", http: { filters } } });
  const status = () => request.get(`http://127.0.0.1:${port}/`, { headers: { "x-fail": "1" } }).then((it) => it.status(), () => 0);
  await expect.poll(status).toBe(500);

  await page.goto(`${appliance.url}/scripts/canary`);
  await expect(page.getByRole("region", { name: "Source code" })).toContainText("request.set_header");
  const statistics = page.getByRole("region", { name: "Statistics" });
  await expect(row(page, "on_request")).toContainText("µs");
  await expect(statistics).toContainText(/Runtime error: \d/);
  await expect(statistics).toContainText("broken");

  const table = page.getByRole("region", { name: "Shared table" });
  await table.getByLabel("Key", { exact: true }).fill("stock");
  await table.getByLabel("Value", { exact: true }).fill("42");
  await table.getByRole("button", { name: "Set entry" }).click();
  await expect(row(page, "stock")).toContainText("42");
  await expectAccessible(page);
  await shot(page, "script");
  await table.getByRole("button", { name: "Delete stock" }).click();
  await expect(table).toContainText("No entries");
});
