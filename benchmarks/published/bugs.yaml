# The published bugs of benchmarks/detection/published_bugs.py. Add to this list, and never remove a bug that the hunt misses.
#
# `system` is a client file or a Compose file, relative to the project, or a built-in adapter. `symptoms` are patterns
# of the anomalies that the bug causes. `buggy` and `fixed` add to the bug's `install`, and set its `config` or
# `environment`; a bug without a fix has no `fixed`.
# `known` lists other defects of both versions (`KnownFailure`). Each also occurs without Splitbrain; those of disks on
# ext4 and XFS.
# `install` lists packages from `conda` (conda-forge), `debian` (as program: package), `newer` (a later Debian, as
# package, release and program), `pip` and `npm`. A stack finds the last two in PYTHON_LIBRARIES and NODE_PATH.
# Its `scripts` build programs from Debian's packages.
# `pip` installs for Debian's Python, which becomes `python3` on the PATH, and runs the node if `embedded` is true.
# What the harness itself imports from PyPI goes under `drivers`.
# A program must come from Debian, conda-forge or its own makers. A binding may bring the library that it embeds.

postgresql-12.3:
  bug: Serializable transactions allow write skew on new rows
  source: https://jepsen.io/analyses/postgresql-12.3
  system: examples/postgresql.py
  symptoms: ["*:G2-item"]
  install: {drivers: ["psycopg[binary]"]}
  buggy: {install: {conda: [postgresql=12.3]}}
  fixed: {install: {conda: [postgresql=13.2]}}

mariadb-10.11:
  bug: Repeatable read loses updates and sees parts of transactions
  source: https://jepsen.io/analyses/mysql-8.0.34
  system: examples/mariadb.py
  symptoms: ["list-append:*", "rw-register:*", "bank:*"]
  install: {drivers: [pymysql], debian: {mariadbd: mariadb-server-core, my_print_defaults: mariadb-client-core}}
  buggy: {}
  fixed: {config: {flags: --innodb-snapshot-isolation=ON}}
  known:  # On a block device, this needs --innodb-log-file-buffering=ON. On FUSE, the log is always buffered.
  - defect: commits that follow a failed sync of a buffered log are lost
    fault: disk:failed-sync
    signs: ["set-full:lost"]

sqlite-3.51.2:
  bug: A checkpoint that races with a reset of the log loses commits
  source: https://sqlite.org/wal.html#walresetbug
  system: benchmarks/published/sqlite_client.py
  embedded: true
  symptoms: ["set-full:lost", "list-append:*", "rw-register:*", "linearizability:*", "bank:*"]
  buggy: {install: {pip: [apsw==3.51.2.0]}}
  fixed: {install: {pip: [apsw==3.51.3.0]}}
  known:
  - defect: commits that follow a failed sync of the log are lost
    fault: disk:failed-sync
    signs: ["set-full:lost", "linearizability:nonlinearizable", "list-append:incompatible-order", "*:lost-update",
            "*:G*-realtime", "*:G*-process"]
    errors: ["*malformed*"]

redis-7.4.0:
  bug: WAITAOF returns before the write is synced
  source: https://github.com/redis/redis/pull/13793
  system: benchmarks/published/redis_client.py
  symptoms: ["set-full:lost"]
  flags: [--nodes=1]
  install: {drivers: [redis]}
  buggy: {install: {conda: [redis-server=7.4.0]}}
  fixed: {install: {conda: [redis-server=7.4.7]}}
  known:
  - defect: WAITAOF confirms writes that a failed sync has dropped
    fault: disk:failed-sync
    signs: ["set-full:lost"]
    errors: ["*append only file*", "*AOF*"]
  - defect: the server does not start if a torn append has left zeros in its log
    fault: "*power-loss*"
    signs: []
    errors: ["*Bad file format reading the append only file*"]
  - defect: after the clock is set back, WAITAOF waits until it has caught up
    fault: "cloc*[!t]"  # `clock` and its variants except drift: a jump forward also goes back, when it ends
    signs: []
    errors: ["no response in time"]
    requests: [writes, add]

consul-1.7.3:
  bug: A restarted leader serves default reads before it has applied its log
  source: https://github.com/hashicorp/consul/issues/2644
  system: benchmarks/published/consul_client.py
  symptoms: ["set-full:stale*", "linearizability:*"]
  install: {conda: [consul=1.7.3]}
  buggy: {}
  # No later version is packaged.
  fixed: {config: {consistent: true}}

nats-jetstream:
  bug: JetStream loses acknowledged messages when all nodes lose power
  source: https://jepsen.io/analyses/nats-2.12.1
  system: nats
  symptoms: ["set-full:lost", "convergence:*"]
  # The analysis is of 2.12.1, but its cause is a default that later versions keep.
  install: {newer: [[nats-server, forky, /usr/sbin/nats-server]]}
  buggy: {}
  fixed: {config: {sync_interval: always}}
  known:
  - defect: its own assertions declare the handling of a failed write unreachable
    fault: "disk*"
    signs: ["antithesis:*-encountered-*-error-failed"]

redis-sentinel:
  bug: An isolated master acknowledges writes that a failover discards
  source: https://aphyr.com/posts/283-jepsen-redis
  system: redis
  symptoms: ["set-full:lost", "linearizability:*", "list-append:*"]
  install: {debian: {redis-server: redis-server}}
  buggy: {}

mongodb-w1:
  bug: Writes that only the primary has acknowledged are rolled back
  source: https://aphyr.com/posts/284-jepsen-mongodb
  system: examples/mongodb.py
  symptoms: ["set-full:lost", "linearizability:*"]
  install: {conda: [mongodb=8.0], drivers: [pymongo]}
  buggy: {config: {safe: false}}
  fixed: {config: {safe: true}}

patroni-async:
  bug: A failover to an asynchronous standby loses commits
  source: https://patroni.readthedocs.io/en/latest/replication_modes.html
  system: examples/patroni.py
  symptoms: ["set-full:lost", "linearizability:*"]
  install: {conda: [postgresql=15], debian: {etcd: etcd-server}, pip: ["patroni[etcd3]", "psycopg[binary]"],
            drivers: ["psycopg[binary]"]}
  buggy: {config: {safe: false}}
  fixed: {config: {safe: true}}

chroma-1.5.9:
  bug: A crash while the vector index is saved makes the collection unusable
  source: https://github.com/chroma-core/chroma/issues/4218
  system: examples/chroma.py
  symptoms: ["progress:*", "startup:*"]
  flags: [--nodes=1]
  buggy: {install: {pip: [chromadb==1.5.9]}}

turso-0.8.4:
  bug: In MVCC mode, a crash during a checkpoint leaves a database that does not open
  source: https://github.com/tursodatabase/turso/issues/7480
  system: examples/turso_sql.py
  embedded: true
  symptoms: ["progress:*", "startup:*"]
  flags: [--nodes=1]
  install: {pip: [pyturso==0.8.4]}
  buggy: {config: {mode: mvcc}}
  fixed: {config: {mode: wal}}

# Chosen without knowledge of the hunt, after commit db8316c5 had frozen it.

etcd-3.4.16:
  bug: A single server acknowledges a write before it is in the log, so a crash can lose it
  source: https://github.com/etcd-io/etcd/issues/14370
  system: benchmarks/published/etcd_single_client.py
  symptoms: ["set-full:lost", "linearizability:*"]
  flags: [--nodes=1]
  buggy: {install: {conda: [etcd=3.4.16]}}
  fixed: {install: {debian: {etcd: etcd-server}}}

pysyncobj-0.3.15:
  bug: Nodes forget their term and vote when they restart, so a stale node can win an election and overwrite committed entries
  source: https://github.com/bakwc/PySyncObj/issues/201
  system: benchmarks/published/pysyncobj_client.py
  symptoms: ["set-full:lost", "convergence:*", "linearizability:*"]
  buggy: {install: {pip: [pysyncobj==0.3.15]}}
  fixed: {install: {pip: [pysyncobj==0.3.16]}}
  known:
  - defect: the journal is not synced before a write is acknowledged
    fault: "*power-loss*"
    signs: ["set-full:lost", "convergence:*", "linearizability:*", "catch-up:never-ready"]
    errors: ["*"]  # a damaged journal raises various exceptions

kuzu-0.11.1:
  bug: Recovery leaves a torn record in the log, so the next recovery loses the transactions that were committed after it
  source: https://github.com/kuzudb/kuzu/pull/5852
  system: benchmarks/published/kuzu_client.py
  symptoms: ["set-full:lost", "linearizability:*", "startup:*"]
  flags: [--nodes=1]
  buggy: {install: {pip: [kuzu==0.11.1]}}
  fixed: {install: {pip: [kuzu==0.11.2]}}
  known:
  - defect: reads see a transaction whose commit failed on a full disk, until the next start
    fault: "disk:full*"
    signs: ["linearizability:nonlinearizable"]

seaweedfs-4.09:
  bug: The condition of an S3 write is checked before the write and without a lock, so conflicting conditional writes all succeed
  source: https://github.com/seaweedfs/seaweedfs/issues/8800
  system: benchmarks/published/seaweedfs_client.py
  symptoms: ["linearizability:*"]
  flags: [--nodes=1]
  buggy: {install: {conda: [seaweedfs=4.09]}}
  fixed: {install: {conda: [seaweedfs=4.18]}}
  known:
  - defect: a write through S3 syncs neither its volume nor the filer's store, even with the setting `fsync`
    fault: "*power-loss*"
    signs: ["linearizability:nonlinearizable"]

deltalake-0.22.3:
  bug: An overwrite from an outdated snapshot passes the conflict check and erases a concurrent commit
  source: https://github.com/delta-io/delta-rs/issues/3622
  system: benchmarks/published/deltalake_client.py
  symptoms: ["bank:*", "rw-register:*"]
  flags: [--nodes=1]
  install: {pip: [pyarrow==18.1.0]}
  buggy: {install: {pip: [deltalake==0.22.3]}}
  fixed: {install: {pip: [deltalake==1.2.1]}}
  known:
  - defect: files on a local disk are not synced
    fault: "*power-loss*"
    signs: ["bank:nil-balance", "rw-register:lost-update", "rw-register:G*"]  # lost commits can form any cycle
    errors:
    - "*RemoteDisconnected*"  # a transfer from a lost account
    - "*Json error*"  # a torn entry of the log
    - "*read_json receiver*"  # the warnings that follow that error

# Chosen without knowledge of the hunt, and kept from its authors until commit 5f8cd2bc had frozen it.

tarantool-2.6.0:
  bug: A server does not recover from a snapshot that holds rows of a synchronous space
  source: https://github.com/tarantool/tarantool/issues/5298
  system: benchmarks/published/tarantool_client.py
  symptoms: ["startup:*", "progress:no-progress-after-heal", "progress:dead-node"]
  install: {debian: {tarantool: tarantool}, drivers: [tarantool]}
  buggy: {}

garage-2.2.0:
  bug: A failed write of a data block goes unnoticed, so the object is stored but can never be read
  # Known only from a quotation of the release notes. A script without Splitbrain shows the defect.
  source: https://git.deuxfleurs.fr/Deuxfleurs/garage/pulls/1360
  system: benchmarks/published/garage_client.py
  symptoms: ["progress:dead-*", "progress:no-progress-after-heal", "progress:*-unavailable"]
  flags: [--nodes=3]
  buggy: {install: {conda: [garage=2.2.0]}}

etcd-3.4.23:
  bug: A stalled leader that has been replaced still renews and revokes leases, so a key gets two holders
  source: https://github.com/etcd-io/etcd/issues/15247
  system: benchmarks/published/etcd_lease_client.py
  symptoms: ["leases:two-holders", "leases:expired-early"]
  flags: [--nodes=3, "--option=checker={grace_ms: 600000}"]
  install: {debian: {etcd: etcd-server}}
  buggy: {}

leveldb-plyvel-1.5.1:
  bug: After a write to the log has failed, later synced writes are acknowledged, and the next recovery drops them
  source: https://github.com/google/leveldb/pull/578
  system: benchmarks/published/leveldb_client.py
  embedded: true
  symptoms: ["set-full:lost", "linearizability:nonlinearizable"]
  flags: [--nodes=1]
  buggy: {install: {pip: [plyvel==1.5.1]}}

persist-queue-1.1.0:
  bug: The file with the queue's position is replaced without a sync, so the queue does not open after a power loss
  source: https://github.com/peter-wangxu/persist-queue/issues/180
  system: benchmarks/published/persist_queue_client.py
  embedded: true
  symptoms: ["progress:no-progress-after-heal", "progress:*-unavailable", "progress:dead-node", "startup:panic"]
  flags: [--nodes=1]
  buggy: {install: {pip: [persist-queue==1.1.0]}}

lancedb-0.24.0:
  bug: Concurrent upserts of a new key do not conflict, so each inserts a row
  source: https://github.com/lancedb/lancedb/issues/2463
  system: benchmarks/published/lancedb_client.py
  embedded: true
  symptoms: ["linearizability:nonlinearizable"]
  flags: [--nodes=1]
  buggy: {install: {pip: [lancedb==0.24.0]}}

# Jepsen's own finds. `jepsen_finds.yaml` beside the client has each one's crash; here any crash counts.

dqlite-1.11.1:
  bug: A node crashes if its role changes during a write to its log
  source: https://github.com/canonical/raft/issues/350
  system: benchmarks/projects/dqlite/client.py
  symptoms: ["startup:*"]
  install: {scripts: [benchmarks/projects/dqlite/build.sh]}
  buggy: {}
  known:
  - defect: the Go binding crashes if it cannot create the node on a full disk
    fault: "disk:full*"
    signs: []
    errors: ["*unexpected signal during runtime execution*"]
  - defect: a failed write leaves a segment that does not load
    fault: disk:failed-sync
    signs: []
    errors: ["*load closed segment*"]

# Applications, as Compose stacks.

saq-0.16.1:
  bug: A worker takes no more jobs after PostgreSQL has restarted
  source: https://github.com/tobymao/saq/issues/162
  system: benchmarks/published/stacks/saq/compose.yaml
  checks: benchmarks/published/stacks/checks.py
  symptoms: ["assertions:*", "progress:*"]
  install: {pip: [aiohttp, "psycopg[binary,pool]"]}
  buggy: {install: {pip: [saq==0.16.1]}}
  fixed: {install: {pip: [saq==0.26.4]}}

bullmq-6.1.0:
  bug: A worker takes no more jobs after Redis was down for over six seconds
  source: https://github.com/taskforcesh/bullmq/issues/4585
  system: benchmarks/published/stacks/bullmq/compose.yaml
  checks: benchmarks/published/stacks/checks.py
  symptoms: ["assertions:*", "progress:*"]
  install: {npm: [ioredis@5]}
  buggy: {install: {npm: [bullmq@6.1.0]}}
  fixed: {install: {npm: [bullmq@6.3.16]}}

nginx-upstream:
  bug: The proxy keeps the old address of a container that was replaced
  source: https://github.com/docker/compose/issues/3314
  system: benchmarks/published/stacks/nginx/compose.yaml
  checks: benchmarks/published/stacks/checks.py
  symptoms: ["assertions:*", "progress:*"]
  install: {pip: [redis]}
  buggy: {}
  fixed: {environment: {NGINX_CONF: resolve_again.conf}}

node-postgres:
  bug: A query waits for ever on a half-open connection
  source: https://github.com/brianc/node-postgres/issues/3399
  system: benchmarks/published/stacks/node_postgres/compose.yaml
  checks: benchmarks/published/stacks/checks.py
  symptoms: ["assertions:*", "progress:*"]
  install: {npm: [pg@8.23.1]}
  buggy: {}
  fixed: {environment: {QUERY_TIMEOUT_MS: "5000"}}

redis-py-5.0.1:
  bug: The asyncio BlockingConnectionPool deadlocks and does not recover after Redis has been unreachable
  source: https://github.com/redis/redis-py/issues/3034
  system: benchmarks/published/stacks/redis_py/compose.yaml
  checks: benchmarks/published/stacks/checks.py
  symptoms: ["assertions:*", "progress:*"]
  install: {pip: [aiohttp]}
  buggy: {install: {pip: [redis==5.0.1]}}
  fixed: {install: {pip: [redis==5.2.1]}}

uvicorn-0.29.0:
  bug: The parent process stays up and serves nothing after its workers have failed to start
  source: https://github.com/Kludex/uvicorn/issues/1115
  system: benchmarks/published/stacks/uvicorn/compose.yaml
  checks: benchmarks/published/stacks/checks.py
  symptoms: ["assertions:*", "progress:*", "health:unhealthy"]
  install: {pip: [starlette, "psycopg[binary,pool]"]}
  buggy: {install: {pip: [uvicorn==0.29.0]}}
  fixed: {install: {pip: [uvicorn==0.38.0]}}

node-redis-5.8.3:
  bug: A client whose connection breaks during the handshake reports that it is ready and never reconnects
  source: https://github.com/redis/node-redis/issues/3104
  system: benchmarks/published/stacks/node_redis/compose.yaml
  checks: benchmarks/published/stacks/checks.py
  symptoms: ["assertions:*", "progress:*"]
  buggy: {install: {npm: [redis@5.8.3]}}
  fixed: {install: {npm: [redis@5.11.0]}}

nats-2.8.0:
  bug: A client that the server dropped as stale closes for good, although it is set to reconnect for ever
  source: https://github.com/nats-io/nats.deno/issues/421
  system: benchmarks/published/stacks/nats/compose.yaml
  checks: benchmarks/published/stacks/checks.py
  symptoms: ["assertions:*", "progress:*"]
  buggy: {install: {npm: [nats@2.8.0]}}
  fixed: {install: {npm: [nats@2.29.3]}}
