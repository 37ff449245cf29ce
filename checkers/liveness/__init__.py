"""Checkers of liveness: something good must eventually happen after faults are healed or nodes are started.

| module | what |
|---|---|
| progress, pace | operations succeed again after a heal, and as fast as before |
| outages, quorums | intervals in which a healthy quorum did not serve |
| positions, timeline | indexes of the nodes' progress and of the faults |
| contention | recognises requests rejected because of lock or lease contention |
| elections | elections settle |
| leadership | one leader at a time, which nobody disturbs |
| takeover | another member takes the lead after the leader is gone |
| startup | a started node begins to work |
| rest, storm | members send little while there are no requests |
| availability | rates and recovery times; never invalid |
"""
