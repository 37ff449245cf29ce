// The tabs below the timeline, and how the window is divided. Only the open tab follows the selection.
// tab -> a function that brings its panel up to date. Other scripts add theirs.
const PANELS = { faults: markFaults, checks: markAnomaly };
const [SPLIT_USUAL, SPLIT_STEPS, SPLIT_MAX] = [58, 24, 85];

const tabButtons = () => [...$("tabs").children];
const tabName = (tab) => tab.id.slice("tab-".length);
const openTab = () => ($(`tab-${option("tab")}`) ? option("tab") : "details");

// The timeline's share of the window's height, in percent.
function split() {
  const chosen = Number.parseFloat(option("split"));
  if (Number.isNaN(chosen)) return openTab() === "steps" ? SPLIT_STEPS : SPLIT_USUAL;
  return Math.min(Math.max(chosen, 0), SPLIT_MAX);
}

function arrangeWindow() {
  for (const tab of tabButtons()) {
    const isOpen = tabName(tab) === openTab();
    Object.assign(tab, { ariaSelected: String(isOpen), tabIndex: isOpen ? 0 : -1 });
    $(tabName(tab)).hidden = !isOpen;
  }
  const { classList, style } = $("viewer");
  classList.toggle("wide", openTab() !== "details");
  classList.toggle("maximized", !split());
  classList.toggle("no-summary", Boolean(option("summary")) || !split());
  style.setProperty("--split", `${split()}%`);
  $("splitter").ariaValueNow = split();
  $("maximize").textContent = split() ? "Maximize" : "Restore";
  $("sidebar").textContent = option("summary") ? "» Summary" : "«";
  $("sidebar").title = $("sidebar").ariaLabel = option("summary") ? "Show the summary" : "Hide the summary";
}

let panelTimer = 0;
let panelDrawn = null;

// A change of the range alone can wait until the timeline rests.
function drawPanel(isUrgent) {
  clearTimeout(panelTimer);
  if (isUrgent) panelDrawn = PANELS[openTab()]?.(true);
  else panelTimer = setTimeout(() => stale.isQueued || PANELS[openTab()]?.(false), 60);
}

function showSelection() {
  const sentence = V.item ? sentenceOf(V.item) : "";
  $("spoken").textContent = sentence;
  const shown = sentence && openTab() !== "details" && Object.assign(link({ tab: "details" }, sentence), { title: sentence });
  $("selected").replaceChildren(shown || "");
  $("summary").querySelectorAll(".events li").forEach((row, n) => row.classList.toggle("current", isSame(pins()[n]?.item, V.item)));
}

// Mark the selected fault, or those that were in force at the selection.
function markFaults(isNew) {
  if (!isNew) return;
  const faults = V.item?.kind === "fault" ? [V.item] : V.item ? faultsAt(V.item) : [];
  const rows = [...$("faults").querySelectorAll(`[data-run="${V.run}"] tr[data-fault]`)];
  const isOf = ({ fault, at }, item) => {
    const { number, start } = D.faults[item.id];
    return Number(fault) === number && (Number(at) === start || rows.filter((row) => row.dataset.fault === fault).length === 1);
  };
  for (const row of rows) row.classList.toggle("current", faults.some((item) => isOf(row.dataset, item)));
  const first = rows.find((row) => row.matches(".current"));
  if (first) scrollWithin($("faults"), first);
}

const cardOf = (number) => $("checks").querySelector(`[data-run="${V.run}"] [data-anomaly="${number}"]`);

function markAnomaly() {
  $("checks").querySelector(".anomaly.current")?.classList.remove("current");
  cardOf(V.anomaly + 1)?.classList.add("current");
}

function showOptions() {
  for (const input of document.querySelectorAll("[data-option]")) {
    if (input.value !== option(input.dataset.option)) input.value = option(input.dataset.option);
    if (input.selectedIndex < 0) input.value = "";
  }
}

function listenToTabs() {
  for (const tab of tabButtons()) tab.addEventListener("click", () => navigate(() => setOption("tab", tabName(tab) === "details" ? "" : tabName(tab))));
  $("tabs").addEventListener("keydown", (event) => {
    const next = { ArrowLeft: event.target.previousElementSibling, ArrowRight: event.target.nextElementSibling }[event.key];
    next?.focus();
    next?.click();
  });
  for (const input of document.querySelectorAll("[data-option]")) input.addEventListener("input", () => setOption(input.dataset.option, input.value));
  $("maximize").addEventListener("click", () => setOption("split", split() ? "0" : ""));
  $("sidebar").addEventListener("click", () => setOption("summary", option("summary") ? "" : "hidden"));
  const splitter = $("splitter");
  const resize = (percent) => setOption("split", String(Math.round(Math.min(Math.max(percent, 0), SPLIT_MAX))));
  splitter.addEventListener("pointerdown", (event) => splitter.setPointerCapture(event.pointerId));
  splitter.addEventListener("pointermove", (event) => splitter.hasPointerCapture(event.pointerId) && resize((100 * event.clientY) / innerHeight));
  splitter.addEventListener("keydown", (event) => {
    const by = { ArrowUp: -5, ArrowDown: 5 }[event.key];
    if (by) resize(split() + by);
  });
  // A click anywhere in a row follows its link, unless it ends a selection of text.
  $("panels").addEventListener("click", (event) => {
    const row = event.target.closest("#rows tr, .log tr, .faults tr");
    if (row && !event.target.closest("a, button") && getSelection().isCollapsed) row.querySelector("a")?.click();
  });
}
