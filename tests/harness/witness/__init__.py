"""Tests that hold the record of each fault to what a node experienced."""
