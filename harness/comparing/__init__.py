"""Statistical comparison of two campaigns, or of two configurations within one, to detect regressions."""
