"""Corrupts or wipes a stopped node's data, and restores them, by running shell scripts on the node's machine.

Corruption alters one file (damager.py chooses it) and saves copies of the original and the corrupted version. The
original is restored only if the node has not modified the corrupted file since. A node may try to repair the file,
and exit before it serves. So a fault that chooses its file also saves the whole directory for such a node.

A wipe moves all files, or only the snapshots, aside. They are restored if the node refuses to start without them.
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from typing import NamedTuple

from harness.live.remote.port import Remote, RemoteError, checked
from nemeses.port import Damage
from nemeses.types.disk import LOST, PPM
from nodes.wal import SUMMARY

SECTOR = 512
AT_START = ".at-start"
"""ends the name of the copy that shows which bytes a node has written while it served"""

# shell variables: $f is the file, $n its length, $at the offset of the damage
_CHANGES = {
    "bit-flip": (
        'old=$(od -An -tu1 -j"$at" -N1 "$f"); new=$(printf %03o $((old ^ {mask}))); '
        'printf "\\\\$new" | dd of="$f" bs=1 seek="$at" conv=notrunc 2>/dev/null'
    ),
    "lost-sector": (
        f"at=$((at / {SECTOR} * {SECTOR})); len=$((n - at)); [ $len -le {SECTOR} ] || len={SECTOR}; "
        'dd if=/dev/zero of="$f" bs=1 seek="$at" count="$len" conv=notrunc 2>/dev/null'
    ),
    "truncated": 'truncate -s "$at" "$f"',
}


# Sets $at to one of the bytes that differ from the file's copy $old, or if none does, to one that is not zero.
# It halves the range that has the wanted byte, because to list all such bytes of a large file is slow.
_AT_WRITTEN_BYTE = (
    'differing() { cmp -l -i "$at" -n "$1" "$f" "$old" 2>/dev/null || true; }; '
    'written() { if [ "$old" = /dev/zero ]; then tail -c "+$((at + 1))" "$f" | head -c "$1" | tr -d "\\000" | wc -c; '
    'else differing "$1" | wc -l; fi; }; '
    "at=0; len=$n; total=0; "
    'if [ -f "$old" ]; then chmod u+w "$old"; truncate -s ">$n" "$old"; total=$(written "$n"); fi; '
    'if [ "$total" -eq 0 ]; then old=/dev/zero; total=$(written "$n"); fi; '
    '[ "$total" -gt 0 ] || { echo 0 0; exit 0; }; '
    f"skip=$((total * ppm / {PPM})); "
    'while [ "$len" -gt 65536 ]; do half=$((len / 2)); found=$(written "$half"); '
    'if [ "$skip" -lt "$found" ]; then len=$half; '
    "else skip=$((skip - found)); at=$((at + half)); len=$((len - half)); fi; done; "
    'set -- $(differing "$len" | sed -n "$((skip + 1))p"); at=$((at + $1 - 1))'
)
_AT_ANY_BYTE = f"at=$((n * ppm / {PPM}))"


class DataFile(NamedTuple):
    """``name`` is relative to the data directory, and ``changed`` is a Unix time."""

    name: str
    size: int
    changed: float


def data_files(remote: Remote, folder: str, damage: Damage) -> list[DataFile]:
    """List the files that ``damage`` may change, except empty ones. The node may be running."""
    script = f"cd {shlex.quote(folder)} && {_find(damage)} -size +0 -printf '%s %T@ %P\\n' 2>/dev/null"
    files = []
    for line in remote.run(script, repeatable=True).text.splitlines():
        with suppress(ValueError):  # the rest of a name that has a line break
            size, changed, name = line.split(" ", 2)
            files.append(DataFile(name, int(size), float(changed)))
    return files


def copy_at_start(remote: Remote, folder: str) -> None:
    """Copy the files of a node that is about to serve. It is running, so a file may vanish meanwhile."""
    copy = shlex.quote(folder + AT_START)
    checked(remote, f"rm -rf {copy}; cp -R {shlex.quote(folder)} {copy} 2>/dev/null; true", repeatable=True)


def delete_copy_at_start(remote: Remote, folder: str) -> None:
    copy = shlex.quote(folder + AT_START)
    checked(remote, f"chmod -R u+w {copy} 2>/dev/null; rm -rf {copy}", repeatable=True)


def largest(remote: Remote, folder: str, damage: Damage) -> list[str]:
    """Name the largest file that ``damage`` may change, if there is one. Raises RemoteError."""
    script = f"cd {shlex.quote(folder)} && {_find(damage)} -exec ls -S {{}} + | head -n 1"
    return [line.removeprefix("./") for line in checked(remote, script, repeatable=True).text.splitlines()]


def _find(damage: Damage) -> str:
    spared = f" ! -name '{SUMMARY}.*'" if damage.spares_snapshots else ""
    return f"find . -type f ! -name '*.synced'{spared}"


def corrupt(remote: Remote, folder: str, damage: Damage, name: str) -> tuple[int, int]:
    """Corrupt a stopped node's file. Return the offset, and the number of bytes affected. Raises RemoteError."""
    place, aside = shlex.quote(folder), shlex.quote(f"{folder}.before")
    old = shlex.quote(f"{folder}{AT_START}/{name}")
    offset, changed = _numbers(remote, folder, f"old={old}; {_change(place, aside, damage, name)}", 2)
    return offset, changed


def wipe(remote: Remote, folder: str, damage: Damage) -> int:
    """Remove a stopped node's files or snapshots. Return the number of bytes removed. Raises RemoteError."""
    script = _loss if damage.how == LOST else _snapshot_loss
    return _numbers(remote, folder, script(shlex.quote(folder), shlex.quote(f"{folder}.before")), 1)[0]


def _numbers(remote: Remote, folder: str, script: str, count: int) -> list[int]:
    """Run a script that damages data, and return the numbers in its last line."""
    answer = checked(remote, script)
    words = answer.last_line.split()
    if len(words) != count or not all(word.isdecimal() for word in words):
        raise RemoteError(f"{remote.name}: cannot corrupt the data in {folder}: {answer.last_line}")
    return [int(word) for word in words]


def _loss(place: str, aside: str) -> str:
    count = "$(find . -type f ! -name '*.synced' -exec cat {} + | wc -c)"
    return (
        f"set -e; rm -rf {aside}; mkdir -p {aside}/lost; cd {place} || exit 1; had={count}; "
        f"find . -mindepth 1 -maxdepth 1 -exec mv {{}} {aside}/lost/ ';'; "
        f"has={count}; echo $((had - has))"
    )


def _snapshot_loss(place: str, aside: str) -> str:
    return (
        f"set -e; rm -rf {aside}; mkdir -p {aside}/snapshots; "
        f"find {place} -maxdepth 1 -name '{SUMMARY}.*' -exec mv {{}} {aside}/snapshots/ ';'; "
        f"find {aside}/snapshots -type f ! -name '*.synced' -exec cat {{}} + | wc -c"
    )


def _change(place: str, aside: str, damage: Damage, name: str) -> str:
    change = _CHANGES[damage.how].replace("{mask}", str(1 << damage.position_ppm % 8))
    chooses_file = damage.file or damage.file_ppm is not None
    locate = _AT_WRITTEN_BYTE if chooses_file else _AT_ANY_BYTE
    save_all = (
        f"rm -rf {aside}/all; cp -a . {aside}/all 2>/dev/null || rm -rf {aside}/all" if chooses_file else ":"
    )
    return (
        f"set -e; mkdir -p {aside}; cd {place} || exit 1; f={shlex.quote(f'./{name}')}; "
        '[ -s "$f" ] || { echo 0 0; exit 0; }; '
        f'n=$(wc -c < "$f"); ppm={damage.position_ppm}; {locate}; {save_all}; '
        f'cp -f "$f" {aside}/before; {_while_writable(change)}; '
        'sync "$f" 2>/dev/null || true; '  # a power loss must not undo the damage
        f'cp -f "$f" {aside}/after; printf %s "$f" > {aside}/name; '
        f"m=$(wc -c < {aside}/after); "
        f"changed=$( (cmp -l {aside}/before {aside}/after 2>/dev/null || true) | wc -l); "
        'echo "$at" $((changed + n - m))'
    )


def _while_writable(script: str) -> str:
    """Let a script change $f without root, even if the node has made the file read-only."""
    return f'mode=$(stat -c %a "$f"); chmod u+w "$f"; {script}; chmod "$mode" "$f"'


def mend(remote: Remote, folder: str, *, has_refused: bool = False) -> None:
    """Undo ``corrupt`` or ``wipe`` for a node that is down. Raises RemoteError.

    ``has_refused`` says that the node has exited by itself, without serving a client on the damaged data.
    """
    place, aside = shlex.quote(folder), shlex.quote(f"{folder}.before")
    restore = _while_writable(f'cp {aside}/before "$f"')
    is_modified = f'! cmp -s {place}/"$(cat {aside}/name)" {aside}/after'
    prefer_all = f"if [ -d {aside}/all ] && {is_modified}; then mv {aside}/all {aside}/lost; fi; "
    checked(
        remote,
        f"{prefer_all if has_refused else ''}if [ -d {aside}/lost ]; then "
        f"mkdir -p {place} && cd {place} || exit 1; "  # the node may have moved its directory away
        f"[ -f {aside}/cleared ] || find . -mindepth 1 -maxdepth 1 -exec rm -rf {{}} +; touch {aside}/cleared; "
        f"find {aside}/lost -mindepth 1 -maxdepth 1 -exec mv {{}} . ';'; "
        f"find . '(' -type f -o -type d ')' -exec sync {{}} + 2>/dev/null; rm -rf {aside}; fi; "
        f"if [ -d {aside}/snapshots ]; then cp -Rn {aside}/snapshots/. {place}; rm -rf {aside}; fi; "
        f"[ -f {aside}/name ] || exit 0; f={place}/$(cat {aside}/name); "
        f'if cmp -s "$f" {aside}/after; then {restore}; sync "$f" 2>/dev/null; fi; rm -rf {aside}',
        repeatable=True,
    )


def forget(remote: Remote, folder: str) -> None:
    """Make the damage permanent by deleting the backup. Raises RemoteError."""
    checked(remote, f"rm -rf {shlex.quote(folder + '.before')}", repeatable=True)
