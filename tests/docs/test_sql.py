"""docs/sql.md: the clients for SQLite and for a directory of files."""

from tests.docs import pages


def test_the_page_word_for_word(tmp_path):
    pages.write("sql.md", tmp_path)
    assert pages.follow("sql.md", tmp_path) == 2
