// Unpacks a run's payload (compact_history.py, tracks.py). D is its header and lines; O has the operations as arrays.
const TYPE = ["ok", "fail", "info", "open"];
const [OK, FAIL, INFO, OPEN] = [0, 1, 2, 3];
const $ = (id) => document.getElementById(id);
const PAYLOADS = new Map([...document.querySelectorAll("script[data-payload]")].map((one) => [one.dataset.payload, one]));
const RUNS = [...PAYLOADS.keys()];
const unpacked = new Map();
let D = null;
let O = null;

async function unpack(run) {
  if (unpacked.has(run)) return unpacked.get(run);
  const data = parse(await inflate(PAYLOADS.get(run).textContent));
  unpacked.set(run, [data, pair(data)]);
  return unpacked.get(run);
}

function fromBase64(text) {
  if (Uint8Array.fromBase64) return Uint8Array.fromBase64(text);
  const raw = atob(text);
  const bytes = new Uint8Array(raw.length);
  for (let i = 0; i < raw.length; i++) bytes[i] = raw.charCodeAt(i);
  return bytes;
}

async function inflate(text) {
  const stream = new Response(fromBase64(text)).body.pipeThrough(new DecompressionStream("deflate"));
  return new Uint8Array(await new Response(stream).arrayBuffer());
}

// A column of small numbers. Most have one byte for each, and are then used as they are.
function codes(bytes, count) {
  if (bytes.length === count) return bytes;
  const out = new Int32Array(count);
  for (let i = 0, at = 0, shift = 0; i < count; at++) {
    out[i] |= (bytes[at] & 127) << shift;
    shift = bytes[at] > 127 ? shift + 7 : 0;
    if (!shift) i++;
  }
  return out;
}

// The running sum of a column of zigzag-encoded differences. It uses no shifts, as times exceed 32 bits.
function sums(bytes, count, factor) {
  const out = new Float64Array(count);
  let sum = 0;
  for (let i = 0, at = 0; i < count; i++) {
    const isNegative = bytes[at] & 1;
    let size = (bytes[at] & 127) >> 1;
    for (let unit = 64; bytes[at++] > 127; unit *= 128) size += (bytes[at] & 127) * unit;
    sum += isNegative ? -size - 1 : size;
    out[i] = sum * factor;
  }
  return out;
}

function parse(bytes) {
  const size = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0, true);
  const data = JSON.parse(new TextDecoder().decode(bytes.subarray(4, 4 + size)));
  let at = 4 + size;
  for (const [name, length] of data.columns) {
    const decode = name === "index" || name === "time" ? sums : codes;
    data[name] = decode(bytes.subarray(at, at + length), data.count, name === "time" ? data.unit : 1);
    at += length;
  }
  data.end = Math.max(data.end, data.begin + 1000);
  return data;
}

// Pair the lines into operations. Sets data.text: for each line, the number of its value's text, or -1.
function pair(data) {
  const most = data.count;
  const ops = {
    n: 0,
    invoke: new Int32Array(most),
    complete: new Int32Array(most).fill(-1),
    start: new Float64Array(most),
    stop: new Float64Array(most).fill(data.end),
    type: new Uint8Array(most).fill(OPEN),
    lane: new Int32Array(most),
    ofLine: new Int32Array(most),
  };
  const latest = new Int32Array(data.processes.length).fill(-1);
  const text = new Int32Array(most);
  let fresh = 0;
  for (let i = 0; i < most; i++) {
    const process = data.process[i];
    if (data.type[i] === 0) {
      latest[process] = ops.n;
      ops.invoke[ops.n] = i;
      ops.start[ops.n] = data.time[i];
      ops.lane[ops.n] = data.rows[process];
      ops.n++;
    } else {
      ops.complete[latest[process]] = i;
      ops.stop[latest[process]] = data.time[i];
      ops.type[latest[process]] = data.type[i] - 1;
    }
    const value = data.value[i];
    ops.ofLine[i] = latest[process];
    text[i] = value === 0 ? -1 : value === 1 ? text[ops.invoke[latest[process]]] : value === 2 ? fresh++ : value - 3;
  }
  data.text = text;
  return ops;
}

// The first position in [0, length) at which isPast holds; it must hold from there on.
function bisect(length, isPast) {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isPast(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

// The operation with this history index, or -1. Another tool's indexes may be out of order.
function operationOf(index) {
  const sorted = bisect(D.count, (line) => D.index[line] >= index);
  const line = D.index[sorted] === index ? sorted : D.index.indexOf(index);
  return line < 0 ? -1 : O.ofLine[line];
}
const operationsOf = (indexes) => [...new Set(indexes.map(operationOf))].filter((o) => o >= 0);
