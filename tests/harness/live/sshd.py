"""Runs a real sshd on loopback for a test session, with its own host key, one client key and no passwords."""

from __future__ import annotations

import os
import pwd
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.ports import free_ports


def sshd_command(home: Path) -> list[str]:
    """Return the command that starts an sshd whose sessions see the test's programs, and no profile of the user."""
    program = shutil.which("sshd")
    assert program, "the test does not declare sshd"
    if os.geteuid() == 0:
        Path("/run/sshd").mkdir(exist_ok=True)
    return [program, "-o", f"SetEnv=PATH={os.environ['PATH']} HOME={home}"]


class Sshd:
    """A server with files in ``folder``. It accepts ``key`` and rejects ``stranger``; ``known_hosts`` names it."""

    def __init__(self, folder: Path, settings: str = "") -> None:
        self.folder = folder
        self.user = pwd.getpwuid(os.getuid()).pw_name
        self.key, self.stranger = folder / "key", folder / "stranger"
        self.known_hosts = folder / "known_hosts"
        for path in (self.key, self.stranger, folder / "host_key"):
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path], check=True)
        (folder / "authorized_keys").write_bytes(self.key.with_suffix(".pub").read_bytes())
        (self.port,) = free_ports(1)
        public = (folder / "host_key.pub").read_text().split()
        self.known_hosts.write_text(f"[127.0.0.1]:{self.port} {public[0]} {public[1]}\n")
        (folder / "config").write_text(
            f"Port {self.port}\nListenAddress 127.0.0.1\nHostKey {folder}/host_key\nPidFile none\n"
            f"AuthorizedKeysFile {folder}/authorized_keys\nStrictModes no\nPasswordAuthentication no\n"
            "UsePAM no\nPermitRootLogin prohibit-password\nSubsystem sftp internal-sftp\n"
            f"AllowTcpForwarding yes\n{settings}"
        )
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        self._process = subprocess.Popen(
            [*sshd_command(self.folder), "-D", "-f", self.folder / "config", "-E", self.folder / "log"],
            stdin=subprocess.DEVNULL,
            start_new_session=True,
        )
        for _ in range(800):
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", self.port)) == 0:
                    return
            time.sleep(0.05)
        raise AssertionError((self.folder / "log").read_text())

    def stop(self) -> None:
        """Stop the listener and its sessions."""
        if self._process is not None:
            children = subprocess.run(
                ["pgrep", "-P", str(self._process.pid)], capture_output=True, text=True, check=False
            ).stdout.split()
            self._process.kill()
            self._process.wait()
            for child in children:
                subprocess.run(["kill", "-9", child], check=False, stderr=subprocess.DEVNULL)
            self._process = None


@contextmanager
def loopback_hosts(folder: Path, count: int) -> Iterator[Path]:
    """Yield a hosts file whose hosts are all this machine."""
    daemon = Sshd(folder)
    daemon.start()
    access = {"user": daemon.user, "key": str(daemon.key), "known_hosts": str(daemon.known_hosts)}
    listed = [
        {"name": f"me{i}", "host": "127.0.0.1", "folder": str(folder / f"host{i}"), "peer_port": port}
        for i, port in enumerate(free_ports(count))
    ]
    path = folder / "hosts.yaml"
    path.write_text(yaml.safe_dump({"hosts": listed, "defaults": {"port": daemon.port, **access}}))
    try:
        yield path
    finally:
        daemon.stop()
