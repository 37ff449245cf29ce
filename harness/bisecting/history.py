"""The commits between a good and a bad one, as a graph."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence


class History:
    """The commits that ``bad`` has and ``good`` lacks, and their parents.

    A set of commits is an integer with one bit for each, so that long histories are cheap.
    """

    def __init__(self, parents: Mapping[str, Sequence[str]], good: str, bad: str) -> None:
        """``parents`` has the commits of ``good..bad``, each after its own parents."""
        self.parents, self.good, self.bad = parents, good, bad
        outside = dict.fromkeys(parent for named in parents.values() for parent in named)
        self.commits = [*(commit for commit in outside if commit not in parents), *parents]
        """oldest first"""
        self.position = {commit: position for position, commit in enumerate(self.commits)}
        self.contents: dict[str, int] = {}
        """a commit -> the set of itself and its ancestors"""
        self._ancestries: dict[str, list[str]] = {}
        for commit in self.commits:
            self.contents[commit] = self.bit(commit) | self.contents_of(parents.get(commit, ()))

    def bit(self, commit: str) -> int:
        return 1 << self.position[commit]

    def contents_of(self, commits: Iterable[str]) -> int:
        """Return the set of these commits and their ancestors."""
        union = 0
        for commit in commits:
            union |= self.contents[commit]
        return union

    def ancestry(self, commit: str) -> list[str]:
        """Return a commit after its ancestors, oldest first."""
        if commit not in self._ancestries:
            contents = self.contents[commit]
            self._ancestries[commit] = [older for older in self.commits if contents & self.bit(older)]
        return self._ancestries[commit]

    def parents_of(self, commits: Sequence[str]) -> list[str]:
        """Return the parents of these commits that are not among them."""
        named = dict.fromkeys(parent for commit in commits for parent in self.parents.get(commit, ()))
        inside = set(commits)
        return [parent for parent in named if parent not in inside]

    def merge_of(self, commit: str) -> str | None:
        """Return the merge that brought a commit to the branch of ``bad``; None if it was made on that branch."""
        newer = self.bad
        while newer != commit and (parents := self.parents.get(newer)):
            if not self.contents[parents[0]] & self.bit(commit):
                return newer
            newer = parents[0]
        return None
