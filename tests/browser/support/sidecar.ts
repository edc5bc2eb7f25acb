// A real `ballastd sidecar` on loopback, with its state in a folder of its own.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";

import { freePort, program } from "./appliance";

export class Sidecar {
  private constructor(
    private readonly process: ChildProcess,
    private readonly folder: string,
  ) {}

  /** Starts the workload `name` beside the application on `appPort`. It enrolls in the background. */
  static async start(server: string, token: string, name: string, appPort: number): Promise<Sidecar> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), "ballast-sidecar-"));
    const tokenFile = path.join(folder, "token");
    fs.writeFileSync(tokenFile, token, { mode: 0o600 });
    const listen = `127.0.0.1:${await freePort()}`;
    const options = { server, "token-file": tokenFile, "state-dir": path.join(folder, "state"), name, app: appPort, listen };
    const flags = Object.entries(options).map(([key, value]) => `--${key}=${value}`);
    return new Sidecar(spawn(program("ballastd"), ["sidecar", ...flags], { stdio: "ignore" }), folder);
  }

  /** Its exit status, or null while it runs. */
  get exitCode(): number | null {
    return this.process.exitCode;
  }

  /** Kills it and removes its state. */
  async stop(): Promise<void> {
    if (this.process.exitCode === null && this.process.signalCode === null) {
      const ended = once(this.process, "exit");
      this.process.kill("SIGKILL");
      await ended;
    }
    fs.rmSync(this.folder, { recursive: true, force: true });
  }
}
