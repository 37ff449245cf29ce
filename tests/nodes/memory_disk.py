"""A disk in memory for the log."""


class Memory:
    """Files in a dict. What is written is there at once, and every call is recorded."""

    def __init__(self, files: dict[str, bytes] | None = None) -> None:
        self.files = dict(files or {})
        self.calls: list[tuple[str, ...]] = []

    def read(self, name: str) -> bytes:
        return self.files[name]

    def append(self, name: str, data: bytes) -> None:
        self.calls.append(("append", name))
        self.files[name] = self.files.get(name, b"") + data

    def pwrite(self, name: str, offset: int, data: bytes) -> None:
        self.calls.append(("pwrite", name))
        old = self.files[name]
        self.files[name] = old[:offset] + data + old[offset + len(data) :]

    def fdatasync(self, name: str) -> None:
        self.calls.append(("fdatasync", name))

    def rename(self, old: str, new: str) -> None:
        self.calls.append(("rename", old, new))
        self.files[new] = self.files.pop(old)

    def sync_directory(self) -> None:
        self.calls.append(("sync_directory",))

    def remove(self, name: str) -> None:
        del self.files[name]

    def list(self) -> list[str]:
        return sorted(self.files)

    def exists(self, name: str) -> bool:
        return name in self.files
