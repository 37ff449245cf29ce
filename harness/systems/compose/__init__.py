"""A Compose file as a system under test. harness/live/compose runs it.

| module | what |
|---|---|
| `project` | asks Docker Compose what the user's files mean |
| `printed` | corrects what Compose prints but does not read back |
| `builds`, `dockerfile` | find the builds that a project needs, and their order |
| `advertised` | finds brokers that send their clients out of the run |
| `inputs` | finds the files and variables that a project reads |
| `safety` | refuses what could reach the user's own data or machine |
| `jobs` | tells which services may be one-shot jobs that nothing awaits |
| `adapter` | describes the services to planning |
| `old_version`, `changes`, `upgrade` | read another version, find what differs, and order its deployment |
"""
