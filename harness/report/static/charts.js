// The tracks that summarize operations: latency, throughput and the spreading of updates; and the overview.
const LEVELS = 22;
const PERCENTILES_MIN = 200;

function chartTracks(isNarrow) {
  if (!D.has.times || !O.n) return [];
  const latency = { name: "latency", height: 2 * LEVELS + 8, draw: drawLatency };
  const throughput = { name: isNarrow ? "rate" : "throughput", height: 30, draw: drawThroughput };
  return [latency, throughput, ...(D.spreading.length ? [{ name: "spreading", height: 40, draw: drawSpreading }] : [])];
}

const scaleLabel = (g, text, y) => write(g, text, g.left + 3, y, { font: SMALL, colour: ink.soft, backed: true });

// A logarithmic scale that holds `low` to `high` ns. `share` gives a duration's place on it, from 0 to 1.
function durations(low, high) {
  const first = Math.floor(Math.log10(Math.max(low, 1000)));
  const last = Math.max(first + 1, Math.ceil(Math.log10(Math.max(high, 1000))));
  return { first, last, share: (ns) => Math.max(0, Math.log10(Math.max(ns, 1)) - first) / (last - first) };
}

function drawDurations(g, track, { first, last }) {
  const text = (power) => took(10 ** power).replace(/\.0+ /, " ");
  scaleLabel(g, text(last), track.y + 8);
  scaleLabel(g, text(first), track.y + track.height - 8);
}

// Each operation's height on the latency scale, which is the same for every range.
function latencyLevels() {
  if (O.latency) return O.latency;
  let low = Infinity;
  let high = 0;
  for (let o = 0; o < O.n; o++) {
    if (O.type[o] === OPEN) continue;
    low = Math.min(low, O.stop[o] - O.start[o]);
    high = Math.max(high, O.stop[o] - O.start[o]);
  }
  const axis = durations(Math.min(low, high), high);
  const levels = new Uint8Array(O.n);
  for (let o = 0; o < O.n; o++) levels[o] = Math.min(LEVELS - 1, axis.share(O.stop[o] - O.start[o]) * LEVELS);
  O.latency = { axis, levels };
  return O.latency;
}

const bucketCount = (g, n) => Math.max(8, Math.min(Math.floor((g.right - g.left) / 6), Math.ceil(n / 10)));

function drawLatency(g, track, seen) {
  const { axis, levels } = latencyLevels();
  const columns = Math.floor((g.right - g.left) / 2);
  const buckets = bucketCount(g, seen.length);
  const outcomes = new Uint8Array(columns * LEVELS);
  const counts = new Uint32Array(buckets * LEVELS);
  const length = span() + 1;
  for (let i = 0; i < seen.length; i++) {
    const o = seen[i];
    if (O.type[o] === OPEN || O.start[o] < V.from) continue;
    const share = (O.start[o] - V.from) / length;
    outcomes[levels[o] * columns + Math.floor(share * columns)] |= 1 << O.type[o];
    if (O.type[o] === OK) counts[Math.floor(share * buckets) * LEVELS + levels[o]]++;
  }
  const y = (level) => track.y + track.height - 6 - 2 * level;
  const extra = seen.length < 500 ? 1 : 0;
  for (const outcome of [OK, FAIL, INFO])
    for (let level = 0; level < LEVELS; level++) {
      const dots = (x, w) => fill(g, ink[TYPE[outcome]], g.left + 2 * x, y(level), 2 * w + extra, 2 + extra, outcome === OK ? 0.55 : 1);
      eachRun(outcomes.subarray(level * columns, (level + 1) * columns), 1 << outcome, dots);
    }
  for (const [share, colour] of seen.length < PERCENTILES_MIN ? [] : [[0.99, ink.p99], [0.5, ink.p50]]) {
    const points = Array.from({ length: buckets }, (_, n) => {
      const level = percentile(counts.subarray(n * LEVELS, (n + 1) * LEVELS), share);
      return level < 0 ? null : [g.left + ((n + 0.5) * (g.right - g.left)) / buckets, y(level) + 1];
    });
    stroke(g, colour, points, { width: 1.5 });
  }
  drawDurations(g, track, axis);
}

// The level of a histogram at which `share` of its total is reached; -1 if it is empty.
function percentile(counts, share) {
  const needed = Math.ceil(counts.reduce((a, b) => a + b, 0) * share);
  let sum = 0;
  return needed ? counts.findIndex((count) => (sum += count) >= needed) : -1;
}

// Stack the counts of each outcome, which are `count` triples, as bars that grow up from `bottom`.
function drawStacks(g, counts, bottom, height) {
  const count = counts.length / 3;
  const width = (g.right - g.left) / count;
  let most = 1;
  for (let n = 0; n < count; n++) most = Math.max(most, counts[3 * n] + counts[3 * n + 1] + counts[3 * n + 2]);
  for (let n = 0; n < count; n++) {
    let top = bottom;
    for (const outcome of [OK, FAIL, INFO]) {
      const h = (counts[3 * n + outcome] / most) * height;
      top -= h;
      if (h) fill(g, ink[TYPE[outcome]], g.left + n * width, top, width > 4 ? width - 1 : width, Math.max(h, 1), outcome === OK ? 0.5 : 1);
    }
  }
  return most;
}

// Count the operations by outcome, in `count` equal parts of [from, to] by when they completed.
function completions(ops, from, to, count) {
  const counts = new Uint32Array(3 * count);
  const perNs = count / (to - from + 1);
  for (let i = 0; i < ops.length; i++) {
    const o = ops[i];
    if (O.type[o] !== OPEN && O.stop[o] <= to) counts[3 * Math.floor((O.stop[o] - from) * perNs) + O.type[o]]++;
  }
  return counts;
}

function drawThroughput(g, track, seen) {
  const count = Math.max(40, bucketCount(g, seen.length));
  const counts = completions(seen, V.from, V.to, count);
  const most = drawStacks(g, counts, track.y + track.height - 2, track.height - 6);
  const rate = (most * D.share * count * 1e9) / span();
  // A few operations make no rate.
  if (seen.length >= 5 * count) scaleLabel(g, `${rate.toLocaleString("en", { maximumSignificantDigits: 2 })}/s`, track.y + 8);
}

// How long updates took to reach half of the nodes, and all of them.
function drawSpreading(g, track) {
  const axis = durations(Math.max(1e6, Math.min(...D.spreading.map((p) => p[1]))), Math.max(...D.spreading.map((p) => p[2])));
  const seen = D.spreading.filter(([time]) => time >= V.from && time <= V.to);
  const y = (ns) => track.y + track.height - 4 - axis.share(ns) * (track.height - 8);
  for (const [column, colour] of [[2, ink.p99], [1, ink.p50]]) {
    const points = seen.map((point) => [g.x(point[0]), y(point[column])]);
    stroke(g, colour, points, { width: 1.5 });
    for (const [x, top] of points.length < 60 ? points : []) disc(g, colour, x, top, 2);
  }
  drawDurations(g, track, axis);
}

// --- overview: the whole run, which is redrawn only with the layout

const wholeScale = () => scale(layout.width, layout.left, { from: D.begin, to: D.end });

function drawOverview() {
  const g = frame($("overview"), wholeScale(), 30);
  fill(g, ink.panel, g.left, 0, g.right - g.left, 30);
  D.faults.forEach((_, id) => {
    const box = boxOf(g, faultItem(id), 0, 3, 1);
    fill(g, ink.fault, box.x, box.y, box.w, box.h, 0.6);
  });
  // Square roots keep a burst, such as the final reads, from flattening all else.
  const counts = completions(filtered, D.begin, D.end, Math.floor((g.right - g.left) / 3));
  drawStacks(g, Float32Array.from(counts, Math.sqrt), 30, 24);
  for (const anomaly of D.anomalies) disc(g, ink.proof, g.inside(anomaly.moment), 26, 3);
  write(g, "overview", 0, 15, { room: g.left - 4, font: SMALL, colour: ink.soft });
  paintLabels(g);
}

function frameOverview() {
  const box = boxOf(wholeScale(), { start: V.from, stop: V.to }, 0, 0, 4);
  Object.assign($("visible").style, { left: `${box.x}px`, width: `${box.w}px` });
}
