cimport cython
from harness.planning.random_streams cimport Stream
from harness.sim.clock_skew cimport SimClock
from harness.sim.event_loop cimport World

cdef class SimTimer:
    cdef public object name, earliest, spread, planned
    cdef public bint armed, expired, drawn
    cdef public long long generation

cdef class Timers:
    cdef World _world
    cdef SimClock _clock
    cdef Stream _stream
    cdef object _fire
    cdef dict _timers
    cdef bint _is_manual

    @cython.locals(timer=SimTimer)
    cpdef set(self, effect)

    @cython.locals(timer=SimTimer)
    cpdef fire(self, name)

    cpdef _plan(self, SimTimer timer, time)
    cpdef _due(self, SimTimer timer, long long generation)
