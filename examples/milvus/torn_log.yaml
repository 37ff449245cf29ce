# Fills the disk until Python's write buffer of 128 KiB has overflowed, and kills Milvus Lite after later writes.
# splitbrain test --system examples/milvus/client.py --schedule examples/milvus/torn_log.yaml --time-limit 14 --rate 100 --workload g-set --promise recovers_from_disk_errors=true --option 'config={wal_bytes: 268435456}'
format: 1
faults:
- {start_ms: 1000, stop_ms: 9000, family: disk, shape: full, target: [n0]}
- {start_ms: 12000, stop_ms: 12200, family: kill, shape: explicit, target: [n0]}
