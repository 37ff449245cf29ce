"""Re-exports for the regression tests that ``splitbrain shrink`` generates."""

from harness.shrinking.search import shown as shown  # noqa: PLC0414  exported from here
