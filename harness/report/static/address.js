// The view as the fragment of the page's address (docs/reports.md), and the links that change it.
const OPTIONS = ["tab", "find", "outcome", "within", "sort", "log", "level", "of", "steps", "stepfind", "pin", "large", "split", "summary"];
const CLOSE_UP_FROM = 300;
const inSeconds = (ns) => String(Number((ns / 1e9).toFixed(9)));
const numberIn = (parts, name) => (parts.get(name)?.trim() && Number.isFinite(Number(parts.get(name))) ? Number(parts.get(name)) : null);
const timeIn = (parts, name) => (numberIn(parts, name) === null ? null : Math.round(numberIn(parts, name) * 1e9));

function partsOf(item) {
  const place = { at: inSeconds(item.start), ...(item.node && { node: item.node }) };
  if (item.kind === "op") return { op: D.index[O.invoke[item.id]] };
  if (item.kind === "fault") return { fault: D.faults[item.id].number, at: place.at };
  if (item.kind === "entry") return { entry: item.id };
  return item.kind === "event" ? { event: item.id, ...place } : place;
}

// The item that an address selects, or null.
function itemAt(parts) {
  const time = timeIn(parts, "at");
  const o = numberIn(parts, "op") === null ? -1 : operationOf(numberIn(parts, "op"));
  if (o >= 0) return opItem(o);
  const strikes = D.faults.flatMap((fault, id) => (fault.number === numberIn(parts, "fault") ? [faultItem(id)] : []));
  if (strikes.length) return strikes.find((item) => item.start === time) ?? nearest(strikes, time ?? 0);
  const mark = D.anomalies.flatMap((anomaly) => anomaly.marks).find((one) => one.index === numberIn(parts, "event"));
  if (mark) return markItem(mark);
  if (D.records.entries[numberIn(parts, "entry")]) return entryItem(numberIn(parts, "entry"));
  return time === null ? null : momentItem(Math.min(Math.max(time, D.begin), D.end), parts.get("node") ?? "");
}

function address() {
  return new URLSearchParams({
    ...(V.run !== RUNS[0] && { run: V.run }),
    ...(V.anomaly > 0 && { anomaly: V.anomaly + 1 }),
    ...(V.item && partsOf(V.item)),
    ...(V.key !== null && { key: V.key }),
    ...(V.nodes.length && { nodes: V.nodes.join(",") }),
    ...(V.client !== null && { client: V.client }),
    ...(V.step && { step: V.step }),
    ...Object.fromEntries(OPTIONS.filter(option).map((name) => [name, option(name)])),
    from: inSeconds(V.from),
    to: inSeconds(V.to),
  });
}

// Show the view that an address describes. What it leaves out, or gets wrong, is as when the page opens.
async function showAddress(parts) {
  const run = RUNS.includes(parts.get("run")) ? parts.get("run") : RUNS[0];
  [D, O] = await unpack(run);
  V.run = run;
  for (const part of document.querySelectorAll("[data-run]")) part.hidden = part.dataset.run !== run;
  V.step = parts.get("step");
  V.options = Object.fromEntries(OPTIONS.map((name) => [name, parts.get(name) ?? ""]));
  V.key = parts.get("key");
  V.nodes = parts.get("nodes")?.split(",").filter(Boolean) ?? [];
  V.client = D.processes.includes(parts.get("client")) ? parts.get("client") : null;
  const number = legalOrder()?.anomaly ?? numberIn(parts, "anomaly");
  V.anomaly = D.anomalies[number - 1] ? number - 1 : Math.min(0, D.anomalies.length - 1);
  V.item = itemAt(parts);
  showTrouble("trouble", troubleWith(parts));
  fillLogNodes();
  showOptions();
  arrangeWindow();
  applyFilters();
  const usual = home();
  const from = timeIn(parts, "from");
  const to = timeIn(parts, "to");
  look(from ?? usual.from, to ?? usual.to);
  if (from === null && V.item && !isInView(V.item)) Object.assign(V, around([V.from, V.to, V.item.start], 0));
  // A link to one operation among thousands shows it close up.
  const length = V.item?.kind === "op" && from === null ? V.item.stop - V.item.start : Infinity;
  if (length < span() / 200 && visible().length > CLOSE_UP_FROM) look(V.item.start - 10 * length - 1e6, V.item.stop + 10 * length + 1e6);
  savedAddress = String(address());
  changed("layout", "details", "place");
}

// Say what an address asks for that the page does not have.
function troubleWith(parts) {
  const lacking = [
    ...[["op", "operation"], ["fault", "fault"], ["entry", "entry"]].filter(([name]) => V.item?.kind !== name),
    !D.anomalies[numberIn(parts, "anomaly") - 1] && ["anomaly", "anomaly"],
    V.client === null && ["client", "client"],
    !RUNS.includes(parts.get("run")) && ["run", "run"],
  ];
  const named = lacking.filter((one) => one && parts.has(one[0])).map(([name, noun]) => `${noun} ${cut(parts.get(name), 30)}`);
  return named.length ? `This page has no ${named.join(" and no ")}.` : "";
}

let savedAddress = "";
let addressTimer = 0;
function saveAddress() {
  clearTimeout(addressTimer);
  if (String(address()) === savedAddress) return;
  savedAddress = String(address());
  history.replaceState(null, "", `#${savedAddress}`);
}

// Browsers limit how often an address may change, so it follows when the view rests.
function saveAddressSoon() {
  clearTimeout(addressTimer);
  addressTimer = setTimeout(saveAddress, 40);
}

function pushAddress() {
  savedAddress = String(address());
  if (location.hash !== `#${savedAddress}`) history.pushState(null, "", `#${savedAddress}`);
}

// Let `act` change the view. The browser's Back button undoes that.
function navigate(act) {
  saveAddress();
  const before = savedAddress;
  act();
  if (String(address()) !== before) pushAddress();
}

const SELECTING = ["op", "fault", "event", "entry", "at", "node", "step"];

// Change the present view by `changes`, in which null removes a part. A fresh view keeps only the options.
async function follow(changes, { isFresh = false } = {}) {
  saveAddress();
  const parts = new URLSearchParams([...address()].filter(([name]) => !isFresh || OPTIONS.includes(name)));
  const has = (name) => changes[name] !== undefined && changes[name] !== null;
  const isMoving = has("anomaly") || D.orders.some((order) => order.key === changes.key);
  const isSelecting = Object.keys(changes).some((name) => !OPTIONS.includes(name));
  const dropped = [...(isSelecting ? SELECTING : []), ...(isMoving ? ["from", "to"] : []), ...(has("anomaly") ? ["key", "nodes", "client"] : [])];
  for (const name of dropped) parts.delete(name);
  for (const [name, value] of Object.entries(changes)) {
    if (value === null) parts.delete(name);
    else parts.set(name, value);
  }
  await showAddress(parts);
  if (V.item && isSelecting) reveal(V.item);
  pushAddress();
}

function reveal(item) {
  if (!isInView(item)) pan(item.start - middle());
}

// The tab that holds what a plain fragment such as #checkers names.
const tabHolding = (name) => (name && $(name)?.closest("[role=tabpanel]")?.id) || null;

async function followClick(event) {
  const anchor = event.target.closest?.('a[href^="#"]');
  if (!anchor || event.ctrlKey || event.metaKey || event.shiftKey) return;
  const fragment = anchor.hash.slice(1);
  const isFresh = Boolean(anchor.closest("header"));
  event.preventDefault();
  if (fragment.includes("=")) {
    await follow(Object.fromEntries(new URLSearchParams(fragment)), { isFresh });
    if (isFresh) $("timeline").scrollIntoView({ block: "nearest" });
  } else if (tabHolding(fragment)) {
    await follow({ tab: tabHolding(fragment) }, { isFresh: isFresh && V.run !== RUNS[0] });
    $(fragment).scrollIntoView();
  } else $("tracks").focus();
}

async function followAddress() {
  const fragment = location.hash.slice(1);
  const parts = new URLSearchParams(fragment);
  // A link may name only a section, or only a step.
  const tab = tabHolding(fragment) ?? (parts.has("step") && !parts.has("from") && "steps");
  if (tab && !parts.has("tab")) parts.set("tab", tab);
  await showAddress(parts);
  if (tabHolding(fragment)) $(fragment).scrollIntoView();
}
