(async () => {
  const widget = document.currentScript.previousElementSibling;
  const [status, progress, link] = ["p", "progress", "a"].map((it) => widget.querySelector(it));
  const { token, bits, attributes, reloads, wait, failed } = widget.dataset;
  const manual = status.textContent;

  // crypto.subtle is missing on plain HTTP. This is the first word of SHA-256, for up to 55 bytes.
  const primes = [];
  for (let n = 2; primes.length < 64; n++) if (primes.every((p) => n % p)) primes.push(n);
  const fractions = (root) => Int32Array.from(primes, (p) => (root(p) % 1) * 2 ** 32);
  const [H, K, w] = [fractions(Math.sqrt), fractions(Math.cbrt), new Int32Array(64)];
  const r = (x, n) => (x >>> n) | (x << (32 - n));
  function hash(text) {
    w.fill(0);
    for (let i = 0; i <= text.length; i++) w[i >> 2] |= (text.charCodeAt(i) || 128) << (24 - 8 * (i & 3));
    w[15] = 8 * text.length;
    for (let i = 16; i < 64; i++) {
      const x = w[i - 15], y = w[i - 2];
      w[i] = w[i - 16] + (r(x, 7) ^ r(x, 18) ^ (x >>> 3)) + w[i - 7] + (r(y, 17) ^ r(y, 19) ^ (y >>> 10));
    }
    let a = H[0], b = H[1], c = H[2], d = H[3], e = H[4], f = H[5], g = H[6], h = H[7];
    for (let i = 0; i < 64; i++) {
      const t = (h + (r(e, 6) ^ r(e, 11) ^ r(e, 25)) + ((e & f) ^ (~e & g)) + K[i] + w[i]) | 0;
      const u = ((r(a, 2) ^ r(a, 13) ^ r(a, 22)) + ((a & b) ^ (a & c) ^ (b & c))) | 0;
      h = g; g = f; f = e; e = (d + t) | 0; d = c; c = b; b = a; a = (t + u) | 0;
    }
    return a + H[0];
  }

  const show = (text, isBusy) => ([status.textContent, progress.hidden, link.hidden] = [text, !isBusy, isBusy]);
  show(wait, true);
  let nonce = 0;
  while (Math.clz32(hash(`${token}.${nonce}`)) < bits) {
    if (++nonce % 32768) continue;
    progress.value = 1 - Math.exp(-nonce / 2 ** bits);
    await new Promise((resume) => setTimeout(resume));
  }
  try {
    document.cookie = `ballast_challenge=${token}.${nonce}${attributes}`;
    if (reloads !== "true") return show(manual, false);
    // Never reload in a loop, for example if the client's address keeps changing.
    const tries = JSON.parse(sessionStorage.ballastChallenge || "[]").filter((at) => at > Date.now() - 30000);
    sessionStorage.ballastChallenge = JSON.stringify([...tries, Date.now()]);
    if (document.cookie.includes(token) && tries.length < 4) return location.reload();
  } catch {
    // Storage is blocked together with cookies.
  }
  show(failed, false);
})();
