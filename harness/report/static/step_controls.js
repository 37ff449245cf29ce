// The tab Steps. Its data is unpacked only when it opens, so that it does not delay the timeline.
const unpackedSteps = new Map();

PANELS.steps = async (isNew) => {
  const payload = STEP_PAYLOADS.get(V.run);
  $("stepping").hidden = !payload;
  if (!payload || !isNew) return;
  if (!unpackedSteps.has(payload)) unpackedSteps.set(payload, unpackSteps(payload));
  const steps = await unpackedSteps.get(payload);
  if (payload !== STEP_PAYLOADS.get(V.run)) return;
  const scope = Object.hasOwn(SCOPES, option("steps")) ? option("steps") : steps.usualScope;
  const wanted = option("stepfind").trim().toLowerCase();
  const isRefiltered = scope !== steps.scope || wanted !== steps.wanted;
  const isOtherRun = S !== steps;
  S = Object.assign(steps, { scope, wanted });
  if (isRefiltered) S.unfolded.clear();
  if (isRefiltered || isOtherRun) drawSequence();
  $("step-scope").value = scope;
  $("step-note").textContent = stepsNote();
  const [step, trouble] = chosenStep();
  showTrouble("step-trouble", trouble);
  drawStep(step);
};

// The step that the address names, or else the one nearest to the selection; and why that is not what was asked for.
function chosenStep() {
  if (S.byId.has(V.step)) return [S.byId.get(V.step)];
  if (V.step) return [S.opening, `This page has no step ${cut(V.step, 30)}, so it shows ${S.opening.id}, where the failure is.`];
  if (!V.item) return [(S.wanted && S.steps.find(isStepWanted)) || S.opening];
  const { start, stop, node } = V.item;
  const own = S.steps.filter((step) => step.node === node);
  const distance = (step) => Math.abs(step.time_ns - (V.item.kind === "op" ? stop : start));
  const step = (own.length ? own : S.steps).reduce((best, one) => (distance(one) < distance(best) ? one : best));
  const isWithin = step.time_ns >= start && step.time_ns <= stop;
  return [step, !isWithin && `This page has no step of the selection at ${period(start, stop)}. The nearest one is at ${moment(step.time_ns)}.`];
}

function stepsNote() {
  const scope = S.is_outage ? "This failure is about a period, so every step up to its end counts as its causal past. The key steps include how each node last handled each timer and type of message." : "";
  if (!S.is_simulated) return `${scope} The state of a real process is not recorded.`;
  return S.has_states ? scope : `${scope} States were not recorded, or were too large.${S.replay && ` To record them: ${S.replay} --messages.`}`;
}

const senderOfSelected = () => S.selected.received.map(sendingStep).find(Boolean);

function drawStep(step) {
  S.selected = step;
  if (!isStepShown(step)) {
    S.unfolded.add(step);
    drawSequence();
  }
  const shown = S.steps.filter(isStepShown);
  const matches = S.steps.filter(isStepWanted).length;
  const found = matches ? counted(matches, "step matches", "steps match") : "No step matches";
  $("step-count").textContent = S.wanted ? `${found}, of ${S.steps.length} in this page` : `${shown.indexOf(step) + 1} of ${shown.length} shown`;
  $("step-cause").ariaDisabled = String(!senderOfSelected());
  drawStates();
  drawStepPanel();
  markSelectedRow();
  // The control that led here may be gone.
  if (document.activeElement === document.body) $("sequence").focus({ preventScroll: true });
}

function selectStep(step) {
  if (!step) return;
  select(momentItem(step.time_ns, step.node));
  reveal(V.item);
  V.step = step.id;
  S.selected = step;
}

function unfoldSteps(steps) {
  if (!steps.length) return;
  steps.forEach((step) => S.unfolded.add(step));
  drawSequence();
  selectStep(steps.at(-1));
}

// The nearest step before (-1) or after (1) the selected one that passes `test`.
function neighbour(by, test) {
  const at = S.selected.position;
  return by < 0 ? S.steps.slice(0, at).findLast(test) : S.steps.slice(at + 1).find(test);
}

const moveStep = (by) => (event) => selectStep(neighbour(by, event.shiftKey ? (step) => step.node === S.selected.node : isStepShown));
const isCited = (step) => step.marks.length > 0;
const STEP_KEYS = {
  ArrowUp: moveStep(-1),
  ArrowLeft: moveStep(-1),
  ArrowDown: moveStep(1),
  ArrowRight: moveStep(1),
  Home: () => selectStep(S.steps.find(isStepShown)),
  End: () => selectStep(S.steps.findLast(isStepShown)),
  Enter: () => unfoldSteps(S.steps.slice((neighbour(-1, isStepShown)?.position ?? -1) + 1, S.selected.position)),
  s: () => selectStep(senderOfSelected()),
  f: () => selectStep(neighbour(1, isCited) ?? S.steps.find(isCited)),
};

function onStepKey(event) {
  const act = STEP_KEYS[event.key.length === 1 ? event.key.toLowerCase() : event.key];
  // In the panels, ↑ and ↓ scroll.
  const isScrolling = event.target.closest("#step, #states") && /Up|Down|Home|End/.test(event.key);
  const isTaken = isScrolling || event.target.matches("select, input") || (event.key === "Enter" && event.target !== $("sequence"));
  if (!S || !act || isTaken || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  act(event);
}

for (const [name, key] of Object.entries({ back: "ArrowUp", next: "ArrowDown", cause: "s", evidence: "f" }))
  $(`step-${name}`).addEventListener("click", (event) => S && STEP_KEYS[key](event));
$("steps").addEventListener("keydown", onStepKey);
new ResizeObserver(() => S?.selected && openTab() === "steps" && drawStep(S.selected)).observe($("sequence"), { box: "border-box" });
