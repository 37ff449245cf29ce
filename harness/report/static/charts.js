// The tracks that summarize operations: latency, throughput and the spreading of updates; and the overview.
// A chart has a line of heading above its plot, and the values of its axis beside that. `describe` says what is at a time.
const HEADING = 20;
const PERCENTILES_MIN = 200;
// A latency's level is its place on a logarithmic scale that begins at 1 µs.
const [DECADE, LEVEL_COUNT] = [16, 256];

function chartTracks() {
  if (!D.has.times || !O.n) return [];
  const latency = { name: "latency", isChart: true, height: 104, large: 240, draw: drawLatency, describe: describeLatency };
  const throughput = { name: "throughput", isChart: true, height: 72, large: 180, draw: drawThroughput, describe: describeThroughput };
  return [latency, throughput, ...(D.spreading.length ? [{ name: "spreading", isChart: true, height: 84, large: 200, draw: drawSpreading }] : [])];
}

const plotOf = (track) => ({ top: track.y + HEADING + 4, bottom: track.y + track.height - 6, height: track.height - HEADING - 10 });
const perSecond = (rate) => `${rate.toLocaleString("en", { maximumSignificantDigits: 3 })}/s`;
const roundly = (ns) => took(ns).replace(/\.0+ /, " ");
const levelOf = (ns) => Math.min(LEVEL_COUNT - 1, Math.log10(Math.max(ns, 1000) / 1000) * DECADE);

// `parts` are pairs of a text and its colour.
function drawHeading(g, track, parts) {
  let x = g.left + 2;
  for (const [text, colour] of parts) {
    write(g, text, x, track.y + HEADING / 2, { font: SMALL, colour, backed: true });
    x += widthOf(text, SMALL) + 12;
  }
}

function drawGridLine(g, y, text) {
  fill(g, ink.line, g.left, Math.round(y), g.right - g.left, 1, 0.7);
  write(g, text, g.left - 5 - widthOf(text, SMALL), y, { font: SMALL, colour: ink.soft });
}

// Draw an axis that holds the levels `low` to `high`. Returns the function that places a level on it.
function drawDurationAxis(g, track, low, high) {
  const first = Math.floor(low / DECADE);
  const last = Math.max(first + 1, (high + 1) / DECADE);
  const { bottom, height } = plotOf(track);
  const y = (level) => bottom - (Math.max(0, level / DECADE - first) / (last - first)) * height;
  for (let decade = first; decade <= last; decade++) drawGridLine(g, y(decade * DECADE), (decade > first ? "" : "≤ ") + roundly(1000 * 10 ** decade));
  return y;
}

// Equal periods of a round length that cover the visible range.
function bucketsFor(g, operationCount) {
  const length = roundStep(span(), Math.max(20, Math.min((g.right - g.left) / 5, operationCount / 4)));
  const from = Math.floor(V.from / length) * length;
  return { from, length, count: Math.floor((V.to - from) / length) + 1 };
}

function bucketAt(buckets, time) {
  const start = buckets.from + Math.floor((time - buckets.from) / buckets.length) * buckets.length;
  return [start, start + buckets.length];
}

// The range of the latency axis leaves out failures that are faster than every success. They are drawn on its floor.
function latencyRange(seen) {
  if (!O.level) {
    O.level = new Uint8Array(O.n);
    for (let o = 0; o < O.n; o++) O.level[o] = levelOf(O.stop[o] - O.start[o]);
  }
  const lowest = [LEVEL_COUNT, LEVEL_COUNT, LEVEL_COUNT];
  const { start, type, level } = O;
  const { from } = V;
  let high = 0;
  for (let i = 0; i < seen.length; i++) {
    const o = seen[i];
    if (type[o] === OPEN || start[o] < from) continue;
    if (level[o] < lowest[type[o]]) lowest[type[o]] = level[o];
    if (level[o] > high) high = level[o];
  }
  return [lowest[OK] < LEVEL_COUNT ? lowest[OK] : Math.min(...lowest), high];
}

function drawLatency(g, track, seen) {
  const [low, high] = latencyRange(seen);
  if (low > high) return drawHeading(g, track, [["no completed operation began in this range", ink.soft]]);
  const y = drawDurationAxis(g, track, low, high);
  const { top, height } = plotOf(track);
  const columns = Math.floor((g.right - g.left) / 2);
  const rows = Math.floor(height / 2) + 1;
  const rowOf = Uint16Array.from({ length: LEVEL_COUNT }, (_, level) => Math.max(0, y(level + 0.5) - top) / 2);
  const outcomes = new Uint8Array(columns * rows);
  const buckets = (track.buckets = bucketsFor(g, seen.length / 3));
  const counts = new Uint32Array(buckets.count * LEVEL_COUNT);
  const perNs = columns / (span() + 1);
  const { start, type, level } = O;
  const { from } = V;
  for (let i = 0; i < seen.length; i++) {
    const o = seen[i];
    if (type[o] === OPEN || start[o] < from) continue;
    outcomes[rowOf[level[o]] * columns + Math.floor((start[o] - from) * perNs)] |= 1 << type[o];
    if (type[o] === OK) counts[Math.floor((start[o] - buckets.from) / buckets.length) * LEVEL_COUNT + level[o]]++;
  }
  const extra = seen.length < 1000 ? 1 : 0;
  for (const outcome of [OK, FAIL, INFO])
    for (let row = 0; row < rows; row++) {
      const dots = (x, w) => fill(g, ink[TYPE[outcome]], g.left + 2 * x, top + 2 * row - 1, 2 * w + extra, 2 + extra, outcome === OK ? 0.45 : 1);
      eachRun(outcomes.subarray(row * columns, (row + 1) * columns), 1 << outcome, dots);
    }
  const lines = seen.length < PERCENTILES_MIN ? [] : [[0.99, ink.p99, "— 99th percentile"], [0.5, ink.p50, "— median"]];
  for (const [share, colour] of lines) {
    const points = Array.from({ length: buckets.count }, (_, n) => {
      const reached = percentile(counts.subarray(n * LEVEL_COUNT, (n + 1) * LEVEL_COUNT), share);
      return reached < 0 ? null : [g.inside(buckets.from + (n + 0.5) * buckets.length), y(reached + 0.5)];
    });
    stroke(g, colour, points, { width: 1.5 });
  }
  drawHeading(g, track, [...outcomeKey(), ...lines.map(([, colour, name]) => [name, colour])]);
}

const outcomeKey = () => [["■ ok", ink.ok], ["■ failed", ink.fail], ["■ unknown", ink.info]];

// The level of a histogram at which `share` of its total is reached; -1 if it is empty.
function percentile(counts, share) {
  const needed = Math.ceil(counts.reduce((a, b) => a + b, 0) * share);
  let sum = 0;
  return needed ? counts.findIndex((count) => (sum += count) >= needed) : -1;
}

// The median, the 99th percentile and the maximum of the latencies of those operations that succeeded.
// `f` is the code of their function, or -1 for any.
function latenciesOf(ops, f = -1) {
  const { start, stop, type, invoke } = O;
  const all = new Float64Array(ops.length);
  let count = 0;
  for (let i = 0; i < ops.length; i++) {
    const o = ops[i];
    if (type[o] === OK && (f < 0 || D.f[invoke[o]] === f)) all[count++] = stop[o] - start[o];
  }
  const sorted = all.subarray(0, count).sort();
  return count ? [50, 99, 100].map((percent) => took(sorted[Math.ceil((count * percent) / 100) - 1])) : [];
}

function describeLatency(track, time) {
  if (!track.buckets) return "";
  const [from, to] = bucketAt(track.buckets, time);
  const [median, tail, most] = latenciesOf(visible(from, to).filter((o) => O.start[o] >= from));
  return `${period(from, to)}: ${median ? `median ${median}, 99th percentile ${tail}, maximum ${most}` : "no request succeeded"}`;
}

// Count the operations by outcome, for the periods in which they completed: a triple for each.
function completions(ops, { from, length, count }) {
  const counts = new Uint32Array(3 * count);
  const { stop, type } = O;
  for (let i = 0; i < ops.length; i++) {
    const o = ops[i];
    const bucket = Math.floor((stop[o] - from) / length);
    if (type[o] !== OPEN && bucket >= 0 && bucket < count) counts[3 * bucket + type[o]]++;
  }
  return counts;
}

const totalsOf = (counts) => Array.from({ length: counts.length / 3 }, (_, n) => counts[3 * n] + counts[3 * n + 1] + counts[3 * n + 2]);

// The count that fills a chart. A short burst, such as the final reads, exceeds it, and so does not flatten the rest.
function usualMost(totals) {
  const sorted = totals.filter(Boolean).sort((a, b) => a - b);
  const usual = sorted[Math.floor(sorted.length * 0.85)] ?? 1;
  return sorted.findLast((total) => total <= 2.5 * usual) ?? 1;
}

// Stack the counts of each outcome as bars that grow up from `bottom`, and end at the count `most`.
function drawStacks(g, counts, { from, length }, { bottom, height }, most) {
  totalsOf(counts).forEach((total, n) => {
    const x = g.inside(from + n * length);
    const width = g.inside(from + (n + 1) * length) - x;
    let top = bottom;
    for (const outcome of [OK, FAIL, INFO]) {
      const h = (counts[3 * n + outcome] / Math.max(most, total)) * height;
      top -= h;
      if (h) fill(g, ink[TYPE[outcome]], x, top, width > 4 ? width - 1 : width, Math.max(h, 1), outcome === OK ? 0.6 : 1);
    }
  });
}

function drawThroughput(g, track, seen) {
  const buckets = (track.buckets = bucketsFor(g, seen.length));
  const counts = completions(filtered, buckets);
  const rateOfOne = (D.share * 1e9) / buckets.length;
  const totals = totalsOf(counts);
  const plot = plotOf(track);
  const needed = usualMost(totals) * rateOfOne;
  const by = roundStep(needed, Math.floor(plot.height / 13));
  const top = Math.ceil(needed / by) * by;
  for (let n = Math.round(top / by); n >= 0; n--) drawGridLine(g, plot.bottom - ((n * by) / top) * plot.height, n ? perSecond(n * by) : "0");
  drawStacks(g, counts, buckets, plot, top / rateOfOne);
  const peak = Math.max(...totals) * rateOfOne;
  if (peak > top * 1.001) {
    const text = `↑ ${perSecond(peak)}`;
    const x = g.inside(buckets.from + totals.indexOf(Math.max(...totals)) * buckets.length);
    write(g, text, Math.min(x, g.right - widthOf(text, SMALL)), track.y + HEADING / 2, { font: SMALL, colour: ink.soft, backed: true });
  }
  drawHeading(g, track, [[`responses per second, in periods of ${roundly(buckets.length)}`, ink.soft]]);
  drawOutages(g, plot);
}

const outageOf = ({ impact }) => (impact?.outage_ns ? { start: impact.during.stall[0], stop: impact.during.stall[1] } : null);

function drawOutages(g, plot) {
  D.faults.forEach((fault, id) => {
    const outage = outageOf(fault);
    if (!outage || !isInView(outage)) return;
    const box = boxOf(g, outage, plot.top - 2, 3);
    fill(g, ink.proof, box.x, box.y, box.w, box.h);
    const text = [`outage ${took(outage.stop - outage.start)}`, took(outage.stop - outage.start)].find((one) => widthOf(one, SMALL) < box.w + 8);
    if (text) write(g, text, box.x, plot.top + 8, { font: SMALL, colour: ink.proof, backed: true, item: faultItem(id) });
  });
}

function describeThroughput(track, time) {
  const { length } = track.buckets;
  const [from, to] = bucketAt(track.buckets, time);
  const [ok, failed, unknown] = Array.from(completions(filtered, { from, length, count: 1 }), (count) => count * D.share);
  return `${period(from, to)}: ${counted(ok, "success", "successes")} (${perSecond((ok * 1e9) / length)}), ${failed} failed, ${unknown} unknown`;
}

// How long updates took to reach half of the nodes, and all of them.
function drawSpreading(g, track) {
  const y = drawDurationAxis(g, track, levelOf(Math.max(1e6, Math.min(...D.spreading.map((p) => p[1])))), levelOf(Math.max(...D.spreading.map((p) => p[2]))));
  const seen = D.spreading.filter(([time]) => time >= V.from && time <= V.to);
  for (const [column, colour] of [[2, ink.p99], [1, ink.p50]]) {
    const points = seen.map((point) => [g.x(point[0]), y(levelOf(point[column]))]);
    stroke(g, colour, points, { width: 1.5 });
    for (const [x, top] of points.length < 60 ? points : []) disc(g, colour, x, top, 2);
  }
  drawHeading(g, track, [["time for an update to reach", ink.soft], ["— half of the nodes", ink.p50], ["— all nodes", ink.p99]]);
}

// --- overview: the whole run, which is redrawn only with the layout

const OVERVIEW = 22;
const wholeScale = () => scale(layout.width, layout.left, { from: D.begin, to: D.end });

function drawOverview() {
  $("overview").style.width = `${layout.width}px`;
  const g = frame($("overview"), wholeScale(), OVERVIEW);
  fill(g, ink.panel, g.left, 0, g.right - g.left, OVERVIEW);
  D.faults.forEach((_, id) => {
    const box = boxOf(g, faultItem(id), 0, 3, 1);
    fill(g, ink.fault, box.x, box.y, box.w, box.h, 0.6);
  });
  const count = Math.floor((g.right - g.left) / 3);
  const buckets = { from: D.begin, length: (D.end - D.begin + 1) / count, count };
  const counts = completions(filtered, buckets);
  drawStacks(g, counts, buckets, { bottom: OVERVIEW, height: OVERVIEW - 5 }, usualMost(totalsOf(counts)));
  for (const anomaly of D.anomalies) disc(g, ink.proof, g.inside(anomaly.moment), OVERVIEW - 4, 3);
  write(g, "overview", 0, OVERVIEW / 2, { room: g.left - 4, font: SMALL, colour: ink.soft });
  paintLabels(g);
}

function frameOverview() {
  const box = boxOf(wholeScale(), { start: V.from, stop: V.to }, 0, 0, 4);
  Object.assign($("visible").style, { left: `${box.x}px`, width: `${box.w}px` });
}
