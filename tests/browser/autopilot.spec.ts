// A slow member is explained, a what-if question gets charts, and a drain shows its prediction.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";

import { expect, test } from "@playwright/test";

import { type Api, Appliance, freePort, program } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { shot, signIn } from "./support/console";

const SLOW = { timeout: 90_000 };
const children: ChildProcess[] = [];
let appliance: Appliance;
let api: Api;

function start(...options: string[]): ChildProcess {
  const child = spawn(program("ballast-queueing"), options, { stdio: ["ignore", "pipe", "inherit"] });
  children.push(child);
  return child;
}

test.beforeAll(async () => {
  appliance = await Appliance.start();
  api = await appliance.setUp();
});

test.afterAll(async () => {
  for (const child of children) child.kill();
  await appliance?.stop();
});

test("the Autopilot tab explains weights and answers questions", async ({ page }) => {
  test.setTimeout(240_000);
  const members = [];
  // With few workers, requests queue often enough to show the capacity, even if the test machine pauses the node.
  for (const [index, serviceMs] of [150, 150, 150, 750].entries()) {
    const port = await freePort();
    const origin = start("origin", `127.0.0.1:${port}`, "--workers=4", `--service-ms=${serviceMs}`, "--variation=0.3");
    await once(origin.stdout!, "data");
    members.push({ name: `web-${index + 1}`, address: "127.0.0.1", port });
  }
  const port = await freePort();
  await api.put("pools/web", { spec: { algorithm: "adaptive", adaptive: { mode: "advise" }, members } });
  await api.put("virtual-servers/shop", { spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: "web" } });
  start("load", `127.0.0.1:${port}`, "--rate=60", "--seconds=240");

  await signIn(page, `${appliance.url}/pools/web?tab=autopilot`);
  await page.getByRole("button", { name: "Record timings" }).click();
  const learned = page.getByRole("region", { name: "Learned weights" });
  await expect(learned.getByRole("row", { name: /web-4/ })).toContainText(/Would get about 0\.\d × its share: \d\.\d × slower/, SLOW);

  const whatIf = page.getByRole("region", { name: "What if" });
  await whatIf.getByLabel("Traffic (multiple)").fill("much");
  await whatIf.getByRole("button", { name: "Simulate" }).click();
  await expect(whatIf).toContainText("Enter a number from 0.1 to 20.");
  await whatIf.getByLabel("Traffic (multiple)").fill("");
  await whatIf.getByLabel("web-4").selectOption({ label: "Drain" });
  await expect(async () => {
    await whatIf.getByRole("button", { name: "Simulate" }).click();
    await expect(whatIf.getByRole("status")).toContainText("p99 would fall", { timeout: 4_000 });
  }).toPass(SLOW);
  await expect(whatIf.getByRole("img", { name: "Time to first byte by percentile" })).toBeVisible();
  await expect(page.getByRole("region", { name: "Track record" })).toContainText("Drain web-4", SLOW);
  await expectAccessible(page);
  await shot(page, "autopilot");

  await page.getByRole("link", { name: "Summary" }).click();
  // The dialog simulates once when it opens, and the recording may not show a member's capacity yet.
  await expect(async () => {
    await page.keyboard.press("Escape");
    await page.getByRole("row", { name: /web-4/ }).getByRole("button", { name: /Drain/ }).click();
    await expect(page.getByRole("dialog")).not.toContainText("Simulating the drain", SLOW);
    await expect(page.getByRole("dialog")).toContainText("p99 would fall from");
  }).toPass(SLOW);
  await shot(page, "autopilot-drain");
});
