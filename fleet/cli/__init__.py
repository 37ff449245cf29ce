"""``splitbrain fleet``: the board's commands. The client does not import them.

| module | what |
|---|---|
| `commands` | registers all of them; `down`, `note`, `work` and `replace` |
| `up`, `hybrid` | `up`; its parts for a hybrid fleet |
| `tasks`, `plan` | the commands that add, list and change tasks; files of tasks |
| `status`, `lock` | `status`; `lock` and `unlock` |
"""
