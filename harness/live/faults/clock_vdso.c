/*
 * A vDSO that gives a node's processes its clocks. The C libraries and Go all read the time from the vDSO that the
 * auxiliary vector names. clock_tracer.c makes each new program call `boot`, which puts this one there.
 *
 * It also counts when a process that serves requests reads a shifted clock. A launcher or an exporter may see a clock
 * fault although the server does not, so their readings do not count.
 *
 * Nothing links or relocates it, so it has no C library and no global variables. Go runs it on a small stack.
 */
#define _GNU_SOURCE
#include <elf.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>

#include "clock_state.h"

#define NOTE_GAP_NS 10000000
#define YOUNG_NS 500000000
#define DESCRIPTORS 1024
#define GO_MARK "\xff Go buildinf:"
#define GO_MARK_ALIGNMENT 16

#ifdef __x86_64__
#define PREFIX "__vdso_"
#else
#define PREFIX "__kernel_"
#endif
#define EXPORTED(name) __asm__(PREFIX name) __attribute__((visibility("default")))

extern char image[] __attribute__((visibility("hidden"))); /* defined by clock_vdso.lds */

static struct process *own_process(void) {
    return (struct process *)(image + PART_BYTES);
}

/* --- setting up ------------------------------------------------------------------------------------------------ */

static Elf64_auxv_t *entry_of(Elf64_auxv_t *vector, unsigned long type) {
    while (vector->a_type != AT_NULL && vector->a_type != type) vector++;
    return vector;
}

static const Elf64_Phdr *segment_of(const Elf64_Phdr *segments, int count, unsigned type) {
    for (int i = 0; i < count; i++)
        if (segments[i].p_type == type) return &segments[i];
    return 0;
}

/* In the kernel's vDSO, addresses are offsets, and the names follow the symbols. */
static void *kernel_function(char *vdso, const char *name) {
    const Elf64_Ehdr *header = (Elf64_Ehdr *)vdso;
    const Elf64_Phdr *dynamic = segment_of((Elf64_Phdr *)(vdso + header->e_phoff), header->e_phnum, PT_DYNAMIC);
    const Elf64_Sym *symbol = 0;
    const char *names = 0;
    for (const Elf64_Dyn *entry = (Elf64_Dyn *)(vdso + dynamic->p_offset); entry->d_tag; entry++) {
        if (entry->d_tag == DT_SYMTAB) symbol = (Elf64_Sym *)(vdso + entry->d_un.d_ptr);
        if (entry->d_tag == DT_STRTAB) names = vdso + entry->d_un.d_ptr;
    }
    for (; (const char *)(symbol + 1) <= names; symbol++) {
        const char *rest = after(names + symbol->st_name, name);
        if (rest && !*rest) return vdso + symbol->st_value;
    }
    return 0;
}

/* Go marks its programs in a writable segment. */
static int is_go(Elf64_auxv_t *vector) {
    const Elf64_Phdr *segments = (Elf64_Phdr *)entry_of(vector, AT_PHDR)->a_un.a_val;
    int count = entry_of(vector, AT_PHNUM)->a_un.a_val;
    const Elf64_Phdr *own = segment_of(segments, count, PT_PHDR);
    /* Without that entry, the table follows the file's header, at the start of the first segment. */
    unsigned long linked = own ? own->p_vaddr : segment_of(segments, count, PT_LOAD)->p_vaddr + sizeof(Elf64_Ehdr);
    unsigned long bias = (unsigned long)segments - linked;
    if (!segments || bias % 4096) return 0;
    for (const Elf64_Phdr *segment = segments; segment < segments + count; segment++) {
        if (segment->p_type != PT_LOAD || !(segment->p_flags & PF_W)) continue;
        unsigned long start = bias + segment->p_vaddr, end = start + segment->p_filesz;
        for (unsigned long at = start & -GO_MARK_ALIGNMENT; at + sizeof GO_MARK <= end; at += GO_MARK_ALIGNMENT)
            if (after((char *)at, GO_MARK)) return 1;
    }
    return 0;
}

static int will_load_shim(char **environment, Elf64_auxv_t *vector) {
    if (!entry_of(vector, AT_BASE)->a_un.a_val || entry_of(vector, AT_SECURE)->a_un.a_val) return 0;
    for (const char *rest = variable(environment, "LD_PRELOAD="); rest && *rest; rest++)
        if (after(rest, SHIM_NAME)) return 1;
    return 0;
}

static int map_part(void *part, int flags, long fd) {
    return KERNEL(mmap, part, PART_BYTES, PROT_READ | PROT_WRITE, MAP_FIXED | flags, fd) == (long)part;
}

/* This runs before a program's first instruction. If it fails, the program keeps the kernel's vDSO. */
void boot(long *stack) {
    char **environment = (char **)stack + stack[0] + 2, **end = environment;
    while (*end) end++;
    Elf64_auxv_t *vector = (Elf64_auxv_t *)(end + 1), *vdso = entry_of(vector, AT_SYSINFO_EHDR);

    struct process *process = own_process();
    char *state = image + 2 * PART_BYTES;
    long fd = KERNEL(openat, AT_FDCWD, variable(environment, "SPLITBRAIN_CLOCK="), O_RDWR);
    if (fd < 0) return;
    int is_mapped = map_part(state, MAP_SHARED, fd) && map_part(process, MAP_PRIVATE | MAP_ANONYMOUS, -1);
    KERNEL(close, fd);
    if (!is_mapped) return;

    process->state = (struct state *)state;
    process->true_gettime = kernel_function((char *)vdso->a_un.a_val, PREFIX "clock_gettime");
    if (!process->true_gettime) return;
    process->started_ns = true_ns(process, CLOCK_MONOTONIC);
    process->is_go = is_go(vector);
    /* The monotonic clock keeps what it gains, so a deadline that reaches the kernel untranslated would be wrong for
     * good. Go passes only durations. */
    process->shifts_monotonic = process->is_go || will_load_shim(environment, vector);
    vdso->a_un.a_val = (unsigned long)image;
}

/* --- who serves requests --------------------------------------------------------------------------------------- */

static int has_request_pipe(const struct process *process) {
    struct stat file;
    for (int fd = 0; fd < DESCRIPTORS; fd++)
        if (!KERNEL(fstat, fd, &file) && S_ISFIFO(file.st_mode) && (long long)file.st_ino == process->state->request_pipe)
            return 1;
    return 0;
}

/* Return the local port of a descriptor: 0 for a socket without one, and -1 for anything but a socket. */
static int local_port(int fd) {
    struct sockaddr_in6 address; /* an IPv4 address has its port in the same place */
    socklen_t size = sizeof address;
    if (KERNEL(getsockname, fd, &address, &size)) return -1;
    return address.sin6_family == AF_INET || address.sin6_family == AF_INET6 ? __builtin_bswap16(address.sin6_port) : 0;
}

/*
 * A server has read the pipe with the requests, or has a socket at one of the node's ports. Where the shim cannot see
 * reads, it is enough to have the pipe. On a node without either, such as a worker, any process with a socket counts,
 * unless it is as young as a health check.
 */
static int serves_requests(const struct process *process, long long now_ns) {
    const volatile long long *ports = process->state->ports;
    if (process->state->request_pipe)
        return process->has_read_requests && !process->is_go ? process->has_read_requests() : has_request_pipe(process);
    for (int fd = 0; fd < DESCRIPTORS; fd++) {
        int port = local_port(fd);
        if (port >= 0 && !ports[0]) return now_ns - process->started_ns > YOUNG_NS;
        for (int i = 0; i < PORTS_MAX && ports[i]; i++)
            if (port == ports[i]) return 1;
    }
    return 0;
}

static void note_reading(struct process *process, enum clock clock) {
    long long now_ns = true_ns(process, CLOCK_MONOTONIC);
    if (now_ns - process->noted_ns[clock] < NOTE_GAP_NS) return;
    process->noted_ns[clock] = now_ns;
    if (serves_requests(process, now_ns)) __atomic_add_fetch(&process->state->reads[clock], 1, __ATOMIC_RELAXED);
}

/* --- readings -------------------------------------------------------------------------------------------------- */

/* A new rate is published a moment after it begins, which must not set a monotonic clock back. */
static long long not_before(long long *last_ns, long long reading_ns) {
    long long seen_ns = __atomic_load_n(last_ns, __ATOMIC_RELAXED);
    while (seen_ns < reading_ns)
        if (__atomic_compare_exchange_n(last_ns, &seen_ns, reading_ns, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED))
            return reading_ns;
    return seen_ns;
}

int read_clock(clockid_t id, struct timespec *now) EXPORTED("clock_gettime");
int read_clock(clockid_t id, struct timespec *now) {
    struct process *process = own_process();
    if (id == CLOCK_PROCESS) {
        now->tv_sec = (time_t)process;
        return 0;
    }
    enum clock clock = kind_of(id);
    if (clock == OTHER) return process->true_gettime(id, now);
    struct setting setting = setting_of(process);
    /* A coarse clock advances in steps, and a skew does not, so their sum could go back. */
    int is_coarse = id == CLOCK_MONOTONIC_COARSE && setting.rate_ppm[clock];
    long long reading_ns = true_ns(process, is_coarse ? CLOCK_MONOTONIC : id) + skew_ns(process, &setting, clock);
    *now = from_ns(clock == MONOTONIC ? not_before(&process->last_ns[id], reading_ns) : reading_ns);
    /* The monotonic clock keeps what it has gained in earlier faults. */
    if (setting.rate_ppm[clock] || (clock == WALL && setting.offset_ns[WALL])) note_reading(process, clock);
    return 0;
}

int read_time_of_day(struct timeval *now, void *zone) EXPORTED("gettimeofday");
int read_time_of_day(struct timeval *now, void *zone) {
    struct timespec exact;
    if (zone) KERNEL(gettimeofday, 0, zone);
    read_clock(CLOCK_REALTIME, &exact);
    if (now) *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
    return 0;
}

time_t read_seconds(time_t *now) EXPORTED("time");
time_t read_seconds(time_t *now) {
    struct timespec exact;
    read_clock(CLOCK_REALTIME, &exact);
    if (now) *now = exact.tv_sec;
    return exact.tv_sec;
}
