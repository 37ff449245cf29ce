"""Fault injection on real machines, mostly as shell scripts run through ``Remote`` in containers or on hosts.

| module | what |
|---|---|
| disk | damages the data of a node that is down, and undoes the damage |
| power | discards what a node has not synced |
| resources | limits memory |
| faketime | sets the wall clocks of third-party programs |
| clock_shim | works around libfaketime's broken sleep calls, its race between threads, and its semaphore |
| lazyfs | simulates power loss for third-party systems by mounting their data folders over FUSE |
| mount | the process that serves a member's folder over FUSE, for `lazyfs` |
| unsynced | tracks a folder's unsynced changes so that a power loss can revert them |
| disk_errors | makes writes and syncs in that folder fail |
| intercept | runs a program under a seccomp filter, and names its crash points |
| cache_calls | tells that folder of the calls that FUSE does not pass on, such as `syncfs` |
| netem | delays, drops and rate-limits packets in the kernel |
| firewall | cuts links by packet filters on the receiving side |
"""
