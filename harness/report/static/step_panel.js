// The selected step in full: its messages, its effects, the code that ran, and how to stop there in a debugger.
const panelPart = (title, items) => (items.length ? [element("h4", "", title), ...items] : []);
const unmarkedEvents = (step) => step.events.filter((text) => !step.marks.some((mark) => mark.endsWith(text)));
const codeLines = (texts) => texts.map((text) => element("code", "line", text));

function stepLink(text, number, step) {
  if (!number || step === S.selected) return "";
  return step ? Object.assign(button(`${text} ${number}`, () => selectStep(step)), { className: "jump" }) : element("span", "note", `${text} ${number}`);
}

function messageCard(message, isReceived) {
  const other = isReceived
    ? stepLink(S.is_simulated ? "sent in step" : "sent after step", message.sent, sendingStep(message))
    : stepLink("arrives in step", message.arrived, arrivingStep(message));
  const content = Object.entries(message.fields).flatMap(([name, value]) => [element("span", "note", `${name}=`), `${value} `]);
  return element(
    "div",
    "message-card",
    element("p", "", element("b", "", message.type), isReceived ? ` from ${partyName(message.src)} ` : ` to ${partyName(message.dst)} `, ...flagElements(message), " ", other),
    element("code", "", ...content),
    message.unsynced && element("p", "note", `left before write #${message.unsynced} was synced`),
  );
}

// [3, 4, 5, 9] as "3–5, 9"
function lineRanges(lines) {
  const starts = lines.filter((line) => !lines.includes(line - 1));
  const ends = lines.filter((line) => !lines.includes(line + 1));
  return starts.map((start, number) => (start === ends[number] ? start : `${start}–${ends[number]}`)).join(", ");
}

function callLine([depth, name, file, given, lines, result]) {
  const call = element("code", "", element("b", "", name), `(${given})`, result && ` → ${result}`);
  return styled(element("div", "call", call, " ", element("span", "note", `${file}:${lineRanges(lines)}`)), { depth: Math.min(depth, 8) });
}

function debuggerHelp(step) {
  if (!S.is_simulated || (S.has_states && !step.calls.length)) return [];
  if (!S.replay) return [element("p", "", "In your test, this gives the node just before the step:"), ...codeLines([`core = result.state("${step.node}", ${step.number - 1}); breakpoint()`])];
  const command = element("code", "line command", `${S.replay} `, element("span", "", `--break ${step.id}`));
  return [element("div", "copyable", command, Object.assign(element("button", "copy", "Copy"), { type: "button" }))];
}

const harmfulEdit = (step) => (step === S.blamed ? [element("pre", "harmful", S.blame.source), ...S.blame.details.map((text) => element("p", "", text))] : []);

function drawStepPanel() {
  const step = S.selected;
  const more = step.calls_omitted ? [element("p", "note", `${counted(step.calls_omitted, "further call")} not listed`)] : [];
  $("step").replaceChildren(
    element("h3", "", `Step ${step.number} on ${step.node} `, link({ at: inSeconds(step.time_ns), node: step.node }, moment(step.time_ns, 6))),
    ...step.marks.map((mark) => element("p", step.is_violation ? "cited wrong" : "cited", mark)),
    ...panelPart("The harmful edit", harmfulEdit(step)),
    ...panelPart("Received", step.received.map((message) => messageCard(message, true))),
    ...panelPart("Read from disk", codeLines(step.recovered)),
    ...panelPart("Events", unmarkedEvents(step).map((text) => element("p", "", text))),
    ...panelPart("Effects", codeLines(step.effects)),
    ...panelPart(S.is_simulated ? "Sent" : "Sent next", step.sent.map((message) => messageCard(message, false))),
    ...conflictsOf([...step.received, ...step.sent]).map((conflict) => conflictBox(conflict)),
    ...panelPart("Stop here in a debugger", debuggerHelp(step)),
    ...panelPart("Functions and lines that ran", [...step.calls.map(callLine), ...more]),
  );
}
