"""Writes a user's files."""

from harness.cli.init_templates import PROTOCOL
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test

CLIENT = """
port, command = 9000, ["true"]
class Client:
    def open(self, host, port): pass
    def invoke(self, op): raise KeyError
    def close(self): pass
"""


def client_file(directory, text=""):
    (directory / "client.py").write_text(CLIENT + text)
    return under_test(RunSpec(system=str(directory / "client.py")))


def with_checks(definitions, field, protocol=PROTOCOL):
    return protocol.replace("SYSTEM = System(", f"{definitions}\nSYSTEM = System(\n    {field},")
