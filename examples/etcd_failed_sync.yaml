# A sync of etcd's log fails. etcd restarts with the kernel's cache intact, and later loses power (docs/bugs-found.md).
format: 1
faults:
- {start_ms: 2000, stop_ms: 3000, family: disk, shape: failed-sync, target: [n0]}
- {start_ms: 12000, stop_ms: 12500, family: power-loss, shape: explicit, target: [n0]}
