# The sources are in this directory.
