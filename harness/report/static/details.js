// The tab Details: the selection, or else the legal order of a key, the anomaly, or figures of the visible range.
const fields = (pairs) =>
  element("dl", "fields", ...pairs.filter(([, value]) => value).flatMap(([name, value]) => [element("dt", "", name), element("dd", "", value)]));
const heading = (kind, title, ...actions) => element("div", "kind", element("h3", "", element("span", "", kind), " ", title), ...actions);
const twoColumns = (left, right) => element("div", "card", element("div", "", ...left), element("div", "", ...right));

// A table with a heading at the start of each row.
function figures(headings, rows) {
  const head = element("thead", "", element("tr", "", ...["", ...headings].map((text) => element("th", "", text))));
  const row = ([name, ...cells]) => element("tr", "", element("th", "", name), ...cells.map((cell) => element("td", "num", cell ?? "–")));
  return element("table", "figures", head, element("tbody", "", ...rows.map(row)));
}

PANELS.details = (isNew) => {
  const isOfRange = !V.item && !legalOrder() && !evidence();
  if (!isNew && !isOfRange) return;
  const parts = isOfRange ? rangeDetails() : V.item ? itemDetails(V.item) : legalOrder() ? orderDetails(legalOrder()) : anomalyDetails();
  const hadFocus = $("details").contains(document.activeElement);
  $("details").replaceChildren(...parts.filter(Boolean));
  $("details").scrollTop = 0;
  if (hadFocus) $("details").focus({ preventScroll: true });
};

function rangeDetails() {
  const seen = visible();
  const counts = D.fs.map(() => [0, 0, 0, 0]);
  for (let i = 0; i < seen.length; i++) counts[D.f[O.invoke[seen[i]]]][O.type[seen[i]]]++;
  const rows = D.fs.flatMap((f, code) => {
    if (!counts[code].some(Boolean)) return [];
    const [median, tail, most] = D.has.times ? latenciesOf(seen, code) : [];
    return [[f, ...counts[code].map((count) => count.toLocaleString("en")), ...(D.has.times ? [median, tail, most] : [])]];
  });
  const range = period(V.from, V.to, span() > 1e7 ? 3 : 6);
  return [
    heading("In view", `${counted(seen.length, "operation")} in ${range}`),
    D.share > 1 && element("p", "omission", `This page has only one in ${D.share} operations.`),
    element("div", "scroll", figures(["Ok", "Failed", "Unknown", "No response", ...(D.has.times ? ["Median latency", "99th percentile", "Maximum"] : [])], rows)),
    element("p", "note", "Select anything in the timeline to see its details here. The other tabs follow the selection too."),
  ];
}

function anomalyDetails() {
  const number = V.anomaly + 1;
  const card = cardOf(number);
  const order = D.orders.find((one) => one.anomaly === number);
  const previous = number > 1 && link({ anomaly: number - 1 }, "Previous");
  const next = number < D.anomalies.length && link({ anomaly: number + 1 }, "Next");
  const copy = card.querySelector(".card").cloneNode(true);
  if (order) copy.querySelector(".at").append(link({ key: order.key, anomaly: number }, "Show the longest legal order"));
  return [
    heading(`Anomaly ${number}`, card.querySelector("summary").textContent.replace(/^\d+\. /, ""), previous, next),
    copy,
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
    heading(order.key ? `Key ${order.key}` : "History", "The longest legal order", link({ anomaly: order.anomaly }, "Anomaly")),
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
  const title = heading(kind, cut(titleOf(item), 400), ...actions);
  if (item.kind === "fault") return [title, twoColumns([fields(faultFields(item))], [impactTable(D.faults[item.id].impact)]), surroundings(item)];
  const own = fields([...(item.kind === "op" ? operationFields(item.id) : momentFields(item, entry)), ...circumstances(item)]);
  const trace = entry?.more && element("pre", "", entry.more.join("\n"));
  return [title, item.kind === "op" ? twoColumns([own], [surroundings(item)]) : element("div", "", own, trace, surroundings(item))];
}

function impactTable(impact) {
  if (!impact) return null;
  const row = (name, cell) => [name, ...[impact.before, impact.during].map(cell)];
  const duration = (ns) => (ns === null ? null : took(ns));
  return figures(["Before", "During"], [
    row("Period", ({ start, stop }) => period(start, stop)),
    row("Requests that succeeded", ({ ok, sent }) => `${ok.toLocaleString("en")} of ${sent.toLocaleString("en")}`),
    row("Successes per second", (one) => one.ok_per_s.toLocaleString("en")),
    row("Median latency", ({ median }) => duration(median)),
    row("99th percentile", ({ p99 }) => duration(p99)),
    row("Longest time without success", ({ stall }) => stall && took(stall[1] - stall[0])),
  ]);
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
    ["Sent to", nodeOf(o) !== responderOf(o) && respondersOf(o).length < 2 && nodeOf(o)],
    ["Response from", D.has.nodes && O.type[o] < INFO && !responderOf(o) && (respondersOf(o).join(", ") || "not recorded")],
    ["Index", indexOf(o)],
    ["Evidence of", spaced(cites.slice(0, 5))],
  ];
}

function faultFields(item) {
  const fault = D.faults[item.id];
  const outage = outageOf(fault);
  return [
    ["Outage", outage && element("b", "tag invalid", `${took(outage.stop - outage.start)}: nothing succeeded in ${period(outage.start, outage.stop)}`)],
    ["Type", fault.family],
    ["When", fault.stop === null ? `from ${moment(fault.start)} to the end` : period(item.start, item.stop)],
    ["Outcome", fault.outcome],
    ["Observed", fault.observed],
    ["Recovery", fault.recovery],
    ["Parameters", fault.parameters && element("code", "", fault.parameters)],
  ];
}

function momentFields(item, entry) {
  return [
    ["When", (!entry || hasTime(entry)) && moment(item.start, 6)],
    ["Line", entry?.line?.toLocaleString("en")],
    ["Sent", entry?.sent !== undefined && `${took(entry.time - entry.sent)} earlier`],
    [entry && isLogged(entry) ? "Fields" : "Content", entry?.detail && element("code", "", entry.detail)],
  ];
}

// The state of an item's node, or of all nodes, and the faults in force at its time.
function circumstances(item) {
  const role = roleAt(item.node, item.stop);
  const faults = faultsAt(item).map((one) => element("div", "", link(partsOf(one), titleOf(one))));
  const state = role ? `${roleText(role)}, since ${moment(role[0])}` : "";
  const everyNode = item.kind === "moment" && !item.node ? D.roles.map(([node]) => [node, roleAt(node, item.start)]) : [];
  return [
    ...everyNode.map(([node, one]) => [node, one && roleText(one)]),
    ["Node", item.node && element("span", "", link({ nodes: item.node }, item.node), state && ` (${state})`)],
    ["Faults", faults.length && element("div", "", ...faults)],
  ];
}
