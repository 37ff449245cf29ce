"""Presents a campaign's progress and results: in a terminal, as JSON, HTML, JUnit and Markdown."""
