"""Planning: from a specification and a seed to a validated plan, before anything runs.

| module | purpose |
|---|---|
| `spec` | `RunSpec`, the specification of one run; the table of environments |
| `fields` | from a user's fields to a specification, and back; the defaults of each entry point |
| `flags` | writes fields as the flags of a command |
| `plan` | resolves the names in a specification, validates it, and generates its fault schedule |
| `run_options`, `options` | the type, default and scope of each option; validates a run's options |
| `subject` | a specification with its names resolved to objects |
| `system_registry` | finds the system under test by name, entry point or file |
| `system_under_test` | the one description of a system of any kind |
| `versions`, `version_loader` | find another version of a protocol in git or a directory; import it |
| `upgrades` | the faults and settings of a run with two versions |
| `maintenance` | the faults that run a system's maintenance operations |
| `named_fault` | one fault from its name, to inject by hand |
| `long_fault` | a fault that tests whether the healthy groups keep serving |
| `promises` | the checkers and options that follow from a system's promises |
| `timeouts`, `checker_options` | the waits, deadlines and options that follow from the system and the run |
| `support` | which faults follow from the interfaces of an environment |
| `environment` | the interface that each environment implements |
| `random_streams` | random numbers: one stream for each purpose, all from one seed |
| `random_settings` | randomizes network, disk, cluster and client settings from the seed |
"""
