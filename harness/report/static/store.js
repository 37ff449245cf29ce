// The list of runs: search as one types, and news every two seconds.
const form = document.getElementById("search"), found = document.getElementById("found");
let shown = "", waiting = 0, asked = 0;

function wanted() {
  const values = [...new FormData(form)].filter(([, value]) => value);
  return new URLSearchParams(values);
}

async function load() {
  const values = new URLSearchParams(location.search), turn = ++asked;
  values.set("part", "1");
  const answer = await fetch(`./?${values}`).catch(() => null);
  const hasEnded = !answer || answer.status === 403; // a new server on this port has another token
  document.getElementById("ended").hidden = !hasEnded;
  if (hasEnded) clearInterval(news);
  if (!answer?.ok || turn !== asked) return;
  const text = await answer.text();
  if (text === shown || turn !== asked) return;
  const link = found.contains(document.activeElement) && document.activeElement.getAttribute("href");
  found.innerHTML = shown = text;
  if (link) [...found.querySelectorAll("a")].find((a) => a.getAttribute("href") === link)?.focus({ preventScroll: true });
}

function search() {
  clearTimeout(waiting);
  waiting = setTimeout(() => {
    history.replaceState(null, "", `./?${wanted()}`);
    load();
  }, 120);
}

form.addEventListener("input", search);
form.addEventListener("submit", (event) => (event.preventDefault(), search()));
document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.matches("input, select")) return;
  event.preventDefault();
  document.getElementById("find").focus();
});
const news = setInterval(() => document.hidden || load(), 2000);
