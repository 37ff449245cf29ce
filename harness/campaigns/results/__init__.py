"""What the runs of a campaign or a hunt have shown: the journal's entries, and their totals."""
