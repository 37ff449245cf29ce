// A search fetches each result's page for an excerpt, which browsers forbid if the site is opened from files.
if (location.protocol === "file:") DOCUMENTATION_OPTIONS.SHOW_SEARCH_SUMMARY = false;
