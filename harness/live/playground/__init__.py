"""A cluster for experiments (``splitbrain cluster up``), which a background process keeps until it is taken down.

| module | what |
|---|---|
| `supervisor` | the process that runs the cluster as a test would, and injects faults on command |
| `supervised` | starts that process, sends it commands, and stops it |
| `messages` | the commands and their answers |
| `protocol_nodes` | the status, requests and membership of a protocol's nodes |
| `adapter_nodes` | the status of a third-party system's nodes |
| `health` | the health page of a protocol's node |
| `legacy` | shows and stops a reference cluster that release 0.5.0 or an earlier one started |
"""
