// SPDX-License-Identifier: GPL-2.0
/*
 * The part that calls the host's C library.
 *
 * Standard input is a socket to Splitbrain, and the machine ends when that closes. The working directory has the
 * files "status" and "inputs".
 */
#include <asm/prctl.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <replay.h>

#define CHANNEL STDIN_FILENO

static int inputs = -1;

static void require(int has_worked, const char *what)
{
	if (has_worked)
		return;
	dprintf(STDERR_FILENO, "replay: cannot %s: %s\n", what, strerror(errno));
	_exit(1);
}

void replay_host_exit(void)
{
	_exit(0);
}

static void allow_cpuid(int is_allowed)
{
	/* Some CPUs cannot trap it. Programs then see RDRAND, and a replay says if that made a difference. */
	syscall(SYS_arch_prctl, ARCH_SET_CPUID, is_allowed);
}

struct replay_status *replay_host_start(void)
{
	int file = open("status", O_RDWR | O_CLOEXEC);
	void *status = mmap(NULL, sizeof(struct replay_status), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);

	require(status != MAP_FAILED, "map the file status");
	close(file);
	inputs = open("inputs", O_WRONLY | O_APPEND | O_CLOEXEC);
	require(inputs >= 0, "open the file inputs");

	/* This process traps what its children trap, or the host would reprogram the CPU at each switch between them. */
	require(!prctl(PR_SET_TSC, PR_TSC_SIGSEGV), "trap RDTSC");
	allow_cpuid(0);
	/* The end of a host process would be an interrupt at a moment that the host chooses. */
	signal(SIGCHLD, SIG_DFL);
	return status;
}

void replay_host_cpuid(unsigned int leaf, unsigned int subleaf, unsigned int *values)
{
	allow_cpuid(1);
	asm volatile("cpuid"
		     : "=a" (values[0]), "=b" (values[1]), "=c" (values[2]), "=d" (values[3])
		     : "0" (leaf), "2" (subleaf));
	allow_cpuid(0);
}

unsigned long long replay_host_now(void)
{
	struct timespec now;

	/* The C library would use RDTSC. */
	syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000000000ULL + now.tv_nsec;
}

void replay_host_note_input(const char *path)
{
	if (inputs >= 0)
		require(write(inputs, path, strlen(path) + 1) > 0, "record an input");
}

/*
 * With a negative wait, read exactly size bytes, because the sizes of partial reads would depend on the host's timing.
 * Otherwise return what has come within that time.
 */
long replay_host_read(void *buffer, unsigned long size, int wait_ms)
{
	struct pollfd channel = { .fd = CHANNEL, .events = POLLIN };
	unsigned long done = 0;

	if (wait_ms >= 0 && poll(&channel, 1, wait_ms) <= 0)
		return 0;
	do {
		long received = read(CHANNEL, buffer + done, size - done);

		if (received < 0 && errno == EINTR)
			continue;
		if (received <= 0)
			replay_host_exit();
		done += received;
	} while (wait_ms < 0 && done < size);
	return done;
}

void replay_host_write(const void *buffer, unsigned long size)
{
	while (size) {
		long sent = send(CHANNEL, buffer, size, MSG_NOSIGNAL);

		if (sent < 0 && errno == EINTR)
			continue;
		if (sent < 0)
			replay_host_exit();
		buffer += sent;
		size -= sent;
	}
}

/* Return a new file with the same content and the same holes. */
static int copy_file(int original, off_t size)
{
	int copy = memfd_create("guest", MFD_CLOEXEC);
	off_t position = lseek(original, 0, SEEK_DATA);

	require(copy >= 0 && !ftruncate(copy, size), "create the guest's memory");
	while (position >= 0) {
		off_t hole = lseek(original, position, SEEK_HOLE);

		lseek(copy, position, SEEK_SET);
		while (position < hole)
			require(sendfile(copy, original, &position, hole - position) > 0, "copy the guest's memory");
		position = lseek(original, hole, SEEK_DATA);
	}
	return copy;
}

static void remap(const char *mapping, ino_t original, int copy)
{
	unsigned long start, end, offset, inode;
	int protection = PROT_NONE;
	char mode[5];

	if (sscanf(mapping, "%lx-%lx %4s %lx %*s %lu", &start, &end, mode, &offset, &inode) != 5)
		return;
	if (inode != original || !strstr(mapping, "/memfd:guest"))
		return;
	protection |= mode[0] == 'r' ? PROT_READ : 0;
	protection |= mode[1] == 'w' ? PROT_WRITE : 0;
	protection |= mode[2] == 'x' ? PROT_EXEC : 0;
	require(mmap((void *)start, end - start, protection, MAP_SHARED | MAP_FIXED, copy, offset) != MAP_FAILED,
		"map the guest's memory");
}

/* Replace the guest's memory with a copy, under the same descriptor and at the same addresses. */
static void use_own_memory(int memory)
{
	static char mappings[1 << 20];
	int list = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
	long size = 0, received;
	struct stat original;
	char *rest = mappings;
	int copy;

	require(list >= 0 && !fstat(memory, &original), "find the guest's memory");
	while ((received = read(list, mappings + size, sizeof(mappings) - 1 - size)) > 0)
		size += received;
	close(list);

	copy = copy_file(memory, original.st_size);
	while (rest)
		remap(strsep(&rest, "\n"), original.st_ino, copy);
	dup3(copy, memory, O_CLOEXEC);
	close(copy);
}

/* Wait until a copy has ended. If it failed, or if Splitbrain has gone, end the whole machine. */
static void wait_for_copy(pid_t copy, int lifeline)
{
	struct pollfd hangups[] = { { .fd = CHANNEL }, { .fd = lifeline } };
	int status;

	while (poll(hangups, 2, -1) < 0)
		require(errno == EINTR, "wait for the run");
	if (hangups[0].revents)
		replay_host_exit();
	if (waitpid(copy, &status, 0) < 0 || status)
		_exit(1);
}

void replay_host_fork(int memory, struct replay_order *order)
{
	for (;;) {
		int lifeline[2];
		pid_t copy;

		replay_host_read(order, sizeof(*order), -1);
		require(!pipe2(lifeline, O_CLOEXEC), "create a pipe");
		copy = syscall(SYS_fork);
		require(copy >= 0, "copy the machine");
		if (!copy)
			break;
		close(lifeline[1]);
		wait_for_copy(copy, lifeline[0]);
		close(lifeline[0]);
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	use_own_memory(memory);
}
