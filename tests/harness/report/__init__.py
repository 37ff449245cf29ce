"""The pages of a run and of a campaign: what they say, and that browsers show it."""
