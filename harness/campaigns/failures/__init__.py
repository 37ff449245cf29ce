"""Groups and shrinks the failures of a campaign, and stores them for later ones."""
