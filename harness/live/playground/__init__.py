"""A cluster for experiments (``splitbrain cluster up``), which a background process keeps until it is taken down."""
