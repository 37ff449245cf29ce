"""Small projects that each have one difficulty, and are changed only where it shows."""

from __future__ import annotations

from dataclasses import replace

from tests.harness.gating.layouts.kinds import COMPOSE, LABEL, PYTHON_TEST, Kind, client, server

SOURCE = ("source",)
UNUSED_PLUGIN = ("examples/@name@.txt", "@number@\n")
PYTHON_SERVER = server("server.py") + "\n\nserve(@source@)\n"
JS_SERVER = server("server.js") + "module.exports(@source@);\n"
NPM = {"npm_config_offline": "true", "npm_config_update_notifier": "false", "npm_config_cache": "@top@/npm"}

# The Dockerfile copies what was built on the host.
COMPOSE_BUILT = Kind(
    {
        "src/server.py": PYTHON_SERVER,
        "Dockerfile": (
            f"FROM splitbrain-base\nLABEL {LABEL}=@run@\n"
            'CMD ["python3", "-S", "/app/server.py", "0.0.0.0"]\nCOPY dist/server.py /app/\n'
        ),
        "compose.yaml": COMPOSE.files["compose.yaml"],
        "client.py": client(""),
    },
    UNUSED_PLUGIN,
    PYTHON_TEST,
    ignored="/dist/",
    build="mkdir dist && cp src/server.py dist/",
    system=COMPOSE.system,
    in_containers=True,
    places=SOURCE,
)
COMPOSE_FRESH = replace(COMPOSE_BUILT, build="", install=COMPOSE_BUILT.build, is_refused=True)
COMPOSE_STALE = replace(COMPOSE_FRESH, install="mkdir dist && git show main:src/server.py >dist/server.py")

# The same, but the Dockerfile copies the sources too, so that the images differ.
COMPOSE_STALE_CONTEXT = replace(
    COMPOSE_STALE,
    files={
        **COMPOSE_STALE.files,
        "Dockerfile": COMPOSE_STALE.files["Dockerfile"]
        .replace("dist/server.py", ".")
        .replace("/app/server.py", "/app/dist/server.py"),
    },
)

# Nodes run a bundle that was made before the change, and read their own configuration.
STALE_BUNDLE = Kind(
    {
        "src/server.ts": "require('fs').readFileSync('kv.conf');\n" + JS_SERVER,
        "kv.conf": "0\n",
        "client.py": client('["node", "dist/server.cjs", place.address]'),
    },
    UNUSED_PLUGIN,
    PYTHON_TEST,
    ignored="/dist/",
    install="mkdir dist && git show main:src/server.ts >dist/server.cjs",
    places=SOURCE,
    is_refused=True,
)

# Both versions read a configuration file that git ignores.
IGNORED_CONFIGURATION = Kind(
    {
        "server.py": server("server.py") + "\n\nserve(@source@ + int(open(sys.argv[2]).read()))\n",
        "local.conf": "0\n",
        "client.py": client('["@python@", "-S", "server.py", place.address, HERE / "local.conf"]'),
    },
    UNUSED_PLUGIN,
    PYTHON_TEST,
    ignored="/local.conf",
    places=SOURCE,
    is_refused=True,
)
LISTED_CONFIGURATION = replace(
    IGNORED_CONFIGURATION,
    files={**IGNORED_CONFIGURATION.files, "splitbrain-ignored.txt": "local.conf\n"},
    is_refused=False,
)

# The changed code matters only if a file exists that git ignores.
OPTIONAL_FILE = Kind(
    {
        "server.py": server("server.py")
        + "\n\nserve(@source@ if __import__('os').path.exists('.env') else 0)\n",
        ".env": "",
        "client.py": client('["@python@", "-S", "server.py", place.address]'),
    },
    UNUSED_PLUGIN,
    PYTHON_TEST,
    ignored="/.env",
    places=SOURCE,
    is_refused=True,
)
LISTED_OPTIONAL_FILE = replace(
    OPTIONAL_FILE, files={**OPTIONAL_FILE.files, "splitbrain-ignored.txt": ".env\n"}, is_refused=False
)

# The changed code matters only if the build finds a commit.
ASKS_GIT = replace(
    OPTIONAL_FILE,
    files={name: text for name, text in OPTIONAL_FILE.files.items() if name != ".env"},
    build="! git rev-parse HEAD || touch .env",
    is_refused=False,
)

# The project has a package where the gate stores its runs, and the change is not staged.
STORE_PACKAGE = Kind(
    {
        "server.py": server("server.py") + "\n\nserve(plugins('store'))\n",
        "client.py": client('["@python@", "-S", "server.py", place.address]'),
    },
    ("store/@name@.py", "PLUGIN = @number@\n"),
    PYTHON_TEST,
    places=("new-file",),
    is_committed=False,
    store="store",
)

# The build makes files with the names of some of npm's own.
NPM_START = Kind(
    {
        "package.json": '{"name": "kv", "scripts": {"start": "node dist/server.js"}}\n',
        "src/server.ts": JS_SERVER,
        **{f"src/{name}.ts": f"console.log('{name}');\n" for name in ("cli", "index", "utils")},
        "client.py": client('["npm", "start", "--", place.address]'),
    },
    UNUSED_PLUGIN,
    PYTHON_TEST,
    ignored="/dist/",
    build='mkdir dist && for file in src/*.ts; do cp $file dist/"$(basename $file .ts)".js; done',
    variables=NPM,
    places=SOURCE,
)

# The build installs only a linter.
DEVELOPMENT_TOOL = Kind(
    {
        "package.json": '{"name": "kv", "devDependencies": {"lint": "file:vendor/lint"}}\n',
        "vendor/lint/package.json": '{"name": "lint", "version": "1.@tool@.0"}\n',
        "server.js": JS_SERVER,
        "client.py": client('["node", "server.js", place.address]'),
    },
    UNUSED_PLUGIN,
    PYTHON_TEST,
    ignored="node_modules/",
    build="npm install --install-links --no-package-lock --no-audit",
    variables=NPM,
    places=(*SOURCE, "tool"),
)

# The package is named src, and one of its modules like one of Python's.
SRC_PACKAGE = Kind(
    {
        "src/__init__.py": "",
        "src/logging.py": "import logging\n\nlog = logging.getLogger('kv')\n",
        "src/main.py": "import src.logging\n" + PYTHON_SERVER,
        "client.py": client('["@python@", "-S", "-m", "src.main", place.address]'),
    },
    UNUSED_PLUGIN,
    PYTHON_TEST,
    places=SOURCE,
)

# The gate runs in a git hook, and the build makes a repository for a library.
GIT_HOOK = Kind(
    {"server.py": PYTHON_SERVER, "client.py": client('["@python@", "-S", "server.py", place.address]')},
    UNUSED_PLUGIN,
    PYTHON_TEST,
    ignored="/library/",
    build="git init -q library && test -d library/.git",
    variables={"GIT_DIR": "@top@/project/.git", "GIT_INDEX_FILE": "@top@/project/.git/index"},
    places=SOURCE,
)

KINDS = {
    "compose-built": COMPOSE_BUILT,
    "compose-fresh": COMPOSE_FRESH,
    "compose-stale": COMPOSE_STALE,
    "compose-stale-context": COMPOSE_STALE_CONTEXT,
    "stale-bundle": STALE_BUNDLE,
    "ignored-configuration": IGNORED_CONFIGURATION,
    "listed-configuration": LISTED_CONFIGURATION,
    "optional-file": OPTIONAL_FILE,
    "listed-optional-file": LISTED_OPTIONAL_FILE,
    "asks-git": ASKS_GIT,
    "store-package": STORE_PACKAGE,
    "npm-start": NPM_START,
    "development-tool": DEVELOPMENT_TOOL,
    "src-package": SRC_PACKAGE,
    "git-hook": GIT_HOOK,
}
