"""What a power loss can take from a real node after a slow or failed sync."""

import errno
import os
from contextlib import closing
from types import SimpleNamespace

import pytest

from nodes.bad_disk import Trouble, TroubledFiles
from nodes.power import lose_power

WORST = SimpleNamespace(between=min)
"""makes a power loss take all that it can"""


@pytest.fixture
def trouble():
    return Trouble()


@pytest.fixture
def files(tmp_path, trouble):
    with closing(TroubledFiles(tmp_path, trouble)) as files:
        files.append("log", b"a")
        files.fdatasync("log")
        yield files


def fail_sync(files, trouble):
    trouble.set("failed-sync", 0)
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        files.fdatasync("log")
    trouble.set("", 0)


def after_power_loss(files, name="log"):
    lose_power(files.path, WORST)
    return files.read(name)


@pytest.mark.parametrize(
    ("repair", "name", "left"),
    [
        pytest.param(lambda files: files.fdatasync("log"), "log", b"a", id="retried"),
        pytest.param(lambda files: files.pwrite("log", 0, b"a"), "log", b"a", id="written-elsewhere"),
        pytest.param(lambda files: files.pwrite("log", 1, b"bb"), "log", b"abbc", id="written-again"),
        pytest.param(lambda files: files.truncate("log", 2), "log", b"a", id="partly-cut"),
        pytest.param(lambda files: files.truncate("log", 1), "log", b"ac", id="cut"),
        pytest.param(lambda files: files.remove("log"), "log", b"c", id="removed"),
        pytest.param(lambda files: files.rename("log", "new"), "new", b"a", id="renamed"),
        pytest.param(lambda files: files.rename("log", "new"), "log", b"c", id="name-reused"),
    ],
)
def test_later_syncs_skip_the_bytes_of_a_failed_one(files, trouble, repair, name, left):
    files.append("log", b"bb")
    fail_sync(files, trouble)
    repair(files)
    files.append(name, b"c")
    files.fdatasync(name)
    assert after_power_loss(files, name) == left


def test_a_failed_sync_with_nothing_to_write_does_no_harm(files, trouble):
    fail_sync(files, trouble)
    files.append("log", b"b")
    files.fdatasync("log")
    assert after_power_loss(files) == b"ab"


def test_nothing_is_durable_while_a_slow_sync_lasts(files, trouble):
    left = []
    trouble.wait = lambda: left.append(after_power_loss(files))
    files.append("log", b"b")
    files.fdatasync("log")
    assert left == [b"a"]


def test_a_slow_sync_covers_only_what_was_written_before_it(files, trouble):
    trouble.wait = lambda: files.append("log", b"c")
    files.append("log", b"b")
    files.fdatasync("log")
    assert after_power_loss(files) == b"ab"
