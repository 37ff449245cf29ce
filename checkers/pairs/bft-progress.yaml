# signed with keys of no use: Ed25519 seeds sha256("n0") to sha256("n3"), and sha256("clients")
- anomaly: too-many-rounds
  options: {"rounds_max": 3}
  ops: []
  trace:
    - &keys ["n0", "started", {"chain": "test", "keys": {"n0": "b3619ef090da21dee0bcaec7c2f73d297c73e7e8f2a5414183e693895b87beed", "n1": "6941b4690218f5c17d669a130ffe63384481e0e906850b6e0ddefd6034b58f48", "n2": "7bbc79e26e5f2ae39ce5a9ae7be08b4ff5fd939f6445e382a4ce1a3b4f94e310", "n3": "6ece1ca74afa95c46fa77c4955efff62a42f07d2ca3b96157fa2fedd1a3dab46"}, "clients": "34c9bd78b40f8917f6e246c2d7fc4444f28bcaddf6c647337d93d320d762abf2", "incarnation": 1}]
    - ["n1", "role", {"role": "validator", "height": 7, "round": 1}, {"time_ms": 3000}]
    - ["n1", "role", {"role": "validator", "height": 7, "round": 2}, {"time_ms": 3100}]
    - ["n1", "role", {"role": "validator", "height": 7, "round": 3}, {"time_ms": 3200}]
    - ["n1", "role", {"role": "validator", "height": 7, "round": 3}, {"time_ms": 3300}]
  trace_change: {4: ["n1", "role", {"role": "validator", "height": 7, "round": 4}, {"time_ms": 3300}]}
