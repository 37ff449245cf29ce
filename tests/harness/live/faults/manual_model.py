"""The rules of harness/live/faults/unsynced.py as a simple model that shares no code with the disk."""

import os
import stat
from copy import deepcopy
from dataclasses import dataclass, field

from tests.harness.live.faults.disk_calls import PAGE

BLOCK = 512
ROOT = 0


@dataclass
class Inode:
    mode: int
    present: bytes = b""
    synced: bytes = b""
    sizes: set[int] = field(default_factory=set)
    """after each unsynced append that ended in the last synced page"""
    is_rewritten: bool = False
    """whether a block has had a version between its synced and its present one"""


class Model:
    """Follows the successful operations of a ``Program``, whose umask is 0."""

    def __init__(self):
        self.names = {".": ROOT}
        self.inodes = [Inode(stat.S_IFDIR)]
        self.slots = {}
        self.journal = []
        """for each uncommitted change: the names and inodes before it, and the inode and offset of a resize"""
        self.changed, self.resized = set(), set()

    def follow(self, result, name, *arguments):
        if not isinstance(result, str):
            getattr(self, name)(*arguments)

    def _record(self, *changed, resized=None):
        self.journal.append((dict(self.names), deepcopy(self.inodes), resized))
        self.changed.update(changed)

    def _commit(self):
        self.journal, self.changed, self.resized = [], set(), set()

    def _parent(self, path):
        return self.names[path.rpartition("/")[0] or "."]

    def _create(self, path, mode, contents=b""):
        self._record(self._parent(path), len(self.inodes))
        self.names[path] = len(self.inodes)
        self.inodes.append(Inode(mode, contents, contents))

    def mkdir(self, path):
        self._create(path, stat.S_IFDIR | 0o777)

    def symlink(self, path, target):
        self._create(path, stat.S_IFLNK | 0o777, target.encode())

    def open(self, slot, path, flags):
        if path not in self.names:
            self._create(path, stat.S_IFREG | 0o664)
            self.resized.add(self.names[path])
        self.slots[slot] = self.names[path]
        if flags & os.O_TRUNC:
            self.truncate(slot, 0)

    def link(self, old, new):
        self._record(self._parent(new), self.names[old])
        self.names[new] = self.names[old]

    def unlink(self, path):
        self._record(self._parent(path), self.names[path])
        del self.names[path]

    rmdir = unlink

    def rename(self, old, new):
        if self.names[old] != self.names.get(new):
            self._record(self._parent(old), self._parent(new), self.names[old], self.names.get(new))
            for path in [path for path in self.names if f"{path}/".startswith(f"{old}/")]:
                self.names[new + path.removeprefix(old)] = self.names.pop(path)

    def chmod(self, path, mode):
        self._record(self.names[path])
        inode = self.inodes[self.names[path]]
        inode.mode = stat.S_IFMT(inode.mode) | mode

    def write(self, slot, offset, length, filler):
        inode = self.inodes[self.slots[slot]]
        offset = len(inode.present) if offset is None else offset
        blocks = slice(offset // BLOCK * BLOCK, rounded_up(offset + length, BLOCK))
        if offset < len(inode.present):
            inode.is_rewritten |= inode.present[blocks] != resized(inode.synced, len(inode.present))[blocks]
        before, after = resized(inode.present, offset), inode.present[offset + length :]
        inode.present = before + bytes([filler]) * length + after
        if len(inode.synced) < offset + length < rounded_up(len(inode.synced), PAGE):
            inode.sizes.add(len(inode.present))
        self.changed.add(self.slots[slot])

    def store(self, slot, offset, length, filler):
        if (length := min(length, len(self.inodes[self.slots[slot]].present) - offset)) > 0:
            self.write(slot, offset, length, filler)

    def _resize(self, number, size, synced_size):
        inode = self.inodes[number]
        self._record(number, resized=(number, min(size, len(inode.present)) // PAGE * PAGE))
        self.resized.add(number)
        inode.present, inode.synced = resized(inode.present, size), resized(inode.synced, synced_size)

    def truncate(self, slot, length):
        self.changed.add(self.slots[slot])
        if length != len(self.inodes[self.slots[slot]].present):
            self._resize(self.slots[slot], length, length)

    def allocate(self, slot, offset, length):
        inode = self.inodes[self.slots[slot]]
        self.changed.add(self.slots[slot])
        if offset + length > len(inode.synced):
            self._resize(self.slots[slot], max(offset + length, len(inode.present)), offset + length)

    def _sync(self, number, committing):
        inode = self.inodes[number]
        if number in committing or len(inode.synced) != len(inode.present):
            self._commit()
        inode.synced, inode.sizes, inode.is_rewritten = inode.present, set(), False

    def fsync(self, slot):
        self._sync(self.slots[slot], self.changed)

    def fdatasync(self, slot):
        self._sync(self.slots[slot], self.resized)

    def sync_directory(self, path):
        self._sync(self.names[path], self.changed)

    def _after(self, count):
        """Return the names and inodes if only the first ``count`` changes of the journal survive."""
        names, inodes = self.names, deepcopy(self.inodes)
        for names, earlier, resize in reversed(self.journal[count:]):  # noqa: B007 (the last names are returned)
            for inode, old in zip(inodes, earlier, strict=False):
                inode.mode = old.mode
            if resize:
                number, start = resize
                inode, old = inodes[number], earlier[number]
                inode.present = inode.present[:start] + old.present[start:]
                if len(old.synced) > start:
                    inode.synced = inode.synced[:start] + old.synced[start:]
                else:
                    inode.synced = inode.synced[: len(old.synced)]
        return names, inodes

    def explanations(self, tree):
        """Yield each way for a power loss to leave this tree, as the random numbers that ``Disk.lose`` needs."""
        for count in range(len(self.journal) + 1):
            names, inodes = self._after(count)
            if names.keys() - {"."} != tree.keys():
                continue
            numbers = [1, count] if self.journal else []
            for path, entry in sorted(tree.items()):
                inode = inodes[names[path]]
                first = min(name for name in names if names[name] == names[path])
                tear = tear_of(inode, entry.contents)
                if (entry.mode, entry.first_name) != (inode.mode, first) or tear is None:
                    break
                numbers += tear if path == first else []
            else:
                yield numbers


def resized(data, size):
    return data[:size].ljust(size, b"\0")


def rounded_up(size, unit):
    return -(-size // unit) * unit


def tear_of(inode, left):
    """Return the random numbers by which a torn write leaves these contents; None if it cannot."""
    old, new = inode.synced, inode.present
    if old == new or not len(old) <= len(left) <= len(new):
        return [] if left == old else None
    if len(old) == len(new):
        return torn_blocks([1], old, new, left)
    is_within_page = len(old) % PAGE != 0
    limit = min(len(new), rounded_up(len(old), PAGE))
    ends = [len(old), *sorted(size for size in inode.sizes if len(old) < size < limit), limit]
    if is_within_page and len(left) in ends[1:]:
        index = ends.index(len(left))
        for data_index, end in enumerate(ends[: index + 1]):
            if not any(left[end:]) and (
                numbers := torn_blocks([1, 0, index, data_index], old, new, left[:end])
            ):
                return numbers
    if len(left) % BLOCK and len(left) not in (len(old), len(new)):
        return None
    end = len(old) // BLOCK if len(left) == len(old) else -(-len(left) // BLOCK)
    return torn_blocks([1, 1, end] if is_within_page else [1, end], old, new, left)


def torn_blocks(numbers, old, new, left):
    for start in range(0, len(left), BLOCK):
        block = slice(start, min(start + BLOCK, len(left)))
        choices = [old[block], new[block]] if block.stop <= len(old) else [new[block]]
        if left[block] not in choices:
            return None
        if len(set(choices)) == 2:
            numbers.append(choices.index(left[block]))
    return numbers
