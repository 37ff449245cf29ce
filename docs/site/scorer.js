// Ranks the results of a search. Unlike Sphinx's default, it puts headings above Python names, and the changelog last.
// Pages that merely contain all the words tie. Such words are often a pasted message, so troubleshooting wins.
const PAGE_BONUS = { "docs/troubleshooting": 3, "docs/site/api": -1, CONTRIBUTING: -1, CHANGELOG: -20 };
var Scorer = {
  score: ([page, , , , score]) => score + (PAGE_BONUS[page] ?? 0),
  objNameMatch: 11,
  objPartialMatch: 3,
  objPrio: {},
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
};
