"""The released name of ``nemeses.phrases``."""

from nemeses.phrases import *  # noqa: F403
