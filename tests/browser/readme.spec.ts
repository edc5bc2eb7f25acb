// Takes the README's screenshot, screenshots/readme.png.
//
// The configuration, health states and current rates are real. The charts and the p99 tile show sample data.

import path from "node:path";

import { expect, test } from "@playwright/test";

import { Appliance, freePort } from "./support/appliance";
import { go, signIn } from "./support/console";
import { Origin, spread } from "./support/origin";

const SITES = ["shop", "api", "checkout", "images"];
const origins = ["a", "b", "c"].map((name) => new Origin(name));

let appliance: Appliance;

test.afterAll(async () => {
  await appliance?.stop();
  await Promise.all(origins.map((origin) => origin.stop()));
});

test("the overview of a busy cluster", async ({ page }) => {
  await Promise.all(origins.map((origin) => origin.start()));
  appliance = await Appliance.start();
  const api = await appliance.setUp();
  await api.put("monitors/health", { name: "health", spec: { type: "http", rise: 1, http: { path: "/health" } } });
  const members = origins.map(({ name, port }) => ({ name, address: "127.0.0.1", port }));
  const ports: number[] = [];
  for (const name of SITES) {
    const port = await freePort();
    await api.put(`pools/${name}`, { name, spec: { monitors: ["health"], members } });
    await api.put(`virtual-servers/${name}`, { name, spec: { protocol: "http", addresses: ["127.0.0.1"], ports: [port], pool: name } });
    ports.push(port);
  }
  let rate = 0;
  await page.route("**/api/v1/measurements?*", async (route) => {
    await route.fulfill({ json: withSampleHistory(await (await route.fetch()).json(), rate) });
  });
  await page.setViewportSize({ width: 1440, height: 940 });
  await signIn(page, appliance.url);

  let isDone = false;
  const traffic = (async () => {
    while (!isDone) {
      await Promise.all(ports.map((port, i) => spread(port, SITES.length - i)));
    }
  })();
  try {
    await expect(page.locator(".tile").filter({ hasText: "Members up" })).toContainText(/12\s*\/ 12/);
    await expect(page.locator(".tile .spark-line")).toHaveAttribute("d", /(L[^L]+){11}/, { timeout: 60_000 });
    // Reload the charts with a history that ends near the current rate.
    const shown = await page.locator(".tile-value").first().innerText();
    rate = parseFloat(shown) * (shown.endsWith("k") ? 1_000 : 1);
    await go(page, "Nodes");
    await page.getByRole("link", { name: "Overview" }).click();
    await expect(page.getByRole("figure")).toHaveCount(3);
    await page.screenshot({ path: path.join(__dirname, "screenshots/readme.png") });
    await page.getByRole("button", { name: "Dark theme" }).click();
    await page.screenshot({ path: path.join(__dirname, "screenshots/readme-dark.png"), animations: "disabled" });
  } finally {
    isDone = true;
    await traffic;
    await page.unrouteAll({ behavior: "ignoreErrors" });
  }
});

/** Fills the time range with steady traffic and one short incident, and spreads the real changes over it. */
function withSampleHistory(real: any, rate: number): object {
  const { since_ms, until_ms, step_ms } = real;
  const count = Math.floor((until_ms - since_ms) / step_ms);
  const points = Array.from({ length: count }, (_, i) => {
    const noise = (seed: number) => Math.abs(Math.sin(i * seed) * 43_758.5) % 1;
    const incident = Math.exp(-(((i / count - 0.62) * 45) ** 2));
    const requests = Math.round((rate * (0.96 + 0.2 * Math.sin((i - count) / 30) + 0.08 * noise(12.9)) * step_ms) / 1_000);
    const [missing, broken] = [0.002 + 0.002 * noise(7.3), 0.012 * incident].map((share) => Math.round(requests * share));
    const time = (us: number, seed: number) => Math.round(us * (1 + 0.25 * noise(seed) + 2 * incident));
    const latency = { mean_us: 1_500, p50_us: time(1_200, 3.1), p95_us: time(4_500, 5.7), p99_us: time(11_000, 9.2) };
    const responses = { "2xx": requests - missing - broken, "4xx": missing, "5xx": broken };
    return { at_ms: since_ms + i * step_ms, known_ms: step_ms, node_count: 1, requests, responses, failed: 0, connections: 40, latency };
  });
  const changes = real.marks.filter((mark: any) => mark.kind === "config").slice(-3);
  const marks = changes.map((mark: any, i: number) => ({ ...mark, at_ms: since_ms + Math.round(count * [0.2, 0.59, 0.65][i]) * step_ms }));
  return { ...real, points, total: points.at(-1), marks };
}
