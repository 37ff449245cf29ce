/*
 * A library that is preloaded into the processes of a node, and gives them its clocks. clock_shim.py controls it.
 *
 * It shifts readings of the wall clock and of the monotonic clocks, and translates timeouts and deadlines. A later
 * fault does not shorten a wait that has begun. File times, CPU-time clocks and the intervals of timers stay true.
 *
 * It also notes when a process that serves requests reads a shifted clock. A launcher or an exporter may see a clock
 * fault although the server does not, so their readings are not noted.
 *
 * It allocates no memory, because an allocator may read the clock while it is being set up.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/futex.h>
#include <mqueue.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL
#define PPM 1e6
#define NOTE_GAP_NS 10000000
#define YOUNG_NS 500000000
#define DESCRIPTORS 1024
#define PORTS_MAX 64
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

enum clock { WALL, MONOTONIC, OTHER };

/* At the true monotonic time since_ns, each clock was offset_ns ahead. From then on it gains rate_ppm. */
struct setting {
    long long since_ns;
    long long offset_ns[2];
    long long rate_ppm[2];
};

/* The file "state". The harness writes the setting that is not in force, and then increases the generation. */
struct state {
    long long generation;
    long long request_pipe;
    struct setting settings[2];
};

static const volatile struct state *state;
static char directory[PATH_MAX];
static int ports[PORTS_MAX];
static int port_count;
static int is_probe;
static int has_read_requests;
static long long started_ns;

/* --- setting up ------------------------------------------------------------------------------------------------ */

static long long to_ns(const struct timespec *time) {
    return time->tv_sec * SECOND + time->tv_nsec;
}

static struct timespec from_ns(long long ns) {
    return (struct timespec){ns / SECOND, ns % SECOND};
}

static long long true_ns(clockid_t id) {
    struct timespec now;
    NEXT(clock_gettime)(id, &now);
    return to_ns(&now);
}

static int open_own(const char *name, int flags) {
    char path[PATH_MAX + 32];
    strcpy(path, directory);
    strcat(path, name);
    return NEXT(syscall)(SYS_openat, AT_FDCWD, path, flags | O_CLOEXEC);
}

static void parse_ports(const char *text) {
    for (; text && *text && port_count < PORTS_MAX; text++) {
        if (*text == ' ')
            port_count++;
        else
            ports[port_count] = ports[port_count] * 10 + *text - '0';
    }
}

/* This is also called by the first reading, which may come from the constructor of another library. */
__attribute__((constructor)) static void set_up(void) {
    int saved = errno;
    const char *named = *directory ? NULL : getenv("SPLITBRAIN_CLOCK");
    if (!named) return;
    strncpy(directory, named, sizeof directory - 1);
    parse_ports(getenv("SPLITBRAIN_CLOCK_PORTS"));
    is_probe = getenv("SPLITBRAIN_CLOCK_PROBE") != NULL;
    started_ns = true_ns(CLOCK_MONOTONIC);
    int fd = open_own("/state", O_RDONLY);
    if (fd >= 0) {
        long mapped = NEXT(syscall)(SYS_mmap, 0L, sizeof *state, (long)PROT_READ, (long)MAP_SHARED, (long)fd, 0L);
        if (mapped != -1) state = (const struct state *)mapped;
        NEXT(syscall)(SYS_close, fd);
    }
    errno = saved;
}

static struct setting present_setting(void) {
    struct setting setting = {0};
    long long generation;
    set_up();
    if (!state) return setting;
    do {
        generation = __atomic_load_n(&state->generation, __ATOMIC_ACQUIRE);
        setting = state->settings[generation & 1];
        __atomic_thread_fence(__ATOMIC_ACQUIRE);
    } while (generation != state->generation);
    if (is_probe) setting.offset_ns[MONOTONIC] = setting.rate_ppm[MONOTONIC] = 0;
    return setting;
}

static long long skew_ns(const struct setting *setting, enum clock clock) {
    if (!setting->rate_ppm[clock]) return setting->offset_ns[clock];
    long long passed_ns = true_ns(CLOCK_MONOTONIC) - setting->since_ns;
    return setting->offset_ns[clock] + (long long)(passed_ns / PPM * setting->rate_ppm[clock]);
}

/* --- who serves requests --------------------------------------------------------------------------------------- */

static int is_request_pipe(int fd) {
    struct stat file;
    if (NEXT(syscall)(SYS_fstat, fd, &file)) return 0; /* older C libraries export no fstat */
    return S_ISFIFO(file.st_mode) && (long long)file.st_ino == state->request_pipe;
}

static ssize_t after_read(int fd, ssize_t count) {
    if (count > 0 && !has_read_requests && state && state->request_pipe) has_read_requests = is_request_pipe(fd);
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

/* Return the local port of a descriptor: 0 for a socket without one, and -1 for anything but a socket. */
static int local_port(int fd) {
    struct sockaddr_in6 address; /* an IPv4 address has its port in the same place */
    socklen_t size = sizeof address;
    if (getsockname(fd, (struct sockaddr *)&address, &size)) return -1;
    return address.sin6_family == AF_INET || address.sin6_family == AF_INET6 ? ntohs(address.sin6_port) : 0;
}

/*
 * A server has read the pipe with the requests, or has a socket at one of the node's ports. On a node without either,
 * such as a worker, any process with a socket counts, unless it is as young as a health check.
 */
static int serves_requests(long long now_ns) {
    if (state->request_pipe) return has_read_requests || has_used_stdin();
    for (int fd = 0; fd < DESCRIPTORS; fd++) {
        int port = local_port(fd);
        if (port >= 0 && !port_count) return now_ns - started_ns > YOUNG_NS;
        for (int i = 0; i < port_count; i++)
            if (port == ports[i]) return 1;
    }
    return 0;
}

static void note_reading(enum clock clock) {
    static long long noted_ns[2];
    long long now_ns = true_ns(CLOCK_MONOTONIC);
    int saved = errno;
    if (is_probe || now_ns - noted_ns[clock] < NOTE_GAP_NS) return;
    noted_ns[clock] = now_ns;
    if (serves_requests(now_ns)) {
        int fd = open_own(clock == WALL ? "/wall-reads" : "/monotonic-reads", O_WRONLY | O_APPEND);
        if (fd >= 0) {
            NEXT(syscall)(SYS_write, fd, ".", 1L);
            NEXT(syscall)(SYS_close, fd);
        }
    }
    errno = saved;
}

/* --- readings -------------------------------------------------------------------------------------------------- */

static enum clock kind_of(clockid_t id) {
    switch (id) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
    case CLOCK_TAI:
        return WALL;
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_MONOTONIC_RAW:
    case CLOCK_BOOTTIME:
        return MONOTONIC;
    default:
        return OTHER;
    }
}

/* A new rate is published a moment after it begins, which must not set a monotonic clock back. */
static long long not_before_last(clockid_t id, long long reading_ns) {
    static long long last_ns[CLOCK_BOOTTIME + 1];
    long long seen_ns = __atomic_load_n(&last_ns[id], __ATOMIC_RELAXED);
    while (seen_ns < reading_ns)
        if (__atomic_compare_exchange_n(&last_ns[id], &seen_ns, reading_ns, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED))
            return reading_ns;
    return seen_ns;
}

int clock_gettime(clockid_t id, struct timespec *now) {
    enum clock clock = kind_of(id);
    if (clock == OTHER) return NEXT(clock_gettime)(id, now);
    struct setting setting = present_setting();
    /* A coarse clock advances in steps, and a skew does not, so their sum could go back. */
    int is_coarse = id == CLOCK_MONOTONIC_COARSE && setting.rate_ppm[clock];
    if (NEXT(clock_gettime)(is_coarse ? CLOCK_MONOTONIC : id, now)) return -1;
    long long reading_ns = to_ns(now) + skew_ns(&setting, clock);
    *now = from_ns(clock == MONOTONIC ? not_before_last(id, reading_ns) : reading_ns);
    /* The monotonic clock keeps what it has gained in earlier faults. */
    if (setting.rate_ppm[clock] || (clock == WALL && setting.offset_ns[WALL])) note_reading(clock);
    return 0;
}

int gettimeofday(struct timeval *now, void *zone) {
    struct timespec exact;
    struct timeval *volatile given = now; /* may be null, although its declaration denies it */
    if (zone) NEXT(syscall)(SYS_gettimeofday, 0L, zone);
    clock_gettime(CLOCK_REALTIME, &exact);
    if (given) *given = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *now) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    if (now) *now = exact.tv_sec;
    return exact.tv_sec;
}

int timespec_get(struct timespec *now, int base) {
    if (base != TIME_UTC) return NEXT(timespec_get)(now, base);
    clock_gettime(CLOCK_REALTIME, now);
    return base;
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

static enum clock clock_of(const struct timespec *deadline) {
    return deadline->tv_sec > true_ns(CLOCK_REALTIME) / SECOND - BEHIND_MAX_S ? WALL : MONOTONIC;
}

static long long true_now_ns(enum clock clock) {
    return true_ns(clock == WALL ? CLOCK_REALTIME : CLOCK_MONOTONIC);
}

/* Translate a deadline on one of the node's clocks, as true_length does. */
static const struct timespec *true_deadline(const struct timespec *deadline, struct timespec *room) {
    if (!is_ordinary(deadline)) return deadline;
    enum clock clock = clock_of(deadline);
    struct setting setting = present_setting();
    if (!setting.offset_ns[clock] && !setting.rate_ppm[clock]) return deadline;
    long long now_ns = true_now_ns(clock);
    long long left_ns = to_ns(deadline) - now_ns - skew_ns(&setting, clock);
    *room = bounded(now_ns + left_ns * PPM / (PPM + setting.rate_ppm[clock]) + 1000);
    return room;
}

/* Return whether a wait has timed out too early, because its clock was set back or slowed down meanwhile. */
static int is_early(const struct timespec *deadline) {
    if (!is_ordinary(deadline)) return 0;
    enum clock clock = clock_of(deadline);
    struct setting setting = present_setting();
    return true_now_ns(clock) + skew_ns(&setting, clock) < to_ns(deadline);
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

/* A stretched interval would outlast the fault. */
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

int cnd_timedwait(void *condition, void *lock, const struct timespec *deadline) {
    int result = NEXT(cnd_timedwait)(condition, lock, DEADLINE(deadline));
    return result == THREAD_TIMEOUT && is_early(deadline) ? THREAD_SUCCESS : result;
}

int mtx_timedlock(void *lock, const struct timespec *deadline) {
    return UNTIL(deadline, NEXT(mtx_timedlock)(lock, DEADLINE(deadline)), result == THREAD_TIMEOUT);
}

/* The standard libraries of Rust and C++ wait on futexes through this function. */
long syscall(long number, ...) {
    long words[6];
    struct timespec room;
    va_list rest;
    va_start(rest, number);
    for (int i = 0; i < 6; i++) words[i] = va_arg(rest, long);
    va_end(rest);
    int operation = number == SYS_futex ? (int)words[1] & FUTEX_CMD_MASK : -1;
    const struct timespec *time = (const struct timespec *)words[3];
    if (operation == FUTEX_WAIT) words[3] = (long)true_length(time, &room);
    if (operation == FUTEX_WAIT_BITSET) words[3] = (long)true_deadline(time, &room);
    long result = NEXT(syscall)(number, words[0], words[1], words[2], words[3], words[4], words[5]);
    return operation == FUTEX_WAIT_BITSET && SETS_TIMEOUT && is_early(time) ? 0 : result;
}
