// The tracks of faults, nodes and clients. A track is a row with a `name`, a `height` and a `draw` function.
// `items(from, to)` lists what can be selected in it, in order of time.
const within = (items, from, to) => items.filter((item) => item.stop >= from && item.start <= to);
const badgeOf = (item) => pins().find((pin) => isSame(pin.item, item))?.number ?? 0;
const placeKey = (item) => `${item.kind} ${item.id}`;

// Remember where an item was drawn, for the selection's frame and for arrows.
function placed(g, item, box) {
  g.places.set(placeKey(item), [...(g.places.get(placeKey(item)) ?? []), box]);
}

// --- faults

// Each type of fault has its own tracks, unless there are so many types that they would crowd out the nodes.
const FAULT_TYPES_APART_MAX = 2;

function faultTracks() {
  const items = D.faults.map((_, id) => faultItem(id)).sort((a, b) => a.start - b.start);
  const byType = Map.groupBy(items, (item) => D.faults[item.id].family);
  const groups = byType.size > FAULT_TYPES_APART_MAX ? [["faults", items]] : [...byType].sort(([a], [b]) => byName(a, b));
  return groups.flatMap(([name, own]) =>
    packed(own, (item) => [item.start, item.stop]).map((row, n) => ({
      name: n ? "" : name,
      height: 20,
      items: (from, to) => within(row, from, to),
      draw: (g, track) => drawFaults(g, track, within(row, V.from, V.to)),
    })),
  );
}

function drawFaults(g, track, items) {
  const boxes = items.map((item) => boxOf(g, item, track.y + 2, track.height - 4, 3));
  items.forEach((item, n) => {
    const fault = D.faults[item.id];
    const box = boxes[n];
    const colour = fault.is_byzantine ? ink.proof : ink.fault;
    fill(g, colour, box.x, box.y, box.w, box.h, fault.is_idle ? 0.1 : 0.28);
    if (item.start >= V.from) fill(g, colour, box.x, box.y, 2, box.h, fault.is_idle ? 0.4 : 1);
    placed(g, item, box);
    // A label may run past its bar, up to the next one. The last may stand before its bar instead.
    const text = fault.what;
    const badge = badgeOf(item);
    const needed = widthOf(text) + (badge ? BADGE + 3 : 0);
    const after = (boxes[n + 1]?.x ?? g.right) - box.x - 8;
    const before = box.x - (n ? boxes[n - 1].x + boxes[n - 1].w : g.left) - 8;
    const style = { badge, item, colour: fault.is_idle ? ink.soft : ink.ink };
    const y = track.y + track.height / 2;
    const isBefore = Math.min(needed, 140) > after && before > after && write(g, text, box.x - 4 - Math.min(needed, before), y, { ...style, room: Math.min(needed, before) + 1 });
    if (!isBefore) write(g, text, box.x + 5, y, { ...style, room: after });
  });
}

// --- nodes

// A group of tracks for each node, as [name, tracks], and one for evidence that belongs to none.
function nodeGroups(geometry) {
  const nodes = D.roles.filter(([node]) => hasNode(node));
  const pieces = evidencePieces();
  const isCrowded = nodes.length > 12;
  const height = Math.max(6, Math.min(20, Math.floor(360 / nodes.length)));
  const { entries } = D.records;
  const recorded = Map.groupBy([...entries.keys()].filter((id) => hasTime(entries[id])), (id) => entries[id].node);
  const homeless = pieces.filter((piece) => !D.roles.some(([node]) => node === piece.item.node));
  const groups = nodes.map(([node, spans]) => {
    const own = pieces.filter((piece) => piece.item.node === node);
    const records = isCrowded && !own.length ? [] : entryTracks(node, recorded.get(node) ?? []);
    return [node, [roleTrack(node, spans, height), ...records, ...evidenceTracks(geometry, own, node)]];
  });
  return [...groups, ["evidence", evidenceTracks(geometry, homeless, "")]];
}

function roleTrack(node, spans, height) {
  const faults = D.faults.flatMap((fault, id) => (fault.nodes.includes(node) && !fault.is_idle ? [faultItem(id)] : []));
  const isByzantine = faults.some((item) => D.faults[item.id].is_byzantine);
  return {
    name: node,
    tag: isByzantine ? "Byzantine" : "",
    node,
    isRole: true,
    height,
    items: (from, to) => spans.filter(([start, stop]) => stop > from && start <= to).map(([start]) => momentItem(Math.max(start, from), node)),
    draw(g, track) {
      const h = height - (height > 16 ? 5 : 3);
      for (const one of spans) if (one[1] >= V.from && one[0] <= V.to) drawRole(g, one, track.y + 2, h);
      const struck = within(faults, V.from, V.to).sort((a, b) => D.faults[a.id].is_byzantine - D.faults[b.id].is_byzantine);
      for (const item of struck) {
        const box = boxOf(g, item, track.y + 2 + h, height > 16 ? 3 : 1);
        fill(g, D.faults[item.id].is_byzantine ? ink.proof : ink.fault, box.x, box.y, box.w, box.h);
      }
    },
  };
}

function drawRole(g, one, y, h) {
  const [start, stop, role] = one;
  const box = boxOf(g, { start, stop }, y, h, role < 2 ? 2 : 1);
  const colour = ink[LOOKS[role]];
  fill(g, colour, box.x, y, box.w > 4 ? box.w - 1 : box.w, h);
  if (LOOKS[role] === "down" && box.w > 4) outline(g, ink.soft, { x: box.x + 1, y: y + 1, w: box.w - 3, h: h - 2 }, 1);
  if (h < 12 || box.w < 30) return;
  const text = [roleText(one), D.looks[role]].find((words) => widthOf(words, SMALL) < box.w - 8);
  if (text) write(g, text, box.x + 4, y + h / 2, { font: SMALL, colour: over(colour) });
}

const isLogged = (entry) => ["error", "warning", "log"].includes(entry.look);
const LABELLED_MAX = 8;
const ENTRY_INK = { error: "proof", warning: "info", lost: "proof", message: "ok" };

// One track for a node's log lines, and one for its events and the messages that it received.
function entryTracks(node, ids) {
  const kinds = Map.groupBy(ids, (id) => (isLogged(D.records.entries[id]) ? "log" : "events"));
  // Beside a log, or without a failure, a few events only repeat the roles.
  if (kinds.has("log") || !evidence()) kinds.delete("events");
  return [...kinds].sort(([a], [b]) => (a === "log") - (b === "log")).map(([name, own]) => {
    const items = own.map(entryItem);
    const hasArrows = D.roles.length <= 7 && own.some((id) => D.records.entries[id].sender);
    return {
      name,
      isMinor: true,
      node,
      height: hasArrows ? 22 : 13,
      large: 78,
      items: (from, to) => within(items, from, to),
      draw: (g, track) => drawEntries(g, track, within(items, V.from, V.to)),
    };
  });
}

const marksY = (track) => track.y + (track.isLarge ? 6.5 : track.height / 2);

// Hatch the periods for which the page lacks a track's entries.
function drawGaps(g, track) {
  const node = track.name === "log" ? track.node : "";
  for (const gap of D.records.gaps.filter((one) => one.node === node && isInView(one))) {
    const { x, y, w, h } = boxOf(g, gap, marksY(track) - 5, 10, 0);
    for (let at = x; at + 5 < x + w; at += 6) stroke(g, ink.soft, [[at, y + h], [at + 5, y]], { alpha: 0.35 });
    const text = node ? `${counted(gap.lines, "line")} left out` : "left out";
    if (widthOf(text, SMALL) + 20 < w) write(g, text, x + (w - widthOf(text, SMALL)) / 2, y + h / 2, { font: SMALL, colour: ink.soft, backed: true });
  }
}

// An enlarged track has several lines for labels. Each entry takes the first that is free.
function labelEntries(g, track, items) {
  const free = Array(Math.floor(track.height / 13) - 1).fill(0);
  for (const item of items) {
    const x = g.x(item.start) + 3;
    const line = free.findIndex((from) => from <= x);
    const { text, look } = D.records.entries[item.id];
    const style = { font: SMALL, colour: look === "error" ? ink.proof : ink.soft, room: Math.min(220, g.right - x), backed: true, item };
    const y = track.y + 13 * line + 19.5;
    if (line < 0 || !write(g, text, x, y, style)) continue;
    free[line] = x + g.labels.at(-1).w + 8;
    fill(g, ink.soft, x - 3, marksY(track), 1, y + 5 - marksY(track), 0.4);
  }
}

function drawEntries(g, track, items) {
  const loud = [];
  drawGaps(g, track);
  if (track.isLarge) labelEntries(g, track, items);
  items.forEach((item, n) => {
    const entry = D.records.entries[item.id];
    const box = boxOf(g, item, marksY(track) - 4.5, 9, 2);
    if (ENTRY_INK[entry.look]) loud.push([entry, box]);
    else fill(g, ink.soft, box.x, box.y + 1, 1, box.h - 2, 0.7);
    if (isSame(item, V.item)) placed(g, item, box);
    if (track.isLarge) return;
    const room = (items[n + 1] ? g.x(items[n + 1].start) : g.right) - box.x - 8;
    const colour = entry.look === "error" ? ink.proof : ink.soft;
    const isWorthReading = items.length <= LABELLED_MAX || entry.look === "error";
    const style = { font: SMALL, colour, backed: true, item };
    const y = track.y + track.height / 2;
    // An error that has no room after its mark may have some before it.
    const before = Math.min(box.x - (n ? g.x(items[n - 1].start) : g.left) - 8, 400);
    if (room > 90 && isWorthReading) write(g, entry.text, box.x + 4, y, { ...style, room });
    else if (before > 90 && entry.look === "error" && n === items.length - 1) {
      const text = fitted(entry.text, before, SMALL);
      write(g, text, box.x - 4 - widthOf(text, SMALL), y, style);
    }
  });
  loud.sort(([a], [b]) => (a.look === "error") - (b.look === "error"));
  for (const [entry, box] of loud) fill(g, ink[ENTRY_INK[entry.look]], box.x, box.y, box.w, box.h);
}

// --- evidence: the few operations and events that show the anomaly, with labels, in their nodes' tracks

function evidencePieces() {
  const shown = evidence();
  if (!shown) return [];
  const wrong = shown.wrong === null ? -1 : operationOf(shown.wrong);
  const pieces = shown.marks.map((mark) => ({ item: markItem(mark), text: mark.text, isWrong: mark.is_wrong }));
  const add = (o, label) => {
    if (o < 0 || !passes(o) || pieces.some((piece) => isSame(piece.item, opItem(o)))) return;
    const text = (label.endsWith(": ") || !label ? label + shortOf(o) : label) + ["", " (failed)", " (outcome unknown)", " (no response)"][O.type[o]];
    for (const node of respondersOf(o).length ? respondersOf(o) : [""]) pieces.push({ item: { ...opItem(o), node }, text, isWrong: o === wrong });
  };
  for (const [index, label] of shown.labels) add(operationOf(index), label);
  for (const { item, number, text } of pins()) {
    if (item.kind === "op") add(item.id, "");
    if (item.kind !== "moment" || !item.node) continue;
    const words = text.startsWith(`${item.node} `) ? text.slice(item.node.length + 1) : text;
    pieces.push({ item, text: words.replace(/\.$/, ""), badge: number }); // several events may share a moment
  }
  for (const [node, text] of shown.notes) pieces.push({ item: momentItem(shown.moment, node), text, isNote: true });
  return pieces.sort((a, b) => a.item.start - b.item.start);
}

// Where a piece's label goes: on its bar, after it or before it, whichever has the room.
function labelPlace(g, piece, box) {
  const wanted = Math.min(widthOf(piece.text, BOLD) + (badgeOf(piece.item) ? BADGE + 3 : 0) + 1, 520);
  const after = g.right - box.x - box.w - 6;
  const before = box.x - g.left - 6;
  const room = Math.min(wanted, Math.max(after, before, box.w - 12));
  if (box.w - 12 >= room) return { x: box.x + 6, room, isInside: true };
  return { x: after >= room ? box.x + box.w + 6 : box.x - 6 - room, room };
}

// The rows are chosen for the anomaly's own range, so that they stay put while the reader zooms.
function evidenceTracks(geometry, pieces, node) {
  const extent = (piece) => {
    const box = boxOf(geometry, piece.item, 0, 0, 5);
    const label = labelPlace(geometry, piece, box);
    return [Math.min(box.x, label.x) - 5, Math.max(box.x + box.w, label.x + label.room) + 5];
  };
  return packed(pieces, extent).map((row, n) => ({
    name: node || n ? "" : "evidence",
    node,
    height: evidence().arrows.length ? 30 : 20,
    items: (from, to) => within(row.map((piece) => piece.item), from, to),
    draw: (g, track) => row.filter((piece) => isInView(piece.item)).forEach((piece) => drawPiece(g, track, piece)),
  }));
}

function drawPiece(g, track, piece) {
  const { item } = piece;
  const box = boxOf(g, item, track.y + track.height / 2 - 8, 16, 5);
  const label = labelPlace(g, piece, box);
  const y = track.y + track.height / 2;
  if (item.kind === "op") fill(g, ink[TYPE[O.type[item.id]]], box.x, box.y, box.w, box.h, label.isInside ? 0.3 : 1);
  else if (!piece.isNote) disc(g, piece.isWrong ? ink.proof : ink.ink, box.x + box.w / 2, y, 4);
  if (item.kind === "op") outline(g, piece.isWrong ? ink.proof : ink.ink, box, piece.isWrong ? 2 : 1);
  placed(g, item, box);
  const colour = piece.isWrong ? ink.proof : piece.isNote ? ink.soft : ink.ink;
  write(g, piece.text, label.x, y, { room: label.room, font: BOLD, colour, badge: piece.badge ?? badgeOf(item), backed: !label.isInside, item });
}

// --- clients

const SINGLE_MAX = 3000;
const CLIENT_ROWS_MAX = 100;

// One track for each client thread. If there are too many, several share one.
function clientTracks() {
  const used = new Set();
  for (let i = 0; i < filtered.length; i++) used.add(O.lane[filtered[i]]);
  const lanes = [...used].sort((a, b) => a - b);
  const count = Math.min(lanes.length, CLIENT_ROWS_MAX);
  const height = Math.max(3, Math.min(count > 10 ? 15 : 17, Math.floor(260 / count)));
  const tracks = Array.from({ length: count }, (_, row) => ({
    name: `client ${D.processes[D.rows.indexOf(lanes[Math.ceil((row * lanes.length) / count)])]}`,
    isClient: true,
    height,
    large: Math.max(24, height),
    items: (from, to) => Array.from(visible(from, to).filter((o) => layout.rowOfLane[O.lane[o]] === row), opItem),
  }));
  const rowOfLane = new Int32Array(D.lanes);
  lanes.forEach((lane, n) => (rowOfLane[lane] = Math.floor((n * count) / lanes.length)));
  return { tracks, rowOfLane };
}

// After an unknown outcome, a thread goes on as a new client. Its track is named after the one that matters in the range.
function nameClients(seen) {
  const first = new Int32Array(layout.clients.length).fill(-1);
  for (let i = seen.length - 1; i >= 0; i--) first[layout.rowOfLane[O.lane[seen[i]]]] = seen[i];
  const selected = V.item?.kind === "op" ? [V.item.id] : [];
  for (const o of [...layout.cited, ...selected]) if (passes(o) && isInView(opItem(o))) first[layout.rowOfLane[O.lane[o]]] = o;
  first.forEach((o, row) => o >= 0 && (layout.clients[row].name = `client ${processOf(o)}`));
}

function operationBox(g, o, least = 2) {
  const track = layout.clients[layout.rowOfLane[O.lane[o]]];
  const gap = track.height > 8 ? 1.5 : 0.5;
  return boxOf(g, { start: O.start[o], stop: O.stop[o] }, track.y + gap, track.height - 2 * gap, least);
}

function drawOperations(g, seen) {
  if (seen.length > SINGLE_MAX) drawDensity(g, seen);
  else for (const o of seen) drawOperation(g, o);
  const shown = (o) => passes(o) && isInView(opItem(o));
  for (const o of layout.writes.filter(shown)) {
    const { x, y, w, h } = operationBox(g, o);
    const top = w > 44 ? h - 3 : 0; // a bar with a label is only underlined
    fill(g, ink.proof, x, y + top, w, h - top, 0.7);
  }
  for (const o of layout.cited.filter(shown)) {
    const box = operationBox(g, o, 3);
    outline(g, o === layout.wrong ? ink.proof : ink.ink, box, o === layout.wrong ? 2 : 1.2);
  }
  if (V.item?.kind === "op" && shown(V.item.id)) placed(g, V.item, operationBox(g, V.item.id, 3));
}

function drawOperation(g, o) {
  const { x, y, w, h } = operationBox(g, o);
  const colour = ink[TYPE[O.type[o]]];
  fill(g, colour, x, y, w, h, O.type[o] === OPEN ? 0.12 : 0.24);
  if (O.start[o] >= V.from) fill(g, colour, x, y, 2, h, 0.5);
  if (w > 44 && h > 11) write(g, shortOf(o), x + 4, y + h / 2, { room: w - 6, font: SMALL });
}

// With many operations to a pixel, each column of a row shows only which outcomes it has.
function drawDensity(g, seen) {
  const columns = Math.floor(g.right - g.left);
  const outcomes = new Uint8Array(layout.clients.length * columns);
  const perNs = columns / span();
  const { start, stop, type, lane } = O;
  for (let i = 0; i < seen.length; i++) {
    const o = seen[i];
    const base = layout.rowOfLane[lane[o]] * columns;
    const first = Math.min(columns - 1, Math.max(0, Math.floor((start[o] - V.from) * perNs)));
    const last = Math.min(columns - 1, Math.floor((stop[o] - V.from) * perNs));
    const bit = 1 << Math.min(type[o], INFO);
    for (let x = first; x <= last; x++) outcomes[base + x] |= bit;
  }
  layout.clients.forEach((track, row) => {
    const cells = outcomes.subarray(row * columns, (row + 1) * columns);
    const h = track.height - 1;
    const bands = [[OK, 0, h, 0.4], [FAIL, h * 0.6, h * 0.4, 1], [INFO, 0, h * 0.4, 1]];
    for (const [outcome, top, height, alpha] of bands)
      eachRun(cells, 1 << outcome, (x, w) => fill(g, ink[TYPE[outcome]], g.left + x, track.y + top, w, height, alpha));
  });
}

// Call `each` with the start and the length of every run of cells that have `bit`.
function eachRun(cells, bit, each) {
  let begun = -1;
  for (let at = 0; at <= cells.length; at++) {
    const isSet = at < cells.length && (cells[at] & bit) !== 0;
    if (isSet && begun < 0) begun = at;
    if (isSet || begun < 0) continue;
    each(begun, at - begun);
    begun = -1;
  }
}
