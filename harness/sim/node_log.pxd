from harness.planning.random_streams cimport Stream
from harness.sim.disk cimport SimFiles
from harness.sim.event_loop cimport World

cdef class Storage:
    cdef public SimFiles files
    cdef public World _world
    cdef public Stream _sync_stream, _loss_stream
    cdef public object trouble, detain, _name, _traps, _during, _latency, _stored, _failed, _wal, _audit
    cdef public object _openings, _token, _syncs, _sync_ns, _sync_begun
    cdef public bint _snapshot_written, _syncing

    cpdef write(self, records, compaction)
    cpdef sync(self, token)
    cpdef _begin_sync(self)
