"""Git repositories whose histories bring and fix bugs, and the failures that Splitbrain knows of them."""

import json
from pathlib import Path

from harness.planning.versions import commit_of, git

IDENTITY = ("-c", "user.name=t", "-c", "user.email=t@example.org", "-c", "commit.gpgsign=false")
PROTOCOL = "splitbrain/protocol.py"
REPEATS_A_REPLY = "return [], self.sessions.reply(client, msg_id)"
CRASHES_ON_A_DUPLICATE = "return [], self.sessions.reply(client)"


def run_git(*arguments):
    return git(Path.cwd(), *IDENTITY, *arguments)


def commit(subject):
    run_git("add", "--all")
    run_git("commit", "--quiet", "--allow-empty", f"--message={subject}")
    return commit_of(Path.cwd(), "HEAD")


def edit(file, old, new):
    text = Path(file).read_text()
    assert old in text
    Path(file).write_text(text.replace(old, new))


def start_protocol(call):
    """Commit the example protocol, which loses writes in a power loss."""
    run_git("init", "--quiet", "--initial-branch=main")
    assert call("init", "--protocol").code == 0
    Path(".gitignore").write_text("__pycache__\n")
    return commit("Begin")


def failures(call, state):
    return [failure for failure in json.loads(call("known", "--json").out) if failure["state"] == state]
