// Pebble, Let's Encrypt's ACME test server, with a name server that resolves every name to 127.0.0.1.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import https from "node:https";
import path from "node:path";

import { expect } from "@playwright/test";

import { freePort } from "./appliance";

/** Longest wait for Pebble to start, in ms. It generates RSA keys first. */
const START_TIMEOUT_MS = 60_000;

export class Pebble {
  directoryUrl = "";
  /** The certificate of Pebble's own API. */
  apiPem = "";
  /** The root of the certificates that it issues. */
  rootPem = "";
  private readonly processes: ChildProcess[] = [];
  private output = "";

  /** Starts Pebble with its files in `folder`. It validates http-01 on `httpPort` and tls-alpn-01 on `tlsPort`. */
  async start(folder: string, httpPort: number, tlsPort: number): Promise<void> {
    const [certificate, privateKey, config] = ["crt", "key", "json"].map((it) => path.join(folder, `pebble.${it}`));
    const subject = ["-subj", "/CN=pebble", "-addext", "subjectAltName=IP:127.0.0.1"];
    const leaf = ["-addext", "basicConstraints=critical,CA:FALSE", "-days", "2", "-out", certificate];
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", privateKey];
    execFileSync("openssl", ["req", "-x509", ...subject, ...leaf, ...key], { stdio: "pipe" });
    this.apiPem = fs.readFileSync(certificate, "utf8");

    const ports = await Promise.all([freePort(), freePort(), freePort(), freePort()]);
    const [listenAddress, managementListenAddress, dns, dnsManagement] = ports.map((port) => `127.0.0.1:${port}`);
    const pebble = { listenAddress, managementListenAddress, certificate, privateKey, httpPort, tlsPort };
    fs.writeFileSync(config, JSON.stringify({ pebble }));
    const unused = ["-http01", "", "-https01", "", "-tlsalpn01", "", "-defaultIPv6", ""];
    this.run("pebble-challtestsrv", [...unused, "-defaultIPv4", "127.0.0.1", "-dns01", dns, "-management", dnsManagement]);
    this.run("pebble", ["-strict", "-config", config, "-dnsserver", dns]);
    this.directoryUrl = `https://${listenAddress}/dir`;

    await expect(async () => {
      this.rootPem = await this.get(`https://${managementListenAddress}/roots/0`).catch(() => "");
      expect(this.rootPem, `pebble responds (apt-get install pebble):\n${this.output}`).toContain("CERTIFICATE");
    }).toPass({ timeout: START_TIMEOUT_MS });
  }

  async stop(): Promise<void> {
    const running = this.processes.filter((it) => it.pid && it.exitCode === null && it.signalCode === null);
    await Promise.all(running.map((it) => (it.kill("SIGKILL") ? once(it, "exit") : undefined)));
  }

  private run(program: string, args: string[]): void {
    // Without these, Pebble sleeps and rejects requests at random.
    const env = { ...process.env, PEBBLE_VA_NOSLEEP: "1", PEBBLE_WFE_NONCEREJECT: "0", PEBBLE_AUTHZREUSE: "0" };
    const child = spawn(program, args, { env, stdio: ["ignore", "pipe", "pipe"] });
    const keep = (text: unknown) => (this.output += String(text));
    child.stdout.on("data", keep);
    child.stderr.on("data", keep);
    child.once("error", keep);
    this.processes.push(child);
  }

  private get(url: string): Promise<string> {
    return new Promise((resolve, reject) => {
      const request = https.get(url, { ca: this.apiPem, agent: false }, (response) => {
        let body = "";
        response.on("data", (chunk) => (body += chunk));
        response.on("end", () => resolve(body));
      });
      request.once("error", reject);
    });
  }
}
