"""Fault injection on real machines, mostly as shell scripts run through ``Remote`` in containers or on hosts.

| module | what |
|---|---|
| disk | damages the data of a node that is down, and undoes the damage |
| power | discards what a node has not synced |
| resources | limits processor time and memory |
| faketime | sets the wall clocks of foreign programs |
| sleep_fix | keeps their sleeps working under libfaketime 0.9.10 |
| lazyfs | power losses of foreign systems: mounts members' folders over FUSE, and sweeps old mounts |
| mount | the process that serves a member's folder over FUSE, for `lazyfs` |
| unsynced | knows what in a folder is durable, and what a power loss leaves |
| netem | link faults that the kernel does: delay, loss, rate |
| firewall | cuts links by packet filters on the receiving side |
"""
