"""Which lines of a compiled language count as changed."""

import pytest

from harness.gating.real.changed_lines.source_lines import changed_lines, go_functions, language_of

BEFORE = """\
int store(int value) {
    if (value) {
        write(value);
        sync();
    }
    return 0;
}

int unused(void) {
    return 1;
}
"""


@pytest.mark.parametrize("name", ["a.c", "a.cpp", "a.go", "a.rs"])
@pytest.mark.parametrize(
    ("old", "new", "lines"),
    [
        ("sync();", "abort();", [4]),
        ("sync();", "sync(); // why\n/* and\nhow */", []),
        ("sync();", 'sync();\nlog("// text");', [5]),
        ("        sync", "\tsync", []),
        ("\n", "\r\n", []),
        ("    }\n", "    } else {\n        fail();\n    }\n", [6]),
        ("        write(value);\n", "", [3]),
        ("        sync();\n", "", [3]),
        ("    return 0;\n", "", [2]),
        ("int unused(void) {\n    return 1;\n}\n", "", []),
    ],
)
def test_only_code_counts(name, old, new, lines):
    assert changed_lines(language_of(name), BEFORE.encode(), BEFORE.replace(old, new).encode()) == lines


LOOP = """\
void append(int count) {
    for (int i = 0; i < count; i++) {
        if (store(i)) {
            abort();
        }
    }
"""


def test_a_deleted_block_does_not_count_as_the_error_path_before_it():
    block = "    if (count) {\n        advance();\n    }\n"
    rest = "".join(f"    step({number});\n" for number in range(9)) + "}\n"  # the diff aligns this part first
    before, after = LOOP + block + rest, LOOP + rest
    assert changed_lines(language_of("a.c"), before.encode(), after.encode()) == [2]


GO = b"""\
func short() int { return 1 }
type state struct {
\ta int
\tb int
}
func getter() int {
\treturn 1
}
func long(
\ta int,
) int {
again:
\tgoto again
}
"""


def test_only_go_functions_that_must_leave_instructions_are_listed():
    assert go_functions(GO) == [range(9, 15)]
    assert go_functions(b"var template = `\n" + GO + b"`") == []
    assert go_functions(b"//line parser.y:1\n" + GO) == []


def test_a_new_file_may_have_any_bytes():
    assert changed_lines(language_of("a.c"), b"", b"// \xff\x0c\nint a = '\xfe';") == [2]
