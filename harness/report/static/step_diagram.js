// Draws the sequence diagram. Each message has a line of its own, so that no arrows or labels cross.
const LABEL_MAX = 46;
const LINE_MAX = 64;
const VALUE_SHOWN_MAX = 28;
const UNLABELLED = /^(msg_id|in_reply_to)$|signature|(^|\.)kind$/;
const BLANK = ['""', "[]", "{}"];

const cutAtWord = (text) => cut(text, LABEL_MAX).replace(/[,:]? [^ ]*…$/, " …");
// A message such as a vote may say in a field which kind it is.
const nameOf = ({ type, fields: { kind } }) => cut(kind ? `${type} ${unquoted(kind)}` : type, LABEL_MAX);
const laneOf = (name) => (S.columns.indexOf(name) + 0.5) / S.columns.length;
const flagElements = (message) => flagsOf(message).map(([look, text]) => element("span", `flag ${look}`, text));
const unquoted = (text) => text.replace(/^"([^\d\s"][^\s"]*|\w+…′*)"$/, "$1");

function styled(made, properties) {
  for (const [name, value] of Object.entries(properties)) made.style.setProperty(`--${name}`, value);
  return made;
}

// A line with content near the fraction `x` of the width. The content never leaves the diagram.
const lineAt = (x, content) => styled(element("div", "near", content), { x });

// As many of a message's fields as fit on an arrow.
function gistOf(message) {
  const parts = [];
  const room = LINE_MAX - nameOf(message).length - flagsOf(message).reduce((sum, [, text]) => sum + text.length, 0);
  for (const [name, value] of Object.entries(message.fields)) {
    if (UNLABELLED.test(name) || BLANK.includes(value) || unquoted(value) === message.src) continue;
    const part = `${name.split(".").at(-1)}=${cut(unquoted(value), VALUE_SHOWN_MAX)}`;
    if ([...parts, part].join(" ").length > room) return `${parts.join(" ").replace(/…$/, "")}\u00a0…`;
    parts.push(part);
  }
  return parts.join(" ");
}

function messageLine(message, count = 1) {
  const [from, to] = [sourceOf(message), targetOf(message)].map(laneOf);
  const client = { request: message.src, reply: message.dst }[message.kind];
  const label = element("span", "label", count > 1 && `${count} × `, client && `${partyName(client)} `, element("b", "", nameOf(message)), count > 1 ? " " : ` ${gistOf(message)} `, ...flagElements(message));
  const shaft = styled(element("i", `shaft ${to > from ? "right" : "left"}`), { x: Math.min(from, to), length: Math.abs(to - from) });
  const line = element("div", `wire ${flagsOf(message)[0]?.[0] ?? (client ? "client" : "")}`, lineAt((from + to) / 2, label), shaft);
  line.title = `${message.src} → ${message.dst}`;
  return line;
}

// The lost messages of one type to one node share an arrow.
function leavingLines(messages) {
  return messages.flatMap((message) => {
    const alike = messages.filter((other) => other === message || (isLost(other) && ["type", "dst", "fate"].every((name) => other[name] === message[name])));
    return alike[0] === message ? [messageLine(message, alike.length)] : [];
  });
}

function conflictBox({ src, subject, versions }, valueMax = Infinity) {
  const version = ([receivers, differing]) =>
    element("div", "", element("b", "", `to ${receivers.join(", ")}`), ...Object.entries(differing).map(([name, value]) => element("code", "", `${name}=${cut(unquoted(value), valueMax)}`)));
  return element("div", "conflict", element("p", "", `Byzantine ${src} sent ${versions.length} versions of ${subject}`), element("div", "versions", ...versions.map(version)));
}

const conflictsOf = (messages) => [...new Set(messages.map((message) => S.conflicts[message.conflict]))].filter(Boolean);

// `drawn` has the conflicts that earlier rows show.
function stepRow(step, drawn) {
  const x = laneOf(step.node);
  const leaving = step.sent.filter((message) => !message.arrived);
  const isBare = !step.received.length && !leaving.length && step.sent.length > 0;
  const gist = step.gist ?? (isBare ? `sent ${step.sent[0].type}` : "");
  const conflicts = conflictsOf(step.received).filter((conflict) => !drawn.has(conflict));
  conflicts.forEach((conflict) => drawn.add(conflict));
  const lanes = element(
    "div",
    "lanes",
    ...step.received.map((message) => messageLine(message)),
    gist && lineAt(x, element("span", "act", element("b", "", step.node), " ", cutAtWord(gist))),
    ...leavingLines(leaving),
    ...conflicts.map((conflict) => conflictBox(conflict, VALUE_SHOWN_MAX)),
    ...step.marks.map((mark) => lineAt(x, element("span", step.is_violation ? "cited wrong" : "cited", mark))),
  );
  step.row = element("div", `step ${step.relevance ?? "other"}`, element("span", "gutter", String(step.number)), styled(lanes, { node: x }));
  Object.assign(step.row, { id: `step-${step.position}`, role: "option", ariaSelected: "false" });
  step.row.addEventListener("click", () => selectStep(step));
  return step.row;
}

// "14 repeated steps: heartbeat, timer heartbeat"
function foldText(steps) {
  const names = steps.flatMap((step) => (step.received.length ? step.received.map((message) => message.type) : step.events.slice(0, 1).map((text) => text.replace(/ [#(].*/, ""))));
  const kinds = [...new Set(names)];
  const lost = steps.flatMap((step) => step.sent.filter(isLost)).length;
  const noun = steps.every((step) => step.is_periodic) ? "repeated step" : steps.some((step) => step.relevance) ? "step" : "concurrent step";
  return counted(steps.length, noun) + (kinds.length ? `: ${cutAtWord(kinds.join(", "))}` : "") + (lost ? `; ${counted(lost, "message")} lost` : "");
}

function foldRow(steps, omitted) {
  const opener = steps.length > 0 && Object.assign(button(foldText(steps), () => unfoldSteps(steps)), { tabIndex: -1 });
  return element("div", "fold", opener, omitted > 0 && element("span", "", `${S.is_partial ? "at least " : ""}${counted(omitted, "step")} not in this page`));
}

function* diagramRows() {
  const drawn = new Set();
  const faults = [...S.faults];
  let folded = [];
  let omitted = 0;
  function* closeFold() {
    if (omitted || folded.length) yield foldRow(folded, omitted);
    folded = [];
    omitted = 0;
  }
  for (const step of S.steps) {
    while (faults[0]?.[0] <= step.time_ns) {
      const [time, text] = faults.shift();
      yield* closeFold();
      yield element("div", "fault-line", `${text} (${moment(time)})`);
    }
    omitted += step.omitted;
    step.row = null;
    if (isStepShown(step)) {
      yield* closeFold();
      yield stepRow(step, drawn);
    } else folded.push(step);
  }
  yield* closeFold();
}

function drawSequence() {
  const heads = S.columns.map((name) => element("span", "", element("b", "", name), S.byzantine.has(name) && element("small", "", "Byzantine")));
  const sheet = element("div", "sheet", element("div", "heads", ...heads), ...diagramRows());
  $("sequence").replaceChildren(styled(sheet, { columns: S.columns.length }));
}

// Mark the selected row, and follow each of its messages up the sender's column to the step that sent it.
function markSelectedRow() {
  const { row, received } = S.selected;
  const box = $("sequence");
  for (const old of box.querySelectorAll('[aria-selected="true"]')) old.ariaSelected = "false";
  for (const old of box.querySelectorAll(".flight")) old.remove();
  row.ariaSelected = "true";
  box.setAttribute("aria-activedescendant", row.id);
  received.forEach((message, number) => {
    const origin = sendingStep(message)?.row;
    if (!origin) return;
    const shaft = row.querySelectorAll(".shaft")[number];
    const height = shaft.getBoundingClientRect().top - origin.getBoundingClientRect().bottom + 6;
    shaft.append(styled(element("i", "flight"), { height: `${height}px` }));
  });
  const margin = Math.min(box.clientHeight / 5, 90);
  box.scrollTop = Math.min(Math.max(box.scrollTop, row.offsetTop + row.offsetHeight + margin - box.clientHeight), row.offsetTop - margin);
  box.scrollLeft = laneOf(S.selected.node) * box.scrollWidth - box.clientWidth / 2;
}
