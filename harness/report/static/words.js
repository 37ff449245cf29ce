// Times, operations and other items in words.
const OUTCOME = ["ok", "failed: did not take effect", "unknown: may take effect at any later time", "no response"];
const LOOKS = ["leader", "candidate", "follower", "down", "paused", "unknown"];

const counted = (n, noun, plural = `${noun}s`) => `${n.toLocaleString("en")} ${n === 1 ? noun : plural}`;
const byName = new Intl.Collator("en", { numeric: true }).compare;
// A number is not cut, because it would read as another.
const startOf = (text, length) => (/\d/.test(text[length]) && text.slice(0, length).replace(/\d+$/, "")) || text.slice(0, length);
const cut = (text, limit) => (text.length > limit ? `${startOf(text, limit)}…` : text);
// Cut and not rounded, as in the checkers' explanations, so that order is kept.
const seconds = (ns, digits = 3) => (Math.floor(ns / 10 ** (9 - digits)) / 10 ** digits).toFixed(digits);
// In a history without times, a second stands for one op.
const moment = (ns, digits) => (D.has.times ? `${seconds(ns, digits)} s` : `op ${Math.floor(ns / 1e9)}`);

function period(start, stop, digits = 3) {
  if (!D.has.times) return `${moment(start)} to ${moment(stop)}`;
  const first = seconds(start, digits);
  return first === seconds(stop, digits) ? `${first} s` : `${first}–${moment(stop, digits)}`;
}

function took(ns) {
  if (ns >= 1e9) return `${(ns / 1e9).toFixed(2)} s`;
  return ns >= 1e6 ? `${(ns / 1e6).toFixed(1)} ms` : `${(ns / 1e3).toFixed(0)} µs`;
}

const textOf = (line) => (line >= 0 && D.text[line] >= 0 ? D.texts[D.text[line]] : "");
const nodesOfLine = (line) => D.nodes[D.node[line]];
const valueOf = (o) => textOf(O.complete[o]) || textOf(O.invoke[o]);
const keyOf = (o) => D.keys[D.key[O.invoke[o]]];
const nodeOf = (o) => nodesOfLine(O.invoke[o])[0] ?? "";
// The nodes that responded, or the one that was asked if none did. The list is empty if they are unknown.
const respondersOf = (o) => nodesOfLine(O.complete[o] >= 0 ? O.complete[o] : O.invoke[o]);
const responderOf = (o) => (respondersOf(o).length === 1 ? respondersOf(o)[0] : "");
// "n2", or "n2 → n0" if another node responded than the one that was asked.
function routeOf(o) {
  if (responderOf(o) === nodeOf(o)) return nodeOf(o);
  if (respondersOf(o).length > 1 || !nodeOf(o)) return respondersOf(o).join(", ");
  return `${nodeOf(o)} → ${responderOf(o) || "?"}`;
}
const errorOf = (o) => (O.complete[o] >= 0 ? D.errors[D.error[O.complete[o]]] : "");
const fOf = (o) => D.fs[D.f[O.invoke[o]]];
const processOf = (o) => D.processes[D.process[O.invoke[o]]];
const indexOf = (o) => D.index[O.invoke[o]] + (O.complete[o] >= 0 ? `–${D.index[O.complete[o]]}` : "");
const outcomeOf = (o) => OUTCOME[O.type[o]] + (errorOf(o) ? ` (${errorOf(o)})` : "");

// Long lists keep only their ends, [1,2,…,8,9], or their start if the payload lacks the rest.
const TRUNCATED_LIST = /\[((?:[^[\],]+,){3})[^[\]]*… \(\d+ characters\)$/;
const abridged = (text) => text.replace(TRUNCATED_LIST, "[$1…]").replace(/\[((?:[^[\],]+,){2})(?:[^[\],]+,){4,}((?:[^[\],]+,){2}[^[\],]+)\]/g, "[$1…,$2]");

// "write key 3: 7", "read key 3 = 7". A write keeps its own value if the response is only a receipt.
function shortOf(o) {
  const asked = textOf(O.invoke[o]);
  const answer = valueOf(o) === asked ? asked : abridged(valueOf(o));
  if (fOf(o) === "txn" && answer) return answer;
  const name = keyOf(o) ? `${fOf(o)} key ${keyOf(o)}` : fOf(o);
  if (!asked) return answer ? `${name} = ${answer}` : name;
  const request = `${name}${keyOf(o) ? ":" : ""} ${asked}`;
  return answer === asked || answer.startsWith("{") ? request : `${request} = ${answer}`;
}

// The keys of an operation: its own, or those of a transaction's steps (see prose.value).
const STEP = /(?:^|, )[\w-]+ (?:"((?:[^"\\]|\\.)*)"|([^ ,]+))/g;
function keysOf(o) {
  if (keyOf(o)) return [keyOf(o)];
  if (fOf(o) !== "txn") return [];
  return [...new Set(Array.from(textOf(O.invoke[o]).matchAll(STEP), (step) => step[1] ?? step[2]))];
}

// Without a leader, a role outlasts the epoch in which it began.
const roleText = ([, , role, term]) => D.looks[role] + (term && role < 3 ? `${D.looks[0] ? "," : " from"} ${D.epoch} ${term}` : "");
const entryWho = (entry) => (entry.sender ? `${entry.sender} → ${entry.node}` : entry.node);

function titleOf(item) {
  if (item.kind === "op") return shortOf(item.id);
  if (item.kind === "fault") return D.faults[item.id].what;
  if (item.kind === "event") return `${item.node} ${item.text}`;
  if (item.kind === "entry") return `${entryWho(D.records.entries[item.id])}: ${D.records.entries[item.id].text}`;
  const span = roleAt(item.node, item.start);
  return span ? `${item.node}: ${roleText(span)}` : item.node || "All nodes";
}

function sentenceOf(item) {
  if (item.kind === "entry" && !hasTime(D.records.entries[item.id])) return cut(titleOf(item), 200);
  const outcome = item.kind === "op" && O.type[item.id] !== OK ? `, ${outcomeOf(item.id)}` : "";
  return `${cut(titleOf(item), 200)} (${period(item.start, item.stop)}${outcome})`;
}
