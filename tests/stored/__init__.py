"""The store as its users see it: `splitbrain serve` in a browser, and `splitbrain compare`."""
