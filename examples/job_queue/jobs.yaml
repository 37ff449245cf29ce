# `queue` finds lost and duplicated jobs, and `tasks` finds bugs in leases.
name: jobs
defaults: {system: ./jobs_client.py, env: process, nodes: 1, nemesis: [kill], rate: 100, interval: 1.5, time_limit: 4, quiet: 1}
runs:
  - name: jobs
    defaults: {workload: queue, options: {checker: {crashed_take: false}}}
  - name: leases
    defaults: {workload: tasks, options: {workload: {after: 0, lease_ms: 500}}}
baseline: false
