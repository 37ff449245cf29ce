"""Removes the data that an error quotes, such as a torn record."""

from __future__ import annotations

import re

from splitbrain_io.log_lines import WORD

QUOTATION = re.compile(r'(?P<word>\w )?"(?P<text>(?:[^"\\]|\\.)*)(?:"|$)')
"""a text in double quotes, whose end may have been cut off, and the end of a word that introduces it"""
DATA_DIGITS_MIN = 10
"""A quotation with fewer digits is not taken for data. It may be the condition of an assertion."""


def without_data(error: str) -> str:
    """Replace the data that an error quotes, such as a torn record, with an ellipsis.

    A quotation is data if it stands within a sentence and has more digits than letters of words. Other quotations
    may be the reason itself, as in ``err="disk full"`` or ``assertion "size > 0" failed``.
    """

    def shown(quotation: re.Match[str]) -> str:
        text = quotation["text"]
        digits = sum(map(str.isdigit, text))
        letters = sum(map(len, WORD.findall(text.encode(errors="replace"))))
        is_data = quotation["word"] and digits >= DATA_DIGITS_MIN and digits > letters
        return f'{quotation["word"]}"\u2026"' if is_data else quotation[0]

    return QUOTATION.sub(shown, error)
