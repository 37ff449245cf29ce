# it measures and promises nothing: all it can say is that there was nothing to measure
- verdict: unknown
  reason: no-operations
  ops:
    - [0, invoke, read, x, null]
  change: {0: null}
