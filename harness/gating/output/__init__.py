"""Presents the gate's decision: in a terminal, as Markdown, JUnit and HTML."""
