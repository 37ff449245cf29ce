"""The copies of a real system have a repository, and the ignored files that the project lists."""

import pytest

from harness.errors import UsageError
from harness.gating.real.versions.lacking_files import lacking_files
from harness.gating.real.versions.system_and_budget import Choices
from harness.gating.scope import scope_of
from harness.gating.versions.builds import Builder
from harness.gating.versions.changed_files import IGNORED_FILE
from harness.gating.versions.copy_repositories import NEW_HISTORY
from harness.planning import versions
from harness.planning.spec import RunSpec
from harness.storage.used_files import Used
from tests.harness.gating import projects
from tests.harness.gating.projects import git
from tests.text import mentions

pytestmark = pytest.mark.needs("git")
project = projects.project
IGNORED = (".env", "local/a.conf", "web/dist/a.js", "local_settings.py", "node_modules/a.js")


def evidence_of(command):
    [subject] = scope_of("main", [RunSpec(bin="sh", env="process")], command, Choices(), [], str).subjects
    return subject.evidence


def test_each_copy_has_its_commit_and_the_tags_but_no_configuration(project):
    git(project.root, "tag", "--annotate", "--message=first", "v1")
    git(project.root, "config", "http.extraheader", "secret")
    git(project.root, "switch", "--quiet", "--create", "change")
    project.commit("x = 1")
    project.edit("x = 2")
    builds = evidence_of("git describe --dirty >version; git status; cat .git/config >config").builds
    [old], [new, *_] = builds["old"], builds["new"]
    assert (old.directory / "version").read_text() == "v1\n"
    assert (new.directory / "version").read_text() == git(project.root, "describe", "--dirty") + "\n"
    assert "secret" not in (new.directory / "config").read_text()
    assert (sorted(new.products), new.read) == (["config", "version"], [])
    with pytest.raises(UsageError):
        versions.repository_of(new.directory)


@pytest.mark.parametrize("commit", ["HEAD", NEW_HISTORY])
def test_a_copy_of_a_shallow_clone_or_of_mere_files_has_a_log(project, tmp_path_factory, monkeypatch, commit):
    project.commit("x = 1")
    clone = tmp_path_factory.mktemp("shallow")
    git(clone, "clone", "--quiet", "--depth=1", project.root.as_uri(), ".")
    monkeypatch.chdir(clone)
    commit = git(clone, "rev-parse", commit) if commit == "HEAD" else commit
    builder = Builder(clone, "git rev-list --count HEAD >count", str, commit=commit)
    assert (builder.build("it", {"a": clone / "protocol.py"}).directory / "count").read_text() == "1\n"


@pytest.fixture
def with_ignored(project):
    """Return a function that builds a change to a project with ignored files, of which it lists some."""
    for name in (*IGNORED, "web/a.js"):
        (project.root / name).parent.mkdir(parents=True, exist_ok=True)
        (project.root / name).write_text(name)
    project.commit("", **{".gitignore": ".env\nlocal\ndist\nlocal_settings.py\nnode_modules\nabsent\n"})
    project.edit("x = 1")

    def built(*listed):
        (project.root / IGNORED_FILE).write_text("\n".join(listed))
        return evidence_of(None)

    return built


def test_both_copies_get_the_ignored_files_that_are_listed(with_ignored):
    for builds in with_ignored(".env", "local/*.conf", "web", "node_modules").builds.values():
        for build in builds:
            assert [name for name in IGNORED if (build.directory / name).exists()] == [".env", "local/a.conf"]


def test_a_node_lacks_the_ignored_files_that_it_looks_for_unless_they_are_listed(with_ignored):
    evidence = with_ignored("local", "web")
    copy = evidence.builds["new"][0].directory

    def lacking(missing=(), read=()):
        files = {str(copy / name): "" for name in read}
        used = Used(files=files, missing=[str(copy / name) for name in missing], directories=[str(copy)])
        return list(lacking_files(used, evidence.builds["new"], evidence.files))

    assert lacking(missing=["absent", "local/a.conf", "node_modules/a.js"], read=["a.json"]) == []
    assert lacking(missing=[".env", "web/dist/a.js"]) == [".env", "web/dist/a.js"]
    assert lacking(read=["protocol.py"]) == ["local_settings.py"]
    evidence.check_copies()
    evidence.lacking.add(".env")
    with pytest.raises(UsageError) as error:
        evidence.check_copies()
    assert mentions(str(error.value), "`.env`", IGNORED_FILE)
