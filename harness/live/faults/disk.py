"""Corrupts or wipes a stopped node's data, and restores them, by running shell scripts on the node's machine.

Corruption alters the largest file in the data folder and saves copies of the original and the corrupted version. The
original is restored only if the node has not modified the corrupted file since.

A wipe moves all files, or only the snapshots, aside. They are restored if the node refuses to start without them.
"""

from __future__ import annotations

import shlex

from harness.live.remote.port import Remote, RemoteError, checked
from nemeses.port import Damage
from nemeses.types.disk import LOST, LOST_SNAPSHOTS
from nodes.wal import SUMMARY

SECTOR = 512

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


def damage(remote: Remote, folder: str, damage: Damage) -> int:
    """Corrupt or wipe a stopped node's data in ``folder``. Return the bytes affected. Raises RemoteError."""
    place, aside = shlex.quote(folder), shlex.quote(f"{folder}.before")
    wipe = {LOST: _loss, LOST_SNAPSHOTS: _snapshot_loss}.get(damage.how)
    answer = checked(remote, wipe(place, aside) if wipe else _change(place, aside, damage))
    try:
        return int(answer.text.split()[-1])
    except (ValueError, IndexError) as e:
        raise RemoteError(f"{remote.name}: cannot corrupt the data in {folder}: {answer.last_line}") from e


def _loss(place: str, aside: str) -> str:
    count = "$(find . -type f ! -name '*.synced' -exec cat {} + | wc -c)"
    return (
        f"set -e; rm -rf {aside}; mkdir -p {aside}/lost; cd {place}; had={count}; "
        f"find . -mindepth 1 -maxdepth 1 -exec mv {{}} {aside}/lost/ ';'; "
        f"has={count}; echo $((had - has))"
    )


def _snapshot_loss(place: str, aside: str) -> str:
    return (
        f"set -e; rm -rf {aside}; mkdir -p {aside}/snapshots; "
        f"find {place} -maxdepth 1 -name '{SUMMARY}.*' -exec mv {{}} {aside}/snapshots/ ';'; "
        f"find {aside}/snapshots -type f ! -name '*.synced' -exec cat {{}} + | wc -c"
    )


def _change(place: str, aside: str, damage: Damage) -> str:
    change = _CHANGES[damage.how].replace("{mask}", str(1 << damage.position_ppm % 8))
    spared = f"! -name '{SUMMARY}.*' " if damage.spares_snapshots else ""
    return (
        f"set -e; mkdir -p {aside}; cd {place}; "
        f"f=$(find . -type f ! -name '*.synced' {spared}-exec ls -S {{}} + | head -n 1); "
        '[ -n "$f" ] || { echo 0; exit 0; }; '
        'n=$(wc -c < "$f"); [ "$n" -gt 0 ] || { echo 0; exit 0; }; '
        f"at=$((n * {damage.position_ppm} / 1000000)); "
        f'cp "$f" {aside}/before; {change}; '
        f'cp "$f" {aside}/after; printf %s "$f" > {aside}/name; '
        f"m=$(wc -c < {aside}/after); "
        f"changed=$( (cmp -l {aside}/before {aside}/after 2>/dev/null || true) | wc -l); "
        "echo $((changed + n - m))"
    )


def mend(remote: Remote, folder: str) -> None:
    """Undo ``damage`` for a node that is down. Raises RemoteError."""
    place, aside = shlex.quote(folder), shlex.quote(f"{folder}.before")
    checked(
        remote,
        f"if [ -d {aside}/lost ]; then cd {place}; "
        f"[ -f {aside}/cleared ] || find . -mindepth 1 -maxdepth 1 -exec rm -rf {{}} +; touch {aside}/cleared; "
        f"find {aside}/lost -mindepth 1 -maxdepth 1 -exec mv {{}} . ';'; rm -rf {aside}; fi; "
        f"if [ -d {aside}/snapshots ]; then cp -Rn {aside}/snapshots/. {place}; rm -rf {aside}; fi; "
        f"[ -f {aside}/name ] || exit 0; f={place}/$(cat {aside}/name); "
        f'if cmp -s "$f" {aside}/after; then cp {aside}/before "$f"; fi; rm -rf {aside}',
        repeatable=True,
    )


def forget(remote: Remote, folder: str) -> None:
    """Make the damage permanent by deleting the backup. Raises RemoteError."""
    checked(remote, f"rm -rf {shlex.quote(folder + '.before')}", repeatable=True)
