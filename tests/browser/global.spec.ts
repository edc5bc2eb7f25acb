// A location is created in the console, and a global name is explained and moved by a drain. BGP shows its sessions.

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

test.afterAll(async () => {
  await appliance?.stop();
});

test("draining a location changes the explained response", async ({ page }) => {
  const servers = [{ host: "ns.other.test" }];
  await api.put("dns-zones/gslb", { spec: { domain: "g.test", addresses: ["127.0.0.1"], port: await freePort(), name_servers: servers } });
  await api.put("global-sites/iad", { spec: {} });
  await api.put("pools/fra", { spec: { members: [{ address: "192.0.2.80", port: 443 }] } });
  await api.put("pools/iad", { spec: { members: [{ address: "198.51.100.80", port: 443 }] } });
  await signIn(page, `${appliance.url}/global-dns`);
  await page.getByRole("button", { name: "New location" }).click();
  const dialog = await editor(page, "New location");
  await dialog.getByLabel("Name", { exact: true }).fill("fra");
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(dialog).toBeHidden();
  const targets = ["fra", "iad"].map((site) => ({ site, pool: site }));
  await api.put("global-names/www", { spec: { zone: "gslb", domain: "www.g.test", targets } });

  await page.goto(`${appliance.url}/global-dns`);
  const explanation = page.getByRole("region", { name: "Explain a response" });
  await explanation.getByLabel("Resolver or client subnet").fill("203.0.113.0/24");
  // The responder follows a change a moment after it is stored.
  const expectExplanation = (text: string) =>
    expect(async () => {
      await explanation.getByRole("button", { name: "Explain" }).click();
      await expect(explanation).toContainText(text, { timeout: 2_000 });
    }).toPass();
  await expectExplanation("gets 192.0.2.80 at location fra");
  const site = page.getByRole("region", { name: "Locations", exact: true }).getByRole("row", { name: /fra/ });
  await expect(site).toContainText("1 / 1");
  await site.getByRole("button", { name: "Drain" }).click();
  await expect(site).toContainText("Drained");
  await expectExplanation("gets 198.51.100.80 at location iad");
  await expectAccessible(page);
  await shot(page, "global-dns");
});

test("the overview lists incident actions, and a resource's page starts one", async ({ page }) => {
  await api.put("regions/bots", { spec: {} });
  await signIn(page, `${appliance.url}/regions/bots`);
  await page.getByRole("button", { name: "Add temporarily…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Network").fill("203.0.113");
  await dialog.getByRole("button", { name: "Add temporarily" }).click();
  await expect(dialog).toContainText("Enter an IP address or a network");
  await dialog.getByLabel("Network").fill("203.0.113.0/24");
  await dialog.getByLabel("Reason").fill("<b>scraper</b>");
  await expectAccessible(page);
  await shot(page, "incident-start");
  await dialog.getByRole("button", { name: "Add temporarily" }).click();
  const actions = page.getByRole("table", { name: "Incident actions" });
  await expect(actions.getByRole("row", { name: /bots/ })).toContainText("<b>scraper</b>");

  await page.getByRole("link", { name: "Overview" }).click();
  await expect(actions.getByRole("row", { name: /fra/ })).toContainText("Drained");
  await expect(actions.getByRole("row", { name: /bots/ })).toContainText("203.0.113.0/24");
  await expectAccessible(page);
  await shot(page, "incident-actions");
  for (const name of [/fra/, /bots/]) {
    await actions.getByRole("row", { name }).getByRole("button", { name: /End/ }).click();
    await expect(actions.getByRole("row", { name })).toHaveCount(0);
  }
});

test("a BGP session that is down is shown with its cause", async ({ page }) => {
  await api.put("bgp-peers/tor", { spec: { address: "127.0.0.1", port: await freePort(), asn: 65000, local_asn: 65001 } });
  await signIn(page, `${appliance.url}/ha`);
  const card = page.getByRole("region", { name: "BGP", exact: true });
  await expect(card.getByRole("row", { name: /tor/ })).toContainText("Down");
  await expect(card).toContainText("Connection refused");
  await expectAccessible(page);
  await shot(page, "bgp");
});

test("a resource that another location lacks is listed as a difference", async ({ page }) => {
  const other = await Appliance.start();
  try {
    const clusters = { fra: api, iad: await other.setUp() };
    for (const [name, cluster] of Object.entries(clusters)) {
      const { ca_fingerprint_sha256: fingerprint } = await cluster.get("cluster");
      const spec = { ca_fingerprints: [fingerprint], hosts: ["127.0.0.1"], port: await freePort() };
      for (const each of Object.values(clusters)) await each.put(`global-sites/${name}`, { spec });
    }
    await api.put("global-sites/cloud", { spec: {} });
    await signIn(page, `${appliance.url}/global-dns`);
    const location = page.getByRole("region", { name: "Locations", exact: true }).getByRole("row", { name: /iad/ });
    await expect(location).toContainText("Differs", { timeout: 60_000 });
    await expect(location).toContainText("Connected");
    const difference = page.getByRole("region", { name: "Differences between locations" }).getByRole("row", { name: /cloud/ });
    await expect(difference).toContainText("Missing at that location");
    await expectAccessible(page);
    await shot(page, "location-differences");
    await clusters.iad.put("global-sites/cloud", { spec: {} });
    await expect(difference).toHaveCount(0);
  } finally {
    await other.stop();
  }
});
