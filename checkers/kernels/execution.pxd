cimport cython
from checkers.kernels.slots cimport longer, number_t

@cython.locals(
    stack=number_t[::1], taken=number_t[::1], placed=cython.int, nth=number_t, depth=number_t, event=number_t,
    edge=number_t
)
cpdef bint arrange(
    const int[:] start, const int[:] before, const int[:] wanted, const unsigned char[:] is_early, int[:] order,
    int[:] rank
) except -1

@cython.final
cdef class Execution:
    cdef const int[:] start, before, reads, source, writes, key, writer, snapshot
    cdef int[:] order
    cdef bint may_fork
    cdef public number_t steps
    cdef number_t steps_max, refill, replayed, furthest, added, stamp, queued
    cdef number_t[::1] place, latest, previous, following, newest, origin, older, visited, queue, toward, is_given

    @cython.locals(event=number_t, read=number_t, write=number_t, other=number_t)
    cpdef tuple replay(self)

    cpdef number_t distance(self, number_t first, number_t second) noexcept

    cpdef bint push(self, number_t first, number_t second) except -1

    cpdef pop(self, number_t second)

    @cython.locals(events=list, chosen=list)
    cpdef tuple path(self, number_t first)

    @cython.locals(low=number_t, head=number_t, event=number_t, edge=number_t, write=number_t, other=number_t)
    cdef bint reaches(self, number_t first, number_t last, bint by_writes) noexcept

    cdef inline void visit(self, number_t event, number_t toward, number_t low, bint is_given) noexcept

    @cython.locals(event=number_t, write=number_t, front=number_t, back=number_t, at=number_t)
    cdef void move_visited(self, number_t low, number_t high) noexcept
