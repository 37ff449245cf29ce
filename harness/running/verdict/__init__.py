"""Turns the record of a run into the checkers' results and a verdict."""
