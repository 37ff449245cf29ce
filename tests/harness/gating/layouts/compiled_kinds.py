"""Optimized programs with line tables. A harmless change is in a line that every write runs, or that nothing runs.

Their gates have ``--require-tested``, so they pass only if the line was seen to run.
"""

from __future__ import annotations

from tests.harness.gating.layouts.kinds import CONFIGURATION, GO, RUST, Files, Kind, client, server

REACHED, UNREACHED = "reached", "unreached"


def _kind(files: Files, build: str, like: Kind | None = None) -> Kind:
    return Kind(
        {**CONFIGURATION, **files, "client.py": client('["./kv", place.address]')},
        ("examples/@name@.txt", "@number@\n"),
        ("tests/number.txt", "@number@\n"),
        ignored="/kv\n/Cargo.lock",
        build=build,
        variables=like.variables if like else {},
        places=(REACHED, UNREACHED),
    )


def _server(name: str, before: str, lines: str) -> str:
    """Return a server with further ``lines`` before the first one that begins with the text ``before``."""
    head, found, tail = server(name).partition(before)
    assert found
    return head + lines + found + tail


C_LINES = """\
    if (!strcmp(key, "backup"))
        fprintf(stderr, "backup %d\\n", @unreached@);
    fprintf(stderr, "write %d\\n", @reached@);
"""
C_WRITE, C_TOTAL = "    snprintf(temporary", "\nint total(void) { return 0; }\n"
CPP_HEADER = """\
#include <iostream>
#include <string>

template <typename Key> void announce(const Key &key) {
    if (key == "backup")
        std::cerr << "backup " << @unreached@ << std::endl;
    std::cerr << "write " << @reached@ << std::endl;
}
"""
GO_LINES = (
    '\tif words[0] == "backup" {\n\t\tprintln("backup", @unreached@)\n\t}\n\tprintln("write", @reached@)\n'
)
RUST_LINES = """\
    if words[0] == "backup" {
        std::process::exit(@unreached@);
    }
    std::thread::sleep(std::time::Duration::from_nanos(@reached@));
"""

KINDS = {
    "c-lines": _kind(
        {"server.c": _server("server.c", C_WRITE, C_LINES) + C_TOTAL}, "cc -O2 -g -o kv server.c"
    ),
    "cpp-lines": _kind(
        {
            "include/announce.hpp": CPP_HEADER,
            "src/server.cpp": '#include "announce.hpp"\n'
            + _server("server.c", C_WRITE, "    announce(std::string(key));\n")
            + C_TOTAL,
        },
        "cd src && c++ -O2 -g -I../include -o ../kv server.cpp",
    ),
    "go-lines": _kind(
        {
            "go.mod": "module example.org/kv\n\ngo 1.18\n",
            "server.go": _server("server.go", "\tif isBroken", GO_LINES) + "\nfunc main() { serve(0) }\n",
        },
        "go build -trimpath -o kv",
        GO,
    ),
    "rust-lines": _kind(
        {
            "Cargo.toml": '[package]\nname = "kv"\nversion = "1.0.0"\nedition = "2021"\n',
            "src/main.rs": _server("server.rs", "    let temporary", RUST_LINES)
            + "\nfn main() {\n    serve(0);\n}\n",
        },
        'CARGO_PROFILE_RELEASE_DEBUG=1 cargo build --offline --release && cp "$CARGO_TARGET_DIR/release/kv" .',
        RUST,
    ),
}
