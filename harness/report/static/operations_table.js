// The tab Operations: a table of the whole run, which is scrolled to the selection or to the visible range.
const latencyOf = (o) => O.stop[o] - O.start[o];
const rankIn = (texts) => {
  const order = [...texts.keys()].sort((a, b) => byName(String(texts[a]), String(texts[b])));
  const ranks = new Int32Array(texts.length);
  order.forEach((code, rank) => (ranks[code] = rank));
  return ranks;
};

// Each column has a heading, a class, a function that fills a cell, and perhaps one that makes the key to sort by.
function tableColumns() {
  const byText = (texts, codes) => () => {
    const ranks = rankIn(texts);
    return (o) => ranks[codes[O.invoke[o]]];
  };
  const columns = [
    ["Index", "num", (o) => link({ op: D.index[O.invoke[o]] }, indexOf(o)), () => (o) => o],
    D.has.times && ["Start", "num", (o) => moment(O.start[o], 6), () => (o) => O.start[o]],
    D.has.times && ["Latency", "num", (o) => (O.type[o] === OPEN ? "" : took(latencyOf(o))), () => latencyOf],
    ["Client", "num", processOf, byText(D.processes, D.process)],
    D.has.nodes && ["Node", "", routeOf, byText(D.nodes, D.node)],
    ["Operation", "", fOf, byText(D.fs, D.f)],
    D.has.keys && ["Key", "data", (o) => cut(keyOf(o), 30), byText(D.keys, D.key)],
    ["Value", "data long", valueOf],
    ["Outcome", "long", (o) => element("span", "", outcomeDot(o), OUTCOME[O.type[o]].split(":")[0], errorOf(o) && `: ${errorOf(o)}`), () => (o) => O.type[o]],
  ];
  return columns.filter(Boolean);
}

// The option `sort` names a column, after a minus if the order is descending.
const sortedColumn = () => tableColumns().find(([name, , , key]) => key && name.toLowerCase() === option("sort").replace(/^-/, ""));
const citedOperations = () => new Set([...layout.cited, ...layout.writes]);

const foundOperations = remembering(() => {
  const outcome = TYPE.indexOf(option("outcome"));
  const cited = option("outcome") === "evidence" ? citedOperations() : null;
  const matches = searchTest(option("find"));
  const found = (option("within") ? visible() : filtered).filter((o) => (outcome < 0 || O.type[o] === outcome) && (!cited || cited.has(o)) && matches(o));
  const keyFor = sortedColumn()?.[3]();
  if (!keyFor) return found;
  const keys = new Float64Array(O.n);
  for (const o of found) keys[o] = option("sort").startsWith("-") ? -keyFor(o) : keyFor(o);
  return found.sort((a, b) => keys[a] - keys[b] || a - b);
});

function columnHeading([name, , , key]) {
  const part = name.toLowerCase();
  const isSorted = sortedColumn()?.[0] === name;
  const isDescending = option("sort").startsWith("-");
  const descends = isSorted ? !isDescending : part === "latency";
  const heading = element("th", "", key ? button(name, () => setOption("sort", descends ? `-${part}` : part)) : name);
  heading.dataset.column = part;
  if (isSorted) heading.ariaSort = isDescending ? "descending" : "ascending";
  return heading;
}

// The position of the row that matters: the index that was searched for, the selection, or the start of the range.
function anchorAmong(found) {
  const selected = V.item?.kind === "op" && isInView(V.item) ? V.item.id : -1;
  const searched = /^\d+$/.test(option("find").trim()) ? operationOf(Number(option("find"))) : -1;
  const exact = [selected, searched].map((o) => found.indexOf(o)).find((position) => position >= 0);
  if (exact !== undefined || sortedColumn()) return exact ?? 0;
  const time = focusTime();
  return bisect(found.length, (n) => O.start[found[n]] >= time);
}

const showOperationRows = rowWindow($("operation-list"), $("rows"), () => tableColumns().length);

PANELS.operations = () => {
  const range = option("within") && [V.from, V.to];
  const found = foundOperations(V.run, V.key, V.nodes, V.client, V.anomaly, range, ...["find", "outcome", "sort"].map(option));
  const columns = tableColumns();
  const cited = citedOperations();
  const rowOf = (o) => {
    const looks = [cited.has(o) && "proof", isSame(opItem(o), V.item) && "current", !isInView(opItem(o)) && "outside"];
    return element("tr", looks.filter(Boolean).join(" "), ...columns.map(([, look, cell]) => element("td", look, cell(o))));
  };
  const focused = document.activeElement.closest("#columns th")?.dataset.column;
  $("columns").replaceChildren(...columns.map(columnHeading));
  $("columns").querySelector(`[data-column="${focused}"] button`)?.focus({ preventScroll: true });
  showOperationRows({ items: found, anchor: anchorAmong(found), rowOf, itemOf: opItem });
  const filters = filtered.length < O.n ? `; the timeline's filters hide ${(O.n - filtered.length).toLocaleString("en")}` : "";
  $("matches").textContent = `${found.length.toLocaleString("en")} of ${counted(O.n, "operation")}${filters}`;
};
