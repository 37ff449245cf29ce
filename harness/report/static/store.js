// A served page: news every two seconds, and a search as one types.
const form = document.getElementById("search");
const shown = new Map([...document.querySelectorAll(".live")].map((part) => [part.id, part.innerHTML]));
let waiting = 0, asked = 0;

function replace(part, html) {
  const focused = [...part.querySelectorAll("a, button")].indexOf(document.activeElement);
  part.innerHTML = html;
  shown.set(part.id, html);
  part.querySelectorAll("a, button")[focused]?.focus({ preventScroll: true });
}

async function load() {
  const turn = ++asked;
  const response = await fetch(location.pathname + location.search).catch(() => null);
  const hasEnded = !response || response.status === 403; // a new server on this port has another token
  document.getElementById("ended").hidden = !hasEnded;
  if (hasEnded) clearInterval(news);
  if (!response?.ok) return;
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if (turn !== asked) return;
  for (const part of page.querySelectorAll(".live"))
    if (part.innerHTML !== shown.get(part.id)) replace(document.getElementById(part.id), part.innerHTML);
}

function search() {
  clearTimeout(waiting);
  waiting = setTimeout(() => {
    history.replaceState(null, "", `?${new URLSearchParams([...new FormData(form)].filter(([, value]) => value))}`);
    load();
  }, 120);
}

form?.addEventListener("input", search);
form?.addEventListener("submit", (event) => (event.preventDefault(), search()));
document.addEventListener("keydown", (event) => {
  if (!form || event.key !== "/" || event.target.matches("input, select")) return;
  event.preventDefault();
  document.getElementById("find").focus();
});
const news = shown.has("content") ? setInterval(() => document.hidden || load(), 2000) : 0;
