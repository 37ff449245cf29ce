"""The keys of a Compose service whose effects Splitbrain knows. A newer key might reach outside the test."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


CONTAINER = _words("""
    annotations blkio_config cap_add cap_drop cgroup cgroup_parent command configs cpu_count cpu_percent
    cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset credential_spec
    device_cgroup_rules devices dns dns_opt dns_search domainname entrypoint env_file environment extra_hosts
    gpus group_add hostname image init ipc isolation label_file labels logging mac_address mem_limit
    mem_reservation mem_swappiness memswap_limit models network_mode networks oom_kill_disable oom_score_adj
    pid pids_limit platform privileged pull_policy pull_refresh_after read_only runtime secrets security_opt
    shm_size stop_grace_period stop_signal storage_opt sysctls tmpfs ulimits umask use_api_socket user
    userns_mode uts volumes volumes_from working_dir
""")
"""the keys that a service and a ``pre_start`` step share"""
SERVICE = CONTAINER | _words("""
    attach build container_name depends_on deploy develop expose extends external_links healthcheck links
    ports post_start pre_start pre_stop profiles provider restart scale stdin_open tty
""")
BUILD = _words("""
    additional_contexts args cache_from cache_to context dockerfile dockerfile_inline entitlements extra_hosts
    isolation labels network no_cache no_cache_filter platforms privileged provenance pull sbom secrets
    shm_size ssh tags target ulimits
""")
HOOK = frozenset({"command", "environment", "privileged", "user", "working_dir"})
PARTS = {"build": BUILD, "pre_start": CONTAINER | {"per_replica"}, "post_start": HOOK, "pre_stop": HOOK}


def unknown_keys(service: dict[str, Any]) -> Iterator[tuple[str, ...]]:
    """Yield the path to each unknown key of a service, its build, its steps and its hooks."""
    yield from ((key,) for key in _others(service, SERVICE))
    for name, known in PARTS.items():
        for part in [service.get(name, {})] if name == "build" else service.get(name, ()):
            yield from ((name, key) for key in _others(part, known))


def _others(part: dict[str, Any], known: frozenset[str]) -> Iterator[str]:
    return (key for key in part if key not in known and not key.startswith("x-"))
