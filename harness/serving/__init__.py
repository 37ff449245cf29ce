"""A read-only web interface to the stored runs, served on localhost.

| module | what |
|---|---|
| `catalogue` | an incrementally updated index of runs and campaigns |
| `rows` | the index entry of one run, from a campaign's journal or from its own folder |
| `search` | finds runs by words, verdict, system, fault and time |
| `files` | opens files and folders of the store, and nothing outside of it |
| `pages` | renders the index and directory listings |
| `server` | the HTTP server |

harness/report renders the pages.
"""
