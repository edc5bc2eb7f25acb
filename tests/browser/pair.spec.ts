// The first minutes with two new machines: setup, the guide to a pair, and a backup schedule.

import { spawnSync } from "node:child_process";

import { expect, test } from "@playwright/test";

import { PASSWORD, USER, signIn as signInToApi } from "./support/appliance";
import { expectAccessible } from "./support/axe";
import { editor, picture, shot, signIn } from "./support/console";
import { Machines } from "./support/machines";

const URL = "https://10.78.0.11:7443";
const FLOATING = ["10.78.0.80", "10.78.0.81"];
const SLOW = { timeout: 60_000 };

let machines: Machines;

const held = (machine: number) => FLOATING.filter((it) => machines.run(machine, "ip", "address").includes(`${it}/`));

test.describe.configure({ mode: "serial", timeout: 240_000 });

test.beforeAll(async () => {
  machines = await Machines.start(["10.78.0.11", "10.78.0.12"]);
  machines.paste(
    0,
    `printf 'name = "lb1"\\n[cluster]\\nlisten = "10.78.0.11:7400"\\n[api]\\non_floating_addresses = false\\n' >/etc/ballast/node.toml
     echo '${PASSWORD}' >/run/password
     BALLAST_ADMIN_PASSWORD_FILE=/run/password ballastd init --cluster-name pair
     systemctl enable --now ballast`,
  );
  await expect.poll(() => spawnSync("curl", ["-skf", "--noproxy", "*", `${URL}/readyz`]).status, SLOW).toBe(0);
});

test.afterAll(() => machines?.stop());

test("the guide leads from one node to a tested active-active pair", async ({ page }) => {
  await signIn(page, URL, USER);
  await shot(page, "pair-invitation");
  await page.getByRole("link", { name: "Set up a pair" }).click();
  const step = (number: number) => page.getByRole("region", { name: new RegExp(`^${number}\\. `) });
  const run = page.getByRole("button", { name: "Run the failover test" });
  await expect(run).toBeDisabled();
  await expectAccessible(page);
  await shot(page, "pair-start");

  await page.getByRole("button", { name: "Add node" }).click();
  const dialog = page.getByRole("dialog", { name: "Add node" });
  await dialog.getByLabel("Address").fill("10.78.0.12");
  await dialog.getByRole("button", { name: "Generate commands" }).click();
  machines.paste(1, await dialog.locator("pre").innerText());
  await expect(dialog.getByText("Ready", { exact: true })).toBeVisible(SLOW);
  await dialog.getByRole("button", { name: "Close" }).last().click();
  await expect(step(1)).toContainText("lb1 and lb2 share one configuration");

  const create = page.getByRole("button", { name: "Create addresses" });
  await page.getByLabel("Floating address of lb1").fill(FLOATING[0]);
  for (const [address, error] of [
    ["10.78.0.81/24", "without a prefix length"],
    [FLOATING[0], "must differ from the first address"],
    ["10.78.0.12", "10.78.0.12 belongs to"],
    ["10.78.0.1", "in use by the host with MAC address 02:00:00:78:00:01"],
    ["10.78.0.255", "broadcast address"],
    ["10.87.0.81", "in none of the node's subnets"],
  ]) {
    await page.getByLabel("Floating address of lb2").fill(address);
    await create.click();
    await expect(page.getByLabel("Floating address of lb2")).toHaveAccessibleDescription(new RegExp(error));
  }
  await expectAccessible(page);
  await shot(page, "pair-addresses");
  await page.getByLabel("Floating address of lb2").fill(FLOATING[1]);
  await create.click();
  await expect(step(2)).toContainText("Completed", SLOW);

  await run.click();
  await expect(step(3)).toContainText("Both nodes can take over", SLOW);
  await expect.poll(() => [held(0), held(1)], SLOW).toEqual([[FLOATING[0]], [FLOATING[1]]]);
  await expect(step(2)).toContainText("Completed");
  await expectAccessible(page);
  await picture(page.locator("#main"), "pair");

  machines.run(1, "nft", "add table ip wall; add chain ip wall in { type filter hook input priority 0; }");
  machines.run(1, "nft", "add rule ip wall in ip protocol 112 drop");
  await expect(step(2)).toContainText(/no VRRP advertisements arrive.*Check that firewalls/s, SLOW);
  await expect(step(3)).not.toContainText("Completed");
  await expect(run).toBeDisabled();
  await shot(page, "pair-blocked");
  machines.run(1, "nft", "delete table ip wall");
  await expect(step(2)).toContainText("Completed", SLOW);
  await page.getByRole("button", { name: "简体中文" }).click();
  await expect(step(2)).toContainText("已完成");
  await shot(page, "pair-chinese");
});

test("the failover test finds a port that is closed on the standby, even without clients", async ({ page }) => {
  const api = await signInToApi(URL, PASSWORD);
  await api.put("virtual-servers/web", { spec: { protocol: "http", addresses: [FLOATING[0]], ports: [80], sites_only: true } });
  machines.run(1, "nft", "add table ip wall; add chain ip wall in { type filter hook input priority 0; }");
  machines.run(1, "nft", "add rule ip wall in tcp dport 80 drop");
  // The standby must have reached the port on the owner before its own failure counts.
  machines.run(0, "nft", "add table ip seen; add chain ip seen in { type filter hook input priority 0; }");
  machines.run(0, "nft", "add rule ip seen in tcp dport 80 counter");
  await expect.poll(() => machines.run(0, "nft", "list table ip seen"), SLOW).toMatch(/packets ([3-9]|\d\d)/);
  await signIn(page, `${URL}/ha`);
  await page.getByRole("link", { name: "Test a failover" }).click();
  await page.getByRole("button", { name: "Run the failover test" }).click();
  const step = page.getByRole("region", { name: /^3\. / });
  await expect(step).toContainText(/The test has failed.*lb2/s, SLOW);
  await expect.poll(() => [held(0), held(1)], SLOW).toEqual([[FLOATING[0]], [FLOATING[1]]]);
  await expect(step).toContainText("The test has failed");
  await expect(step).not.toContainText("Completed");
  await expectAccessible(page);
  await shot(page, "pair-test-failed");
  machines.run(1, "nft", "delete table ip wall");
});

test("the guide names a port that is closed on both nodes", async ({ page }) => {
  const api = await signInToApi(URL, PASSWORD);
  for (const machine of [0, 1]) {
    machines.run(machine, "nft", "add table ip wall; add chain ip wall in { type filter hook input priority 0; }");
    machines.run(machine, "nft", "add rule ip wall in tcp dport 8080 drop");
  }
  await api.put("virtual-servers/closed", { spec: { protocol: "http", addresses: [FLOATING[1]], ports: [8080], sites_only: true } });
  await signIn(page, `${URL}/ha/pair`);
  const step = page.getByRole("region", { name: /^2\. / });
  await expect(step).toContainText(/connections to 10.78.0.81:8080.*allow these ports/s, SLOW);
  await expect(page.getByRole("button", { name: "Run the failover test" })).toBeDisabled();
  await shot(page, "pair-port-closed");
  for (const machine of [0, 1]) machines.run(machine, "nft", "delete table ip wall");
  await expect(step).not.toContainText("8080", SLOW);
});

test("a backup schedule is created, run and downloaded", async ({ page }) => {
  await signIn(page, `${URL}/settings`);
  await page.getByRole("link", { name: "Manage backup schedules" }).click();
  await page.getByRole("button", { name: "New backup schedule" }).first().click();
  const dialog = await editor(page, "New backup schedule");
  await dialog.getByLabel("Name", { exact: true }).fill("daily");
  const passphrase = dialog.getByLabel("Passphrase", { exact: true });
  await expect(passphrase).toHaveAttribute("type", "password");
  await passphrase.fill(PASSWORD);
  await dialog.getByRole("button", { name: "Show or hide" }).click();
  await expect(passphrase).toHaveAttribute("type", "text");
  await shot(page, "backup-schedule-form");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();

  await page.goto(`${URL}/backup-schedules/daily`);
  const files = page.getByRole("button", { name: /^Download backup-daily-/ });
  await expect(files).toHaveCount(1, SLOW);
  await page.getByRole("button", { name: "Back up now" }).click();
  await expect(files).toHaveCount(2, SLOW);
  const [download] = await Promise.all([page.waitForEvent("download"), files.first().click()]);
  expect(download.suggestedFilename()).toMatch(/^backup-daily-.*\.age$/);
  await expectAccessible(page);
  await shot(page, "backup-schedule");

  await page.goto(`${URL}/backup-schedules`);
  await expect(page.getByRole("row", { name: /daily/ })).toContainText(/State directory.*ago/, SLOW);
  await shot(page, "backup-schedules");
});
