"""The code of the manual's pages, run as it stands there. Begin here to write a part of your own."""
