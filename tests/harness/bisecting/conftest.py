import pytest


@pytest.fixture(autouse=True)
def own_cache(tmp_path_factory, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))


@pytest.fixture(autouse=True)
def few_simulated_runs(monkeypatch):
    """These failures are frequent."""
    monkeypatch.setattr("harness.bisecting.commit_runs.SIMULATED_RATE_MAX", 1)
