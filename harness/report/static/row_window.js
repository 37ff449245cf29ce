// A table that can have any number of rows. It holds only those near the place to which it is scrolled.
const WINDOW_STEP = 40;
const WINDOW_MAX = 400;

// `box` scrolls, and `body` gets the rows. Returns the function that shows a list.
function rowWindow(box, body, columnCount) {
  let shown = { items: [] };
  let first = 0;
  let last = 0;

  function rest(count, where) {
    const cell = Object.assign(element("td", "", `${counted(count, `${where} row`)}; scroll to see them`), { colSpan: columnCount() });
    return count ? [element("tr", "rest", cell)] : [];
  }

  const rowAt = (position) => body.children[position - first + (first > 0)];

  // The row at `fixed` stays where it is on the screen.
  function fillRows(from, to, fixed = -1) {
    const top = fixed < 0 ? 0 : rowAt(fixed).getBoundingClientRect().top;
    const hadFocus = body.contains(document.activeElement);
    [first, last] = [Math.max(0, from), Math.min(shown.items.length, to)];
    const rows = Array.from(shown.items.slice(first, last), shown.rowOf);
    body.replaceChildren(...rest(first, "earlier"), ...rows, ...rest(shown.items.length - last, "later"));
    if (fixed >= 0) box.scrollTop += rowAt(fixed).getBoundingClientRect().top - top;
    if (hadFocus) box.focus({ preventScroll: true });
  }

  box.addEventListener("scroll", () => {
    if (first > 0 && box.scrollTop < 200) fillRows(first - WINDOW_STEP, Math.min(last, first + WINDOW_MAX), first);
    else if (last < shown.items.length && box.scrollHeight - box.scrollTop - box.clientHeight < 200) fillRows(Math.max(first, last - WINDOW_MAX), last + WINDOW_STEP, last - 1);
  });
  box.addEventListener("keydown", (event) => {
    const { items, anchor, itemOf } = shown;
    const [from, by] = { ArrowUp: [anchor, -1], ArrowDown: [anchor, 1], Home: [-1, 1], End: [items.length, -1] }[event.key] ?? [];
    let item = null;
    for (let at = from + by; !item && items[at] !== undefined; at += by) item = itemOf(items[at]);
    if (!item) return;
    event.preventDefault();
    select(item);
    reveal(item);
  });

  // Show `items` as rows, scrolled to the position `anchor`. `itemOf` returns what keys select in a row, or null.
  return (list) => {
    const isNear = list.items === shown.items && list.anchor >= first && list.anchor < last;
    const anchor = Math.min(list.anchor, list.items.length - 1);
    shown = list;
    if (isNear) fillRows(first, last, anchor);
    else fillRows(anchor - WINDOW_STEP, anchor + 2 * WINDOW_STEP);
    if (anchor >= 0) scrollWithin(box, rowAt(anchor));
  };
}

// Returns a function that calls `make` only if its `inputs` differ from those of its last call.
function remembering(make) {
  let known = { key: null };
  return (...inputs) => {
    const key = JSON.stringify(inputs);
    if (key !== known.key) known = { key, result: make() };
    return known.result;
  };
}
