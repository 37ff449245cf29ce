"""The released name of ``checkers.formatting``."""

from checkers.formatting import *  # noqa: F403
