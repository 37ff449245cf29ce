from harness.planning.random_streams cimport Stream
from harness.sim.event_loop cimport World

cdef class ActiveFaults:
    cdef public long long version, _last_handle
    cdef public dict cuts, rules, leaks, busy_until, _severed
    cdef public object detain

    cpdef passed(self, link)

cdef class SimLink:
    cdef public World _world
    cdef public ActiveFaults _in_force
    cdef public Stream _stream, _rule_stream
    cdef public object src, dst, deliver, sender, rules, _min, _exponential, _span, _last
    cdef public long long _version, delivered, refused, altered, lost, doubled
    cdef public bint cut

    cpdef send(self, message)
    cpdef _arrive(self, message, _)
