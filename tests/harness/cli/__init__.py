"""Each command of ``splitbrain``: what it prints, writes and returns, and how it refuses bad input."""
