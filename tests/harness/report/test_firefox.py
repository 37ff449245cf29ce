"""The tests of navigation in the reports and in the store's pages, in Firefox."""

from __future__ import annotations

import pytest

from tests.harness.campaigns.test_pages_in_browser import (  # noqa: F401
    test_a_count_leads_to_its_runs_and_the_view_survives_going_back,
    test_the_first_screen_has_every_failure,
)
from tests.harness.report import firefox
from tests.harness.report.test_navigation import (  # noqa: F401  pytest collects them here too
    test_a_link_opens_on_its_operation_and_each_tab_follows_it,
    test_a_pinned_track_and_the_axis_stay_in_view,
    test_a_search_covers_the_whole_run_and_the_address_keeps_it,
    test_logs_have_the_full_width_a_search_and_levels,
    test_the_address_keeps_the_filters_of_steps_and_the_page_says_what_it_lacks,
)
from tests.harness.serving.test_browser import (  # noqa: F401
    served,
    test_a_reader_gets_from_the_failures_to_a_history_and_a_hunt,
    test_a_run_is_found_by_keyboard,
    test_news_come_by_themselves_and_leave_the_reader_in_place,
    test_reports_open_as_pages_and_lead_back,
    test_the_page_says_when_the_server_has_ended,
)

# The fixture that `page` overrides gets only the programs that every test which could use it declares.
pytestmark = [pytest.mark.needs("firefox", "chromium"), pytest.mark.nightly]


@pytest.fixture(scope="module")
def page():
    with firefox.browser() as found:
        yield found
