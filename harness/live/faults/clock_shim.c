/*
 * A library that is preloaded into the processes of a node, and makes their waits follow the clocks of clock_vdso.c.
 *
 * It translates timeouts and deadlines. A later fault does not shorten a wait that has begun. The intervals of timers
 * and the timeouts of sockets stay true, because they would outlast the fault. It also tells the vDSO whether this
 * process has read requests from the node's pipe.
 *
 * It allocates no memory, because an allocator may wait while it is being set up.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <linux/futex.h>
#include <mqueue.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "clock_state.h"

/* No wall clock is this far behind, and few waits take decades. So a deadline's size tells its clock. */
#define BEHIND_MAX_S 100000000
/* A later time stands for "never". */
#define NEVER_S 8000000000LL

/* The function that this library replaces. */
#define NEXT(name) ({ \
    static __typeof__(name) *next; \
    if (!next) next = dlsym(RTLD_NEXT, #name); \
    next; \
})

static int has_read_pipe;

/* Return what our vDSO knows, or null if this process has the kernel's. Other constructors may wait before ours runs. */
static struct process *own_process(void) {
    static struct process *process;
    static int is_known;
    if (!__atomic_load_n(&is_known, __ATOMIC_ACQUIRE)) {
        struct timespec answer;
        int saved = errno;
        if (!clock_gettime(CLOCK_PROCESS, &answer)) process = (struct process *)answer.tv_sec;
        errno = saved;
        __atomic_store_n(&is_known, 1, __ATOMIC_RELEASE);
    }
    return process;
}

static struct setting present_setting(void) {
    return own_process() ? setting_of(own_process()) : (struct setting){0};
}

/* --- who serves requests --------------------------------------------------------------------------------------- */

static int is_request_pipe(int fd) {
    struct stat file;
    if (KERNEL(fstat, fd, &file)) return 0; /* older C libraries export no fstat */
    return S_ISFIFO(file.st_mode) && (long long)file.st_ino == own_process()->state->request_pipe;
}

static ssize_t after_read(int fd, ssize_t count) {
    if (count > 0 && !has_read_pipe && own_process() && own_process()->state->request_pipe)
        has_read_pipe = is_request_pipe(fd);
    return count;
}

ssize_t read(int fd, void *buffer, size_t size) {
    return after_read(fd, NEXT(read)(fd, buffer, size));
}

ssize_t __read_chk(int fd, void *buffer, size_t size, size_t room) {
    return after_read(fd, NEXT(__read_chk)(fd, buffer, size, room));
}

ssize_t readv(int fd, const struct iovec *parts, int count) {
    return after_read(fd, NEXT(readv)(fd, parts, count));
}

/* The C library's own reads do not pass through this library, but the first one sets the stream's orientation. */
static int has_used_stdin(void) {
#ifdef __GLIBC__
    return stdin->_mode != 0 && is_request_pipe(stdin->_fileno);
#else
    return 0;
#endif
}

static int has_read_requests(void) {
    return has_read_pipe || has_used_stdin();
}

__attribute__((constructor)) static void set_up(void) {
    if (own_process()) own_process()->has_read_requests = has_read_requests;
}

/* --- timeouts -------------------------------------------------------------------------------------------------- */

/* Return how many true seconds pass in one second of the monotonic clock. */
static double stretch(void) {
    return PPM / (PPM + present_setting().rate_ppm[MONOTONIC]);
}

static int is_ordinary(const struct timespec *time) {
    if (!time || (!time->tv_sec && !time->tv_nsec)) return 0;
    return time->tv_sec >= 0 && time->tv_sec < NEVER_S && time->tv_nsec >= 0 && time->tv_nsec < SECOND;
}

static struct timespec bounded(double ns) {
    if (ns < 1) return from_ns(1); /* 0 would disarm a timer */
    return from_ns(ns < NEVER_S * SECOND ? (long long)ns : NEVER_S * SECOND);
}

/* Translate a duration on the node's clock. The result is either the argument, or is stored in room. */
static const struct timespec *true_length(const struct timespec *length, struct timespec *room) {
    double factor = stretch();
    if (factor == 1 || !is_ordinary(length)) return length;
    *room = bounded(to_ns(length) * factor + 1);
    return room;
}

static int true_ms(int ms) {
    if (ms <= 0) return ms;
    double exact = ms * stretch();
    return exact >= INT_MAX ? INT_MAX : (int)exact + ((int)exact < exact);
}

static long long true_now_ns(enum clock clock) {
    return true_ns(own_process(), clock == WALL ? CLOCK_REALTIME : CLOCK_MONOTONIC);
}

static enum clock clock_of(const struct timespec *deadline) {
    return deadline->tv_sec > true_now_ns(WALL) / SECOND - BEHIND_MAX_S ? WALL : MONOTONIC;
}

/* Translate a deadline on one of the node's clocks, as true_length does. */
static const struct timespec *true_deadline(const struct timespec *deadline, struct timespec *room) {
    if (!own_process() || !is_ordinary(deadline)) return deadline;
    enum clock clock = clock_of(deadline);
    struct setting setting = present_setting();
    if (!setting.offset_ns[clock] && !setting.rate_ppm[clock]) return deadline;
    long long now_ns = true_now_ns(clock);
    long long left_ns = to_ns(deadline) - now_ns - skew_ns(own_process(), &setting, clock);
    *room = bounded(now_ns + left_ns * PPM / (PPM + setting.rate_ppm[clock]) + 1000);
    return room;
}

/* Return whether a wait has timed out too early, because its clock was set back or slowed down meanwhile. */
static int is_early(const struct timespec *deadline) {
    if (!own_process() || !is_ordinary(deadline)) return 0;
    enum clock clock = clock_of(deadline);
    struct setting setting = present_setting();
    return true_now_ns(clock) + skew_ns(own_process(), &setting, clock) < to_ns(deadline);
}

/* Repeat a call whose result shows a timeout, until the node's own clock has reached the deadline. */
#define UNTIL(deadline, call, has_timed_out) ({ \
    __typeof__(call) result; \
    do result = (call); while ((has_timed_out) && is_early(deadline)); \
    result; \
})

#define LENGTH(length) true_length(length, &(struct timespec){0})
#define DEADLINE(deadline) true_deadline(deadline, &(struct timespec){0})

int clock_nanosleep(clockid_t id, int flags, const struct timespec *time, struct timespec *rest) {
    if (kind_of(id) == OTHER) return NEXT(clock_nanosleep)(id, flags, time, rest);
    if (flags & TIMER_ABSTIME) return UNTIL(time, NEXT(clock_nanosleep)(id, flags, DEADLINE(time), rest), !result);
    double factor = stretch();
    int error = NEXT(clock_nanosleep)(id, flags, LENGTH(time), rest);
    if (error == EINTR && rest) *rest = bounded(to_ns(rest) / factor);
    return error;
}

int nanosleep(const struct timespec *length, struct timespec *rest) {
    int error = clock_nanosleep(CLOCK_MONOTONIC, 0, length, rest);
    if (error) errno = error;
    return error ? -1 : 0;
}

int usleep(useconds_t us) {
    struct timespec length = from_ns(us * 1000LL);
    return nanosleep(&length, NULL);
}

unsigned sleep(unsigned seconds) {
    struct timespec length = {seconds, 0};
    return nanosleep(&length, &length) ? length.tv_sec : 0;
}

int poll(struct pollfd *fds, nfds_t count, int ms) {
    return NEXT(poll)(fds, count, true_ms(ms));
}

int __poll_chk(struct pollfd *fds, nfds_t count, int ms, size_t room) {
    return NEXT(__poll_chk)(fds, count, true_ms(ms), room);
}

int ppoll(struct pollfd *fds, nfds_t count, const struct timespec *length, const sigset_t *mask) {
    return NEXT(ppoll)(fds, count, LENGTH(length), mask);
}

int epoll_wait(int fd, struct epoll_event *events, int count, int ms) {
    return NEXT(epoll_wait)(fd, events, count, true_ms(ms));
}

int epoll_pwait(int fd, struct epoll_event *events, int count, int ms, const sigset_t *mask) {
    return NEXT(epoll_pwait)(fd, events, count, true_ms(ms), mask);
}

int epoll_pwait2(int fd, struct epoll_event *events, int count, const struct timespec *length, const sigset_t *mask) {
    return NEXT(epoll_pwait2)(fd, events, count, LENGTH(length), mask);
}

int sigtimedwait(const sigset_t *signals, siginfo_t *details, const struct timespec *length) {
    return NEXT(sigtimedwait)(signals, details, LENGTH(length));
}

int pselect(int count, fd_set *in, fd_set *out, fd_set *bad, const struct timespec *length, const sigset_t *mask) {
    return NEXT(pselect)(count, in, out, bad, LENGTH(length), mask);
}

static void scale(struct timeval *length, double factor) {
    if (!length || factor == 1) return;
    struct timespec exact = {length->tv_sec, length->tv_usec * 1000};
    if (!is_ordinary(&exact)) return;
    exact = bounded(to_ns(&exact) * factor + 999);
    *length = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
}

int select(int count, fd_set *in, fd_set *out, fd_set *bad, struct timeval *length) {
    double factor = stretch();
    scale(length, factor);
    int result = NEXT(select)(count, in, out, bad, length);
    scale(length, 1 / factor); /* Linux stores the time that is left */
    return result;
}

/* The C libraries differ in the type of the first argument. */
int set_interval_timer(int which, const struct itimerval *timer, struct itimerval *old) __asm__("setitimer");
int set_interval_timer(int which, const struct itimerval *timer, struct itimerval *old) {
    if (which != ITIMER_REAL || !timer) return NEXT(setitimer)(which, timer, old);
    double factor = stretch();
    struct itimerval translated = *timer;
    scale(&translated.it_value, factor);
    int result = NEXT(setitimer)(which, &translated, old);
    if (!result && old) scale(&old->it_value, 1 / factor);
    return result;
}

static struct itimerspec true_timer(const struct itimerspec *timer, int is_absolute) {
    const struct timespec *first = &timer->it_value;
    return (struct itimerspec){
        .it_interval = timer->it_interval,
        .it_value = is_absolute ? *DEADLINE(first) : *LENGTH(first),
    };
}

int timerfd_settime(int fd, int flags, const struct itimerspec *timer, struct itimerspec *old) {
    struct itimerspec translated = true_timer(timer, flags & TFD_TIMER_ABSTIME);
    return NEXT(timerfd_settime)(fd, flags, &translated, old);
}

/* --- deadlines of locks ---------------------------------------------------------------------------------------- */

/* Some functions have an older version with other arguments, which dlsym may return. musl has no versions. */
extern void *dlvsym(void *, const char *, const char *) __attribute__((weak));

#define NEXT_OF(name, version) ({ \
    static __typeof__(name) *newer; \
    if (!newer && dlvsym) newer = dlvsym(RTLD_NEXT, #name, version); \
    if (!newer) newer = NEXT(name); \
    newer; \
})

int timer_settime(timer_t id, int flags, const struct itimerspec *timer, struct itimerspec *old) {
    struct itimerspec translated = true_timer(timer, flags & TIMER_ABSTIME);
    return NEXT_OF(timer_settime, "GLIBC_2.3.3")(id, flags, &translated, old);
}

/* A wait for a condition cannot be repeated, since a signal could be lost in between. But it may end for no reason. */
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *deadline) {
    int error = NEXT_OF(pthread_cond_timedwait, "GLIBC_2.3.2")(condition, lock, DEADLINE(deadline));
    return error == ETIMEDOUT && is_early(deadline) ? 0 : error;
}

int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *lock, clockid_t id,
                           const struct timespec *deadline) {
    int error = NEXT(pthread_cond_clockwait)(condition, lock, id, DEADLINE(deadline));
    return error == ETIMEDOUT && is_early(deadline) ? 0 : error;
}

#define WAITS_UNTIL(timed, clocked, type, has_timed_out) \
    int timed(type *object, const struct timespec *deadline) { \
        return UNTIL(deadline, NEXT(timed)(object, DEADLINE(deadline)), has_timed_out); \
    } \
    int clocked(type *object, clockid_t id, const struct timespec *deadline) { \
        return UNTIL(deadline, NEXT(clocked)(object, id, DEADLINE(deadline)), has_timed_out); \
    }
#define SETS_TIMEOUT (result == -1 && errno == ETIMEDOUT)
#define RETURNS_TIMEOUT (result == ETIMEDOUT)

WAITS_UNTIL(sem_timedwait, sem_clockwait, sem_t, SETS_TIMEOUT)
WAITS_UNTIL(pthread_mutex_timedlock, pthread_mutex_clocklock, pthread_mutex_t, RETURNS_TIMEOUT)
WAITS_UNTIL(pthread_rwlock_timedrdlock, pthread_rwlock_clockrdlock, pthread_rwlock_t, RETURNS_TIMEOUT)
WAITS_UNTIL(pthread_rwlock_timedwrlock, pthread_rwlock_clockwrlock, pthread_rwlock_t, RETURNS_TIMEOUT)

int pthread_timedjoin_np(pthread_t thread, void **value, const struct timespec *deadline) {
    return UNTIL(deadline, NEXT(pthread_timedjoin_np)(thread, value, DEADLINE(deadline)), RETURNS_TIMEOUT);
}

int pthread_clockjoin_np(pthread_t thread, void **value, clockid_t id, const struct timespec *deadline) {
    return UNTIL(deadline, NEXT(pthread_clockjoin_np)(thread, value, id, DEADLINE(deadline)), RETURNS_TIMEOUT);
}

int mq_timedsend(mqd_t queue, const char *message, size_t size, unsigned rank, const struct timespec *deadline) {
    return UNTIL(deadline, NEXT(mq_timedsend)(queue, message, size, rank, DEADLINE(deadline)), SETS_TIMEOUT);
}

ssize_t mq_timedreceive(mqd_t queue, char *message, size_t size, unsigned *rank, const struct timespec *deadline) {
    return UNTIL(deadline, NEXT(mq_timedreceive)(queue, message, size, rank, DEADLINE(deadline)), SETS_TIMEOUT);
}

/* The threads of C11. Older C libraries lack their header. */
enum { THREAD_SUCCESS = 0, THREAD_TIMEOUT = 4 };

int thrd_sleep(const struct timespec *length, struct timespec *rest) {
    int error = clock_nanosleep(CLOCK_MONOTONIC, 0, length, rest);
    return !error ? 0 : error == EINTR ? -1 : -2;
}

int cnd_timedwait(void *condition, void *lock, const struct timespec *deadline) {
    int result = NEXT(cnd_timedwait)(condition, lock, DEADLINE(deadline));
    return result == THREAD_TIMEOUT && is_early(deadline) ? THREAD_SUCCESS : result;
}

int mtx_timedlock(void *lock, const struct timespec *deadline) {
    return UNTIL(deadline, NEXT(mtx_timedlock)(lock, DEADLINE(deadline)), result == THREAD_TIMEOUT);
}

/* The standard libraries of Rust and C++ wait on futexes through this function. Some programs read clocks by it. */
long syscall(long number, ...) {
    long words[6];
    struct timespec room;
    va_list rest;
    va_start(rest, number);
    for (int i = 0; i < 6; i++) words[i] = va_arg(rest, long);
    va_end(rest);
    if (number == SYS_clock_gettime && words[1]) return clock_gettime(words[0], (struct timespec *)words[1]);
    int operation = number == SYS_futex ? (int)words[1] & FUTEX_CMD_MASK : -1;
    const struct timespec *time = (const struct timespec *)words[3];
    if (operation == FUTEX_WAIT) words[3] = (long)true_length(time, &room);
    if (operation == FUTEX_WAIT_BITSET) words[3] = (long)true_deadline(time, &room);
    long result = NEXT(syscall)(number, words[0], words[1], words[2], words[3], words[4], words[5]);
    return operation == FUTEX_WAIT_BITSET && SETS_TIMEOUT && is_early(time) ? 0 : result;
}
