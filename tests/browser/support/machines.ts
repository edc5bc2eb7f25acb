// Machines with Ballast installed and nothing configured. Each is a root shell with its own network, /etc and /var/lib.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import path from "node:path";

import { expect } from "@playwright/test";

import { program } from "./appliance";

/** There is no systemd, so starting the service runs the node in the shell's place. */
const BOOT = `set -e
mount -t tmpfs run /run
mount -t tmpfs state /var/lib
mkdir /run/etc /run/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work etc /etc
mkdir -p /etc/ballast
systemctl() { exec ballastd run; }
echo booted
`;

const ip = (command: string) => execFileSync("ip", command.split(" "), { encoding: "utf8" });

export class Machines {
  private constructor(private readonly shells: ChildProcess[]) {}

  /** Connects them to a bridge, on which the browser has 10.78.0.1. */
  static async start(addresses: string[]): Promise<Machines> {
    if (ip("route show default") !== "") {
      throw new Error("this test needs a network namespace of its own; run it as root with `cargo xtask test --full`");
    }
    // Chromium aborts its requests when an interface changes. A link-local address would appear a second or two later.
    writeFileSync("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
    ip("link add machines address 02:00:00:78:00:01 up type bridge");
    ip("address add 10.78.0.1/24 dev machines");
    const env = { ...process.env, PATH: `${path.dirname(program("ballastd"))}:${process.env.PATH}` };
    const shells = [];
    for (const [i, address] of addresses.entries()) {
      const shell = spawn("unshare", ["--net", "--mount", "bash"], { env, stdio: ["pipe", "pipe", "inherit"] });
      shell.stdin.write(BOOT);
      await once(shell.stdout, "data");
      ip(`link add machine${i} master machines up type veth peer name eth0 netns ${shell.pid}`);
      shell.stdin.write(`ip link set lo up; ip link set eth0 up; ip address add ${address}/24 dev eth0\n`);
      shells.push(shell);
    }
    await expect.poll(() => ip("-brief link show").match(/^machine\S+ +UP /gm)?.length).toBe(addresses.length + 1);
    return new Machines(shells);
  }

  paste(machine: number, commands: string): void {
    this.shells[machine].stdin?.write(`${commands}\n`);
  }

  /** Runs a command in a machine's network, and returns its output. */
  run(machine: number, ...command: string[]): string {
    return execFileSync("nsenter", ["--net", `--target=${this.shells[machine].pid}`, ...command], { encoding: "utf8" });
  }

  stop(): void {
    this.shells.forEach((shell) => shell.kill("SIGKILL"));
    ip("link delete machines");
  }
}
