"""A read-only web interface to the stored runs, served on localhost.

harness/report renders the pages.
"""
