"""``splitbrain fleet``: the board's commands. The client does not import them.

| module | what |
|---|---|
| `commands` | registers all of them; `note`, `work` and `replace` |
| `up`, `hybrid`, `bft`, `copies` | `up`; its parts for a hybrid fleet, for validators, and for a copy of `.fleet` |
| `service` | `down`, and `up --foreground` |
| `backup` | `export`, `import` and `recover` |
| `agents`, `encryption` | the commands of these names |
| `tasks`, `plan` | the commands that add, list and change tasks; files of tasks |
| `status`, `lock` | `status`; `lock` and `unlock` |
| `interrupts` | keeps `work` and `lock` from losing a signal |
"""
