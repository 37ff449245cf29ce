"""Files as people have them: compressed, through a pipe, with a console's colours."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import os
import tarfile
import threading
import zipfile
from collections.abc import Callable
from compression import zstd
from pathlib import Path

import pytest

from checkers import formats
from checkers.history import MalformedHistoryError

LINES = b"""{"type":"invoke","f":"read","process":0,"time":10}
{"type":"ok","f":"read","process":0,"value":null,"time":20}

{"type":"invoke","f":"write","process":1,"value":7,"time":30}
{"type":"ok","f":"write","process":1,"value":7,"time":40}
"""


def zipped(**members: bytes) -> bytes:
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as archive:
        for name, text in members.items():
            archive.writestr(name, text)
    return out.getvalue()


def tarred(text: bytes) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        member = tarfile.TarInfo("history.jsonl")
        member.size = len(text)
        archive.addfile(member, io.BytesIO(text))
    return out.getvalue()


def stamped(text: bytes, then: bytes) -> bytes:
    return b"".join(b"2026-03-14T10:00:00.1234567Z" + then + line for line in text.splitlines(keepends=True))


WRAPPED: dict[str, Callable[[bytes], bytes]] = {
    "as it is": lambda text: text,
    "gzip": gzip.compress,
    "bzip2": bz2.compress,
    "xz": lzma.compress,
    "zip": lambda text: zipped(history=text),
    "Zstandard": zstd.compress,
    "a byte order mark": lambda text: text.decode().encode("utf-8-sig"),
    "carriage returns": lambda text: text.replace(b"\n", b"\r"),
    "a console of GitHub": lambda text: stamped(text, b" "),
    "a console of GitLab": lambda text: stamped(text, b" 00O "),
    "coloured": lambda text: text.replace(b"read", b"\x1b[01;31m\x1b[Kread\x1b[m"),
}


@pytest.mark.parametrize("how", WRAPPED)
def test_is_read_as_if_it_were_plain(how: str, tmp_path: Path) -> None:
    path = tmp_path / "h"
    path.write_bytes(WRAPPED[how](LINES))
    ops = list(formats.read(path))
    assert [(op.type, op.f, op.value) for op in ops] == [
        ("invoke", "read", None),
        ("ok", "read", None),
        ("invoke", "write", 7),
        ("ok", "write", 7),
    ]


def test_a_log_whose_colours_begin_late_is_read_whole(tmp_path: Path) -> None:
    pair = b"INFO  jepsen.util - 0 :invoke :read nil\nINFO  jepsen.util - 0 :ok :read nil\n"
    noise = b"INFO  jepsen.db - waiting\n" * 50_000
    (tmp_path / "h").write_bytes(pair + noise + pair.replace(b"util", b"\x1b[32mutil\x1b[0m"))
    assert len(formats.read(tmp_path / "h")) == 4


def test_a_long_file_is_decoded_across_its_pieces(tmp_path: Path) -> None:
    line = '{"type":"invoke","f":"write","process":0,"value":"%s"}\n' % ("€" * 1_000_000)
    (tmp_path / "h").write_text(line, "utf-8")
    assert formats.read(tmp_path / "h")[0].value == "€" * 1_000_000
    (tmp_path / "h").write_bytes(line.encode() + b"\n\xe9\n")
    with pytest.raises(MalformedHistoryError, match="h:3: not UTF-8"):
        formats.read(tmp_path / "h")


def test_a_pipe_is_read_from_its_beginning(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    writer = threading.Thread(target=pipe.write_bytes, args=(LINES * 1000,))
    writer.start()
    assert len(formats.read(pipe)) == 4000
    writer.join()


REFUSED = {
    "a tar archive": (gzip.compress(tarred(LINES)), "this is an archive (tar); unpack it first"),
    "several files": (zipped(a=LINES, b=LINES), "this is an archive of 2 files; unpack it first"),
    "cut off": (gzip.compress(LINES)[:60], "the compressed file is corrupt or truncated"),
    "unknown compression": (b"7z\xbc\xaf" + LINES, "this is an archive (7-Zip); unpack it first"),
    "two layers": (zipped(history=gzip.compress(LINES)), "this is an archive within an archive"),
}


@pytest.mark.parametrize("what", REFUSED)
def test_what_cannot_be_unpacked_is_named(what: str, tmp_path: Path) -> None:
    path = tmp_path / "h"
    data, message = REFUSED[what]
    path.write_bytes(data)
    with pytest.raises(MalformedHistoryError) as refused:
        formats.read(path)
    assert str(refused.value).startswith(f"{path}: {message}")


def test_errors_name_the_file_that_was_given(tmp_path: Path) -> None:
    path = tmp_path / "h.gz"
    path.write_bytes(gzip.compress(LINES + b"{\n"))
    with pytest.raises(MalformedHistoryError) as refused:
        formats.read(path)
    assert str(refused.value).startswith(f"{path}:6:")


def test_objects_spread_over_lines_are_ops(tmp_path: Path) -> None:
    path = tmp_path / "h.json"
    path.write_text(
        '{\n  "index": 0,\n  "time": 5,\n  "process": 1,\n  "type": "ok",\n  "f": "read",\n  "value": 3\n}\n'
    )
    assert [(op.time, op.process, op.value) for op in formats.read(path)] == [(5, 1, 3)]
