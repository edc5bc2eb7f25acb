// Follows docs/tutorial.md on two traffic nodes and a witness, and takes its pictures.

import fs from "node:fs";
import os from "node:os";
import path from "node:path";

import { expect, test } from "@playwright/test";

import { USER } from "./support/appliance";
import { certificate } from "./support/certificate";
import { editor, go, picture, row, signIn } from "./support/console";
import { Lab } from "./support/lab";

const DOMAIN = "www.example.com";
const GROUPS = [
  { name: "left", address: "10.77.0.110", nodes: ["node-1", "node-2"] },
  { name: "right", address: "10.77.0.111", nodes: ["node-2", "node-1"] },
];

let lab: Lab;
let folder: string;

test.beforeAll(async () => {
  test.setTimeout(180_000);
  folder = fs.mkdtempSync(path.join(os.tmpdir(), "ballast-tutorial-"));
  lab = await Lab.start();
});

test.afterAll(async () => {
  await lab?.stop();
  fs.rmSync(folder, { recursive: true, force: true });
});

test("an HTTPS site on an active-active pair survives the loss of a node", async ({ page }) => {
  test.setTimeout(180_000);
  await page.setViewportSize({ width: 1200, height: 760 });
  await signIn(page, lab.url("node-1"), USER, lab.password);
  await go(page, "Nodes");
  await expect(row(page, "node-2")).toBeVisible();
  await picture(page, "tutorial-nodes");

  await go(page, "High availability");
  for (const { name, address, nodes } of GROUPS) {
    await page.getByRole("button", { name: "New traffic group" }).click();
    const dialog = await editor(page, "New traffic group");
    await dialog.getByLabel("Name", { exact: true }).fill(name);
    await dialog.getByLabel("Address", { exact: true }).fill(address);
    for (const node of nodes) {
      await dialog.getByLabel("Add node").selectOption(node);
    }
    await dialog.getByRole("button", { name: "Save" }).click();
    await expect(dialog).toBeHidden();
    await expect(row(page, name).first()).toBeVisible();
  }
  const owner = (group: string, node: number) => row(page, group).first().getByRole("cell").nth(node);
  await expect(owner("left", 0)).toContainText("Active");
  await expect(owner("right", 1)).toContainText("Active");
  await page.reload();
  await expect(owner("right", 1)).toContainText("Active");
  await picture(page, "tutorial-groups");

  await go(page, "Sites");
  await page.getByRole("link", { name: "New site" }).click();
  const text = (name: string) => page.getByRole("textbox", { name, exact: true });
  await text("Name").fill("www");
  await text("Domains").fill(DOMAIN);
  await page.getByRole("combobox", { name: "Protocol", exact: true }).selectOption("HTTPS");
  await page.getByRole("combobox", { name: "Certificate", exact: true }).selectOption("Upload or paste");
  const [key, chain] = certificate(folder, DOMAIN);
  await page.locator("input[type=file]").first().setInputFiles([key, chain]);
  await text("Servers").fill(["origin-1", "origin-2"].map((name) => lab.origin(name)).join("\n"));
  await text("Health check path").fill("/health");
  // The picture must not show a private key, even one for a test.
  await text("Certificate and key").evaluate((input) => Object.assign(input.style, { color: "transparent", height: "3rem", minHeight: "0" }));
  await page.setViewportSize({ width: 1200, height: 1300 });
  await picture(page, "tutorial-new-site");
  await page.setViewportSize({ width: 1200, height: 760 });
  await page.getByRole("button", { name: "Create site" }).click();
  await expect(page.getByRole("region", { name: "Test request" })).toContainText("200");

  const statuses = () => GROUPS.map(({ address }) => lab.status("--cacert", chain, "--resolve", `${DOMAIN}:443:${address}`, `https://${DOMAIN}/`));
  await expect.poll(statuses).toEqual([200, 200]);
  await go(page, "High availability");
  lab.kill("node-2");
  await expect(owner("right", 0)).toContainText("Active");
  await expect.poll(statuses).toEqual([200, 200]);
  await picture(page, "tutorial-failover");
});
