"""The lines with which programs report a crash are told from those that only resemble them."""

from types import SimpleNamespace

import pytest

from harness.live.members import inner_crashes
from harness.live.members.crash_reports import crash_reports

TRACEBACK = 'Traceback (most recent call last):\n  File "a.py", line 1, in run\n    step()\n'
GO_STACK = "\ngoroutine 7 [running]:\nmain.step()\n\t/a.go:3 +0x1d"
JAVA_STACK = "\n\tat a.B.c(B.java:3)"


def reports(text):
    log = f"starting\n{text}\ngoing on\n".encode()
    return [report for _, report in crash_reports(log, len(log))]


@pytest.mark.parametrize(
    ("text", "word", "signal"),
    [
        (f"Exception in thread Thread-1 (run):\n{TRACEBACK}KeyError: 7", "KeyError", ""),
        (f"Exception in thread a:\nanother thread's line\n{TRACEBACK}KeyError: 7", "KeyError", ""),
        (f'Exception in thread "sync" java.lang.NullPointerException{JAVA_STACK}', "NullPointer", ""),
        ("Unhandled exception. System.IO.IOException: gone", "IOException", ""),
        (
            "#<Thread:0x1 a.rb:1 run> terminated with exception (report_on_exception is true):\na.rb: no",
            "no",
            "",
        ),
        ("thread 'a' panicked at a.rs:1:2:\nno entry", "no entry", ""),
        ("\x1b[31mthread 'a' (12) panicked at 'no entry', a.rs:1:2", "no entry", ""),
        (f"panic: no quorum\n{GO_STACK}", "no quorum", ""),
        (f"fatal error: concurrent map writes\n{GO_STACK}", "map writes", ""),  # data
        (f"panic: runtime error\n[signal SIGSEGV: segmentation violation]\n{GO_STACK}", "runtime", "SIGSEGV"),
        ("SIGABRT: abort\nPC=0x7f m=0 sigcode=0", "abort", "SIGABRT"),
        ("db: tree.c:12: split: Assertion `n > 0' failed.", "n > 0", ""),
        ("[71] PANIC:  could not write to file", "PANIC", ""),  # data
        ("LOG:  server process (PID 7) was terminated by signal 11: Segmentation fault", "PID 7", "SIGSEGV"),
        ("7:C # Redis 7.0.15 crashed by signal: 11, si_code: 1", "Redis", "SIGSEGV"),
        ("[alert] 1#1: worker process 7 exited on signal 6 (core dumped)", "worker", "SIGABRT"),
        ("exited: db (terminated by SIGBUS; not expected)", "db", "SIGBUS"),
        ("[ERROR] Worker (pid:7) was sent SIGSEGV!", "Worker", "SIGSEGV"),
        ("Segmentation fault (core dumped)", "core", "SIGSEGV"),
        ("run.sh: line 3:    77 Aborted                 ./db", "db", "SIGABRT"),
        ("Fatal Python error: Segmentation fault", "Python", "SIGSEGV"),  # data
        ("#  SIGSEGV (0xb) at pc=0x7f, pid=1, tid=2", "pid", "SIGSEGV"),
        ("==7==ERROR: AddressSanitizer: SEGV on unknown address", "address", "SIGSEGV"),
    ],
)
def test_a_crash_is_recognized(text, word, signal):
    [report] = reports(text)
    assert word in report.line.decode()
    assert (report.signal, report.exits) == (signal, False)


@pytest.mark.parametrize(
    "text",
    [
        f"Process Worker-1:\n{TRACEBACK}ConnectionRefusedError",
        f'Exception in thread "main" java.net.ConnectException{JAVA_STACK}',
    ],
)
def test_an_exception_in_a_main_function_is_an_ordinary_exit(text):
    assert [report.exits for report in reports(text)] == [True]


@pytest.mark.parametrize(
    "text",
    [
        f"Exception occurred during processing of request from ('::1', 7)\n{TRACEBACK}BrokenPipeError",  # data
        f"ERROR retrying\n{TRACEBACK}OSError",
        f"WARN Exception in thread pool, retrying\njava.io.IOException: refused{JAVA_STACK}",  # data
        "[error]   crasher:\n[error]     exception exit: badarg",
        "=CRASH REPORT====\n  crasher:\n    exception error: no match",
        f"http: panic serving 127.0.0.1:7: oops{GO_STACK}",
        "panic: this is a key of the workload",  # data
        "LOG:  server process (PID 7) was terminated by signal 9: Killed",
        "LOG:  archiver process (PID 7) was terminated by signal 3: Quit",
        "# Background saving terminated by signal 10",  # data
        "worker 7 exited on signal 64",
        "SIGQUIT: quit",
        "worker 7 exited with 11",
        "[ERROR] Worker (pid:7) was sent SIGABRT!",
        "installed a handler for SIGSEGV (Segmentation fault)",  # data
        "Aborted connection 7 to db",
        f'Exception in thread "sync" java.lang.InterruptedException{JAVA_STACK}',
        f"Process Worker-1:\n{TRACEBACK}KeyboardInterrupt",
        f"Exception in thread a:\n{TRACEBACK}RuntimeError: cannot schedule new futures after shutdown",  # data
    ],
)
def test_what_is_handled_routine_or_intended_is_no_crash(text):
    assert reports(text) == []


class Watched:
    """A log that the harness follows, and the lines of the events that it has recorded."""

    def __init__(self, run):
        folder = run / "nodes" / "n0"
        folder.mkdir(parents=True)
        self.path, self.lines = folder / "stderr.log", []
        runner = SimpleNamespace(name="n0", folder=folder, writes_log=True, log_sizes=[])
        self.crashes = inner_crashes.InnerCrashes(
            [runner], lambda *event: self.lines.append(event[2]["line"])
        )

    def write(self, text):
        with self.path.open("a") as log:
            log.write(text)
        self.crashes.read_logs()


def test_a_report_is_recorded_whole_and_once_while_the_node_runs(tmp_path):
    log = Watched(tmp_path)
    for part in ("Exception in thr", "ead a:\n", f"{TRACEBACK}KeyError: 7\n", "", ""):
        log.write(part)
    assert log.lines == ["Exception in thread a: KeyError: 7"]  # data


@pytest.mark.parametrize("before", [990, 1000, 2995])
def test_a_report_is_found_anywhere_in_a_long_log(tmp_path, monkeypatch, before):
    monkeypatch.setattr(inner_crashes, "CHUNK_BYTES", 1000)
    log = Watched(tmp_path)
    log.write("x" * before + f"\npanic: no quorum\n{GO_STACK}\n" + "fine\n" * 5000)
    log.crashes.read_log("n0")
    assert log.lines == ["panic: no quorum"]


def test_a_flood_is_thinned_out_and_has_no_secret(tmp_path, monkeypatch):
    monkeypatch.setenv("DB_PASSWORD", "x7-Tq93-zzKp")
    log = Watched(tmp_path)
    log.write("thread 'a' panicked at a.rs:1:2:\nx7-Tq93-zzKp is wrong\n" * 1000)
    log.crashes.read_log("n0")
    [line] = log.lines
    assert "is wrong" in line
    assert "Tq93" not in line
