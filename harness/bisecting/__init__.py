"""Bisecting: finding the commit that brought a failure, also if only some runs show it."""
