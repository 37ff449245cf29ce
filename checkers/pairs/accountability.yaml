# signed with keys of no use: Ed25519 seeds sha256("n0") to sha256("n3"), and sha256("clients")
- anomaly: unaccounted   # two liars made a fork, and one of four statements is missing
  options: {"byzantine": ["n2", "n3"]}
  ops: []
  trace:
    - &keys ["n0", "started", {"chain": "test", "keys": {"n0": "b3619ef090da21dee0bcaec7c2f73d297c73e7e8f2a5414183e693895b87beed", "n1": "6941b4690218f5c17d669a130ffe63384481e0e906850b6e0ddefd6034b58f48", "n2": "7bbc79e26e5f2ae39ce5a9ae7be08b4ff5fd939f6445e382a4ce1a3b4f94e310", "n3": "6ece1ca74afa95c46fa77c4955efff62a42f07d2ca3b96157fa2fedd1a3dab46"}, "clients": "34c9bd78b40f8917f6e246c2d7fc4444f28bcaddf6c647337d93d320d762abf2", "incarnation": 1}]
    - ["n0", "heard", {"by": "n2", "kind": "precommit", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "eff93bf17c7320f33710045c79c6d46d005d573c30955c732338bb88fc6e4f1404ff33b877b5b37f258ba8530b84e841d95d79180e0d15eee671a37e12ac8505"}]
    - ["n0", "heard", {"by": "n3", "kind": "precommit", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "bea0de29cfa03fbed55ca8eb1c42a4d2b21be0a27abd136fddd936c1839dbcae0d41a0fa37eb5f65e549d3997a0d86f0934ace5d78b5cf7332962def28e2fe09"}]
    - ["n1", "heard", {"by": "n2", "kind": "precommit", "height": 1, "round": 0, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "3f089bb82ed83068d0bde660bdf64c17d9600eceb6fe86ed4e34553e71088e5d9d3620d8fc8524240bd2587bfe63d5417632c64c8e3f1bb4a74b83a5973df907"}]
    - ["n1", "heard", {"by": "n3", "kind": "precommit", "height": 1, "round": 0, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "3d30e19af64773774c7565215a32f0b7e02bbb5b96507d9a35dd56808c7e8d64addad99a22701b56b7d1716f61457092dc55f98c080b18b9fdf2d1b60fe80b01"}]
    - ["n0", "decide", {"height": 1, "round": 0, "proposer": "n0", "value": [], "batch": [], "id": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "signatures": {}}]
    - ["n1", "decide", {"height": 1, "round": 0, "proposer": "n0", "value": [], "batch": [], "id": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "signatures": {}}]
  trace_change: {4: null}
- anomaly: equivocation   # the same said to two members, or not
  ops: []
  trace:
    - *keys
    - ["n0", "heard", {"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "c3d0aa54c2e04bf792e9b16440223040934725c979b681df6baa4c90ce7602da2749ef3b67dc58de14f863ea18a0315f7d7a25bdd7887be89d6c8090a1ac280f"}]
    - ["n1", "heard", {"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "c3d0aa54c2e04bf792e9b16440223040934725c979b681df6baa4c90ce7602da2749ef3b67dc58de14f863ea18a0315f7d7a25bdd7887be89d6c8090a1ac280f"}]
  trace_change: {2: ["n1", "heard", {"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "630ed23cfb99352d6dd81449a34ed5e7a7100be60f1f3ab881909a8fd21f704341f781f7743965f125a14b9260e5e61ab5ad2b79a73d56f22ca0fe04a5a97407"}]}
- anomaly: amnesia   # locked in round 1; the other value had its quorum then, or before
  ops: []
  trace:
    - *keys
    - ["n0", "heard", {"by": "n3", "kind": "precommit", "height": 1, "round": 1, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "989799b03f5d933b907c03875ce16ba19b2dac6d222ea89216a84553ad0b1a007c0cf292d2c9abcc7db5eb7d977c055aa58deccc6ad175deec99be5b647b7e03"}]
    - ["n1", "heard", {"by": "n3", "kind": "prevote", "height": 1, "round": 2, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": 1, "signature": "4cbd1a5beca63eb1b235ba2e24a962da475fa1700285e4ab8579c2a96ed27f0fa1a20026c2804fc71926812247b5d61fee822f04bacac7cb6a4ecf1877070f03"}]
  trace_change: {2: ["n1", "heard", {"by": "n3", "kind": "prevote", "height": 1, "round": 2, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": 0, "signature": "33b7aac98f03c4cfcf237cbf39f2a8db85b0e8b8759b6ea1b5b2fabd28e3684b74a7e93aa71a9d74482234f673d7129dab5d6a3a537acd3a4239244ce262b90e"}]}
- anomaly: unproved   # what three of four had prevoted, or nobody
  ops: []
  trace:
    - *keys
    - ["n0", "heard", {"by": "n0", "kind": "prevote", "height": 1, "round": 0, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "79754fc35f08e00b2cbc88320f2e66b18c2b7c55438d7cee9b5a90f47457e94c1b367b3d3340ac26f667ca4edf5b22bd67747c4e46196e71077ea17ad685ad02"}]
    - ["n0", "heard", {"by": "n1", "kind": "prevote", "height": 1, "round": 0, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "101b4bace95663b02d7a806d601b9637f84bdbc14f2d07eef4fcb750a9784d8909745bec98611f9c2c66eddba62fdf76bb6bcaf0025d9420f17ee24cc719240d"}]
    - ["n0", "heard", {"by": "n2", "kind": "prevote", "height": 1, "round": 0, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "bc7b99b3b2efb69543e3aa76dc2dcb08ce7f2cb84a1f80c327c8e55a71e860ba2b99294731818aacfab80584bf7f55aff9ea8689f17092aa34fd174426c67108"}]
    - ["n1", "heard", {"by": "n1", "kind": "prevote", "height": 1, "round": 1, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": 0, "signature": "06e250f44e500b8b43a8909023c43c02e9902ec2e21723f7aa17743c33fafdcbd8ffd26008889d72ac0dea709d09e903e054b5c512b94cee45f225de3acb8e01"}]
  trace_change: {4: ["n1", "heard", {"by": "n1", "kind": "prevote", "height": 1, "round": 1, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": 0, "signature": "bc483a60a4cfec9eece79ca4a678d1f01d5d7aafb752adc088a0e97db0c57dbb5d3b84a33f2e120474e85a74ece8116b86d07e3d453d547a4ff8dd08d52bde08"}]}
- anomaly: framed   # in one round, or in two
  ops: []
  trace:
    - *keys
    - ["n0", "heard", {"by": "n1", "kind": "prevote", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "9eafeceb64edb16bb39227f3a85d68e1f333aff6ebdc1baffa87ab49f4120be53e1fab6f18dc11d07065c4b17aa4eadb59f33f2bbbab81accb68be5a4c7eb108"}]
    - ["n0", "conflict", {"by": "n3", "statements": [{"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "c3d0aa54c2e04bf792e9b16440223040934725c979b681df6baa4c90ce7602da2749ef3b67dc58de14f863ea18a0315f7d7a25bdd7887be89d6c8090a1ac280f"}, {"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "630ed23cfb99352d6dd81449a34ed5e7a7100be60f1f3ab881909a8fd21f704341f781f7743965f125a14b9260e5e61ab5ad2b79a73d56f22ca0fe04a5a97407"}]}]
  trace_change: {2: ["n0", "conflict", {"by": "n3", "statements": [{"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "c3d0aa54c2e04bf792e9b16440223040934725c979b681df6baa4c90ce7602da2749ef3b67dc58de14f863ea18a0315f7d7a25bdd7887be89d6c8090a1ac280f"}, {"by": "n3", "kind": "prevote", "height": 1, "round": 1, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "4c15a0a9bb5c22ed3d7e2a40933b412278221c651bd6cc01cafd2420222d2633cb9fea0d3938a3122ef75145601685d74908b0f41467f4b289458a273b8e1e03"}]}]}
- anomaly: forged   # signed with the key of n2
  ops: []
  trace:
    - *keys
    - ["n0", "heard", {"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "c3d0aa54c2e04bf792e9b16440223040934725c979b681df6baa4c90ce7602da2749ef3b67dc58de14f863ea18a0315f7d7a25bdd7887be89d6c8090a1ac280f"}]
    - ["n1", "heard", {"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "4c94485e0c21ae6c41ce1dfe7b6bfaceea5ab68e40a2476f50208e526f506080", "valid_round": -1, "signature": "c3d0aa54c2e04bf792e9b16440223040934725c979b681df6baa4c90ce7602da2749ef3b67dc58de14f863ea18a0315f7d7a25bdd7887be89d6c8090a1ac280f"}]
  trace_change: {2: ["n1", "heard", {"by": "n3", "kind": "prevote", "height": 1, "round": 0, "value": "50e721e49c013f00c62cf59f2163542a9d8df02464efeb615d31051b0fddc326", "valid_round": -1, "signature": "bc7b99b3b2efb69543e3aa76dc2dcb08ce7f2cb84a1f80c327c8e55a71e860ba2b99294731818aacfab80584bf7f55aff9ea8689f17092aa34fd174426c67108"}]}
