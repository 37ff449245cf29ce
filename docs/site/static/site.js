// A search fetches each result's page for an excerpt, which browsers forbid if the site is opened from files.
if (location.protocol === "file:") DOCUMENTATION_OPTIONS.SHOW_SEARCH_SUMMARY = false;

// On a phone, site.css shows each cell of a table under the heading of its column.
for (const cell of document.querySelectorAll("table.docutils > thead + tbody td")) {
  cell.dataset.heading = cell.closest("table").rows[0].cells[cell.cellIndex].textContent.trim();
}

// A browser may break a line after any hyphen, even between the two that begin a flag.
for (const word of document.querySelectorAll("code.literal > .pre")) {
  if (word.textContent.startsWith("-")) word.classList.add("flag");
}

// Sphinx finds only pages that have every word, but a pasted message also has the reader's own names and paths.
// For such a long query, the page on troubleshooting needs only half of the words.
const MESSAGE_WORDS_MIN = 4;
document.addEventListener("DOMContentLoaded", () => {
  if (typeof Search === "undefined") return;
  const pagesWithAll = Search.performTermsSearch;
  Search.performTermsSearch = (words, excluded) => {
    const pages = pagesWithAll(words, excluded);
    const hits = [...words]
      .flatMap((word) => pagesWithAll(new Set([word]), excluded))
      .filter(([page]) => page === "docs/troubleshooting");
    if (words.size < MESSAGE_WORDS_MIN || hits.length < words.size / 2) return pages;
    const [page, title, anchor, description, , ...rest] = hits[0];
    return [...pages, [page, title, anchor, description, Scorer.title, ...rest]];
  };
});
