"""Writes a project and exports its failure."""

from __future__ import annotations

import tarfile

from harness.cli.export import export


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def exported(run, out):
    assert export(run, output=out, issue=True) == 0
    with tarfile.open(out / "reproduction.tar.gz") as tar:
        assert {(one.uname, one.gname, one.uid) for one in tar} == {("", "", 0)}
        files = {
            one.name.partition("/")[2]: tar.extractfile(one).read().decode() for one in tar if one.isfile()
        }
    assert files["issue.md"] == (out / "issue.md").read_text()
    return files
