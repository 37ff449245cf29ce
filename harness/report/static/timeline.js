// Draws the tracks on one time axis, and what crosses them: messages, dependencies and the legal order.
const ARROWS_MAX = 200;
const NAMED_ARROWS_MAX = 40;
let picture = null;

function drawTimeline() {
  const g = frame($("tracks"), scale(layout.width, layout.left, V), layout.height);
  const seen = visible();
  drawAxis(g);
  drawBackdrop(g);
  drawPins(g);
  nameClients(seen);
  for (const track of layout.tracks) drawName(g, track);
  for (const track of layout.tracks) track.draw?.(g, track, seen);
  drawOperations(g, seen);
  drawMessages(g);
  drawCycle(g);
  drawLegalOrder(g);
  drawSelection(g);
  paintLabels(g);
  picture = g;
  drawHead();
}

function drawAxis(g) {
  const by = Math.max(roundStep(span(), (g.right - g.left) / (span() < 1e7 ? 100 : 72)), D.has.times ? 1 : 1e9);
  const digits = Math.max(0, 9 - Math.floor(Math.log10(by) + 1e-9));
  const first = Math.ceil(V.from / by);
  for (let n = 0; n < 50 && (first + n) * by <= V.to; n++) {
    const time = (first + n) * by;
    const x = Math.round(g.x(time));
    const text = moment(time, digits);
    fill(g, ink.line, x, AXIS - 4, 1, g.height - AXIS + 4, 0.55);
    write(g, text, Math.min(x - widthOf(text, SMALL) / 2, g.width - widthOf(text, SMALL) - 1), 9, { font: SMALL, colour: ink.soft });
  }
}

// What lies behind the tracks: the lines between them, an outage, the selected fault and the moment of the anomaly.
function drawBackdrop(g) {
  const band = (item, colour, alpha) => {
    const box = boxOf(g, item, layout.top, g.height - layout.top, 1);
    if (isInView(item)) fill(g, colour, box.x, box.y, box.w, box.h, alpha);
  };
  for (const track of layout.tracks) {
    if (track.isFirst) fill(g, ink.line, 0, track.y - 2, g.right, 1);
    if (track.node) fill(g, ink.soft, 0, track.y, g.right, track.height, 0.07);
  }
  if (V.item?.kind === "fault") band(V.item, ink.fault, 0.12);
  const shown = evidence();
  if (shown?.outage) band({ start: shown.outage[0], stop: shown.outage[1] }, ink.proof, 0.07);
  if (!shown || !isInView(momentItem(shown.moment))) return;
  const x = g.x(shown.moment);
  stroke(g, ink.proof, [[x, layout.top], [x, g.height]], { dash: [4, 3] });
}

function drawName(g, track) {
  const font = track.isRole ? BOLD : track.isMinor || track.isClient ? SMALL : FONT;
  const colour = track.tag ? ink.proof : track.isRole ? ink.ink : ink.soft;
  const x = track.isMinor ? 10 : 0;
  const y = track.y + (track.isChart ? HEADING : track.height) / 2;
  const room = g.left - x - 4 - (track.isFirst || (track.isClient && track.y < layout.clients[0].y + 17) ? BUTTONS - 2 : 0);
  const isTooLong = track.isClient && widthOf(track.name, font) > room;
  write(g, isTooLong ? track.name.replace("client ", "") : track.name, x, y, { room, font, colour });
  const tagX = widthOf(track.name, font) + 5;
  if (track.tag && tagX + widthOf(track.tag, SMALL) < g.left - BUTTONS + 2) write(g, track.tag, tagX, y, { font: SMALL, colour });
}

// The numbers of the summary's events. Where they would collide, they move apart and point to their times.
function drawPins(g) {
  const shown = pins().filter((pin) => pin.time >= V.from && pin.time <= V.to).sort((a, b) => a.time - b.time);
  let free = 0;
  shown.forEach((pin, n) => {
    const at = g.x(pin.time);
    const x = Math.min(Math.max(at - BADGE / 2, free), g.width - (shown.length - n) * (BADGE + 3));
    free = x + BADGE + 3;
    write(g, "", x, AXIS + BADGE / 2, { badge: pin.number, item: pin.item });
    stroke(g, ink.soft, [[x + BADGE / 2, AXIS + BADGE], [at, layout.top], [at, g.height]], { dash: [1, 3] });
  });
}

function drawMessages(g) {
  const middles = new Map(layout.tracks.filter((track) => track.name === "events").map((track) => [track.node, marksY(track)]));
  const isShown = (entry) => middles.has(entry.sender) && middles.has(entry.node) && entry.time >= V.from && entry.time <= V.to;
  const messages = D.records.entries.filter(isShown);
  const selected = V.item?.kind === "entry" ? D.records.entries[V.item.id] : null;
  for (const entry of messages.length > ARROWS_MAX ? messages.filter((one) => one === selected) : messages) {
    const from = [g.inside(entry.sent ?? entry.time), middles.get(entry.sender)];
    const style = entry === selected ? { width: 2 } : { alpha: messages.length > NAMED_ARROWS_MAX ? 0.3 : 0.6 };
    const isLost = entry.look === "lost";
    arrow(g, isLost ? ink.proof : ink.ok, from, [g.x(entry.time), middles.get(entry.node)], { ...style, dash: isLost ? [3, 3] : [] });
    if (messages.length > NAMED_ARROWS_MAX) continue;
    const side = from[1] < middles.get(entry.node) ? -11 : 11;
    const name = { font: SMALL, colour: isLost ? ink.proof : ink.soft, backed: true, item: entryItem(D.records.entries.indexOf(entry)) };
    write(g, entry.text.split(" (")[0], g.x(entry.time) + 3, middles.get(entry.node) + side, name);
  }
}

function drawCycle(g) {
  const boxAt = (index) => g.places.get(placeKey({ kind: "op", id: operationOf(index) }))?.[0];
  const arrows = evidence()?.arrows ?? [];
  for (const [n, [source, target, kind]] of arrows.entries()) {
    const a = boxAt(source);
    const b = boxAt(target);
    if (!a || !b) continue;
    // Each arrow has its own place on the bars, to the right of their labels.
    const share = 0.6 + (0.35 * (n + 1)) / arrows.length;
    const isLevel = a.y === b.y;
    const from = [a.x + a.w * share, b.y > a.y || (isLevel && b.x < a.x) ? a.y + a.h : a.y];
    const to = [b.x + b.w * share, isLevel ? from[1] : b.y > a.y ? b.y : b.y + b.h];
    arrow(g, ink.proof, from, to, { width: 1.5 });
    write(g, kind, (from[0] + to[0]) / 2 + 4, (from[1] + to[1]) / 2, { font: SMALL, colour: ink.proof, backed: true });
  }
}

// Each step takes effect halfway between the earliest and the latest time that the order allows.
function linearizationPoints(order) {
  const steps = order.steps.map(([index]) => ({ o: operationOf(index) })).filter((step) => step.o >= 0);
  let earliest = -Infinity;
  for (const step of steps) {
    earliest = Math.max(earliest, O.start[step.o]);
    step.earliest = earliest;
  }
  let latest = O.stop[operationOf(order.stuck)];
  for (const step of [...steps].reverse()) {
    if (O.type[step.o] < INFO) latest = Math.min(latest, O.stop[step.o]);
    step.time = (step.earliest + latest) / 2;
  }
  return steps;
}

function drawLegalOrder(g) {
  const order = legalOrder();
  if (!order) return;
  const at = (o, time) => {
    const box = operationBox(g, o);
    return [g.x(time), box.y + box.h / 2];
  };
  const steps = linearizationPoints(order).filter(({ o }) => passes(o));
  const points = steps.map(({ o, time }) => at(o, time));
  const stuck = operationOf(order.stuck);
  g.c.save();
  g.c.beginPath();
  g.c.rect(g.left, 0, g.right - g.left, g.height);
  g.c.clip();
  stroke(g, ink.leader, points, { width: 2 });
  for (const [x, y] of points) disc(g, ink.leader, x, y, 4);
  if (passes(stuck)) {
    const end = at(stuck, O.stop[stuck]);
    stroke(g, ink.proof, [points.at(-1), end], { width: 2, dash: [4, 3] });
    disc(g, ink.proof, ...end, 5);
  }
  g.c.restore();
  // Bars that are too short for a label get one beside them.
  for (const { o } of [...steps].reverse()) {
    const { x, y, w, h } = operationBox(g, o);
    const style = { room: Math.min(g.right - x - w - 6, 240), font: SMALL, backed: true, item: opItem(o) };
    if (w <= 44 && isInView(opItem(o))) write(g, shortOf(o), x + w + 6, y + h / 2, style);
  }
}

function drawSelection(g) {
  const line = (time, colour) => fill(g, colour, g.inside(time), layout.top, 1, g.height - layout.top);
  if (V.item && isInView(V.item)) {
    if (V.item.start === V.item.stop) line(V.item.start, ink.link);
    for (const { x, y, w, h } of g.places.get(placeKey(V.item)) ?? []) outline(g, ink.link, { x: x - 1, y: y - 1, w: w + 2, h: h + 2 });
  }
  if (!V.brush) return;
  const box = boxOf(g, { start: Math.min(...V.brush), stop: Math.max(...V.brush) }, 0, g.height);
  fill(g, ink.link, box.x, box.y, box.w, box.h, 0.15);
}

const trackAt = (y) => layout.tracks.find((track) => y >= track.y && y < track.y + track.height);

// What lies at a point of the canvas: a label's item, the track's nearest item, or else just that moment.
function itemAtPoint(x, y, reach) {
  const label = picture.labels.find((one) => one.item && x >= one.x && x <= one.x + one.w && y >= one.y && y <= one.y + one.h);
  if (label) return label.item;
  if (x < picture.left) return null;
  const track = trackAt(y);
  const time = Math.min(Math.round(picture.time(x)), D.end);
  const near = track?.items && !track.isRole ? track.items(picture.time(x - reach), picture.time(x + reach)) : [];
  return nearest(near, time) ?? momentItem(time, track?.node);
}

function nearest(items, time) {
  const distance = (item) => Math.max(item.start - time, time - item.stop, 0);
  return items.reduce((best, item) => (best && distance(best) <= distance(item) ? best : item), null);
}

function drawLegend() {
  const has = (look) => D.roles.some(([, spans]) => spans.some((one) => LOOKS[one[2]] === look));
  const entries = [
    ...LOOKS.map((look, n) => [look, D.looks[n], has(look)]),
    ["struck", "target of a fault", D.faults.some((fault) => !fault.is_byzantine && fault.nodes.length)],
    ["byzantine", "Byzantine", D.faults.some((fault) => fault.is_byzantine)],
    ["message", "message", D.records.entries.some((entry) => entry.look === "message")],
    ["lost", "lost message", D.records.entries.some((entry) => entry.look === "lost")],
    ["error", "logged error", D.records.entries.some((entry) => entry.look === "error")],
    ["warning", "logged warning", D.records.entries.some((entry) => entry.look === "warning")],
    ["ok", "ok", O.n],
    ["fail", "failed", O.n],
    ["info", "outcome unknown", O.n],
    ["cited", "evidence", layout.cited.length],
    ["affected", "affected write", layout.writes.length],
    ["proof", "wrong response", layout.wrong >= 0],
    ["moment", evidence()?.outage ? "outage begins" : "anomaly observed", evidence()],
    ["order", "legal order", legalOrder()],
  ];
  const shown = entries.filter(([, , isShown]) => isShown);
  $("legend").replaceChildren(...shown.map(([look, text]) => element("span", "", element("i", `dot ${look}`), text)));
}

function redraw() {
  if (stale.layout) {
    layOut();
    drawOverview();
    drawLegend();
    showFilters();
  }
  drawTimeline();
  frameOverview();
  if (stale.place) scrollToSelection();
  if (stale.details) showSelection();
  drawPanel(stale.details);
  Object.assign(stale, { layout: false, details: false, place: false });
  saveAddressSoon();
}
