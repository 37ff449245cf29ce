"""What pyproject.toml cannot say: the inner loops of `checkers/kernels` are compiled, where a compiler is at hand.

Each module there has a `.pxd` of the same name beside it with the C types of its variables. Where nothing can be
compiled the install goes on, and the same files run as they are, slower: `checkers.kernels.COMPILED` says which. With
`SPLITBRAIN_PURE=1` nothing is compiled, and the wheel fits any machine.
"""

from os import cpu_count, environ
from pathlib import Path

from Cython.Build import cythonize
from setuptools import Extension, setup

KERNELS = Path("checkers/kernels")
SHARED = "checkers.kernels.shared"
"""what Cython brings for memoryviews, compiled once instead of into each kernel"""

OLDEST = ("0x030b0000", "cp311")
"""the oldest Python that the project takes: what is compiled for its stable interface also runs on all later ones"""
FLAGS = ["-O1", "-g0"]
"""compiles in half the time of -O3, and is as fast"""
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


def kernel(name: str, *sources: str, flags: list[str] = FLAGS) -> Extension:
    limited = ("Py_LIMITED_API", OLDEST[0])
    return Extension(
        name, list(sources), extra_compile_args=flags, define_macros=[limited], py_limited_api=True
    )


def compiled() -> list[Extension]:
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


if __name__ == "__main__":  # the processes that generate C begin by importing this file
    if environ.get("SPLITBRAIN_PURE"):
        setup()
    else:
        setup(
            ext_modules=compiled(),
            options={
                "build_ext": {"parallel": cpu_count() or 1},
                "bdist_wheel": {"py_limited_api": OLDEST[1]},
            },
        )
