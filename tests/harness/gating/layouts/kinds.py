"""The kinds of project, as templates of their files.

Each place has a *switch*: a number that the templates name as ``@source@``, ``@dependency@`` and so on. A server adds
up its switches and its plugins, and stores a wrong value in every write if the sum is odd. The switches are 0 in the
base. A change sets one to 1, which breaks every write, or to 2, which alters the same bytes and is harmless.

Paths are relative to the repository. ``../registry`` has each release of a third-party dependency. ``@top@`` is the
directory above the repository, and ``@python@`` an interpreter. Files that git ignores or that are outside the
repository follow the change, as they do after a user has installed it.
"""

from __future__ import annotations

import sysconfig
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

SUBMODULE = "shared"
"""a directory of every project, and a submodule in the cells that change it"""
LABEL = "splitbrain-layouts"
"""marks the images that the cells build"""

Files = Mapping[str, str]


@dataclass(frozen=True)
class Kind:
    files: Files
    """with ``client.py``; the project has a place if one of them names its switch"""
    plugin: tuple[str, str]
    """the path and text of a file that adds ``@number@`` to the sum merely by existing, under any ``@name@``"""
    unit_test: tuple[str, str]
    """the path and text of a test, with a ``@number@`` to change"""
    ignored: str = ""
    build: str = ""
    """the gate's --build"""
    install: str = ""
    """a shell command that the user has run in the working tree"""
    system: tuple[str, ...] = ("--system=client.py",)
    variables: Mapping[str, str] = field(default_factory=dict)
    new_file: tuple[str, str] | None = None
    """what a change adds instead of a plugin"""
    in_containers: bool = False
    places: tuple[str, ...] = ()
    """the only places in which it is changed, if it is there to show one difficulty"""
    is_refused: bool = False
    """whether its set-up is wrong, so that the gate must not pass a harmless change either"""
    is_committed: bool = True
    """whether the change is"""
    store: str = "../store"


def server(name: str) -> str:
    return (Path(__file__).with_name("servers") / name).read_text()


def client(command: str, imports: str = "", switch: str = "@client@") -> str:
    ending = f"\n\ndef client_switch():\n    return {switch}\n"
    if command:
        ending += f"\n\ndef command(place):\n    return {command}\n"
    return server("client.py").replace("\nHERE", f"{imports}\nHERE") + ending


def releases(files: Files, directory: str = "../registry") -> Files:
    """Return the files of a dependency's releases 0, 1 and 2."""
    return {
        f"{directory}/{release}/{path}": text.replace("@release@", release)
        for release in "012"
        for path, text in files.items()
    }


def python_package(directory: str) -> Files:
    """Return the package ``kv`` in ``directory``. Its function ``main`` takes the sum of the other switches."""
    return {
        f"{directory}kv/__init__.py": "",
        f"{directory}kv/server.py": server("server.py"),
        f"{directory}kv/main.py": (
            "import os\n\nfrom codec import CODEC\nfrom kv.server import plugins, serve\n\n\n"
            "def main(total):\n"
            "    total += plugins(os.path.dirname(__file__) + '/plugins')\n"
            "    serve(total + CODEC + @source@)\n"
        ),
    }


def python_plugin(directory: str) -> tuple[str, str]:
    return f"{directory}kv/plugins/@name@.py", "PLUGIN = @number@\n"


PYTHON_TEST = ("tests/test_kv.py", "def test_number():\n    assert int('@number@') == @number@\n")
PYTHON_SUBMODULE = {f"{SUBMODULE}/limits.py": "LIMIT = @submodule@\n"}
PYTHON_SCRIPT = f"from kv.main import main\nfrom {SUBMODULE}.limits import LIMIT\n\nmain(LIMIT + {{}})\n"
PYTHON_RELEASES = {"codec.py": "CODEC = @release@\n"}
REQUIREMENTS = {"requirements.txt": "codec==1.@dependency@\n"}
INSTALLED_CODEC = "CODEC = @dependency@\n"
CONFIGURATION = {"kv.conf": "@configuration@\n"}
READ_CONFIGURATION = "int(open('kv.conf').read())"

# No build. The dependency is installed outside the repository, and the client hands the configuration to the node.
PYTHON_PLAIN = Kind(
    {
        **python_package(""),
        **PYTHON_SUBMODULE,
        **REQUIREMENTS,
        **CONFIGURATION,
        "../site-packages/codec.py": INSTALLED_CODEC,
        "serve.py": "import sys\n\n" + PYTHON_SCRIPT.format("int(open(sys.argv[2]).read())"),
        "client.py": client(
            '["@python@", "-S", "serve.py", place.address, '
            'write_config(place, "node.conf", (HERE / "kv.conf").read_text())]',
            "\nfrom splitbrain.adapters import write_config\n",
        ),
    },
    python_plugin(""),
    PYTHON_TEST,
    variables={"PYTHONPATH": "@top@/site-packages"},
)

SITE = f".venv/lib/python{sysconfig.get_python_version()}/site-packages"
FINDER = """\
import sys
from importlib.machinery import PathFinder

MAPPING = {"kv": "@top@/project/services/store"}


class EditableFinder:
    @classmethod
    def find_spec(cls, name, path=None, target=None):
        return PathFinder.find_spec(name, [MAPPING[name]]) if name in MAPPING else None


def install():
    sys.meta_path.append(EditableFinder)
"""

# What `pip install -e services/store` leaves: an import hook, and a script for the entry point of pyproject.toml.
PYTHON_EDITABLE = Kind(
    {
        **python_package("services/store/"),
        **PYTHON_SUBMODULE,
        **REQUIREMENTS,
        "services/store/pyproject.toml": (
            '[project]\nname = "kv"\nversion = "1"\n\n[project.scripts]\nkv-server = "kv.commands:mode_@build@"\n'
        ),
        "services/store/kv/kv.conf": "@configuration@\n",
        "services/store/kv/commands.py": (
            "import os\nimport sys\n\nfrom kv.main import main\n\nHERE = os.path.dirname(__file__)\n"
            f"sys.path.append(HERE + '/../../../{SUBMODULE}')\n"
            "from limits import LIMIT\n\nTOTAL = LIMIT + int(open(HERE + '/kv.conf').read())\n"
            + "".join(f"\n\ndef mode_{mode}():\n    main(TOTAL + {mode})\n" for mode in range(3))
        ),
        f"{SITE}/codec.py": INSTALLED_CODEC,
        f"{SITE}/__editable___kv_1_finder.py": FINDER,
        f"{SITE}/__editable__.kv-1.pth": "import __editable___kv_1_finder; __editable___kv_1_finder.install()\n",
        ".venv/bin/kv-server": (
            "#!@top@/project/.venv/bin/python\nfrom kv.commands import mode_@build@\n\nmode_@build@()\n"
        ),
        "client.py": client('[HERE / ".venv/bin/kv-server", place.address]'),
    },
    python_plugin("services/store/"),
    (f"services/store/{PYTHON_TEST[0]}", PYTHON_TEST[1]),
    ignored=".venv/",
    install="@python@ -m venv --without-pip .venv",
)

# The build installs the dependency and generates a module. The client imports the project's own library.
PYTHON_SRC = Kind(
    {
        **python_package("src/"),
        **PYTHON_SUBMODULE,
        **REQUIREMENTS,
        **CONFIGURATION,
        **releases(PYTHON_RELEASES),
        "src/kv/__main__.py": "from kv.built import BUILT\n"
        + PYTHON_SCRIPT.format(f"BUILT + {READ_CONFIGURATION}"),
        "src/kv/driver.py": "def encoding():\n    return @client@\n",
        "Makefile": (
            "all:\n\tcp @top@/registry/$$(cut -d. -f2 requirements.txt)/codec.py src/\n"
            "\techo 'BUILT = @build@' >src/kv/built.py\n"
        ),
        "client.py": client(
            '["@python@", "-S", "-m", "kv", place.address]',
            "\nfrom kv.driver import encoding\n",
            "encoding()",
        ),
    },
    python_plugin("src/"),
    PYTHON_TEST,
    ignored="/src/codec.py\n/src/kv/built.py",
    build="make",
    variables={"PYTHONPATH": "@top@/project/src"},
)

# The program is the same in both versions: everything but the configuration is in its shared libraries.
C_LIBRARY = Kind(
    {
        **CONFIGURATION,
        **releases({"codec.c": "int codec(void) { return @release@; }\n"}),
        "server.c": server("server.c"),
        "lib/total.c": (
            f'#include "../{SUBMODULE}/limit.h"\n\nint codec(void);\nint plugins;\n\n'
            "int total(void) { return @source@ + BUILT + LIMIT + codec() + plugins; }\n"
        ),
        f"{SUBMODULE}/limit.h": "#define LIMIT @submodule@\n",
        "dependencies.mk": "CODEC = @top@/registry/@dependency@\n",
        "Makefile": (
            "include dependencies.mk\n\n"
            "kv: server.c libkv.so\n\tcc -o $@ server.c -L. -lkv '-Wl,-rpath,$$ORIGIN'\n\n"
            "libkv.so: $(wildcard lib/*.c)\n"
            "\tcc -shared -fPIC -DBUILT=@build@ -o $@ $^ -L$(CODEC) -lcodec -Wl,-rpath,$(CODEC)\n"
        ),
        "client.py": client('["./kv", place.address]'),
    },
    (
        "lib/@name@.c",
        "extern int plugins;\n\n__attribute__((constructor)) static void add(void) { plugins += @number@; }\n",
    ),
    ("tests/test_kv.c", "int main(void) { return @number@ != @number@; }\n"),
    ignored="/kv\n/libkv.so",
    build="make",
    install="for release in 0 @dependency@; do "
    "(cd ../registry/$release && cc -shared -fPIC -o libcodec.so codec.c) || exit; done",
)

GO = Kind(
    {
        **CONFIGURATION,
        **releases(
            {"go.mod": "module example.org/codec\n", "codec.go": "package codec\n\nconst Codec = @release@\n"}
        ),
        "server.go": server("server.go"),
        "main.go": (
            f'package main\n\nimport (\n\t"example.org/codec"\n\t"example.org/kv/{SUBMODULE}"\n)\n\n'
            "var built string\nvar plugins int\n\n"
            f"func main() {{ serve(@source@ + number(built) + {SUBMODULE}.Limit + codec.Codec + plugins) }}\n"
        ),
        f"{SUBMODULE}/limit.go": f"package {SUBMODULE}\n\nconst Limit = @submodule@\n",
        "go.mod": (
            "module example.org/kv\n\ngo 1.18\n\nrequire example.org/codec v1.@dependency@.0\n\n"
            "replace example.org/codec => @top@/registry/@dependency@\n"
        ),
        "Makefile": "all:\n\tgo build -trimpath -ldflags '-s -w -X main.built=@build@' -o bin/kv\n",
        "client.py": client('["bin/kv", place.address]'),
    },
    ("@name@.go", "package main\n\nfunc init() { plugins += @number@ }\n"),
    (
        "main_test.go",
        'package main\n\nimport "testing"\n\nfunc TestNumber(*testing.T) { number("@number@") }\n',
    ),
    ignored="/bin/",
    build="make",
    variables={"CGO_ENABLED": "0", "GOPROXY": "off", "GOTOOLCHAIN": "local", "GOFLAGS": "-buildvcs=false"},
)

# Both versions share Cargo's target directory, which is the usual way to avoid cold builds.
# A build script that watches a directory would make Cargo rebuild every copy, so plugins are read at the start.
RUST = Kind(
    {
        **CONFIGURATION,
        **releases(
            {
                "Cargo.toml": '[package]\nname = "codec"\nversion = "1.@release@.0"\n',
                "src/lib.rs": "pub const CODEC: u32 = @release@;\n",
            }
        ),
        "src/server.rs": server("server.rs"),
        "src/main.rs": (
            f'#[path = "../{SUBMODULE}/limit.rs"]\nmod limit;\nmod server;\n\nfn main() {{\n'
            '    let files = std::fs::read_dir("plugins").unwrap().map(|entry| entry.unwrap().path());\n'
            "    let plugins: u32 = files.map(|file| (std::fs::read(file).unwrap()[0] - b'0') as u32).sum();\n"
            '    let built = cfg!(feature = "mode1") as u32 + 2 * cfg!(feature = "mode2") as u32;\n'
            "    server::serve(@source@ + built + limit::LIMIT + codec::CODEC + plugins);\n}\n"
        ),
        f"{SUBMODULE}/limit.rs": "pub const LIMIT: u32 = @submodule@;\n",
        "Cargo.toml": (
            '[package]\nname = "kv"\nversion = "1.0.0"\nedition = "2021"\n\n'
            '[dependencies]\ncodec = { path = "@top@/registry/@dependency@" }\n\n'
            '[features]\ndefault = ["mode@build@"]\nmode0 = []\nmode1 = []\nmode2 = []\n\n'
            "[profile.dev]\ndebug = false\nincremental = false\nstrip = true\n"
        ),
        "client.py": client('["./kv", place.address]'),
    },
    ("plugins/@name@.in", "@number@\n"),
    ("tests/number.rs", '#[test]\nfn number() {\n    assert_eq!("@number@".parse(), Ok(@number@));\n}\n'),
    ignored="/kv\n/Cargo.lock",
    build='cargo build --offline && cp "$CARGO_TARGET_DIR/debug/kv" .',
    variables={"CARGO_TARGET_DIR": "@top@/target"},
)

# The build installs the dependency and generates a module. Nodes run the sources.
JAVASCRIPT = Kind(
    {
        **releases({"index.js": "exports.codec = @release@;\n"}),
        "package.json": '{"name": "kv", "dependencies": {"codec": "1.@dependency@.0"}}\n',
        "config.json": '{"mode": @configuration@}\n',
        "lib/server.js": server("server.js"),
        "index.js": (
            "let total = @source@ + require('codec').codec + require('./config.json').mode;\n"
            f"total += require('./dist/built').built + require('./{SUBMODULE}').limit;\n"
            "for (const name of require('fs').readdirSync(`${__dirname}/plugins`)) {\n"
            "  total += require(`./plugins/${name}`).plugin;\n}\n"
            "require('./lib/server')(total);\n"
        ),
        f"{SUBMODULE}/index.js": "exports.limit = @submodule@;\n",
        "build.js": (
            "const fs = require('fs');\n"
            "const release = require('./package.json').dependencies.codec.split('.')[1];\n"
            "fs.cpSync(`@top@/registry/${release}`, 'node_modules/codec', { recursive: true });\n"
            "fs.mkdirSync('dist', { recursive: true });\n"
            "fs.writeFileSync('dist/built.js', 'exports.built = @build@;');\n"
        ),
        "client.py": client('["node", "index.js", place.address]'),
    },
    ("plugins/@name@.js", "exports.plugin = @number@;\n"),
    ("lib/server.test.js", "require('assert').equal(Number('@number@'), @number@);\n"),
    ignored="node_modules/\n/dist/",
    build="node build.js",
)

IN_AN_IMAGE = {
    **python_package(""),
    **PYTHON_SUBMODULE,
    **REQUIREMENTS,
    **releases(PYTHON_RELEASES, "wheels"),
    "serve.py": PYTHON_SCRIPT.format(READ_CONFIGURATION),
    "Dockerfile": (
        f"FROM splitbrain-base\nLABEL {LABEL}=@run@\nWORKDIR /app\nENV KV_SWITCH_BUILD=@build@\n"
        'CMD ["python3", "-S", "/app/serve.py", "0.0.0.0"]\nCOPY . .\n'
        "RUN cp wheels/$(cut -d. -f2 requirements.txt)/codec.py .\n"
    ),
    ".dockerignore": ".git\n**/__pycache__\n",
}

COMPOSE = Kind(
    {
        **IN_AN_IMAGE,
        "kv.conf": "0\n",
        "compose.yaml": (
            "services:\n  kv:\n    build: .\n    expose: [9000]\n    volumes: [data:/data]\n"
            "    environment: {SPLITBRAIN_DATA: /data, KV_SWITCH_CONFIGURATION: '@configuration@'}\n"
            "volumes:\n  data:\n"
        ),
        "client.py": client(""),
    },
    python_plugin(""),
    PYTHON_TEST,
    system=("--system=compose.yaml", "--option=compose={client: client.py}"),
    new_file=("compose.override.yaml", "services:\n  kv:\n    environment: {KV_SWITCH_NEW: '@number@'}\n"),
    in_containers=True,
)

IMAGE = Kind(
    {**IN_AN_IMAGE, **CONFIGURATION, "client.py": client("[]") + '\n\nimage = "@image@"\n'},
    python_plugin(""),
    PYTHON_TEST,
    build='docker build --quiet --network none --tag "$SPLITBRAIN_IMAGE" .',
    system=("--system=client.py", "--env=docker"),
    in_containers=True,
)

# No build. The script holds the configuration, reads drop-in files, and calls an installed third-party tool.
WRAPPER = Kind(
    {
        **python_package("libexec/"),
        "libexec/codec.py": "CODEC = 0\n",
        "libexec/kv/plugins/none.py": "PLUGIN = 0\n",
        "libexec/serve.py": "from kv.main import main\n\nmain(0)\n",
        f"{SUBMODULE}/limits.sh": "export KV_SWITCH_LIMIT=@submodule@\n",
        ".tool-versions": "tuner 1.@dependency@\n",
        "../tools/tuner": "#!/bin/sh\necho @dependency@\n",
        "scripts/start": (
            '#!/bin/sh\nset -e\nroot=$(dirname "$0")/..\n'
            f'for file in "$root"/env.d/*.sh "$root/{SUBMODULE}/limits.sh"; do . "$file"; done\n'
            'export KV_SWITCH_CONFIGURATION=@configuration@ KV_SWITCH_TUNED="$(tuner)"\n'
            'exec @python@ -S "$root/libexec/serve.py" "$@"\n'
        ),
        "client.py": client('[HERE / "scripts/start", place.address]'),
    },
    ("env.d/@name@.sh", "export KV_SWITCH_@name@=@number@\n"),
    ("tests/start.sh", "#!/bin/sh\ntest @number@ = @number@\n"),
    variables={"PATH": "@top@/tools:@path@"},
)

KINDS = {
    "python-plain": PYTHON_PLAIN,
    "python-editable": PYTHON_EDITABLE,
    "python-src": PYTHON_SRC,
    "c": C_LIBRARY,
    "go": GO,
    "rust": RUST,
    "javascript": JAVASCRIPT,
    "compose": COMPOSE,
    "image": IMAGE,
    "wrapper": WRAPPER,
}
