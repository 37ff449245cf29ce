"""All built-in fault types: each file here defines a ``FAMILY``. CONTRIBUTING.md shows how to add one."""
