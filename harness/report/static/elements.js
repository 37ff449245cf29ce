// Builds the page's elements. Strings become text nodes, never markup.
function element(tag, className, ...children) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  made.append(...children.filter((child) => child || child === 0));
  return made;
}

function link(parts, ...children) {
  const made = element("a", "", ...children);
  made.href = `#${new URLSearchParams(parts)}`;
  return made;
}

function button(text, act) {
  const made = element("button", "", text);
  made.type = "button";
  made.addEventListener("click", act);
  return made;
}

const outcomeDot = (o) => element("i", `dot ${TYPE[Math.min(O.type[o], INFO)]}`);

// Show a sentence about what the page cannot show, or hide its place if there is none.
function showTrouble(id, text) {
  $(id).textContent = text || "";
  $(id).hidden = !text;
}

// Scroll `box` as little as possible so that it shows `child`, or else put that a third of the way down.
function scrollWithin(box, child) {
  const [outer, inner] = [box, child].map((one) => one.getBoundingClientRect());
  const top = outer.top + (box.querySelector("thead")?.offsetHeight ?? 0);
  const by = inner.top < top ? inner.top - top : Math.max(0, Math.min(inner.bottom - outer.bottom, inner.top - top));
  box.scrollTop += Math.abs(by) > 2 * inner.height ? inner.top - top - (outer.bottom - top) / 3 : by;
}
