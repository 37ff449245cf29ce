// The tab Logs: the nodes' log lines, events and messages in one list, with the faults and what the page lacks.
const LEVELS = new Map([
  ["notable", (entry) => entry.note !== undefined],
  ["errors", (entry) => entry.look === "error"],
  ["warnings", (entry) => entry.look === "error" || entry.look === "warning"],
  ["", (entry) => !isMessage(entry)],
  ["messages", () => true],
]);
const LEVEL_NAMES = { log: "info", repeated: "messages", lost: "lost" };
const isMessage = (entry) => Boolean(entry.sender) || entry.look === "repeated";
const involves = (entry, node) => !node || entry.node === node || entry.sender === node;
const hasTime = (entry) => D.records.is_timed || !isLogged(entry);

function gapText(gap) {
  if (gap.node) return `${counted(gap.lines, "line")} of ${gap.node} from line ${gap.first_line.toLocaleString("en")} on: only in its log file`;
  return `From here to ${moment(gap.stop)}, this page lacks messages and most events. The events are in trace.jsonl.`;
}

// A row of the list is an entry's item, or a `mark`: the start or the end of a fault, or a gap.
function logRows(test, node, hasEventGaps) {
  const { entries, gaps } = D.records;
  const own = [...entries.keys()].filter((id) => involves(entries[id], node) && test(entries[id])).map(entryItem);
  const edges = D.faults.flatMap((fault, id) => {
    const edge = (time, name) => ({ start: time, item: faultItem(id), mark: "fault", text: `Fault ${name}: ${fault.what}` });
    return fault.stop === null ? [edge(fault.start, "begins")] : [edge(fault.start, "begins"), edge(fault.stop, "ends")];
  });
  const lacking = gaps.filter((gap) => (gap.node ? involves(gap, node) : hasEventGaps));
  const marks = lacking.map((gap) => ({ start: gap.start, item: momentItem(Math.max(gap.start, D.begin), gap.node), mark: "gap", text: gapText(gap) }));
  return { count: own.length, rows: [...edges, ...own, ...marks].sort((a, b) => a.start - b.start) };
}

const timeCell = (time, item) => element("td", "num", link(partsOf(item), time < -1 ? "startup" : moment(Math.max(time, 0))));

function logRow(row) {
  if (row.mark) {
    const text = Object.assign(element("td", "text", row.text), { colSpan: 3, title: row.text });
    return element("tr", row.mark, timeCell(row.start, row.item), text);
  }
  const entry = D.records.entries[row.id];
  const isOpen = isSame(row, V.item);
  const notes = [entry.more && !isOpen && "(stack trace)", entry.note && `(${entry.note})`, entry.detail, isOpen && entry.line && `(line ${entry.line.toLocaleString("en")})`];
  const text = element("td", "text", entry.text, " ", element("span", "note", notes.filter(Boolean).join(" ")), isOpen && entry.more && element("pre", "", entry.more.join("\n")));
  const when = hasTime(entry) ? timeCell(entry.time, row) : element("td", "num", link(partsOf(row), `line ${entry.line}`));
  const who = Object.assign(element("td", "", entryWho(entry)), { title: entryWho(entry) });
  return element("tr", `${entry.look}${isOpen ? " open current" : ""}`, when, who, element("td", "level", LEVEL_NAMES[entry.look] ?? entry.look), text);
}

// The columns of a table of such rows, as wide as their contents need.
function logColumns(hasMessages) {
  const longest = Math.min(16, Math.max(2, ...D.roles.map(([node]) => node.length)));
  const widths = [12, hasMessages ? 2 * longest + 7 : longest + 3, 10];
  return element("colgroup", "", ...widths.map((width) => Object.assign(element("col"), { style: `width: ${width}ch` })), element("col"));
}

// The position of the selected entry, or else of the first row from this time on.
function anchorInLog(rows, time) {
  const selected = V.item?.kind === "entry" && isInView(momentItem(Math.min(Math.max(V.item.start, D.begin), D.end))) ? rows.findIndex((row) => isSame(row, V.item)) : -1;
  return selected >= 0 ? selected : bisect(rows.length, (n) => rows[n].start >= time);
}

const foundLines = remembering(() => {
  const hasLevel = LEVELS.get(option("level")) ?? LEVELS.get("");
  const words = option("log").toLowerCase().split(/\s+/).filter(Boolean);
  const hasWords = (entry) => {
    const text = [entryWho(entry), entry.text, entry.detail, entry.more].join(" ").toLowerCase();
    return words.every((word) => text.includes(word));
  };
  const isKept = (entry) => (hasNode(entry.node) || hasNode(entry.sender)) && hasLevel(entry) && (!words.length || hasWords(entry));
  const isChosen = ["notable", "errors", "warnings"].includes(option("level"));
  const { count, rows } = logRows(isKept, $("log-node").value, !isChosen);
  if (words.length) return { count, rows: rows.filter((row) => !row.mark) };
  // A few chosen lines need only the faults among them, and the last one before them.
  const isEntry = (row) => !row.mark;
  return { count, rows: isChosen ? rows.slice(Math.max(0, rows.findIndex(isEntry) - 1), rows.findLastIndex(isEntry) + 1) : rows };
});

const showLogRows = $("logs") && rowWindow($("log-list"), $("lines"), () => 4);

PANELS.logs = () => {
  const { entries, gaps } = D.records;
  const { count, rows } = foundLines(V.run, V.nodes, ...["level", "log", "of"].map(option));
  $("log-list").querySelector("colgroup")?.remove();
  $("lines").before(logColumns(option("level") === "messages"));
  const anchor = anchorInLog(rows, focusTime());
  const isMarked = (row) => V.item && V.item.kind !== "entry" && row === rows[anchor];
  const rowOf = (row) => {
    const made = logRow(row);
    if (isMarked(row)) made.classList.add("current");
    return made;
  };
  showLogRows({ items: rows, anchor, rowOf, itemOf: (row) => (row.mark ? null : row) });
  const lines = gaps.reduce((sum, gap) => sum + gap.lines, 0);
  const remarks = [
    `${count.toLocaleString("en")} of ${entries.length.toLocaleString("en")} entries`,
    lines > 0 && `${counted(lines, "line")} only in the files`,
    gaps.some((gap) => !gap.node) && "more events in trace.jsonl",
    !D.records.is_timed && "this run did not record the times of log lines",
  ];
  $("log-count").textContent = remarks.filter(Boolean).join("; ");
};

function fillLogNodes() {
  const nodes = new Set([...D.roles.map(([node]) => node), ...D.records.entries.map((entry) => entry.node).filter(Boolean)]);
  $("log-node")?.replaceChildren(new Option("all nodes", ""), ...[...nodes].map((node) => new Option(node, node)));
  for (const [level, test] of $("level") ? LEVELS : []) {
    const isEmpty = level === "messages" ? !D.records.entries.some(isMessage) : level !== "" && !D.records.entries.some(level === "notable" ? test : isLogged);
    $("level").querySelector(`[value="${level}"]`).hidden = isEmpty;
  }
}

// A few rows around an item, for its details.
function surroundings(item) {
  if (!$("logs") || !D.records.entries.length) return null;
  const node = item.kind === "fault" ? (D.faults[item.id].nodes.length === 1 ? D.faults[item.id].nodes[0] : "") : item.node;
  const level = item.kind === "entry" && isMessage(D.records.entries[item.id]) ? "messages" : "";
  const { rows: all } = logRows((entry) => LEVELS.get(level)(entry) && hasTime(entry), node, true);
  const rows = all.filter((row) => row.mark !== "fault" || !node || D.faults[row.item.id].nodes.includes(node));
  const anchor = anchorInLog(rows, item.start);
  const near = rows.slice(Math.max(0, anchor - 3), anchor + 6).map(logRow);
  for (const row of near) row.classList.remove("open");
  for (const trace of near.flatMap((row) => [...row.querySelectorAll("pre")])) trace.remove();
  const title = element("h4", "", node ? `On ${node} around this time ` : "Around this time ", element("span", "note", link({ tab: "logs", of: node, level, log: "" }, "Open the logs")));
  return element("div", "", title, element("table", "log", logColumns(Boolean(level)), element("tbody", "", ...near)));
}
