// Stacks the groups of tracks. A group can be enlarged, and pinned below the time axis, which stays in view.
const AXIS = 20;
const BUTTONS = 38;
const PINNED_SHARE = 0.75;
const layout = { width: 0, left: 0, top: 0, head: 0, height: 0, tracks: [], clients: [], rowOfLane: null, cited: [], writes: [], wrong: -1 };
const listed = (name) => option(name).split(",").filter(Boolean);
const sizeOfLanes = () => `${$("lanes").clientWidth} ${$("lanes").clientHeight}`;

function layOut() {
  const width = Math.max($("tracks").clientWidth, 200);
  const isNarrow = width < 600;
  const liars = new Set(D.faults.flatMap((fault) => (fault.is_byzantine ? fault.nodes : [])));
  const nameWidth = (node) => widthOf(node, BOLD) + (liars.has(node) && !isNarrow ? widthOf(" Byzantine", SMALL) + 4 : 0);
  const names = [...D.roles.map(([node]) => nameWidth(node)), ...D.faults.map((fault) => widthOf(fault.family))];
  const left = Math.ceil(Math.min(Math.max(isNarrow ? 56 : 72, ...names) + BUTTONS + 4, width / 3));
  const { tracks: clients, rowOfLane } = clientTracks();
  // Clients explain an anomaly; without one, the charts say more.
  const rest = [["clients", clients], ...chartTracks().map((track) => [track.name, [track]])];
  if (!evidence()) rest.push(rest.shift());
  const groups = [["faults", faultTracks()], ...nodeGroups(scale(width, left, home())), ...rest].filter(([, tracks]) => tracks.length);
  const isPinned = ([name]) => listed("pin").includes(name);
  const top = AXIS + (pins().length ? BADGE + 4 : 0);
  Object.assign(layout, { size: sizeOfLanes(), width, left, top, head: top, height: top, tracks: [], clients, rowOfLane });
  for (const group of [...groups.filter(isPinned), ...groups.filter((one) => !isPinned(one))]) {
    stack(...group);
    if (isPinned(group)) layout.head = layout.height;
  }
  const shown = evidence();
  layout.cited = shown ? operationsOf(shown.ops) : [];
  layout.writes = shown ? operationsOf(shown.writes) : [];
  layout.wrong = shown && shown.wrong !== null ? operationOf(shown.wrong) : -1;
  placeButtons(groups);
}

function stack(name, tracks) {
  const margin = tracks[0].height < 12 && tracks[0].isRole ? 0 : 2;
  tracks[0].isFirst = margin > 0;
  layout.height += margin;
  for (const track of tracks) {
    track.isLarge = listed("large").includes(name) && Boolean(track.large);
    if (track.isLarge) track.height = track.large;
    track.y = layout.height;
    layout.height += track.height;
  }
  layout.height += margin;
  layout.tracks.push(...tracks);
}

function groupButton(group, part, place, y) {
  const isOn = listed(part).includes(group);
  const toggled = isOn ? listed(part).filter((name) => name !== group) : [...listed(part), group];
  const made = button($("icons").content.children[place].cloneNode(true), () => setOption(part, toggled.join(",")));
  const title = `${part === "pin" ? "Pin" : "Enlarge"} ${group}`;
  return Object.assign(made, { title, ariaLabel: title, ariaPressed: String(isOn), style: `left: ${layout.left - BUTTONS + 17 * place}px; top: ${y}px` });
}

function placeButtons(groups) {
  const focused = $("lanes").contains(document.activeElement) && document.activeElement.title;
  for (const id of ["pinned-buttons", "track-buttons"]) $(id).replaceChildren();
  for (const [name, tracks] of groups) {
    const { y } = tracks[0];
    if (tracks.at(-1).y + tracks.at(-1).height - y < 17) continue;
    const buttons = [tracks.some((track) => track.large) && groupButton(name, "large", 0, y + 1), groupButton(name, "pin", 1, y + 1)].filter(Boolean);
    $(y < headHeight() ? "pinned-buttons" : "track-buttons").append(...buttons);
    buttons.find((one) => one.title === focused)?.focus({ preventScroll: true });
  }
}

// Pinned tracks that would leave no room for the others scroll with them.
const headHeight = () => Math.max(layout.top, Math.min(layout.head, Math.floor($("lanes").clientHeight * PINNED_SHARE)));

// Once the tracks are scrolled, the top of the picture is copied to a canvas that stays.
function drawHead() {
  const g = frame($("pinned"), scale(layout.width, layout.left, V), headHeight());
  if (!$("lanes").scrollTop) return;
  fill(g, ink.page, 0, 0, g.width, g.height);
  g.c.resetTransform();
  g.c.drawImage($("tracks"), 0, 0);
}

// Scroll to the selection, or else to the wrong response, unless it is in sight.
function scrollToSelection() {
  const item = V.item ?? (layout.wrong >= 0 ? opItem(layout.wrong) : null);
  const ownTrack = layout.tracks.filter((track) => item?.node && track.node === item.node).slice(0, 1);
  const boxes = (item && picture.places.get(placeKey(item))) ?? ownTrack.map(({ y, height }) => ({ y, h: height }));
  const { scrollTop, clientHeight } = $("lanes");
  const head = headHeight();
  if (!boxes.length || boxes.some(({ y, h }) => y + h <= head || (y >= scrollTop + head && y + h <= scrollTop + clientHeight))) return;
  const { y, h } = boxes[0];
  $("lanes").scrollTop = y < scrollTop + head ? y - head - 24 : y + h + 8 - clientHeight;
}
