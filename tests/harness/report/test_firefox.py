"""The tests of a run's navigation, in Firefox."""

from __future__ import annotations

import pytest

from tests.harness.report import firefox
from tests.harness.report.test_navigation import (  # noqa: F401  pytest collects them here too
    test_a_link_opens_on_its_operation_and_each_tab_follows_it,
    test_a_pinned_track_and_the_axis_stay_in_view,
    test_a_search_covers_the_whole_run_and_the_address_keeps_it,
    test_logs_have_the_full_width_a_search_and_levels,
    test_the_address_keeps_the_filters_of_steps_and_the_page_says_what_it_lacks,
)

# The fixture that `page` overrides gets only the programs that every test which could use it declares.
pytestmark = [pytest.mark.needs("firefox", "chromium"), pytest.mark.nightly]


@pytest.fixture(scope="module")
def page():
    with firefox.browser() as found:
        yield found
