// The steps of a run (storage/steps_file.py), which of them are shown, and the nodes' states at any of them.
const STEP_PAYLOADS = new Map([...document.querySelectorAll("script[data-steps]")].map((one) => [one.dataset.steps, one]));
const CLIENTS = "clients";
// Splitbrain prepares a cluster with requests from this client (checkers/requests.py). They are not in the history.
const SETUP_CLIENT = "c1000000000";
// Nor are those of the probe, which follows the final reads.
const PROBE_CLIENTS = /^c11\d{8}$/;
const partyName = (name) => (name === SETUP_CLIENT ? "setup" : PROBE_CLIENTS.test(name) ? "probe" : name);
// A longer causal past opens with only its key steps.
const PAST_SHOWN_MAX = 120;
const SCOPES = {
  key: (step) => step.relevance === "key",
  past: (step) => step.relevance === "key" || (step.relevance === "past" && !step.is_periodic),
  all: () => true,
};
const STEP_DEFAULTS = { omitted: 0, marks: [], received: [], sent: [], events: [], recovered: [], effects: [], calls: [], earlier: {}, changed: {} };
let S = null;

const stepId = (node, number) => `${node}:${number}`;
const sourceOf = (message) => (message.kind === "request" ? CLIENTS : message.src);
const targetOf = (message) => (message.kind === "reply" ? CLIENTS : message.dst);
const sendingStep = (message) => S.byId.get(stepId(message.src, message.sent));
const arrivingStep = (message) => S.byId.get(stepId(message.dst, message.arrived));
const messageWords = (message) => [message.type, ...Object.entries(message.fields).map(([name, value]) => `${name}=${value}`)];
const searchedText = (step) =>
  (step.text ??= [[...step.received, ...step.sent].map(messageWords), step.events, step.effects, step.calls.map(([, name]) => name), Object.entries(step.changed)].flat(2).join(" ").toLowerCase());
const isStepWanted = (step) => (S.wanted ? searchedText(step).includes(S.wanted) : SCOPES[S.scope](step));
const isStepShown = (step) => isStepWanted(step) || S.unfolded.has(step);

async function unpackSteps(payload) {
  const data = JSON.parse(new TextDecoder().decode(await inflate(payload.textContent)));
  const steps = data.steps.map((step, position) => ({ ...STEP_DEFAULTS, ...step, position, id: stepId(step.node, step.number) }));
  const messages = steps.flatMap((step) => [...step.received, ...step.sent]);
  const names = new Set([...steps.map((step) => step.node), ...messages.map(sourceOf), ...messages.map(targetOf)]);
  // Clients come first, and services such as lin-kv last.
  const rank = (name) => (name === CLIENTS ? 0 : /\d$/.test(name) ? 1 : 2);
  const blamed = steps.find((step) => step.node === data.blame?.node && step.number === data.blame.number);
  return {
    ...data,
    blamed,
    steps,
    replay: payload.dataset.replay,
    byId: new Map(steps.map((step) => [step.id, step])),
    columns: [...names].sort((a, b) => rank(a) - rank(b) || byName(a, b)),
    byzantine: new Set(messages.filter((message) => message.is_byzantine).map((message) => message.src)),
    usualScope: steps.filter(SCOPES.past).length > PAST_SHOWN_MAX ? "key" : "past",
    scope: null,
    wanted: "",
    unfolded: new Set(),
    openGroups: new Set(),
    opening: blamed ?? steps.find((step) => step.is_violation) ?? steps.findLast((step) => step.marks.length) ?? steps.at(-1),
  };
}

// node -> path -> { value, old, step, isExact }: each value after `last`, and the step by which it had last changed.
function statesAfter(last) {
  const states = new Map();
  const apply = (node, patch, step, isExact) => {
    if (!states.has(node)) states.set(node, new Map());
    const state = states.get(node);
    for (const [path, value] of Object.entries(patch)) state.set(path, { value: readable(path, value), old: state.get(path)?.value ?? null, step, isExact });
  };
  for (const step of S.steps.slice(0, last.position + 1)) {
    for (const [node, patch] of Object.entries(step.earlier)) apply(node, patch, step, false);
    apply(step.node, step.changed, step, true);
  }
  return new Map([...states].sort(([a], [b]) => byName(a, b)));
}

const FATES = new Map([["dropped", "lost"], ["partitioned", "lost: partition"], ["node down", "lost: node down on arrival"], ["in flight", "never arrived"]]);
const isLost = (message) => message.fate !== "delivered";

// What is unusual about a message, as [look, text].
function flagsOf(message) {
  return [
    isLost(message) && ["lost", FATES.get(message.fate) ?? message.fate],
    message.is_duplicate && ["late", "duplicate"],
    message.late_ns && ["late", `late: took ${took(message.late_ns)}`],
    S.conflicts[message.conflict] && ["false", "conflicting"],
  ].filter(Boolean);
}
