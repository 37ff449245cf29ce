// SPDX-License-Identifier: GPL-2.0
/*
 * Wall clocks that are ahead, behind or drifting. A process chooses one by its number, and its children inherit that.
 *
 * Readings and absolute deadlines use the process's clock. File times and the monotonic clock do not.
 */
#include <linux/errno.h>
#include <linux/math64.h>
#include <linux/sched.h>
#include <linux/timekeeping.h>
#include <replay.h>

struct skewed_clock {
	s64 offset_ns;
	s64 rate_ppm;
	u64 since_ns;
	u64 readings;
};

/* The first and the last are never skewed. */
static struct skewed_clock clocks[REPLAY_OUTSIDE + 1];

int replay_set_skew(unsigned int clock, long long offset_ns, long long rate_ppm)
{
	if (clock == 0 || clock >= REPLAY_OUTSIDE)
		return -EINVAL;
	clocks[clock].offset_ns = offset_ns;
	clocks[clock].rate_ppm = rate_ppm;
	clocks[clock].since_ns = ktime_get_ns();
	return 0;
}

unsigned long long replay_skewed_readings(unsigned int clock)
{
	return clock < REPLAY_OUTSIDE ? clocks[clock].readings : 0;
}

int replay_is_skewed(void)
{
	const struct skewed_clock *clock = &clocks[current->replay_clock];

	return clock->offset_ns || clock->rate_ppm;
}

static s64 skew_ns(void)
{
	const struct skewed_clock *clock = &clocks[current->replay_clock];
	s64 passed_us = (ktime_get_ns() - clock->since_ns) / NSEC_PER_USEC;

	return clock->offset_ns + passed_us * clock->rate_ppm / 1000;
}

void replay_skew_reading(struct timespec64 *reading)
{
	if (!replay_is_skewed())
		return;
	clocks[current->replay_clock].readings++;
	*reading = ns_to_timespec64(timespec64_to_ns(reading) + skew_ns());
}

long long replay_wall_seconds(void)
{
	struct timespec64 reading;

	ktime_get_real_ts64(&reading);
	replay_skew_reading(&reading);
	return reading.tv_sec;
}

/* Translate a deadline on the caller's clock to the kernel's. A later fault does not move it. */
long long replay_true_deadline(int clock_id, long long deadline_ns)
{
	s64 translated_ns;

	if (clock_id != CLOCK_REALTIME || !replay_is_skewed())
		return deadline_ns;
	if (check_sub_overflow(deadline_ns, skew_ns(), &translated_ns))
		return KTIME_MAX;
	return max(translated_ns, 1LL);
}
