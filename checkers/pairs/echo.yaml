- anomaly: wrong-echo
  ops:
    - [0, invoke, echo, null, 7]
    - [0, ok, echo, null, 7]
  change: {1: [0, ok, echo, null, 8]}
