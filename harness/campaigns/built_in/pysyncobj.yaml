# PySyncObj with its journal enabled: 100 one-minute runs under every variant and mix of kills and pauses. Set
# SPLITBRAIN_PYSYNCOBJ to a Python interpreter that has it installed.
name: pysyncobj
defaults:
  system: pysyncobj
  env: process
  nodes: 3
  time_limit: 60
  interval: 6
  quiet: 4
  rate: 40
runs:
  - name: restarts
    matrix:
      workload: [register, txn-list-append]
      nemesis:
        - ["kill:one", "kill:leader"]
        - ["kill:all"]
        - ["kill:rolling"]
        - ["pause"]
        - ["kill", "pause"]
    seeds: {start: 1, count: 10}
  - name: smoke
    defaults: {time_limit: 12, nemesis: [kill, pause], interval: 4}
    matrix:
      workload: [register, txn-list-append]
    seeds: {start: 1, count: 1}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.2}
