/*
 * Gives each program that a node executes our vDSO (clock_vdso.c), whatever it is written in and however it is linked.
 *
 * Nodes that run as processes have tracer.py, which loads this file as a library and calls `give_vdso`. In a container
 * it is a program, and needs nothing from the image: `splitbrain-clock COMMAND...` becomes the command, and leaves a
 * child that traces it. Without a command, its exit status says whether tracing is allowed.
 */
#define _GNU_SOURCE
#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include "clock_state.h"

#define IMAGE_VARIABLE "SPLITBRAIN_VDSO="
#define DEFAULT_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#define FOLLOW (PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | PTRACE_O_TRACECLONE | PTRACE_O_TRACEEXEC)
#define NOT_FOUND 127

#define QUOTED(text) #text
#define VALUE(macro) QUOTED(macro)

/*
 * A new program begins in this loader. It maps the file whose path is in the register IMAGE_PATH, calls that file's
 * entry point with the stack, and goes on to the address in the register ENTRY. The constants are places in the
 * kernel's register set.
 */
#ifdef __x86_64__
enum { IMAGE_PATH = 2, ENTRY = 3, INSTRUCTION = 16, STACK = 19, REGISTERS = 27 };
__asm__(".text; .balign 8; loader:"
        "mov $" VALUE(SYS_open) ", %eax; mov %r13, %rdi; xor %esi, %esi; syscall;"
        "test %rax, %rax; js 1f;"
        "mov %rax, %r8; xor %edi, %edi; mov $" VALUE(IMAGE_BYTES) ", %esi; xor %r9d, %r9d;"
        "mov $" VALUE((PROT_READ | PROT_EXEC)) ", %edx; mov $" VALUE(MAP_PRIVATE) ", %r10d;"
        "mov $" VALUE(SYS_mmap) ", %eax; syscall; mov %rax, %r13;"
        "mov $" VALUE(SYS_close) ", %eax; mov %r8, %rdi; syscall;"
        "test %r13, %r13; js 1f;"
        "add 24(%r13), %r13; mov %rsp, %rdi; call *%r13;"
        "1: xor %edx, %edx; jmp *%r12;"
        ".balign 8; loader_end:"
        "_start: mov %rsp, %rdi; call launch; .globl _start");
#else
enum { IMAGE_PATH = 20, ENTRY = 19, INSTRUCTION = 32, STACK = 31, REGISTERS = 34 };
__asm__(".text; .balign 8; loader:"
        "mov x8, " VALUE(SYS_openat) "; mov x0, " VALUE(AT_FDCWD) "; mov x1, x20; mov x2, 0; svc 0;"
        "tbnz x0, 63, 1f;"
        "mov x4, x0; mov x0, 0; mov x1, " VALUE(IMAGE_BYTES) "; mov x5, 0;"
        "mov x2, " VALUE((PROT_READ | PROT_EXEC)) "; mov x3, " VALUE(MAP_PRIVATE) ";"
        "mov x8, " VALUE(SYS_mmap) "; svc 0; mov x20, x0;"
        "mov x8, " VALUE(SYS_close) "; mov x0, x4; svc 0;"
        "tbnz x20, 63, 1f;"
        "ldr x1, [x20, 24]; add x1, x1, x20; mov x0, sp; blr x1;"
        "1: mov x0, 0; mov x30, 0; ret x19;"
        ".balign 8; loader_end:"
        "_start: mov x0, sp; bl launch; .globl _start");
#endif
extern const long loader[] __attribute__((visibility("hidden"))), loader_end[] __attribute__((visibility("hidden")));

/* --- a new program --------------------------------------------------------------------------------------------- */

/* Return a word of a stopped thread's memory, or 0 if that is hidden. */
static long peek(int thread, long address) {
    long word = 0;
    KERNEL(ptrace, PTRACE_PEEKDATA, thread, address, &word);
    return word;
}

static int begins_with(int thread, long address, const char *prefix) {
    for (; *prefix; address++)
        if ((char)peek(thread, address) != *prefix++) return 0;
    return 1;
}

/*
 * Make a thread that has stopped at the end of execve(2) run the loader first, if its environment names a vDSO.
 * The loader replaces the section headers in this process's copy of the kernel's vDSO, which only debuggers read.
 */
__attribute__((visibility("default"))) void give_vdso(int thread) {
    long registers[REGISTERS], path = 0, vdso = 0, word;
    struct iovec set = {registers, sizeof registers};
    if (KERNEL(ptrace, PTRACE_GETREGSET, thread, NT_PRSTATUS, &set)) return;
    if (set.iov_len != sizeof registers) return; /* a 32-bit program */

    long at = registers[STACK] + (peek(thread, registers[STACK]) + 2) * sizeof word;
    for (; (word = peek(thread, at)); at += sizeof word)
        if (begins_with(thread, word, IMAGE_VARIABLE)) path = word + sizeof IMAGE_VARIABLE - 1;
    for (at += sizeof word; (word = peek(thread, at)) != AT_NULL; at += sizeof(Elf64_auxv_t))
        if (word == AT_SYSINFO_EHDR) vdso = peek(thread, at + sizeof word);
    if (!path || !vdso) return;

    long room = vdso + peek(thread, vdso + __builtin_offsetof(Elf64_Ehdr, e_shoff));
    for (int i = 0; i < loader_end - loader; i++)
        if (KERNEL(ptrace, PTRACE_POKETEXT, thread, room + i * sizeof word, loader[i])) return;
    registers[IMAGE_PATH] = path;
    registers[ENTRY] = registers[INSTRUCTION];
    registers[INSTRUCTION] = room;
    KERNEL(ptrace, PTRACE_SETREGSET, thread, NT_PRSTATUS, &set);
}

/* --- the program for containers -------------------------------------------------------------------------------- */

/* The kernel lets no fault kill a container's first process while it is traced. Untraced, it repeats the fault. */
static int is_fault_of_first_process(int thread, int signal) {
    int is_fault = signal == SIGSEGV || signal == SIGBUS || signal == SIGILL || signal == SIGFPE;
    return is_fault && KERNEL(tgkill, 1, thread, 0) != -ESRCH;
}

/* Let each thread go on as if it were not traced, until all have ended. */
static void follow(void) {
    int status;
    for (long thread; (thread = KERNEL(wait4, -1, &status, __WALL)) > 0;) {
        if (!WIFSTOPPED(status)) continue;
        int event = status >> 16, signal = WSTOPSIG(status);
        if (event == PTRACE_EVENT_EXEC) give_vdso(thread);
        int request = is_fault_of_first_process(thread, signal) ? PTRACE_DETACH : PTRACE_CONT;
        if (event == PTRACE_EVENT_STOP && signal != SIGTRAP) request = PTRACE_LISTEN; /* a pause */
        KERNEL(ptrace, request, thread, 0, event ? 0 : signal);
    }
}

/* Return whether a child now traces this process. It sends no signal when it ends, so wait(2) does not see it. */
static int start_tracer(void) {
    long traced = KERNEL(getpid, 0), all_signals = -1;
    int allowed[2], attached[2];
    char is_attached = 0;
    KERNEL(pipe2, allowed, O_CLOEXEC);
    KERNEL(pipe2, attached, O_CLOEXEC);
    long tracer = KERNEL(clone, 0);
    if (tracer == 0) {
        KERNEL(rt_sigprocmask, SIG_BLOCK, &all_signals, 0, sizeof all_signals);
        KERNEL(setsid, 0);
        KERNEL(read, allowed[0], &is_attached, 1);
        is_attached = !KERNEL(ptrace, PTRACE_SEIZE, traced, 0, FOLLOW);
        KERNEL(write, attached[1], &is_attached, 1);
        follow();
        KERNEL(exit, 0);
    }
    if (tracer < 0) return 0;
    KERNEL(prctl, PR_SET_PTRACER, tracer); /* Yama would otherwise allow only an ancestor */
    KERNEL(write, allowed[1], "", 1);
    KERNEL(read, attached[0], &is_attached, 1);
    return is_attached;
}

static void say(const char *text) {
    long length = 0;
    while (text[length]) length++;
    KERNEL(write, 2, text, length);
}

/* Execute a command as execvp(3) does. */
static void become(char **command, char **environment) {
    const char *search = variable(environment, "PATH=");
    if (!search) search = DEFAULT_PATH;
    for (const char *letter = command[0]; *letter; letter++)
        if (*letter == '/') search = "";
    do {
        char path[PATH_MAX], *end = path, *last = path + sizeof path - 2;
        for (; *search && *search != ':'; search++)
            if (end < last) *end++ = *search;
        if (end > path) *end++ = '/';
        for (const char *letter = command[0]; *letter && end < last;) *end++ = *letter++;
        *end = 0;
        KERNEL(execve, path, command, environment);
    } while (*search++);
}

__attribute__((used)) static void launch(long *stack) {
    char **command = (char **)stack + 2, **environment = command + stack[0];
    int is_traced = start_tracer();
    if (!command[0]) KERNEL(exit, !is_traced);
    if (!is_traced) say("warning: clock faults cannot reach this container, which forbids ptrace\n");
    become(command, environment);
    say("error: cannot run ");
    say(command[0]);
    say("\n");
    KERNEL(exit, NOT_FOUND);
}
