"""Shrinking: finding the smallest run that still fails, and generating a regression test from it."""
