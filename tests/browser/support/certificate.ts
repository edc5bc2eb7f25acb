// A certificate of its own authority, as openssl makes it.

import { execFileSync } from "node:child_process";
import path from "node:path";

/** The files of a new certificate for `host` in `folder`: its key, and itself. */
export function certificate(folder: string, host: string, days = 90): string[] {
  const [key, chain] = [`${host}.key`, `${host}.crt`].map((name) => path.join(folder, name));
  const subject = ["-subj", `/CN=${host}`, "-addext", `subjectAltName=DNS:${host}`, "-days", String(days)];
  const made = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", key, "-out", chain];
  try {
    execFileSync("openssl", ["req", "-x509", ...subject, ...made], { stdio: "pipe" });
  } catch (error) {
    throw new Error(`openssl made no certificate (apt-get install openssl): ${error}`);
  }
  return [key, chain];
}
