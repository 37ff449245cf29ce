"""``splitbrain fleet``: the board's commands. The client does not import them."""
