"""What pyproject.toml cannot say: `checkers/kernels` and the simulator's core are compiled, if there is a compiler.

Each of these modules has a `.pxd` of the same name beside it with the C types of its variables. Where nothing can be
compiled the install goes on, and the same files run as they are, slower: `checkers.kernels.COMPILED` and
`harness.compiled.extensions()` say which. With `SPLITBRAIN_PURE=1` nothing is compiled, and the wheel fits any
machine.
"""

import sys
from contextlib import suppress
from os import cpu_count, environ
from pathlib import Path
from runpy import run_path
from shutil import rmtree

from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext

KERNELS = Path("checkers/kernels")
SHARED = "checkers.kernels.shared"
"""what Cython brings for memoryviews, compiled once instead of into each kernel"""

OLDEST = ("0x030f0000", "cp315")
"""the oldest Python that the project takes: what is compiled for its stable interface also runs on all later ones"""
FLAGS = ["-O1", "-g0", "-w"]
"""compiles in half the time of -O3, and is as fast; warnings about generated C would only bury the progress"""
SEARCH = {
    "configurations",
    "memo",
    "moves",
    "pending",
    "register_search_loop",
    "slots",
    "steps",
    "general_search_loop",
}
"""except where the search for an order spends its time: -O3 makes that a fifth faster"""


class AnnouncedBuild(build_ext):
    """Says why the installation takes long."""

    def run(self) -> None:
        notice = "compiling Splitbrain's checkers and simulator, which can take a few minutes\n"
        sys.stderr.write(notice)
        if not sys.stderr.isatty():  # pip and uv hide the output of a build
            with suppress(OSError), Path("/dev/tty").open("r+b", buffering=0) as terminal:
                terminal.write(f"\n{notice}".encode())
        super().run()


def kernel(name: str, *sources: str, flags: list[str] = FLAGS) -> Extension:
    limited = ("Py_LIMITED_API", OLDEST[0])
    return Extension(
        name, list(sources), extra_compile_args=flags, define_macros=[limited], py_limited_api=True
    )


def compiled() -> list[Extension]:
    from Cython.Build import cythonize  # noqa: PLC0415 (a pure install works without Cython)

    modules = cythonize(
        [
            kernel(SHARED),
            *(
                kernel(
                    f"checkers.kernels.{types.stem}",
                    types.with_suffix(".py").as_posix(),
                    flags=[*FLAGS, "-O3"] if types.stem in SEARCH else FLAGS,
                )
                for types in sorted(KERNELS.glob("*.pxd"))
            ),
        ],
        build_dir="build/kernels",
        shared_utility_qualified_name=SHARED,
        nthreads=cpu_count() or 1,
        compiler_directives={
            "language_level": 3,
            "annotation_typing": False,
            "boundscheck": False,
            "wraparound": False,
            "initializedcheck": False,
            "cdivision": True,
            "embedsignature": True,
        },
    )
    for module in modules:
        module.optional = True  # cythonize makes extensions of its own, which forget it
    return list(modules)


def simulator() -> list[Extension]:
    """Return the simulator's core, for the directory in which harness/compiled.py looks. Delete earlier builds.

    It is built for this version of Python alone: the stable interface makes its many calls into Python too slow.
    """
    from Cython.Build import cythonize  # noqa: PLC0415 (a pure install works without Cython)

    loader = run_path("harness/compiled.py")
    folder = Path("harness", loader["folder"]().name)
    for earlier in folder.parent.glob(f"{loader['PREFIX']}*"):
        if earlier != folder:
            rmtree(earlier)
    folder.mkdir(exist_ok=True)
    modules = cythonize(
        [
            Extension(name, [f"{name.replace('.', '/')}.py"], extra_compile_args=FLAGS)
            for name in loader["MODULES"]
        ],
        build_dir=f"build/{folder.name}",
        nthreads=cpu_count() or 1,
        compiler_directives={
            "language_level": 3,
            "annotation_typing": False,
            "auto_pickle": False,
            "binding": False,
        },
    )
    for module in modules:
        module.name, module.optional = f"harness.{folder.name}.{module.name.rpartition('.')[2]}", True
    return list(modules)


if __name__ == "__main__":  # the processes that generate C begin by importing this file
    if environ.get("SPLITBRAIN_PURE"):
        setup()
    else:
        setup(
            ext_modules=[*simulator(), *compiled()],
            cmdclass={"build_ext": AnnouncedBuild},
            options={
                "build_ext": {"parallel": cpu_count() or 1},
                "bdist_wheel": {"py_limited_api": OLDEST[1]},
            },
        )
