"""A container engine on "another machine" for tests, made of namespaces of this one.

It has its own network, processes, host name, monotonic clock, ``/tmp`` and ``/run``. In it run an engine, which
accepts only TLS with client certificates, and an sshd. Needs ``dockerd``, ``sshd`` and ``openssl``.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import docker
import docker.errors

from harness.live.containers.base import BASE
from harness.live.containers.context import Certificates
from tests.harness.live.ssh_hosts import run
from tests.needs.machine import SYSTEM_PATH

AHEAD_S = 100_000
"""how far its monotonic clock is ahead of this machine's"""
PORT = 2376
SCRIPT = """
set -e
mount --bind "$folder" /mnt
mount -t tmpfs tmpfs /tmp
mkdir -p "$folder" && mount --move /mnt "$folder"
mount -t tmpfs tmpfs /run
mkdir /run/sshd
mount --rbind /sys/fs/cgroup /mnt && mount -t sysfs sysfs /sys && mount --move /mnt /sys/fs/cgroup
hostname elsewhere
ip link set lo up
while ! ip -o link show eth0 >/dev/null 2>&1; do sleep 0.02; done
ip addr add "$address/24" dev eth0 && ip link set eth0 up
"$sshd" -f "$folder/sshd_config" -E "$folder/sshd.log"
dockerd --data-root "$folder/engine" --exec-root /run/docker --pidfile /run/docker.pid \
  -H unix:///run/docker.sock -H "tcp://$address:$port" \
  --tlsverify --tlscacert "$folder/ca.pem" --tlscert "$folder/server.pem" --tlskey "$folder/server-key.pem" &
wait
"""


class Elsewhere:
    """The other machine. In ``folder``, ``certificates/`` fits DOCKER_CERT_PATH; ``bin/ssh`` knows key and host."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        number = os.getpid()
        self.prefix = f"100.{64 + number % 64}.{number // 64 % 256}"
        self.address = f"{self.prefix}.2"
        self.ssh_url, self.tls_url = f"ssh://root@{self.address}", f"tcp://{self.address}:{PORT}"
        self.own_end = f"sbe{number}"
        self._keys()
        self._certificates()
        self._machine: subprocess.Popen[bytes]
        self.boot()

    def _keys(self) -> None:
        folder = self.folder
        for name in ("key", "host_key"):
            run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / name)
        public = " ".join((folder / "host_key.pub").read_text().split()[:2])
        (folder / "known_hosts").write_text(f"{self.address} {public}\n")
        (folder / "sshd_config").write_text(
            f"ListenAddress {self.address}\nHostKey {folder}/host_key\nPidFile none\nStrictModes no\n"
            f"AuthorizedKeysFile {folder}/key.pub\nPasswordAuthentication no\nUsePAM no\n"
            "PermitRootLogin prohibit-password\n"
        )
        (folder / "ssh_config").write_text(
            f"IdentityFile {folder}/key\nIdentitiesOnly yes\nUserKnownHostsFile {folder}/known_hosts\n"
        )
        # ssh(1) ignores HOME, so it needs the configuration as an argument
        (folder / "bin").mkdir()
        (folder / "bin" / "ssh").write_text(
            f'#!/bin/sh\nexec {shutil.which("ssh")} -F {folder}/ssh_config "$@"\n'
        )
        (folder / "bin" / "ssh").chmod(0o755)

    def _certificates(self) -> None:
        folder, client = self.folder, self.folder / "certificates"
        client.mkdir()

        def made(name: str, subject: str, key: Path, file: Path, *more: object) -> None:
            asked = folder / f"{name}.csr"
            new = ("openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")
            run(*new, "-subj", f"/CN={subject}", "-keyout", key, "-out", asked)
            run("openssl", "x509", "-req", "-in", asked, "-days", "2", "-out", file, *more)

        ca, ca_key = folder / "ca.pem", folder / "ca-key.pem"
        (folder / "ca.ext").write_text("basicConstraints=critical,CA:TRUE\n")
        made("ca", "splitbrain test", ca_key, ca, "-signkey", ca_key, "-extfile", folder / "ca.ext")
        signed = ("-CA", ca, "-CAkey", ca_key, "-CAcreateserial", "-extfile")
        (folder / "server.ext").write_text(f"subjectAltName=IP:{self.address}\n")
        (folder / "client.ext").write_text("extendedKeyUsage=clientAuth\n")
        server = folder / "server-key.pem", folder / "server.pem"
        made("server", self.address, *server, *signed, folder / "server.ext")
        made("client", "tester", client / "key.pem", client / "cert.pem", *signed, folder / "client.ext")
        shutil.copyfile(ca, client / "ca.pem")

    def boot(self) -> None:
        """Start the machine, and wait until its engine answers. The engine keeps what it had."""
        given = {
            "address": self.address,
            "folder": str(self.folder),
            "port": str(PORT),
            "sshd": os.path.realpath(str(shutil.which("sshd"))),
            # the test's own PATH leads to a directory that this machine does not have
            "PATH": f"{Path(str(shutil.which('dockerd'))).resolve().parent}:{SYSTEM_PATH}:/usr/bin:/bin",
        }
        spaces = ["--mount", "--net", "--pid", "--uts", "--time", "--fork", "--kill-child", "--mount-proc"]
        with (self.folder / "machine.log").open("ab") as log:
            self._machine = subprocess.Popen(
                [
                    "setpriv",
                    "--pdeathsig",
                    "KILL",
                    "unshare",
                    *spaces,
                    f"--monotonic={AHEAD_S}",
                    "sh",
                    "-c",
                    SCRIPT,
                ],
                env={**os.environ, **given},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self._wire()
        for _ in range(1200):
            with suppress(docker.errors.DockerException):
                self.client(timeout_s=1).close()
                return
            assert self._machine.poll() is None, self.log()
            time.sleep(0.05)
        raise AssertionError(self.log())

    def _wire(self) -> None:
        """Connect this machine to the network namespace of the other one."""
        children = Path(f"/proc/{self._machine.pid}/task/{self._machine.pid}/children")
        while not children.read_text().split():
            assert self._machine.poll() is None, self.log()
            time.sleep(0.01)
        there = children.read_text().split()[0]
        run("ip", "link", "add", self.own_end, "type", "veth", "peer", "name", "eth0", "netns", there)
        run("ip", "addr", "add", f"{self.prefix}.1/24", "dev", self.own_end)
        run("ip", "link", "set", self.own_end, "up")

    def log(self) -> str:
        return (self.folder / "machine.log").read_text(errors="replace")[-3000:]

    def client(self, timeout_s: float = 60) -> docker.DockerClient:
        """Return a client of the engine, over TLS, for the tests' own checks."""
        held = self.folder / "certificates"
        tls = Certificates((str(held / "cert.pem"), str(held / "key.pem")), str(held / "ca.pem"), verify=True)
        return docker.DockerClient(self.tls_url, tls=tls, timeout=timeout_s)

    def load(self, engine: docker.DockerClient) -> None:
        """Copy the base image from another engine."""
        there = self.client()
        try:
            there.api.load_image(engine.images.get(BASE).save(named=True))
        finally:
            there.close()

    def die(self) -> None:
        """Kill all processes at once, as a power failure does."""
        os.killpg(self._machine.pid, signal.SIGKILL)
        self._machine.wait()
        run("ip", "link", "del", self.own_end, check=False)

    def end(self) -> None:
        self.die()
        shutil.rmtree(self.folder / "engine")
