// Input: the filters, buttons, keys and gestures. window.splitbrain is for tests and for the console.
const OPTIONS_MAX = 1000;

function fillSelect(id, options, chosen) {
  const all = chosen === null || options.some(([value]) => value === chosen) ? options : [[chosen, chosen], ...options];
  $(id).replaceChildren(new Option("all", ""), ...all.map(([value, text]) => new Option(text.slice(0, 40), value)));
  if (options.length >= OPTIONS_MAX) $(id).append(Object.assign(new Option("for others, search the operations"), { disabled: true }));
  $(id).value = chosen ?? "";
  $(id).parentElement.hidden = !all.length;
}

// The keys for the filter: those of legal orders first, then the others of the first operations.
function keyOptions() {
  const keys = new Set(D.keys.slice(0, OPTIONS_MAX));
  if (D.fs.includes("txn")) for (let o = 0; o < Math.min(O.n, 5000) && keys.size < OPTIONS_MAX; o++) keysOf(o).forEach((key) => keys.add(key));
  const broken = D.orders.map((order) => order.key);
  const others = [...keys].filter((key) => !broken.includes(key)).sort(byName);
  return [...broken.map((key) => [key, `${key} (not linearizable)`]), ...others.map((key) => [key, key])].filter(([key]) => key);
}

function showFilters() {
  D.keyOptions ??= keyOptions();
  fillSelect("key", D.keyOptions, V.key || null);
  fillSelect("node", D.roles.map(([node]) => [node, node]), V.nodes.join(",") || null);
  fillSelect("client", D.processes.slice(0, OPTIONS_MAX).map((process) => [process, process]), V.client);
  if ($("run")) $("run").value = V.run;
  $("failure").hidden = !evidence();
}

function zoomToSelection() {
  const { from, to } = V.item ? around([V.item.start, V.item.stop], span() / 20) : home();
  look(from, to);
}

// The track in which the keys move, as its position in the layout.
let cursor = -1;
const holds = (track, item) => track?.items?.(item.start, item.stop + 1).some((one) => isSame(one, item));

function currentTrack() {
  if (!V.item) return -1;
  return holds(layout.tracks[cursor], V.item) ? cursor : layout.tracks.findIndex((track) => holds(track, V.item));
}

function changeTrack(by) {
  const time = V.item ? Math.max(V.item.start, V.from) : (evidence()?.moment ?? middle());
  const from = currentTrack() < 0 && V.item ? cursor : currentTrack();
  for (let at = from + by; layout.tracks[at]; at += by) {
    const track = layout.tracks[at];
    const item = nearest(track.items?.(V.from, V.to) ?? [], time);
    if (!item) continue;
    cursor = at;
    return select(item);
  }
}

function stepAlong(by) {
  const at = currentTrack();
  if (at < 0) return changeTrack(1);
  const items = layout.tracks[at].items(D.begin, D.end);
  const own = items.findIndex((item) => isSame(item, V.item));
  const next = items[(own < 0 ? items.findLastIndex((item) => item.start <= V.item.start) : own) + by];
  if (!next) return;
  cursor = at;
  select(next);
  reveal(next);
}

const ACTIONS = {
  in: () => zoomAt(V.item && isInView(V.item) ? Math.max(V.item.start, V.from) : middle(), 0.5),
  out: () => zoomAt(middle(), 2),
  all: () => look(D.begin, D.end),
  failure: () => evidence() && follow({ anomaly: V.anomaly + 1 }),
};
const KEYS = {
  "+": ACTIONS.in,
  "=": ACTIONS.in,
  "-": ACTIONS.out,
  0: ACTIONS.all,
  f: ACTIONS.failure,
  z: zoomToSelection,
  n: () => stepAlong(1),
  p: () => stepAlong(-1),
  ArrowLeft: () => pan(-span() / 4),
  ArrowRight: () => pan(span() / 4),
  ArrowUp: () => changeTrack(-1),
  ArrowDown: () => changeTrack(1),
  Escape: () => select(null),
};

function place(event) {
  const box = event.currentTarget.getBoundingClientRect();
  return [event.clientX - box.left, event.clientY - box.top];
}

function tipAt(x, y, reach) {
  const item = itemAtPoint(x, y, reach);
  if (item?.kind !== "moment") return item && sentenceOf(item);
  const track = trackAt(y);
  const gap = track?.isMinor && D.records.gaps.find((one) => one.node === (track.name === "log" ? track.node : "") && one.start <= item.start && item.start <= one.stop);
  return gap ? gapText(gap) : (track?.describe?.(track, item.start) ?? (item.node && sentenceOf(item)));
}

function showTip(text, event) {
  const tip = $("tip");
  tip.hidden = !text;
  if (tip.hidden) return;
  tip.textContent = text;
  tip.style.left = "0";
  tip.style.left = `${Math.max(0, Math.min(event.clientX + 10, document.documentElement.clientWidth - tip.offsetWidth - 4))}px`;
  tip.style.top = `${event.clientY + 16}px`;
}

function listenToPointers(canvas) {
  const down = new Map();
  let hasMoved = false;
  const timeAt = (x) => scale(layout.width, layout.left, V).time(x);
  canvas.addEventListener("pointerdown", (event) => {
    if (event.button) return;
    canvas.setPointerCapture(event.pointerId);
    down.set(event.pointerId, place(event)[0]);
    hasMoved = down.size > 1;
    if (event.shiftKey) V.brush = [timeAt(place(event)[0]), timeAt(place(event)[0])];
  });
  canvas.addEventListener("pointermove", (event) => {
    const [x, y] = place(event);
    const before = down.get(event.pointerId);
    if (before === undefined) return showTip(picture && tipAt(x, y, 4), event);
    if (Math.abs(x - before) < 4 && !hasMoved) return;
    hasMoved = true;
    showTip(null);
    down.set(event.pointerId, x);
    const other = [...down].find(([id]) => id !== event.pointerId)?.[1];
    if (other !== undefined) zoomAt(timeAt(other), Math.max(Math.abs(before - other), 20) / Math.max(Math.abs(x - other), 20));
    else if (V.brush) V.brush[1] = timeAt(x);
    else pan(timeAt(before) - timeAt(x));
    changed();
  });
  const release = (event) => {
    if (!down.delete(event.pointerId)) return;
    if (V.brush && hasMoved) look(Math.min(...V.brush), Math.max(...V.brush));
    V.brush = null;
    if (hasMoved || event.type === "pointercancel") return changed();
    const [x, y] = place(event);
    cursor = layout.tracks.indexOf(trackAt(y));
    const reach = event.pointerType === "touch" ? 12 : 4;
    navigate(() => select(itemAtPoint(x, y, reach)));
    $("tracks").focus({ preventScroll: true });
    showTip(tipAt(x, y, reach), event); // on a phone, the details are out of sight
  };
  canvas.addEventListener("pointerup", release);
  canvas.addEventListener("pointercancel", release);
  canvas.addEventListener("pointerleave", (event) => event.pointerType === "mouse" && showTip(null));
  canvas.addEventListener("dblclick", (event) => zoomAt(timeAt(place(event)[0]), 0.25));
  // A plain turn of the wheel scrolls the page. A pinch on a touchpad arrives as one with Ctrl.
  const turn = (event) => {
    if (event.ctrlKey || event.metaKey) zoomAt(timeAt(place(event)[0]), Math.exp(Math.max(-0.5, Math.min(0.5, event.deltaY / 100))));
    else if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) pan(timeAt(event.deltaX) - timeAt(0));
    else return;
    event.preventDefault();
    showTip(null);
  };
  canvas.addEventListener("wheel", turn, { passive: false });
}

// Dragging in the overview moves the visible range, or marks one if everything is visible.
function listenToOverview(canvas) {
  let begun = null;
  const move = (event) => {
    const time = wholeScale().time(place(event)[0]);
    begun ??= { time, isMarking: span() >= D.end - D.begin };
    if (!begun.isMarking) pan(time - middle());
    else if (Math.abs(time - begun.time) > (D.end - D.begin) / 200) look(Math.min(time, begun.time), Math.max(time, begun.time));
  };
  canvas.addEventListener("pointerdown", (event) => {
    canvas.setPointerCapture(event.pointerId);
    move(event);
  });
  canvas.addEventListener("pointermove", (event) => begun && move(event));
  for (const name of ["pointerup", "pointercancel"]) canvas.addEventListener(name, () => (begun = null));
}

function listen() {
  for (const [id, act] of Object.entries(ACTIONS)) $(id).addEventListener("click", act);
  for (const [id, name] of [["key", "key"], ["node", "nodes"], ["client", "client"]])
    $(id).addEventListener("change", () => follow({ [name]: $(id).value || null }));
  $("run")?.addEventListener("change", () => follow({ run: $("run").value }, { isFresh: true }));
  $("tracks").addEventListener("keydown", (event) => {
    const act = KEYS[event.key.length === 1 ? event.key.toLowerCase() : event.key];
    if (!act || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    showTip(null);
    act();
  });
  for (const id of ["tracks", "pinned"]) listenToPointers($(id));
  listenToOverview($("overview"));
  listenToTabs();
  $("lanes").addEventListener("scroll", drawHead);
  document.addEventListener("click", followClick);
  addEventListener("hashchange", followAddress);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
    readColours();
    changed("layout");
  });
  new ResizeObserver(() => layout.size !== sizeOfLanes() && changed("layout")).observe($("lanes"));
}

// If `splitbrain serve` shows this page, lead back to where its reader came from.
async function begin() {
  readColours();
  await followAddress();
  listen();
}

window.splitbrain = {
  ready: begin().catch((error) => {
    showTrouble("trouble", `This browser cannot show the timeline (${error}).`);
    throw error;
  }),
  // Resolves once the open tab has its contents.
  panel: async () => void (await panelDrawn),
  zoom: (from, to) => look(from * 1e9, to * 1e9),
  // The visible range in ns: [from, to).
  stretch: () => [V.from, V.to],
  // The history indexes of the operations in view.
  visibleOps: () => [...visible()].flatMap((o) => [O.invoke[o], O.complete[o]].filter((line) => line >= 0).map((line) => D.index[line])).sort((a, b) => a - b),
  // Where the last frame has its tracks and its text, in pixels from the canvas's corner.
  picture: () => ({
    left: picture.left,
    right: picture.right,
    tracks: layout.tracks.map(({ name, node, y, height }) => ({ name, node, y, height })),
    labels: picture.labels.map(({ text, badge, x, y, w, h }) => ({ text, badge, x, y, w, h })),
  }),
};
