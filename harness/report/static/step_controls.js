// Moves through the steps. They are unpacked only when they come into view, so that they do not delay the timeline.
const unpackedSteps = new Map();

async function showSteps() {
  const payload = STEP_PAYLOADS.get(V.run);
  if ($("steps")) $("steps").hidden = !payload;
  if (!payload) return;
  if (!unpackedSteps.has(payload)) unpackedSteps.set(payload, unpackSteps(payload));
  const steps = await unpackedSteps.get(payload);
  const step = steps.byId.get(V.step) ?? steps.opening;
  if (payload !== STEP_PAYLOADS.get(V.run) || (S === steps && S.selected === step)) return;
  S = steps;
  $("step-scope").value = S.scope;
  $("step-find").value = S.wanted;
  $("step-note").textContent = stepsNote();
  drawSequence();
  drawStep(step);
}

function stepsNote() {
  const scope = S.is_outage ? "This failure is about a period, so every step up to its end counts as its causal past. The key steps include how each node last handled each timer and type of message." : "";
  if (!S.is_simulated) return `${scope} The state of a real process is not recorded.`;
  return S.has_states ? scope : `${scope} States were not recorded, or were too large.${S.replay && ` To record them: ${S.replay} --messages.`}`;
}

async function goToSteps() {
  await showSteps();
  $("steps")?.scrollIntoView();
  $("sequence")?.focus({ preventScroll: true });
}

const senderOfSelected = () => S.selected.received.map(sendingStep).find(Boolean);

function drawStep(step) {
  S.selected = step;
  if (!isStepShown(step)) {
    S.unfolded.add(step);
    drawSequence();
  }
  const shown = S.steps.filter(isStepShown);
  $("step-count").textContent = `${shown.indexOf(step) + 1} of ${shown.length} shown`;
  $("step-cause").ariaDisabled = String(!senderOfSelected());
  drawStates();
  drawStepPanel();
  markSelectedRow();
  // The control that led here may be gone.
  if (V.step && document.activeElement === document.body) $("sequence").focus({ preventScroll: true });
}

function selectStep(step) {
  if (!step) return;
  V.step = step.id;
  drawStep(step);
  saveAddressSoon();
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

function filterSteps() {
  if (!S) return;
  S.scope = $("step-scope").value;
  S.wanted = $("step-find").value.trim().toLowerCase();
  S.unfolded.clear();
  drawSequence();
  drawStep(S.selected);
}

function listenToSteps() {
  if (!$("steps")) return;
  for (const [name, key] of Object.entries({ back: "ArrowUp", next: "ArrowDown", cause: "s", evidence: "f" }))
    $(`step-${name}`).addEventListener("click", (event) => S && STEP_KEYS[key](event));
  $("steps").addEventListener("keydown", onStepKey);
  for (const id of ["step-scope", "step-find"]) $(id).addEventListener("input", filterSteps);
  new ResizeObserver(() => S && drawStep(S.selected)).observe($("sequence"), { box: "border-box" });
  new IntersectionObserver((changes) => changes.at(-1).isIntersecting && showSteps()).observe($("steps"));
}
