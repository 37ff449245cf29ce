"""Breakpoints on source lines: real programs under the tracer, without a cluster."""

import ctypes
import signal
import subprocess
import sys
import time
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from harness.gating.real.changed_lines.breakpoints import LineBreakpoints
from harness.gating.versions.builds import Build
from harness.live.faults import intercept
from harness.live.processes.breakpoints import tracing
from harness.live.processes.family import are_held
from harness.planning.spec import RunSpec

pytestmark = pytest.mark.needs("cc", "ptrace")

PROGRAM = """\
#include <dlfcn.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
static void *count(void *total) {
    for (int i = 0; i < 1000; i++)
        __sync_fetch_and_add((int *)total, 1); // threads
    return NULL;
}
static void threads(void) {
    pthread_t all[8];
    int total = 0;
    for (int i = 0; i < 8; i++) pthread_create(all + i, NULL, count, &total);
    for (int i = 0; i < 8; i++) pthread_join(all[i], NULL);
    printf("%d\\n", total);
}
static void trapped(int number) { printf("%d\\n", number); }
int main(void) {
    setbuf(stdout, NULL);
    for (int command, status; (command = getchar()) != EOF;) {
        if (command == 't') threads();
        if (command == 'f' && !fork() && !prctl(PR_SET_DUMPABLE, 0))
            _exit(7); // child
        if (command == 'f') wait(&status), printf("%d\\n", WEXITSTATUS(status));
        if (command == 'l') printf("%d\\n", ((int (*)(void))dlsym(dlopen("./plugin.so", RTLD_NOW), "plugin"))());
        if (command == 's') signal(SIGTRAP, trapped), raise(SIGTRAP);
        if (command == 'h') prctl(PR_SET_DUMPABLE, 0);
        if (command == 'a')
            abort(); // abort
    }
}
"""
PLUGIN = "int plugin(void) {\n    return 42; // plugin\n}\n"
SOURCES = {"main.c": PROGRAM, "plugin.c": PLUGIN}
LINES = {
    line.rpartition("// ")[2]: (name, number)
    for name, text in SOURCES.items()
    for number, line in enumerate(text.splitlines(), 1)
    if "// " in line
}
BUILD = "cc -O2 {0} -pthread -o main main.c -ldl && cc -O2 {0} -shared -fPIC -o plugin.so plugin.c"


def built(directory, flags):
    for name, text in SOURCES.items():
        (directory / name).write_text(text)
    subprocess.run(BUILD.format(flags), shell=True, cwd=directory, check=True)
    return Build(directory, products=["main", "plugin.so"])


@pytest.fixture(scope="module")
def build(tmp_path_factory):
    return built(tmp_path_factory.mktemp("a build"), "-g")


class Observer:
    def __init__(self, build, directory, labels=LINES):
        changed = {name: [LINES[one][1] for one in labels if LINES[one][0] == name] for name in SOURCES}
        self.watch = LineBreakpoints(changed, build)
        self.watch.prepare(RunSpec(env="process"), (), directory / "lines")
        self.option = self.watch.added_to(RunSpec()).options.get("breakpoints")
        self._directory = build.directory

    @contextmanager
    def started(self, command="exec ./main"):
        options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0, "cwd": self._directory}
        with (
            tracing(self.option) as trace,
            subprocess.Popen(["sh", "-c", command], preexec_fn=trace, **options) as node,  # noqa: PLW1509
        ):
            yield node

    def labels(self, result):
        return {label for label, line in LINES.items() if line in getattr(self.watch.observed(), result)}


def ask(node, command):
    node.stdin.write(command.encode())
    return int(node.stdout.readline())


def is_traced(node):
    return "TracerPid:\t0\n" not in Path(f"/proc/{node.pid}/status").read_text()


@pytest.mark.parametrize(
    ("command", "reply", "ran"),
    [("t", 8000, {"threads"}), ("f", 7, {"child"}), ("l", 42, {"plugin"}), ("s", signal.SIGTRAP, set())],
)
def test_a_hit_changes_nothing_and_survives_a_kill(build, tmp_path, command, reply, ran):
    observer = Observer(build, tmp_path)
    with observer.started() as node:
        assert [ask(node, command), ask(node, command)] == [reply, reply]
        node.kill()
    assert node.returncode == -signal.SIGKILL
    assert observer.labels("ran") == ran
    assert observer.labels("never_ran") == {"threads", "child", "abort"} - ran
    assert observer.labels("unmeasured") == {"plugin"} - ran


def test_a_crash_in_a_script_keeps_its_status(build, tmp_path):
    observer = Observer(build, tmp_path)
    with observer.started("ulimit -c 0; ./main; exit $?") as node:
        node.communicate(b"a")
    assert node.returncode == 128 + signal.SIGABRT
    assert observer.labels("ran") == {"abort"}


def test_a_paused_process_stays_stopped_until_it_is_resumed(build, tmp_path):
    observer = Observer(build, tmp_path)
    with observer.started() as node:
        ask(node, "s")
        node.send_signal(signal.SIGSTOP)
        while not are_held([node.pid]):
            time.sleep(0.001)
        node.stdin.write(b"f")
        time.sleep(0.1)
        assert not observer.labels("ran")
        node.send_signal(signal.SIGCONT)
        assert int(node.stdout.readline()) == 7
    assert observer.labels("ran") == {"child"}


def test_tracing_ends_when_all_lines_have_run(build, tmp_path):
    observer = Observer(build, tmp_path, ["child", "plugin"])
    with observer.started() as node:
        ask(node, "f")
        assert is_traced(node)
        ask(node, "l")
        assert not is_traced(node)
        assert [ask(node, "f"), ask(node, "l")] == [7, 42]
    with tracing(observer.option) as trace:
        assert trace is None


def test_a_plan_that_is_gone_needs_no_tracer(tmp_path):
    with tracing(str(tmp_path / "gone")) as trace:
        assert trace is None


def test_where_ptrace_is_refused_the_program_runs_and_nothing_is_measured(build, tmp_path):
    ptrace, deny = 101, (intercept.RETURN, 0, 0, 0x50001)
    observer = Observer(build, tmp_path)
    script = (
        "import subprocess\n"
        "from harness.live.faults import intercept\n"
        "from harness.live.processes.breakpoints import tracing\n"
        f"intercept.install_filter(intercept._program('x86_64', {{{ptrace}: [{deny}]}}))\n"
        f"with tracing({observer.option!r}) as trace:\n"
        "    subprocess.run('./main', input=b't', preexec_fn=trace, check=True)\n"
    )
    assert subprocess.check_output([sys.executable, "-c", script], cwd=build.directory) == b"8000\n"
    assert observer.labels("unmeasured") == set(LINES)
    assert ["ptrace" in one.reason for one in observer.watch.observed().obstacles] == [True]


def test_a_program_that_hides_its_memory_survives_its_breakpoints(build, tmp_path):
    observer = Observer(build, tmp_path)
    script = (
        "import subprocess\n"
        "from harness.live.processes.breakpoints import tracing\n"
        f"with tracing({observer.option!r}) as trace:\n"
        "    subprocess.run('./main', input=b'fhlt', preexec_fn=trace, check=True)\n"
    )
    set_securebits, no_root = 28, 1  # root's capabilities would reveal the memory
    drop = partial(ctypes.CDLL(None).prctl, set_securebits, no_root, 0, 0, 0)
    replies = subprocess.check_output([sys.executable, "-c", script], cwd=build.directory, preexec_fn=drop)
    assert replies == b"7\n42\n8000\n"
    assert (observer.labels("ran"), observer.labels("never_ran")) == ({"child", "threads"}, set())


@pytest.mark.nightly
@pytest.mark.needs("go")
def test_a_go_module_that_a_directory_replaces_is_found_in_trimmed_paths(tmp_path):
    files = {
        "go.mod": "module example.com/kv\nrequire example.com/log v1.2.3\nreplace example.com/log => ./log\n",
        "main.go": 'package main\nimport "example.com/log"\nfunc main() { log.Print(true) }\n',
        "log/go.mod": "module example.com/log\n",
        "log/log.go": "package log\n//go:noinline\nfunc Print(ok bool) {\nif !ok {\npanic(1)\n}\nprintln()\n}\n",
    }
    (tmp_path / "log").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    subprocess.run("GOPROXY=off go build -trimpath -o kv", shell=True, cwd=tmp_path, check=True)
    watch = LineBreakpoints({"log/log.go": [5, 7]}, Build(tmp_path, products=["kv"]))
    watch.prepare(RunSpec(env="process"), [tmp_path / "kv"], tmp_path / "lines")
    with tracing(watch.added_to(RunSpec()).options.get("breakpoints")) as trace:
        subprocess.run([tmp_path / "kv"], preexec_fn=trace, check=True)
    assert watch.observed() == ({("log/log.go", 7)}, {("log/log.go", 5)}, set(), [])


@pytest.mark.parametrize("flags", ["-gdwarf-4 -gz", "-g -ffile-prefix-map=$PWD=.", "-g -flto"])
def test_other_forms_of_line_tables_are_read(tmp_path, flags):
    observer = Observer(built(tmp_path, flags), tmp_path, ["child", "abort"])
    with observer.started() as node:
        ask(node, "f")
    assert (observer.labels("ran"), observer.labels("never_ran")) == ({"child"}, {"abort"})


def test_a_program_without_line_tables_is_not_traced_and_its_flag_is_named(tmp_path):
    observer = Observer(built(tmp_path, ""), tmp_path)
    assert observer.option is None
    assert observer.labels("unmeasured") == set(LINES)
    assert "-g" in observer.watch.observed().obstacles[0].remedy
