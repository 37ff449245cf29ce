"""``@pytest.mark.needs(...)``: a test declares the programs and privileges that it needs, and sees no others."""
