# With `-F`, beanstalkd never syncs its log, so a power loss takes acknowledged jobs with it. `-s` restores the default size
# of a log file, because a crash during compaction can lose a job with any setting (see ../README.md).
# Environments: process and vm.
name: beanstalkd-control
baseline: false  # the last group takes its place
clusters: 2
defaults:
  system: examples/beanstalkd.py
  env: process
  nodes: 1
  workload: g-set
  nemesis: [power-loss:all:1s]
  time_limit: 6
  recovery_s: 1
  rate: 40
runs:
  - name: safe
    defaults: {options: {config: {flags: -s10485760 -f0}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {flags: -s10485760 -F}}}
    expect: invalid
    signs: [set-full:lost]
  - name: unsafe-without-faults  # shows that the fault causes the loss
    defaults: {options: *unsafe, nemesis: [], time_limit: 3}
