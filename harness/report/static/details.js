// The panel beside the tracks: the selection, the legal order of a key or the anomaly, and what the nodes did around it.

// Strings become text nodes, never markup.
function element(tag, className, ...children) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  made.append(...children.filter((child) => child || child === 0));
  return made;
}

function link(parts, ...children) {
  const made = element("a", "", ...children);
  made.href = `#${new URLSearchParams(parts)}`;
  return made;
}

function button(text, act) {
  const made = element("button", "", text);
  made.type = "button";
  made.addEventListener("click", act);
  return made;
}

const fields = (pairs) =>
  element("dl", "fields", ...pairs.filter(([, value]) => value).flatMap(([name, value]) => [element("dt", "", name), element("dd", "", value)]));
const heading = (kind, title, ...actions) => [element("p", "kind", element("span", "", kind), ...actions), element("h3", "", title)];
const outcomeDot = (o) => element("i", `dot ${TYPE[Math.min(O.type[o], INFO)]}`);

function drawDetails() {
  const parts = V.item ? itemDetails(V.item) : legalOrder() ? orderDetails(legalOrder()) : evidence() ? anomalyDetails() : runDetails();
  const hadFocus = $("details").contains(document.activeElement);
  $("details").replaceChildren(...parts.filter(Boolean));
  $("details").scrollTop = 0;
  if (hadFocus) $("details").focus({ preventScroll: true });
  $("spoken").textContent = V.item ? sentenceOf(V.item) : "";
}

function runDetails() {
  const counts = [0, 0, 0, 0];
  for (const o of filtered) counts[O.type[o]]++;
  const names = ["Ok", "Failed", "Unknown", "No response"];
  return [
    ...heading("Nothing selected", counted(filtered.length, "operation")),
    fields(names.map((name, type) => [name, counts[type] && counts[type].toLocaleString("en")])),
    element("p", "note", "Select anything in the timeline to see its details here."),
  ];
}

function anomalyDetails() {
  const number = V.anomaly + 1;
  const card = document.querySelector(`[data-run="${V.run}"] [data-anomaly="${number}"]`);
  const order = D.orders.find((one) => one.anomaly === number);
  const previous = number > 1 && link({ anomaly: number - 1 }, "Previous");
  const next = number < D.anomalies.length && link({ anomaly: number + 1 }, "Next");
  return [
    ...heading(`Anomaly ${number}`, card.querySelector("summary").textContent.replace(/^\d+\. /, ""), previous, next),
    order && element("p", "", link({ key: order.key, anomaly: number }, "Show the longest legal order", order.key && ` of key ${order.key}`)),
    card.querySelector(".card").cloneNode(true),
    surroundings(momentItem(evidence().moment)),
  ];
}

function orderDetails(order) {
  const row = (o, ...result) => {
    const meta = element("span", "meta", `${period(O.start[o], O.stop[o])} · client ${processOf(o)}`, O.type[o] >= INFO && " · outcome unknown");
    return element("li", "", link({ op: D.index[O.invoke[o]] }, meta, outcomeDot(o), shortOf(o), ...result));
  };
  const steps = order.steps.map(([index, state]) => row(operationOf(index), element("span", "note", ` leaves ${state}`)));
  const state = order.steps.at(-1)?.[1] ?? order.start;
  const stuck = row(operationOf(order.stuck), element("b", "tag invalid", ` cannot follow: the state is ${state}`));
  const earlier = steps.splice(0, Math.max(0, steps.length - 6));
  const start = order.left_out ? `After ${counted(order.left_out, "earlier operation")}, the state` : "At first, the state";
  const beginning = element("p", "note", `${start} is ${order.start}.`);
  const list = element("ol", "evidence", ...earlier);
  return [
    ...heading(order.key ? `Key ${order.key}` : "History", "The longest legal order", link({ anomaly: order.anomaly }, "Anomaly")),
    element("p", "", `In the ${order.model} model, this order explains every earlier response. No order also explains the last one.`),
    earlier.length ? element("details", "more", element("summary", "", counted(earlier.length, "earlier step")), beginning, list) : beginning,
    element("ol", "evidence order", ...steps, stuck),
  ];
}

function itemDetails(item) {
  const kinds = { op: "Operation", fault: "Fault", event: "Event", entry: "Event", moment: "Moment" };
  const entry = item.kind === "entry" ? D.records.entries[item.id] : null;
  const kind = entry?.sender ? "Message" : entry && isLogged(entry) ? "Log line" : kinds[item.kind];
  const actions = [button("Zoom", zoomToSelection), button("Close", () => select(null))];
  const own = item.kind === "op" ? operationFields(item.id) : item.kind === "fault" ? faultFields(item) : momentFields(item, entry);
  return [
    ...heading(kind, cut(titleOf(item), 400), ...actions),
    fields([...own, ...(item.kind === "fault" ? [] : circumstances(item))]),
    entry?.more && element("pre", "", entry.more.join("\n")),
    surroundings(item),
  ];
}

const spaced = (parts) => parts.length && element("span", "spaced", ...parts);

function operationFields(o) {
  const asked = textOf(O.invoke[o]);
  const answer = textOf(O.complete[o]);
  const index = D.index[O.invoke[o]];
  const cites = D.anomalies.flatMap((one, n) => (one.ops.includes(index) ? [link({ anomaly: n + 1 }, `anomaly ${n + 1}`)] : []));
  const latency = D.has.times && O.type[o] !== OPEN ? ` (${took(O.stop[o] - O.start[o])})` : "";
  return [
    ["Outcome", element("span", "", outcomeDot(o), outcomeOf(o))],
    ["When", period(O.start[o], O.stop[o]) + latency],
    ["Request", asked && !shortOf(o).includes(asked) && element("code", "", asked)],
    ["Response", answer && O.type[o] === OK && (!shortOf(o).includes(answer) || answer.length > 300) && element("code", "", answer)],
    ["Key", spaced(keysOf(o).map((key) => link({ key }, key)))],
    ["Client", link({ client: processOf(o) }, processOf(o))],
    ["Sent to", nodeOf(o) !== responderOf(o) && nodeOf(o)],
    ["Response from", respondersOf(o).length > 1 && respondersOf(o).join(", ")],
    ["Index", indexOf(o)],
    ["Evidence of", spaced(cites.slice(0, 5))],
  ];
}

function faultFields(item) {
  const fault = D.faults[item.id];
  return [
    ["Type", fault.family],
    ["When", fault.stop === null ? `from ${moment(fault.start)} to the end` : period(item.start, item.stop)],
    ["Outcome", fault.outcome],
    ["Observed", fault.observed],
    ["Availability", fault.availability],
  ];
}

function momentFields(item, entry) {
  return [
    ["When", moment(item.start)],
    ["Sent", entry?.sent !== undefined && `${took(entry.time - entry.sent)} earlier`],
    [entry && isLogged(entry) ? "Where" : "Content", entry?.detail && element("code", "", entry.detail)],
  ];
}

// The state of an item's node, or of all nodes, and the faults in force at its time.
function circumstances(item) {
  const role = roleAt(item.node, item.stop);
  const active = within(D.faults.map((_, id) => faultItem(id)), item.start, item.stop);
  const faults = active.slice(0, 8).map((one) => element("div", "", link(partsOf(one), titleOf(one))));
  const state = role ? `${roleText(role)}, since ${moment(role[0])}` : "";
  const everyNode = item.kind === "moment" && !item.node ? D.roles.slice(0, 12).map(([node]) => [node, roleAt(node, item.start)]) : [];
  return [
    ...everyNode.map(([node, one]) => [node, one && roleText(one)]),
    ["Node", item.node && element("span", "", link({ nodes: item.node }, item.node), state && ` (${state})`)],
    ["Faults", faults.length && element("div", "", ...faults)],
  ];
}

// --- the messages, events and log lines around an item

function surroundings(item) {
  const { entries, periods, lines_left_out: linesLeftOut } = D.records;
  if (!entries.length) return null;
  const node = item.kind === "entry" ? "" : item.node;
  const involves = (entry, test) => test(entry.node) || (entry.sender && test(entry.sender));
  const ids = [...entries.keys()].filter((id) => involves(entries[id], node ? (name) => name === node : hasNode));
  const at = item.kind === "entry" ? ids.indexOf(item.id) : bisect(ids.length, (n) => entries[ids[n]].time >= item.start);
  const past = bisect(ids.length, (n) => entries[ids[n]].time > item.stop);
  let first = Math.max(0, at - (item.start === item.stop ? 5 : 3));
  let last = Math.min(ids.length, Math.max(at, Math.min(past, at + 20)) + 5);
  const list = element("ol", "entries");
  const earlier = button("Earlier", () => show(Math.max(0, first - 40), last));
  const later = button("Later", () => show(first, Math.min(ids.length, last + 40)));
  function show(from, to) {
    first = from;
    last = to;
    list.replaceChildren(...ids.slice(from, to).map((id) => entryRow(id, item)));
    earlier.hidden = from === 0;
    later.hidden = to === ids.length;
  }
  show(first, last);
  const isCovered = !periods || periods.some(([start, stop]) => start <= item.stop && item.start <= stop);
  const covered = (periods ?? []).map(([start, stop]) => period(start, stop)).join(" and ");
  return element(
    "div",
    "",
    element("h4", "", node ? `On ${node} around this time` : "Around this time"),
    !isCovered && covered && element("p", "note", `This page has the nodes' events only for ${covered}.`),
    earlier,
    list,
    later,
    linesLeftOut > 0 && element("p", "note", `${counted(linesLeftOut, "log line")} further from the failure are only in the run's directory.`),
  );
}

function entryRow(id, item) {
  const entry = D.records.entries[id];
  const isAt = item.kind === "entry" ? item.id === id : entry.time >= item.start && entry.time <= item.stop;
  const when = element("span", "meta", entry.time < 0 ? "startup" : seconds(entry.time));
  const text = isLogged(entry) ? element("code", "", cut(entry.text, 160)) : entry.text;
  const detail = !isLogged(entry) && entry.detail && element("span", "note", ` ${cut(entry.detail, 60)}`);
  const trace = entry.more && element("span", "note", " (stack trace)");
  const what = element("span", "", element("b", "", entryWho(entry)), " ", text, detail, trace);
  return element("li", `${entry.look}${isAt ? " current" : ""}`, link({ entry: id }, when, what));
}
