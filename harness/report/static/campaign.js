// The table of runs: search, filter and sort. The address holds them, so that reload, Back and links keep the view.
const $ = (id) => document.getElementById(id);
const body = $("runs").tBodies[0];
const heads = [...$("runs").tHead.rows[0].cells];
const rows = [...body.rows];
const WORD_CHARACTER = /[\p{L}\p{N}]/u;
const texts = new Map(rows.map((row) => [row, `${[...row.cells].map((cell) => cell.textContent).join(" ")} ${row.dataset.failures ?? ""}`.toLowerCase()]));

// A search matches the beginnings of words, so that "valid" does not find the invalid runs.
function hasWord(text, word) {
  for (let at = text.indexOf(word); at >= 0; at = text.indexOf(word, at + 1))
    if (!WORD_CHARACTER.test(text[at - 1] ?? "")) return true;
  return false;
}

function sorted(column, isDescending) {
  const key = (row) => row.cells[column].textContent.trim().replace(/(?<=\d),(?=\d)/g, "");
  const order = new Intl.Collator("en", { numeric: true });
  return rows.toSorted((a, b) => (isDescending ? -1 : 1) * order.compare(key(a), key(b)));
}

function show() {
  const view = new URLSearchParams(location.search);
  const find = view.get("find") ?? "";
  if ($("find").value !== find) $("find").value = find;
  $("surprises").checked = view.has("only");
  const words = find.toLowerCase().split(/\s+/).filter(Boolean);
  for (const row of rows)
    row.hidden = !words.every((word) => hasWord(texts.get(row), word)) || (view.has("only") && row.dataset.state !== "surprise");
  const shown = rows.filter((row) => !row.hidden).length;
  $("matches").textContent = `${shown.toLocaleString("en")} of ${rows.length.toLocaleString("en")} shown`;

  const column = heads.findIndex((head) => head.textContent === view.get("sort"));
  for (const head of heads) head.ariaSort = head.cellIndex !== column ? null : view.has("down") ? "descending" : "ascending";
  const order = column < 0 ? rows : sorted(column, view.has("down"));
  if (order.some((row, index) => row !== body.rows[index])) body.append(...order);
}

function change(values) {
  const address = new URL(location.href);
  for (const [name, value] of Object.entries(values)) value ? address.searchParams.set(name, value) : address.searchParams.delete(name);
  history.replaceState(null, "", address);
  show();
}

$("find").addEventListener("input", () => change({ find: $("find").value }));
$("surprises").addEventListener("input", () => change({ only: $("surprises").checked && "unexpected" }));
for (const head of heads)
  head.firstChild.addEventListener("click", () => change({ sort: head.textContent, down: head.ariaSort === "ascending" && "1" }));
for (const name of ["pageshow", "popstate"]) addEventListener(name, show);
show();
