"""Decides which of a campaign's runs comes next, and which runs must be repeated."""
