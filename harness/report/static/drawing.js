// Drawing on a canvas with a time axis. Text is collected and painted last, and never over other text.
const FONT = "12px system-ui, sans-serif";
const BOLD = `600 ${FONT}`;
const SMALL = "11px system-ui, sans-serif";
const PAD = 8;
const BADGE = 16;
const ink = {};

function readColours() {
  const style = getComputedStyle(document.documentElement);
  const names = ["page", "ink", "soft", "line", "panel", "link", "ok", "fail", "info", "proof", "fault", "p50", "p99"];
  for (const name of [...names, ...LOOKS]) ink[name] = style.getPropertyValue(`--${name}`).trim();
  ink.open = ink.info;
}

// Black or white, whichever is more legible on a "#rrggbb" colour.
function over(colour) {
  const n = parseInt(colour.slice(1), 16);
  return ((n >> 16) & 255) * 0.299 + ((n >> 8) & 255) * 0.587 + (n & 255) * 0.114 > 125 ? "#111111" : "#ffffff";
}

const ruler = document.createElement("canvas").getContext("2d");
let rulerFont = "";
function widthOf(text, font = FONT) {
  if (font !== rulerFont) ruler.font = font;
  rulerFont = font;
  return ruler.measureText(text).width;
}

// `text`, cut with an ellipsis to `room` pixels; "" if too little of it would remain.
function fitted(text, room, font) {
  const start = text.slice(0, Math.max(0, Math.ceil(room / 3)));
  if (start === text && widthOf(text, font) <= room) return text;
  const keep = bisect(start.length, (n) => widthOf(`${start.slice(0, n + 1)}…`, font) > room);
  return keep < 6 ? "" : `${startOf(text, keep).trimEnd()}…`;
}

// The horizontal geometry: names are left of `left`, and the range is drawn from there to `right`.
function scale(width, left, { from, to }) {
  const right = width - PAD;
  const x = (time) => left + ((time - from) / (to - from)) * (right - left);
  const inside = (time) => Math.min(Math.max(x(time), left), right);
  return { width, left, right, x, inside, time: (px) => from + ((px - left) / (right - left)) * (to - from) };
}

function frame(canvas, geometry, height) {
  const ratio = window.devicePixelRatio || 1;
  const w = Math.round(geometry.width * ratio);
  const h = Math.round(height * ratio);
  if (canvas.width !== w || canvas.height !== h) {
    canvas.width = w;
    canvas.height = h;
    canvas.style.height = `${height}px`;
  }
  const c = canvas.getContext("2d");
  c.setTransform(ratio, 0, 0, ratio, 0, 0);
  c.clearRect(0, 0, geometry.width, height);
  c.textBaseline = "middle";
  return { ...geometry, c, height, labels: [], places: new Map() };
}

function fill(g, colour, x, y, w, h, alpha = 1) {
  g.c.globalAlpha = alpha;
  g.c.fillStyle = colour;
  g.c.fillRect(x, y, w, h);
  g.c.globalAlpha = 1;
}

function outline(g, colour, { x, y, w, h }, width = 2) {
  g.c.strokeStyle = colour;
  g.c.lineWidth = width;
  g.c.strokeRect(x - width / 2, y - width / 2, w + width, h + width);
}

// A line through `points`, with a gap at each null.
function stroke(g, colour, points, { width = 1, dash = [], alpha = 1 } = {}) {
  const { c } = g;
  c.strokeStyle = colour;
  c.lineWidth = width;
  c.globalAlpha = alpha;
  c.setLineDash(dash);
  c.beginPath();
  points.forEach((point, n) => point && (points[n - 1] ? c.lineTo(...point) : c.moveTo(...point)));
  c.stroke();
  c.setLineDash([]);
  c.globalAlpha = 1;
}

function disc(g, colour, x, y, radius) {
  g.c.fillStyle = colour;
  g.c.beginPath();
  g.c.arc(x, y, radius, 0, 2 * Math.PI);
  g.c.fill();
}

function arrow(g, colour, [x1, y1], [x2, y2], style = {}) {
  const angle = Math.atan2(y2 - y1, x2 - x1);
  const barb = (turn) => [x2 - 6 * Math.cos(angle + turn), y2 - 6 * Math.sin(angle + turn)];
  stroke(g, colour, [[x1, y1], [x2, y2]], style);
  stroke(g, colour, [barb(0.45), [x2, y2], barb(-0.45)], { ...style, dash: [] });
}

// The box of an item in a row, at least `least` pixels wide.
function boxOf(g, item, y, h, least = 2) {
  const x = Math.min(g.inside(item.start), g.right - least);
  return { x, y, w: Math.max(g.inside(item.stop) - x, least), h };
}

// Queue `text` at x, centred on y, unless it would leave the canvas or touch other text. Returns whether it fits.
// `badge` is the number of a summary's event, `backed` clears what lies beneath, and `item` makes it clickable.
function write(g, text, x, y, { room = g.width - x, font = FONT, colour = ink.ink, badge = 0, backed = false, item = null } = {}) {
  const indent = badge ? BADGE + (text ? 3 : 0) : 0;
  const shown = fitted(text, room - indent, font);
  if ((!shown && !badge) || room < indent) return false;
  const h = badge ? BADGE : font === SMALL ? 11 : 13;
  const label = { text: shown, x, y: y - h / 2, w: indent + widthOf(shown, font), h, font, colour, badge, backed, item };
  const touches = (other) =>
    other.y < label.y + h && label.y < other.y + other.h && other.x < x + label.w + 2 && x < other.x + other.w + 2;
  if (x < 0 || x + label.w > g.width || label.y < 0 || label.y + h > g.height || g.labels.some(touches)) return false;
  g.labels.push(label);
  return true;
}

function paintLabels(g) {
  const { c } = g;
  for (const { text, x, y, w, h, font, colour, badge, backed } of g.labels) {
    if (backed) fill(g, ink.page, x - 1, y, w + 2, h, 0.95);
    if (badge) {
      disc(g, ink.ink, x + BADGE / 2, y + h / 2, BADGE / 2);
      c.font = `700 ${SMALL}`;
      c.fillStyle = ink.page;
      c.fillText(badge, x + (BADGE - c.measureText(badge).width) / 2, y + h / 2 + 1);
    }
    c.font = font;
    c.fillStyle = colour;
    c.fillText(text, x + (badge ? BADGE + 3 : 0), y + h / 2 + 1);
  }
}

// The least of 1, 2, 5, 10, 20... that divides `length` into at most `count` parts.
function roundStep(length, count) {
  const raw = length / count;
  const unit = 10 ** Math.floor(Math.log10(raw));
  return unit * (raw / unit > 5 ? 10 : raw / unit > 2 ? 5 : raw / unit > 1 ? 2 : 1);
}

// Put each piece, in the given order, into the first row that ends before it. `extent` gives its two ends.
function packed(pieces, extent) {
  const rows = [];
  const ends = [];
  for (const piece of pieces) {
    const [first, last] = extent(piece);
    const free = ends.findIndex((end) => end <= first);
    const row = free < 0 ? ends.length : free;
    ends[row] = last;
    (rows[row] ??= []).push(piece);
  }
  return rows;
}
