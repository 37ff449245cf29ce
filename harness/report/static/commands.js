// Commands: their Copy buttons, and the paths of their runs once the page has been moved (report/commands.py).
document.addEventListener("click", async (event) => {
  const button = event.target.closest("button.copy");
  if (!button) return;
  const code = button.parentElement.querySelector("code");
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = "Copied";
    setTimeout(() => (button.textContent = "Copy"), 2000);
  } catch {
    // Without a clipboard, the command is selected, ready to be copied by hand.
    getSelection().selectAllChildren(code);
  }
});

function pathOfDirectory(url) {
  const path = decodeURIComponent(new URL(url, location.href).pathname);
  return path.replace(/\/$/, "").replace(/^\/(?=[A-Za-z]:)/, "");
}

async function checksum(text) {
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  return [...new Uint8Array(digest)].map((byte) => byte.toString(16).padStart(2, "0")).join("");
}

async function followMovedRuns() {
  const origin = document.body.dataset.origin;
  if (!origin || location.protocol !== "file:") return;
  const parts = pathOfDirectory(".").split("/");
  const above = await Promise.all(parts.map((_, last) => checksum(parts.slice(0, last + 1).join("/"))));
  if (above.some((sum) => sum.startsWith(origin))) return;
  for (const code of document.querySelectorAll("code[data-directory]")) {
    const path = pathOfDirectory(code.dataset.directory);
    const quoted = /^[\w@%+=:,./-]+$/.test(path) ? path : `'${path.replaceAll("'", `'"'"'`)}'`;
    code.textContent = code.textContent.replace(code.dataset.argument, () => quoted);
  }
}
followMovedRuns();
