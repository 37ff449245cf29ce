"""Starts a run's private copy of a Compose project, and removes it afterwards."""

from __future__ import annotations

import asyncio
import os
import secrets
import subprocess
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from itertools import groupby
from pathlib import Path
from typing import Any

import docker.errors
import msgspec

from harness.live import slow_starts
from harness.live.compose import cleanup, injected, rewrite, sharing
from harness.live.compose.images import Images
from harness.live.compose.rewrite import Private, pod_of
from harness.live.compose.service_pod import OUTSIDE, ServicePod
from harness.live.compose.two_versions import TwoVersions
from harness.live.containers import engine
from harness.live.containers.container import image_of
from harness.live.containers.engine import TROUBLE
from harness.live.errors import StartError
from harness.live.leftovers import scratch
from harness.live.members.footprint import Footprint
from harness.live.members.last_words import last_error
from harness.live.reaper import Reaper, kill_group
from harness.live.third_party.pod import pod_image
from harness.systems.compose import jobs
from harness.systems.compose.project import Project, complaint, program
from harness.systems.compose.upgrade import Upgrade
from nemeses.types.upgrade import NEW, OLD

SERVICE = "com.docker.compose.service"
LOG = "compose.log"
"""the file in a run's directory that has Compose's own output"""
CRASH_LOOP_RESTARTS = 3


class Stack:
    """The containers of one run. ``containers`` and ``pods`` are keyed by node, and include one-shot services.

    With an ``upgrade``, the stack starts on the old version, and also has the services that only this version has.
    """

    def __init__(
        self,
        project: Project,
        nodes: Mapping[str, Sequence[str]],
        run: Private,
        client: Any,
        reaper: Reaper,
        upgrade: Upgrade | None = None,
    ) -> None:
        self.versions = None if upgrade is None else TwoVersions(upgrade, nodes, run)
        self.project = self.versions.project if self.versions else project
        self.replicas = {replica.node: replica for replica in rewrite.replicas_of(self.project, nodes)}
        self.finished: set[str] = set()
        """the nodes that have turned out to be one-shot jobs"""
        self.containers: dict[str, Any] = {}
        self.pods: dict[str, ServicePod] = {}
        self.address_owners: dict[tuple[str, str], str] = {}
        """a network and an address in it -> the node that had it last"""
        self.footprints = {node: Footprint(run.nodes / node) for node in self.replicas}
        """the images of the containers, for the jobs and services that no runner starts"""
        self.was_cut_short = False
        """whether Compose was killed, so that the engine may still be working for it"""
        self._run = run
        self._client = client
        self._reaper = reaper
        self._model = (
            self.versions.model
            if self.versions
            else rewrite.rewrite(project, list(self.replicas.values()), run)
        )
        self._earlier_output: dict[str, bytes] = {}
        """node -> the output of the containers that ``deploy`` has replaced"""

    async def create(self) -> None:
        """Build or pull the images, create all containers, and start the pods. No service runs yet."""
        for node in self.replicas:
            self._create_assertions_file(node)
        projects = [self.versions.upgrade.new, self.versions.old_builds] if self.versions else [self.project]
        images = [Images(project) for project in projects]
        log = self._run.nodes.parent / LOG
        async with AsyncExitStack() as leaving:
            with slow_starts.step("waiting for another run of this Compose file to build its images"):
                await leaving.enter_async_context(images[0].locked())
            with slow_starts.step(f"building the images; see {log}"):
                for of_version in images:
                    await self._build(of_version)
            with slow_starts.step(f"pulling any missing images, and creating the containers; see {log}"):
                await self._pull_new_images()
                found = await self._create_containers()
                if self._hasten_health_checks():
                    found = await self._create_containers()
        for node, replica in self.replicas.items():
            if (container := found.get(pod_of(replica.name))) is not None:
                may_leave = rewrite.may_leave(self.project, replica.service)
                self.pods[node] = ServicePod(node, container, self._run.token, may_leave=may_leave)
        await self._start_pods()

    async def _start_pods(self) -> None:
        """Start the pods with static addresses first, so that no other takes one, and those that will stop last.

        The engine hands out the lowest free address. A gap below the services would move the next that restarts.
        """
        brief = {*self.project.one_shot, *jobs.likely_jobs(self.project)}
        brief.update(self.versions.upgrade.added if self.versions else ())

        def turn(node: str) -> tuple[bool, bool]:
            return not self.pods[node].static_networks, self.replicas[node].service in brief

        for _, nodes in groupby(sorted(self.pods, key=turn), turn):
            await asyncio.gather(*[asyncio.to_thread(self.pods[node].start) for node in nodes])
        self.address_owners = {at: node for node, pod in self.pods.items() for at in pod.addresses.items()}
        await asyncio.gather(*(asyncio.to_thread(self._prepare, pod) for pod in self.pods.values()))

    def _prepare(self, pod: ServicePod) -> None:
        pod.confine(self.address_owners)
        pod.copy_directories()

    def _create_assertions_file(self, node: str) -> None:
        read = rewrite.assertions_file(self._run.nodes, node)
        written = rewrite.assertions_file(self._run.shared or self._run.nodes, node)
        for file in (read, written):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.unlink(missing_ok=True)
        written.touch()
        written.chmod(0o666)  # the service may run as any user
        if written != read:
            read.symlink_to(written)

    async def _build(self, images: Images) -> None:
        with scratch() as directory:
            model = images.model(Path(directory))
            for services in images.rounds():
                await self._compose(model, "build", *services)

    async def _pull_new_images(self) -> None:
        """Pull the images that only the new version runs, unless the engine has them. Raises StartError."""
        for name, service in self.versions.definitions[NEW].items() if self.versions else ():
            image = service["image"]
            try:
                await asyncio.to_thread(self._client.api.inspect_image, image)
            except docker.errors.ImageNotFound:
                if service["pull_policy"] == "never":
                    raise StartError(
                        f"docker: no image {image}, which {name} needs after the upgrade"
                    ) from None
                await self._compose(
                    {"name": self._run.name, "services": {name: _only_image(service)}}, "pull"
                )

    async def _create_containers(self) -> dict[str, Any]:
        """Create the containers that are missing or have changed. Return all, by their service in the model."""
        self.containers = {}
        await self._compose(self._model, "up", "--no-start")
        own = {"label": f"{cleanup.PROJECT}={self._run.name}"}
        listed = await asyncio.to_thread(self._client.containers.list, all=True, filters=own)
        found = {container.labels[SERVICE]: container for container in listed}
        self.containers = {node: found[replica.name] for node, replica in self.replicas.items()}
        return found

    def _hasten_health_checks(self) -> bool:
        """Change the model where an image has a slow health check, and return whether any has."""
        changed = False
        for node, replica in self.replicas.items():
            actual = self.containers[node].attrs["Config"].get("Healthcheck") or {}
            changed |= rewrite.hasten_inherited(self._model["services"][replica.name], actual)
        return changed

    async def deploy(self, node: str, version: str) -> None:
        """Give a node that is down a new container of this version, without starting it. Raises StartError."""
        assert self.versions is not None
        name = self.replicas[node].name
        services = self._model["services"]
        service = services[name] = self.versions.definitions[version].get(name, services[name])
        output = await asyncio.to_thread(self.containers[node].logs)
        self._earlier_output[node] = self._earlier_output.get(node, b"") + output
        await self.replace(node)
        if rewrite.hasten_inherited(service, self.containers[node].attrs["Config"].get("Healthcheck") or {}):
            await self.replace(node)
        self._note_image(node, version)

    def _note_image(self, node: str, version: str) -> None:
        self.footprints[node].add_container(version, *image_of(self.containers[node]))

    async def start(self) -> None:
        """Start the services in the order of their dependencies. Raises StartError."""
        later = self.versions.added if self.versions else []
        for node, replica in self.replicas.items():
            if replica.name in later:
                await self._copy_files(node)
            else:
                self._note_image(node, OLD if self.versions else "")
        names = [name for name in self._model["services"] if later and name not in later]
        await self._compose(self._model, "up", "--detach", "--no-recreate", "--no-build", *names)

    async def replace(self, node: str) -> None:
        """Give a node a new container and a new pod, with the same volumes. Both are down. Raises StartError."""
        name, pod = self.replicas[node].name, self.pods.get(node)
        await asyncio.to_thread(self._mark_anonymous_volumes, self.containers[node])
        names = [name, pod_of(name)] if pod else [name]
        await self._compose(
            self._model, "up", "--no-start", "--no-deps", "--no-build", "--force-recreate", *names
        )
        if pod:
            pod.container = await asyncio.to_thread(self._container_of, pod_of(name))
        self.containers[node] = await asyncio.to_thread(self._container_of, name)
        await self._copy_files(node)

    def _container_of(self, service: str) -> Any:
        own = {"label": [f"{cleanup.PROJECT}={self._run.name}", f"{SERVICE}={service}"]}
        [container] = self._client.containers.list(all=True, filters=own)
        return container

    async def _copy_files(self, node: str) -> None:
        name = self.replicas[node].name
        await asyncio.to_thread(injected.copy_files, self.containers[node], self.project, self._model, name)

    def _mark_anonymous_volumes(self, container: Any) -> None:
        """Have them removed with the stack. The next container mounts them by name, so they would outlive it."""
        config = container.attrs["HostConfig"]
        foreign = {mount.get("Source") for mount in config.get("Mounts") or ()}
        foreign |= {bind.partition(":")[0] for bind in config.get("Binds") or ()}
        for lender in config.get("VolumesFrom") or ():
            lent = self._client.api.inspect_container(lender.partition(":")[0])["Mounts"]
            foreign |= {mount.get("Name") for mount in lent}
        for mount in container.attrs["Mounts"]:
            if mount["Type"] == "volume" and mount["Name"] not in foreign:
                self._client.volumes.create(labels=self.labels() | {cleanup.ANONYMOUS: mount["Name"]})

    def labels(self) -> dict[str, str]:
        """Return the labels of something that Compose does not know, but that is removed with the stack."""
        return engine.labels() | {cleanup.PROJECT: self._run.name}

    def owner_of(self, node: str) -> str:
        """Return the node whose network a node uses, which is usually itself."""
        mode = self.project.services[self.replicas[node].service].get("network_mode", "")
        shared = [other for other, replica in self.replicas.items() if mode == f"service:{replica.name}"]
        return self.owner_of(shared[0]) if shared else node

    def pod_for(self, node: str) -> ServicePod | None:
        """Return the pod whose network a node uses: its own, or another service's. None if it has none."""
        return self.pods.get(self.owner_of(node))

    def joins_present_pod(self, node: str) -> bool:
        """Return whether a node's container was created for the pod that the owner of its network has now."""
        pod = self.pods[self.owner_of(node)].container
        mode = self.containers[node].attrs["HostConfig"]["NetworkMode"]
        return mode.removeprefix("container:") in (pod.id, pod.name)

    def nodes_named(self, name: str) -> list[str]:
        """Return the nodes to which a DNS name leads while they run."""
        return [node for node in self.pods if name.lower() in self._names_of(node)]

    def _names_of(self, node: str) -> set[str]:
        networks = self._model["services"][pod_of(self.replicas[node].name)]["networks"]
        return {alias.lower() for at in networks.values() for alias in at["aliases"]}

    def traffic(self) -> dict[str, Any]:
        """Return the (client, server) pairs of services that connected, and each service's blocked connections."""
        lasting = self.project.services.keys() - self.project.one_shot
        pairs, blocked = set(), dict[str, int]()
        for node, pod in self.pods.items():
            service, opened = self.replicas[node].service, pod.connections()
            pairs |= {(service, self.replicas[peer].service) for peer in opened if peer != OUTSIDE}
            blocked |= {service: blocked.get(service, 0) + opened[OUTSIDE]} if OUTSIDE in opened else {}
        return {"connections": sorted(pair for pair in pairs if lasting.issuperset(pair)), "blocked": blocked}

    def save_log(self, node: str, directory: Path | None = None) -> Path:
        log = (directory or self._run.nodes / node) / "stderr.log"
        log.write_bytes(self._earlier_output.get(node, b"") + self.containers[node].logs())
        return log

    def crash_loop(self, node: str) -> str:
        """Describe a container that the engine keeps restarting; "" for any other."""
        found = self._client.api.inspect_container(self.containers[node].id)
        restarts, state = found["RestartCount"], found["State"]
        if restarts < CRASH_LOOP_RESTARTS or state["Status"] == "exited":
            return ""
        status = f" (last with status {state['ExitCode']})" if state["Restarting"] else ""
        return f"has exited {restarts} times{status}"

    def clues(self, node: str, directory: Path | None = None) -> str:
        """Say what may explain why a container did not start: its output, and its attempts to reach the outside.

        The output is saved in ``directory``, by default the node's own. A runner would later append it there again.
        """
        log, pod = self.save_log(node, directory), self.pod_for(node)
        clue = f"{node} logged: {last_error(log) or 'nothing'}"
        if pod is not None and (tried := self._denied(pod)):
            option = f"--option 'compose={{allow: [outbound:{self.replicas[node].service}]}}'"
            return f"it may not reach {tried[0]} without {option}; {clue}"
        return clue

    def _denied(self, pod: ServicePod) -> list[str]:
        """Name what a service has tried to reach outside the stack."""
        names = [name for name in pod.failed_lookups() if "." in name and not self.nodes_named(name)]
        return names or ["an outside address"] * (OUTSIDE in pod.connections())

    def _failed_service(self) -> str:
        """Describe the first container that has failed, if any has."""
        for node, container in self.containers.items():
            container.reload()
            state = container.attrs["State"]
            if state["ExitCode"] or (state.get("Health") or {}).get("Status") == "unhealthy":
                return f"; {self.clues(node)}"
        return ""

    async def _compose(self, model: dict[str, Any], *words: str) -> None:
        """Run Compose. The project comes through a pipe, so that its secrets are never written to a file."""
        log = self._run.nodes.parent / LOG
        directory = f"--project-directory={self.project.files[0].parent}"
        env_files = [f"--env-file={name}" for name in self.project.settings.env_files]
        command = [*program(), "--ansi=never", f"--project-name={model['name']}", directory, *env_files]
        with log.open("ab") as output:
            process = await asyncio.create_subprocess_exec(
                *command,
                "--file=-",
                *words,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self._reaper.watch(process.pid)
        try:
            await process.communicate(msgspec.json.encode(model))
        finally:
            if process.returncode is None:
                self.was_cut_short = True
                kill_group(process.pid)
                await process.wait()
            self._reaper.forget(process.pid)
        if process.returncode:
            why = complaint(log.read_bytes()).replace(f"{self._run.name}-", "")
            raise StartError(f"docker compose: {why}{await asyncio.to_thread(self._failed_service)} ({log})")


@asynccontextmanager
async def created(
    project: Project,
    nodes: Mapping[str, Sequence[str]],
    folder: Path,
    base: str | None,
    *,
    needs_tun: bool,
    upgrade: Upgrade | None = None,
) -> AsyncIterator[tuple[Stack, Any]]:
    """Yield a stack whose pods run, and the engine's client. ``folder`` is absolute. Raises UsageError.

    If the harness dies, or is interrupted again while it cleans up, the reaper removes the stack.
    """
    name = f"splitbrain-{os.getpid()}-{secrets.token_hex(3)}"
    async with AsyncExitStack() as leaving:
        size = sum(map(len, nodes.values())) + len(project.one_shot)
        client = (await leaving.enter_async_context(engine.held(size, removes=False))).client
        reaper = Reaper()
        leaving.callback(reaper.close)
        reaper.run_at_end([sys.executable, "-P", "-m", cleanup.__name__, name])
        with engine.reported():
            with slow_starts.step("building Splitbrain's own image"):
                image = await asyncio.to_thread(pod_image, client, base)
            labels = engine.labels(**{engine.RUN: str(folder).replace("$", "$$")})
            platform, root = await asyncio.to_thread(_platform_and_root, client, image)
            token, logs = secrets.token_hex(16), folder / "nodes"
            shared = leaving.enter_context(
                sharing.shared(client, image, labels | {cleanup.PROJECT: name}, logs)
            )
            run = Private(name, labels, image, token, logs, needs_tun, platform, root, shared)
            stack = Stack(project, nodes, run, client, reaper, upgrade)
            leaving.callback(_remove, stack, client, name, reaper)
            await stack.create()
        yield stack, client


def _only_image(service: dict[str, Any]) -> dict[str, Any]:
    return {key: service[key] for key in ("image", "platform") if key in service}


def _platform_and_root(client: Any, image: str) -> tuple[str, str]:
    """Return the platform of an image, and the engine's data directory."""
    found = client.api.inspect_image(image)
    platform = "/".join(filter(None, map(found.get, ("Os", "Architecture", "Variant"))))
    return platform, client.info()["DockerRootDir"]


def _remove(stack: Stack, client: Any, name: str, reaper: Reaper) -> None:
    with suppress(*TROUBLE):  # the reaper then tries again
        cleanup.remove_project(client, name)
        if not stack.was_cut_short:
            reaper.run_at_end([])
    for pod in stack.pods.values():
        pod.remote.close()
