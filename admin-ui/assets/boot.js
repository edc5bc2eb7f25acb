// Starts the console. A file of its own, since the content security policy allows no script in the page.

// Apply the saved theme before the WebAssembly module loads, so that the other theme does not flash.
try {
  document.documentElement.dataset.theme = localStorage.getItem("ballast.theme") ?? "system";
} catch {
  // Storage is blocked: follow the system theme.
}

const link = document.querySelector('link[rel="modulepreload"]');

try {
  const module = await import(link.href);
  await module.default();
} catch (error) {
  console.error(error);
  const boot = document.getElementById("boot");
  if (boot) {
    boot.setAttribute("role", "alert");
    boot.textContent = "The console could not be loaded. Reload the page; if that does not help, this browser may be too old.";
  }
}
