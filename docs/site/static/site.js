// A search fetches each result's page for an excerpt, which browsers forbid if the site is opened from files.
if (location.protocol === "file:") DOCUMENTATION_OPTIONS.SHOW_SEARCH_SUMMARY = false;

// Sphinx finds only pages that have every word, but a pasted message also has the reader's own names and paths.
// For such a long query, rank the pages by their share of its words.
const MESSAGE_WORDS_MIN = 4;
const FULL_SCORE = 20;
document.addEventListener("DOMContentLoaded", () => {
  if (typeof Search === "undefined") return;
  const pagesWithAll = Search.performTermsSearch;
  Search.performTermsSearch = (words, excluded) => {
    if (words.size < MESSAGE_WORDS_MIN) return pagesWithAll(words, excluded);
    const hits = [...words].flatMap((word) => pagesWithAll(new Set([word]), excluded));
    return [...Map.groupBy(hits, ([page]) => page).values()]
      .filter((ofPage) => ofPage.length >= words.size / 2)
      .map((ofPage) => {
        const [page, title, anchor, description, , ...rest] = ofPage[0];
        return [page, title, anchor, description, (FULL_SCORE * ofPage.length) / words.size, ...rest];
      });
  };
});
