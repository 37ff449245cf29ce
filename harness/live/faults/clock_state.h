/* What the parts of a node's clocks share: clock_vdso.c, clock_shim.c, clock_tracer.c and vdso_clock.py. */
#include <sys/syscall.h>
#include <time.h>

#define SECOND 1000000000LL
#define PPM 1e6
#define PORTS_MAX 64
#define SHIM_NAME "libsplitbrain-clock.so"

/* Our vDSO is mapped with room behind it, for a struct process and a struct state. No machine has larger pages. */
#define PART_BYTES 65536
#define IMAGE_BYTES (3 * PART_BYTES)

/* For this clock, our vDSO puts the address of its struct process into tv_sec. The kernel rejects it. */
#define CLOCK_PROCESS 0x5b5b

enum clock { WALL, MONOTONIC, OTHER };

/* At the true monotonic time since_ns, each clock was offset_ns ahead. From then on it gains rate_ppm. */
struct setting {
    long long since_ns;
    long long offset_ns[2];
    long long rate_ppm[2];
};

/* A file that all processes of a node map. The harness writes the setting that is not in force, and then increases
 * the generation. The processes write only the counts of reads. */
struct state {
    long long generation;
    long long request_pipe;
    long long reads[2];
    long long ports[PORTS_MAX];
    struct setting settings[2];
};

struct process {
    volatile struct state *state;
    int (*true_gettime)(clockid_t, struct timespec *);
    int (*has_read_requests)(void); /* set by clock_shim.c */
    int is_go;
    int shifts_monotonic;
    long long started_ns;
    long long noted_ns[2];
    long long last_ns[CLOCK_BOOTTIME + 1];
};

/* Make a system call without a C library. It returns an error as a negative number. */
static inline long call_kernel(long number, long a, long b, long c, long d, long e, long f) {
#if defined __x86_64__
    register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                     : "rcx", "r11", "memory");
    return number;
#elif defined __aarch64__
    register long x8 __asm__("x8") = number, x0 __asm__("x0") = a, x1 __asm__("x1") = b, x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d, x4 __asm__("x4") = e, x5 __asm__("x5") = f;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5) : "memory");
    return x0;
#else
#error "clock faults need an x86-64 or arm64 processor"
#endif
}

#define KERNEL(name, ...) KERNEL_PADDED(SYS_##name, __VA_ARGS__, 0, 0, 0, 0, 0, 0)
#define KERNEL_PADDED(number, a, b, c, d, e, f, ...) \
    call_kernel(number, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), (long)(f))

/* Return the rest of a text that begins with this prefix, or else null. */
static inline const char *after(const char *text, const char *prefix) {
    while (*prefix)
        if (*text++ != *prefix++) return 0;
    return text;
}

static inline const char *variable(char **environment, const char *name_and_equals) {
    for (const char *value; *environment; environment++)
        if ((value = after(*environment, name_and_equals))) return value;
    return 0;
}

static inline long long to_ns(const struct timespec *time) {
    return time->tv_sec * SECOND + time->tv_nsec;
}

static inline struct timespec from_ns(long long ns) {
    return (struct timespec){ns / SECOND, ns % SECOND};
}

static inline long long true_ns(const struct process *process, clockid_t id) {
    struct timespec now;
    process->true_gettime(id, &now);
    return to_ns(&now);
}

static inline struct setting setting_of(const struct process *process) {
    const volatile struct state *state = process->state;
    struct setting setting;
    long long generation;
    do {
        generation = __atomic_load_n(&state->generation, __ATOMIC_ACQUIRE);
        setting = state->settings[generation & 1];
        __atomic_thread_fence(__ATOMIC_ACQUIRE);
    } while (generation != state->generation);
    if (!process->shifts_monotonic) setting.offset_ns[MONOTONIC] = setting.rate_ppm[MONOTONIC] = 0;
    return setting;
}

static inline long long skew_ns(const struct process *process, const struct setting *setting, enum clock clock) {
    if (!setting->rate_ppm[clock]) return setting->offset_ns[clock];
    long long passed_ns = true_ns(process, CLOCK_MONOTONIC) - setting->since_ns;
    return setting->offset_ns[clock] + (long long)(passed_ns / PPM * setting->rate_ppm[clock]);
}

static inline enum clock kind_of(clockid_t id) {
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
