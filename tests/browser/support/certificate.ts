// Self-signed certificates, generated with openssl.

import { execFileSync } from "node:child_process";
import path from "node:path";

/** Creates a certificate for `host` in `folder`. Returns the paths of the key and the certificate. */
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
