/* Preloaded into nodes. Writes the stack to standard error when a process is about to die of a fatal signal.
 *
 * The handler stands in for the default action only, and sigaction() reports it as that. Otherwise the JVM and Go would
 * pass their crashes on to it, and Rust would not install its own.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <link.h>
#include <signal.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#define FRAMES_MAX 64
#define OWN_FRAMES 2 /* the handler, and the kernel's return from it */
#define PATIENCE_S 2 /* backtrace() allocates memory, so it may wait for a lock that the crashed thread holds */
#define HANDLER_WORDS_MAX 4096 /* how much of the stack a runtime's own handler may have used */
#define KERNEL_CONTEXT_BYTES 304 /* In a signal frame, the siginfo_t follows the kernel's ucontext, which has this size. */
#define FATAL (1 << SIGILL | 1 << SIGTRAP | 1 << SIGABRT | 1 << SIGBUS | 1 << SIGFPE | 1 << SIGSEGV)

/* musl lacks these, and would refuse to start the program */
int backtrace(void **, int) __attribute__((weak));
#pragma weak dladdr1

static int (*real_sigaction)(int, const struct sigaction *, struct sigaction *);
static struct sigaction reporting;
static void *frames[FRAMES_MAX];
static char handler_stack[1 << 16]; /* for an overflow of the main thread's stack */
static char text[4096], program[2048];
static long crashed_thread;
static int fatal_signal, next_frame = OWN_FRAMES;

static void say(int length) {
    if (length > 0 && length < (int)sizeof text) syscall(SYS_write, STDERR_FILENO, text, length);
}

static void die(int unused) {
    real_sigaction(fatal_signal, &(struct sigaction){.sa_handler = SIG_DFL}, 0);
    sigset_t fatal;
    sigemptyset(&fatal);
    sigaddset(&fatal, fatal_signal);
    sigprocmask(SIG_UNBLOCK, &fatal, 0);
    raise(fatal_signal);
}

static void say_frames(void) {
    readlink("/proc/self/exe", program, sizeof program - 1);
    while (next_frame < FRAMES_MAX && frames[next_frame]) {
        /* All but the first are return addresses, which may already belong to the next function. */
        char *address = (char *)frames[next_frame] - (next_frame > OWN_FRAMES);
        next_frame++;
        Dl_info symbol;
        struct link_map *file;
        if (!dladdr1(address, &symbol, (void **)&file, RTLD_DL_LINKMAP)) continue;
        say(snprintf(text, sizeof text, "  0x%lx %s in %s\n", (unsigned long)address - file->l_addr,
                     symbol.dli_sname ? symbol.dli_sname : "?", *file->l_name ? file->l_name : program));
    }
}

/* Nothing can be unwound from a call through a bad pointer, so go back into its caller. */
static void undo_bad_call(siginfo_t *origin, ucontext_t *context) {
#ifdef __x86_64__
    greg_t *registers = context->uc_mcontext.gregs;
    if (origin->si_signo != SIGSEGV || registers[REG_RIP] != (greg_t)origin->si_addr) return;
    registers[REG_RIP] = *(greg_t *)registers[REG_RSP] - 1;
    registers[REG_RSP] += sizeof(greg_t);
#endif
}

/* Go catches a fault in a thread of a C library, and raises the signal again from code that cannot be unwound.
 * The frame of the first signal is still on the stack, and begins with the same return address as that of the second.
 */
static int undo_second_signal(int number, void *signal_return, ucontext_t *context) {
#ifdef __x86_64__
    void **stack = (void **)context->uc_mcontext.gregs[REG_RSP];
    for (void **word = stack; word < stack + HANDLER_WORDS_MAX; word++) {
        ucontext_t *first = (ucontext_t *)(word + 1);
        siginfo_t *origin = (siginfo_t *)((char *)first + KERNEL_CONTEXT_BYTES);
        if (*word != signal_return || origin->si_signo != number || origin->si_code <= 0) continue;
        context->uc_mcontext = first->uc_mcontext;
        undo_bad_call(origin, context);
        return 1;
    }
#endif
    return 0;
}

/* This runs a second time if it crashes on a damaged stack, and then writes the frames that it had found. */
static void report(int number, siginfo_t *origin, void *context) {
    long thread = syscall(SYS_gettid), first = __sync_val_compare_and_swap(&crashed_thread, 0, thread);
    while (first && first != thread) pause();
    if (!first) {
        fatal_signal = number;
        real_sigaction(SIGALRM, &(struct sigaction){.sa_handler = die}, 0);
        alarm(PATIENCE_S);
        int is_own = origin->si_code > 0 || origin->si_pid == getpid(); /* if not, the place is chance */
        if (is_own) {
            say(snprintf(text, sizeof text, "\nSplitbrain: crashed with signal %d\n", number));
            undo_bad_call(origin, context);
            int has_no_caller = backtrace(frames, FRAMES_MAX) <= OWN_FRAMES + 1;
            int was_raised = origin->si_code == SI_TKILL;
            if (has_no_caller && was_raised && undo_second_signal(number, __builtin_return_address(0), context))
                backtrace(frames, FRAMES_MAX);
        }
    }
    say_frames();
    die(0);
}

int sigaction(int number, const struct sigaction *action, struct sigaction *before) {
    if (!real_sigaction) real_sigaction = dlsym(RTLD_NEXT, "sigaction");
    int is_fatal = (unsigned)number < 32 && FATAL >> number & 1;
    if (is_fatal && reporting.sa_sigaction && action && action->sa_handler == SIG_DFL) action = &reporting;
    int failed = real_sigaction(number, action, before);
    if (!failed && before && before->sa_sigaction == report) *before = (struct sigaction){.sa_handler = SIG_DFL};
    return failed;
}

/* AddressSanitizer would refuse to start behind a preloaded library, if a script has replaced ASAN_OPTIONS. */
const char *__asan_default_options(void) { return "verify_asan_link_order=0"; }

__attribute__((constructor)) static void install(void) {
    if (!backtrace || !dladdr1) return;
    reporting = (struct sigaction){.sa_sigaction = report, .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
    sigaddset(&reporting.sa_mask, SIGPIPE);
    stack_t present;
    if (!sigaltstack(0, &present) && present.ss_flags & SS_DISABLE)
        sigaltstack(&(stack_t){.ss_sp = handler_stack, .ss_size = sizeof handler_stack}, 0);
    for (int number = 1; number < 32; number++) {
        struct sigaction action;
        if (FATAL >> number & 1 && !sigaction(number, 0, &action) && action.sa_handler == SIG_DFL)
            sigaction(number, &action, 0);
    }
}
