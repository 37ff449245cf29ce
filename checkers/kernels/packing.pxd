cimport cython
from checkers.kernels.slots cimport longer, number_t

cdef int NIL, BOOL, INT, FLOAT, STR, LIST, MAP, OTHER, LEN
cdef int DEPTH_MAX, ROOM
cdef object LEAST, MOST, FAR
cdef dict TYPES

@cython.locals(new=cython.uchar[::1], i=number_t)
cpdef unsigned char[::1] more_kinds(unsigned char[::1] old, number_t count)

cdef class Packing:
    cdef public list strings, others
    cdef public dict fs, names
    cdef dict codes, places
    cdef public number_t rows, used, word
    cdef public number_t[::1] fixed, words, pool_words
    cdef public unsigned char[::1] kinds, pool_kinds
    cdef number_t top
    cdef number_t[::1] stack_words
    cdef unsigned char[::1] stack_kinds

    @cython.locals(fixed=number_t, values=number_t, row=number_t, at=number_t)
    cpdef take(self, ops)

    cdef number_t string(self, text) except -1

    @cython.locals(base=number_t)
    cpdef int put(self, value, int depth) except -1

    @cython.locals(at=number_t)
    cdef int hold(self, int kind) except -1

    @cython.locals(place=number_t, end=number_t, i=number_t)
    cdef int close(self, int kind, number_t size, number_t base) except -1
