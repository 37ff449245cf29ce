// Under `splitbrain serve`, a report links to the store's pages. `data-served` has an address relative to the first.
const frontPage = location.protocol.startsWith("http") && location.pathname.match(/^\/[0-9a-f]{32}\/(?=store\/)/)?.[0];
if (frontPage) {
  for (const link of document.querySelectorAll("a[data-served]")) link.href = frontPage + link.dataset.served;
  for (const link of document.querySelectorAll("a[data-files]")) link.href = "./";
  for (const part of document.querySelectorAll(".served")) part.hidden = false;
}
