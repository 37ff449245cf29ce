"""docs/sql.md: the clients for SQLite and for a directory of files."""

import pytest

from tests.docs import pages
from tests.sample_size import sized


@pytest.mark.nightly
def test_the_page_word_for_word(tmp_path, call):
    pages.write("sql.md", tmp_path)
    assert pages.follow("sql.md", tmp_path, sized(call, None)) == 2
