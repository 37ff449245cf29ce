"""A program that speaks over stdio crashes, and an unrelated fault restarts it."""

import sys

from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from tests.text import mentions

NODE = """
import json, os, pathlib, sys
crashed = pathlib.Path(os.environ["SPLITBRAIN_DATA"], "crashed")
for number, line in enumerate(sys.stdin):
    asked = json.loads(line)
    if number == 2 and not crashed.exists():
        crashed.touch()
        sys.exit("PANIC: page 7 has no parent\\n" + "slot = 0x0\\n" * 999 + "Please report this error to us.")
    body = {**asked["body"], "type": asked["body"]["type"] + "_ok", "in_reply_to": asked["body"]["msg_id"]}
    print(json.dumps({"src": asked["dest"], "dest": asked["src"], "body": body}), flush=True)
"""


def test_the_verdict_quotes_the_line_that_explains_the_crash(tmp_path):
    program = tmp_path / "node.py"
    program.write_text(f"#!{sys.executable}{NODE}")
    program.chmod(0o755)
    kill = Fault(start_ms=1000, stop_ms=1100, family="kill", shape="all", target="all")
    spec = RunSpec(
        bin=str(program), env="process", workload="echo", nodes=1, time_limit=2, rate=30, faults=[kill]
    )
    outcome = execute(spec, tmp_path / "run", report=False)
    [crash] = [one for result in outcome.results for one in result.anomalies if one.type == "panic"]
    assert mentions(crash.explanation, "n0", "page 7")
