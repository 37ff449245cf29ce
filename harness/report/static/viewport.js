// The state of the timeline: the run, the range [from, to) in ns, the filters and the selection.
// `options` has the other parts of the address as they are written there, such as the open tab and its search.
const V = { run: "", from: 0, to: 1, anomaly: -1, item: null, key: null, nodes: [], client: null, brush: null, step: null, options: {} };
const SPAN_MIN = 1000;
const span = () => V.to - V.from;
const middle = () => (V.from + V.to) / 2;
const evidence = () => D.anomalies[V.anomaly];
const option = (name) => V.options[name] ?? "";
const legalOrder = () => D.orders.find((order) => order.key === V.key);

// What must be rebuilt before the next frame, besides the picture itself.
const stale = { layout: true, details: true, place: true, isQueued: false };
function changed(...parts) {
  for (const part of parts) stale[part] = true;
  if (stale.isQueued) return;
  stale.isQueued = true;
  requestAnimationFrame(() => {
    stale.isQueued = false;
    redraw();
  });
}

function setOption(name, value) {
  V.options[name] = value;
  arrangeWindow();
  changed(...(["pin", "large"].includes(name) ? ["layout"] : []), "details");
}

function clamped(from, to) {
  const lack = Math.max(0, SPAN_MIN - (to - from));
  const first = Math.max(D.begin, Math.min(Math.round(from - lack / 2), D.end - SPAN_MIN));
  return { from: first, to: Math.min(D.end, Math.max(Math.round(to + lack / 2), first + SPAN_MIN)) };
}

function look(from, to) {
  Object.assign(V, clamped(from, to));
  changed();
}

function pan(by) {
  const from = Math.max(D.begin, Math.min(V.from + by, D.end - span()));
  look(from, from + span());
}

function zoomAt(time, factor) {
  const length = Math.min(Math.max(span() * factor, SPAN_MIN), D.end - D.begin);
  const from = Math.max(D.begin, Math.min(time - ((time - V.from) / span()) * length, D.end - length));
  look(from, from + length);
}

// A range that holds these times with a margin. An instant gets `context` on both sides.
function around(times, context) {
  const first = Math.min(...times);
  const last = Math.max(...times);
  const margin = last > first ? (last - first) * 0.1 : context;
  return clamped(first - margin, last + margin);
}

// The range that shows the legal order's last steps, or else the anomaly and the summary's events.
// If those are a single instant, it reaches back by the nodes' last STEPS_BEFORE entries.
const STEPS_BEFORE = 40;
function home() {
  const order = legalOrder();
  if (order) {
    const last = operationsOf([...order.steps.slice(-6).map(([index]) => index), order.stuck]);
    return around(last.flatMap((o) => (O.type[o] < INFO ? [O.start[o], O.stop[o]] : [])), 1e8);
  }
  if (!evidence()) return { from: D.begin, to: D.end };
  const entries = D.records.entries.filter(hasTime);
  const earlier = entries[Math.max(0, bisect(entries.length, (n) => entries[n].time >= evidence().start) - STEPS_BEFORE)];
  const context = earlier && earlier.time < evidence().start ? Math.min(evidence().start - earlier.time, 5e8) : 5e8;
  return around([evidence().start, evidence().stop, ...pins().map((pin) => pin.time)], Math.max(context, 5e6));
}

// --- items: what can be selected

const opItem = (o) => ({ kind: "op", id: o, start: O.start[o], stop: O.stop[o], node: responderOf(o) });
const faultItem = (id) => ({ kind: "fault", id, start: D.faults[id].start, stop: D.faults[id].stop ?? D.end, node: "" });
const markItem = (mark) => ({ kind: "event", id: mark.index, start: mark.time, stop: mark.time, node: mark.node, text: mark.text });
const momentItem = (time, node = "") => ({ kind: "moment", id: `${time} ${node}`, start: time, stop: time, node });
function entryItem(id) {
  const { time, node } = D.records.entries[id];
  return { kind: "entry", id, start: time, stop: time, node };
}
const isSame = (a, b) => Boolean(a && b) && a.kind === b.kind && a.id === b.id;
const isInView = (item) => item.stop >= V.from && item.start <= V.to;

function select(item) {
  V.item = item;
  V.step = null;
  showTrouble("trouble", "");
  changed("details", "place");
}

// The time to which lists scroll: that of the selection or the anomaly if it is in view, or else the start of the range.
function focusTime() {
  const item = [V.item, evidence() && momentItem(evidence().moment)].find((one) => one && isInView(one));
  return item ? item.start : V.from > D.begin ? V.from : -Infinity;
}

const faultsAt = (item) => within(D.faults.map((_, id) => faultItem(id)), item.start, item.stop);

function roleAt(node, time) {
  const spans = D.roles.find(([name]) => name === node)?.[1] ?? [];
  return spans.find(([start, stop]) => start <= time && (time < stop || stop >= D.end));
}

// The summary's numbered events. They are about the first anomaly of the run that it describes.
function pins() {
  if (V.run !== RUNS[0] || V.anomaly !== 0) return [];
  D.pins ??= [...document.querySelectorAll("header a.event[data-at]")].map((link, n) => ({
    number: n + 1,
    text: link.nextElementSibling.textContent,
    time: Math.min(Math.max(Number(link.dataset.at), D.begin), D.end),
    item: itemAt(new URLSearchParams(link.hash.slice(1))) ?? momentItem(Number(link.dataset.at)),
  }));
  return D.pins;
}

// --- filters

let filtered = null;
let buffer = null;
const hasNode = (node) => !V.nodes.length || V.nodes.includes(node);

function passes(o) {
  if (V.client !== null && processOf(o) !== V.client) return false;
  return (hasNode(nodeOf(o)) || respondersOf(o).some(hasNode)) && (!V.key || keysOf(o).includes(V.key));
}

function applyFilters() {
  const isAll = !V.key && V.client === null && !V.nodes.length;
  const kept = new Int32Array(O.n);
  let count = 0;
  for (let o = 0; o < O.n; o++) if (isAll || passes(o)) kept[count++] = o;
  filtered = kept.subarray(0, count);
  buffer = new Int32Array(count);
}

// The operations that pass the filters and ran at some time of [from, to). The next call overwrites the result.
function visible(from = V.from, to = V.to) {
  const { start, stop } = O;
  const before = to >= D.end ? Infinity : to;
  let count = 0;
  for (let i = 0; i < filtered.length; i++) {
    const o = filtered[i];
    if (stop[o] >= from && start[o] < before) buffer[count++] = o;
  }
  return buffer.subarray(0, count);
}
