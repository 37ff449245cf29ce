// SPDX-License-Identifier: GPL-2.0
/*
 * Derives entropy and the passing of time from a seed.
 *
 * Only system calls and readings of a clock take simulated time, so a thread is only ever preempted there. Page faults
 * and calls that manage memory are free. A program that merely allocates differently thus keeps its schedule.
 */
#include <linux/hrtimer.h>
#include <linux/sched.h>
#include <linux/time-internal.h>
#include <linux/timekeeping.h>
#include <linux/wait.h>
#include <asm/unistd.h>
#include <kern_util.h>
#include <replay.h>
#include <skas.h>
#include <stub-data.h>

#define CALL_MAX_NS 4000
#define YIELD_NS (50 * NSEC_PER_USEC)
#define STALL_MAX_NS (20 * NSEC_PER_MSEC)
#define READINGS_PER_CALL 64
#define ROUND_NS (60ULL * NSEC_PER_SEC)

static struct replay_status status_before_start;
struct replay_status *replay_status = &status_before_start;

static struct replay_order order;
static u64 entropy_state, timing_state;
static u64 origin_ns, trace_hash, sealed_host_ns;

/* A thread stalls at one system call in this many; 0 means never. */
static unsigned int stall_every;
static u64 sync_max_ns;
/* The process that records the run. It never stalls. */
static pid_t harness;

/* Readings of the clocks that have not been charged yet, and the thread that made them. */
static unsigned int readings_used;
static struct task_struct *reader;

static DECLARE_WAIT_QUEUE_HEAD(stop_watchers);
static bool is_stopped;

/* SplitMix64 (Steele, Lea and Flood, OOPSLA 2014). */
static u64 draw(u64 *state)
{
	u64 value;

	*state += 0x9e3779b97f4a7c15ULL;
	value = *state;
	value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9ULL;
	value = (value ^ (value >> 27)) * 0x94d049bb133111ebULL;
	return value ^ (value >> 31);
}

/* Draw a duration below a limit. Each of the ten powers of two below the limit is about as likely. */
static u64 draw_duration(u64 limit_ns)
{
	u64 duration_ns = draw(&timing_state) % limit_ns;

	return duration_ns >> (draw(&timing_state) % 10);
}

void replay_random(void *buffer, unsigned long size)
{
	u8 *bytes = buffer;

	for (unsigned long i = 0; i < size; i++)
		bytes[i] = draw(&entropy_state);
}

static void use_seed(u64 seed)
{
	entropy_state = draw(&seed);
	timing_state = draw(&seed);
}

void replay_take_order(const struct replay_order *given)
{
	order = *given;
	use_seed(~order.seed);
}

/* Begin the repeatable part at a round time, so that it does not depend on how long the preparations took. */
void replay_begin(void)
{
	static const unsigned int stall_rates[] = { 0, 10000, 3000, 1000 };
	static const unsigned int sync_limits_ms[] = { 1, 4, 16, 64 };
	ktime_t round_time = ns_to_ktime(roundup(ktime_get_ns() + ROUND_NS / 2, ROUND_NS));

	set_current_state(TASK_UNINTERRUPTIBLE);
	schedule_hrtimeout(&round_time, HRTIMER_MODE_ABS);

	use_seed(order.seed);
	stall_every = stall_rates[draw(&timing_state) % ARRAY_SIZE(stall_rates)];
	sync_max_ns = sync_limits_ms[draw(&timing_state) % ARRAY_SIZE(sync_limits_ms)] * NSEC_PER_MSEC;
	harness = current->tgid;
	trace_hash = 0;
}

void replay_set_origin(unsigned long long monotonic_ns)
{
	origin_ns = monotonic_ns;
}

/* End the repeatable part, and return its hash. From now on time passes as on the host, so that time limits work. */
unsigned long long replay_seal(void)
{
	sealed_host_ns = replay_host_now();
	replay_status->is_sealed = 1;
	return trace_hash;
}

static void follow_host_time(void)
{
	u64 before_ns = sealed_host_ns;

	sealed_host_ns = replay_host_now();
	time_travel_ndelay(sealed_host_ns - before_ns);
}

static void pause_thread(u64 duration_ns)
{
	ktime_t duration = ns_to_ktime(duration_ns + 1);

	set_current_state(TASK_KILLABLE);
	schedule_hrtimeout(&duration, HRTIMER_MODE_REL);
}

static bool manages_memory(int number)
{
	return number == __NR_brk || number == __NR_mmap || number == __NR_munmap || number == __NR_mremap ||
	       number == __NR_mprotect || number == __NR_madvise;
}

/*
 * A sync is quick if its process has changed nothing since its last one, as it is for a clean file on a real disk.
 * A database may sync thousands of such files when it recovers.
 */
static bool waits_for_disk(int number)
{
	static DECLARE_BITMAP(clean, PID_MAX_DEFAULT);
	unsigned int process = current->tgid % PID_MAX_DEFAULT;

	switch (number) {
	case __NR_write: case __NR_writev: case __NR_pwrite64: case __NR_pwritev: case __NR_pwritev2:
	case __NR_ftruncate: case __NR_fallocate: case __NR_copy_file_range: case __NR_sendfile:
	case __NR_rename: case __NR_renameat: case __NR_renameat2: case __NR_unlink: case __NR_unlinkat:
		__clear_bit(process, clean);
		return false;
	case __NR_fsync: case __NR_fdatasync:
		return !__test_and_set_bit(process, clean);
	default:
		return number == __NR_msync || number == __NR_syncfs;
	}
}

static void add_to_trace(u64 value)
{
	trace_hash ^= value;
	trace_hash = draw(&trace_hash);
}

void replay_before_call(int number)
{
	if (manages_memory(number))
		return;
	replay_status->calls++;
	replay_charge_readings();
	if (replay_status->is_sealed) {
		follow_host_time();
		return;
	}
	add_to_trace((u64)current->pid << 32 | (u32)number);
	add_to_trace(ktime_get_ns());
	time_travel_ndelay(number == __NR_sched_yield ? YIELD_NS : 1 + draw(&timing_state) % CALL_MAX_NS);

	if (!harness || current->tgid == harness || current->replay_clock == REPLAY_OUTSIDE)
		return;
	/* The wait comes first, so that a power loss can fall between a write and its sync. */
	if (waits_for_disk(number))
		pause_thread(draw_duration(sync_max_ns));
	else if (stall_every && draw(&timing_state) % stall_every == 0)
		pause_thread(draw_duration(STALL_MAX_NS));
}

static bool has_come(u64 moment_ns)
{
	return moment_ns && origin_ns && !replay_status->is_sealed && ktime_get_ns() >= origin_ns + moment_ns;
}

/* Change the seed, or stop the world, if the time for that has come. */
void replay_before_user(void)
{
	if (has_come(order.branch_ns)) {
		order.branch_ns = 0;
		use_seed(order.branch_seed);
	}
	while (has_come(order.stop_ns) && current->replay_clock != REPLAY_OUTSIDE) {
		if (!is_stopped) {
			is_stopped = true;
			wake_up(&stop_watchers);
		}
		set_current_state(TASK_KILLABLE);
		schedule();
		interrupt_end();
	}
}

int replay_wait_for_stop(void)
{
	current->replay_clock = REPLAY_OUTSIDE;
	return wait_event_killable(stop_watchers, is_stopped);
}

static struct replay_readings *own_readings(void)
{
	return &((struct stub_data *)current_mm_id()->stack)->replay_readings;
}

void replay_charge_readings(void)
{
	unsigned int used = readings_used;

	readings_used = 0;
	if (used)
		time_travel_ndelay(used * REPLAY_READING_NS);
}

/* Called just before a thread runs its own code. */
void replay_offer_readings(void)
{
	struct replay_readings *readings = own_readings();

	if (reader != current)
		replay_charge_readings();
	reader = current;

	readings->monotonic_ns = ktime_get_ns();
	readings->wall_ns = replay_is_skewed() ? 0 : ktime_get_real_ns();
	readings->used = readings_used;
	readings->allowed = replay_status->is_sealed ? 0 : READINGS_PER_CALL;
	memcpy(replay_status->program, current->group_leader->comm, sizeof(replay_status->program));
}

/* Called just after a thread has run its own code, which could write anything to its readings. */
void replay_collect_readings(void)
{
	readings_used = min_t(unsigned int, own_readings()->used, READINGS_PER_CALL);
}
