// The states of all nodes after the selected step, side by side, with what that step changed on top.
const CHARACTER_PX = 7;
const NAME_SHARE = 0.3;
const UNFOLDED_VALUE_MAX = 120;

const groupOf = (path) => path.match(/^[^.[]*/)[0];
const isChange = (entry) => entry?.step === S.selected && entry.isExact;
const shownValue = (entry) => entry?.value ?? (isChange(entry) ? "removed" : "–");
// What a reader asks first about a node. These values stand above all others.
const FOREMOST = ["(process)", "role", "leader", "primary", "term", "view", "epoch", "height", "round"];
const HUGE = /(?<![\w'"])(-?)(?:4611686018427387904|922337203685477580[78])\b/g;

// Protocols write times in nanoseconds, and infinity as 2 ** 62 or 2 ** 63.
function readable(path, value) {
  if (!/^-?\d+$/.test(value) || !path.endsWith("_ns")) return value?.replace(HUGE, "$1inf") ?? null;
  if (Math.abs(value) >= 2 ** 61) return "never";
  return value === "0" ? value : `${Number((value / 1e9).toFixed(Math.abs(value) < 1e3 ? 9 : 6))} s`;
}

// Long names may break after a dot or before a bracket.
const breakable = (path) => path.split(/(?<=\.|\w_)|(?=\[)/).flatMap((part) => [part, element("wbr")]);

function valueCell(entry, isDown, owners = "") {
  const parts = isChange(entry) ? [entry.old !== null && element("del", "", entry.old), " ", element("ins", "", shownValue(entry))] : [shownValue(entry)];
  const cell = element("span", isDown ? "value down" : "value", owners && element("b", "", `${owners} `), ...parts);
  if (entry && entry.step !== S.selected) {
    cell.title = `Changed ${entry.isExact ? "in" : "before"} step ${entry.step.number}. Click to go there.`;
    cell.addEventListener("click", () => getSelection().isCollapsed && selectStep(entry.step));
  }
  return cell;
}

// Short values stand in the nodes' columns. Long ones stand below each other, once for all nodes that agree.
function stateRow(path, states, characters) {
  const cells = [...states].map(([node, state]) => ({ node, entry: state.get(path), isDown: state.get("(process)")?.value === "down" }));
  const name = element("span", "path", ...breakable(path));
  const lengthOf = ({ entry }) => Math.max(shownValue(entry).length, isChange(entry) ? (entry.old?.length ?? 0) : 0);
  if (cells.every((cell) => lengthOf(cell) <= characters)) return element("div", "state-row", name, ...cells.map(({ entry, isDown }) => valueCell(entry, isDown)));
  const alike = new Map();
  for (const cell of cells.filter(({ entry }) => entry?.value || isChange(entry))) {
    const key = isChange(cell.entry) || cell.isDown ? cell : shownValue(cell.entry);
    alike.set(key, [...(alike.get(key) ?? []), cell]);
  }
  const owners = (same) => (same.length === cells.length && same.length > 1 ? "all" : same.map((cell) => cell.node).join(" "));
  return element("div", "state-row stacked", name, ...[...alike.values()].map((same) => valueCell(same[0].entry, same[0].isDown, owners(same))));
}

function stateGroup(name, paths, states, rowOf) {
  const differs = (path) => new Set([...states.values()].map((state) => state.get(path)?.value ?? null)).size > 1;
  const differing = paths.filter(differs).length;
  const gist = `${counted(paths.length, "value")}, ${differing ? `${differing} not the same on all nodes` : "the same on all nodes"}`;
  const group = element("details", "", element("summary", "", name, " ", element("span", "note", gist)));
  const update = () => {
    if (group.open) S.openGroups.add(name);
    else S.openGroups.delete(name);
    if (group.open && group.childElementCount === 1) group.append(...paths.sort(byName).map(rowOf));
  };
  group.open = S.openGroups.has(name);
  update();
  group.addEventListener("toggle", update);
  return group;
}

function drawStates() {
  const box = $("states");
  box.hidden = !S.has_states;
  if (box.hidden) return;
  const states = statesAfter(S.selected);
  const characters = Math.floor((((box.clientWidth - 24) * (1 - NAME_SHARE)) / states.size - 4) / CHARACTER_PX);
  const hasColumns = characters >= 3;
  const rowOf = (path) => stateRow(path, states, hasColumns ? characters : 0);
  const present = [...states.values()].flatMap((state) => [...state.keys()].filter((path) => state.get(path).value !== null));
  const groups = new Map(present.map((path) => [groupOf(path), []]));
  for (const path of new Set(present)) groups.get(groupOf(path)).push(path);
  const isBrief = ([path, ...others]) => !others.length && [...states.values()].every((state) => shownValue(state.get(path)).length <= UNFOLDED_VALUE_MAX);
  // Long values come after short ones, and last comes what most steps change, such as a clock.
  const ticking = (path) => S.steps.filter((step) => Object.hasOwn(step.changed, path)).length > S.steps.length / 2;
  const lateness = (path) => (ticking(path) ? 2 : isBrief([path]) ? 0 : 1);
  const changes = Object.keys(S.selected.changed).map((path) => [lateness(path), path]).sort(([a], [b]) => a - b).map(([, path]) => path);
  const foremost = FOREMOST.filter((path) => groups.get(path)?.includes(path) && isBrief(groups.get(path)));
  const names = hasColumns ? [...states.keys()].map((node) => element("b", node === S.selected.node ? "acting" : "", node)) : [];
  styled(box, { nodes: states.size, name: `${NAME_SHARE * 100}%` }).replaceChildren(
    element("div", "state-row heads", element("b", "", "State"), ...names),
    ...foremost.map(rowOf),
    element("h4", "", changes.length ? "Changed by this step" : "This step changed nothing"),
    ...changes.map(rowOf),
    element("h4", "", "Whole state ", element("span", "note", "click a value to go to its last change")),
    ...[...groups.values()].filter((paths) => isBrief(paths) && !foremost.includes(paths[0])).map(([path]) => rowOf(path)),
    ...[...groups].filter(([, paths]) => !isBrief(paths)).map(([name, paths]) => stateGroup(name, paths, states, rowOf)),
  );
}
