// The browser of the machine, for the tests and for `measure.js`.

const fs = require("node:fs");

// The first program has no windows or menus, and takes a quarter less CPU time than the others.
const programs = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"];
const candidates = [process.env.CHROMIUM, ...programs.map((name) => `/usr/bin/${name}`)];
const executablePath = candidates.find((path) => path && fs.existsSync(path));
if (!executablePath) {
  throw new Error("no Chromium was found: apt-get install chromium-headless-shell, or set CHROMIUM to its path");
}

exports.launchOptions = {
  executablePath,
  args: [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
  ],
};
