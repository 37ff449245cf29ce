"""Checkers of liveness: something good must happen once nodes are healthy (docs/liveness.md).

| module | what |
|---|---|
| outages | the rule: nodes that have been healthy for the allowance must serve |
| streaks, contention | which requests failed, and which only met a conflict |
| quorums, positions, timeline | which nodes were healthy, ready and caught up |
| progress, pace | the rule for the cluster, each node and each key; throughput |
| takeover, held | the rule after the leader fails; whether a run tested that |
| elections | elections settle |
| startup | a started node begins to work |
| rest, storm | nodes send little while there are no requests |
| availability | rates and recovery times; never invalid |
"""
