// The operations in view as a table that can be searched: the first PAGE of them, and more on demand.
const PAGE = 200;
let rowsShown = PAGE;

function tableColumns() {
  const columns = [
    ["Index", "num", (o) => link({ op: D.index[O.invoke[o]] }, indexOf(o))],
    D.has.times && ["Start", "num", (o) => moment(O.start[o], 6)],
    D.has.times && ["Latency", "num", (o) => (O.type[o] === OPEN ? "" : took(O.stop[o] - O.start[o]))],
    ["Client", "num", processOf],
    D.has.nodes && ["Node", "", nodeOf],
    ["Operation", "", fOf],
    D.has.keys && ["Key", "data", keyOf],
    ["Value", "data", valueOf],
    ["Outcome", "", (o) => element("span", "", outcomeDot(o), outcomeOf(o))],
  ];
  return columns.filter(Boolean);
}

function drawTable() {
  if (!$("operations").firstElementChild.open) return;
  const words = $("find").value.toLowerCase().split(/\s+/).filter(Boolean);
  const outcome = $("outcome").value;
  const cited = new Set([...layout.cited, ...layout.writes]);
  const found = visible().filter((o) => {
    if (outcome === "proof" ? !cited.has(o) : outcome !== "" && O.type[o] !== Number(outcome)) return false;
    const text = words.length ? `${indexOf(o)} ${nodeOf(o)} ${shortOf(o)} ${valueOf(o)} ${outcomeOf(o)}`.toLowerCase() : "";
    return words.every((word) => text.includes(word));
  });
  const columns = tableColumns();
  const row = (o) => element("tr", cited.has(o) ? "proof" : "", ...columns.map(([, look, cell]) => element("td", look, cell(o))));
  $("columns").replaceChildren(...columns.map(([name]) => element("th", "", name)));
  $("rows").replaceChildren(...Array.from(found.subarray(0, rowsShown), row));
  const rest = found.length > rowsShown ? `, the first ${rowsShown.toLocaleString("en")} shown` : "";
  $("matches").textContent = `${found.length.toLocaleString("en")} found${rest}`;
  $("more").hidden = !rest;
}

let tableTimer = 0;
function tableSoon() {
  rowsShown = PAGE;
  clearTimeout(tableTimer);
  tableTimer = setTimeout(drawTable, 40);
}

function listenToTable() {
  for (const id of ["find", "outcome"]) $(id).addEventListener("input", tableSoon);
  $("operations").firstElementChild.addEventListener("toggle", drawTable);
  $("more").addEventListener("click", () => {
    rowsShown += PAGE;
    drawTable();
  });
}
