"""Every form of ``known_hosts`` that sshd(8) describes; ssh-keygen wrote the hashed line, for box.example."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.live.remote.known_hosts import keys_of

KIND = "ssh-ed25519"
FIRST = "AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
SECOND = "AAAAC3NzaC1lZDI1NTE5AAAAI" + "B" * 43


@pytest.mark.parametrize(
    ("line", "host", "port", "known"),
    [
        ("box.example {}", "box.example", 22, True),
        ("box.example {}", "other.example", 22, False),
        ("box.example {}", "box.example", 2200, True),
        ("[box.example]:2200 {}", "box.example", 2200, True),
        ("[box.example]:2200 {}", "box.example", 22, False),
        ("|1|f/pNrF1HhTRHhdmGlrVwhbx5aXs=|V2UOjIjfY7KZIvO5nylbE1WwddM= {}", "box.example", 22, True),
        ("|1|f/pNrF1HhTRHhdmGlrVwhbx5aXs=|V2UOjIjfY7KZIvO5nylbE1WwddM= {}", "other.example", 22, False),
        ("*.example,!bad.example {}", "box.example", 22, True),
        ("*.example,!bad.example {}", "bad.example", 22, False),
        ("box?.example {} somebody's comment", "Box7.example", 22, True),
        ("@cert-authority *.example {}", "box.example", 22, False),
        ("# box.example {}", "box.example", 22, False),
    ],
)
def test_whose_key_it_is(tmp_path: Path, line: str, host: str, port: int, known: bool) -> None:
    path = tmp_path / "known_hosts"
    others = f"@cert-authority * {KIND} {SECOND}\nnonsense\nx {KIND} =\n"
    path.write_text(others + line.format(f"{KIND} {FIRST}") + "\n")
    assert [key.get_base64() for key in keys_of(path, host, port)] == ([FIRST] if known else [])


def test_a_revoked_key_is_not_known(tmp_path: Path) -> None:
    path = tmp_path / "known_hosts"
    path.write_text(f"box {KIND} {FIRST}\nbox {KIND} {SECOND}\n@revoked * {KIND} {FIRST}\n")
    assert [key.get_base64() for key in keys_of(path, "box", 22)] == [SECOND]
