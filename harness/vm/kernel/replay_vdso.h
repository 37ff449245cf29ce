/* SPDX-License-Identifier: GPL-2.0 */
/*
 * Reads a clock in the vDSO. A system call costs two switches between host processes, and programs read clocks often.
 */
#include <replay.h>

/* Return the time in nanoseconds, or 0 if the kernel must be asked. That lets other threads run. */
static __always_inline unsigned long long replay_read_clock(clockid_t clock)
{
	struct replay_readings *readings;
	unsigned long long base_ns = 0;
	unsigned long page;

	asm("leaq 0(%%rip), %0" : "=r" (page));
	page &= ~4095UL;
	readings = ((struct replay_readings **)(page + 4096))[-1];

	if (clock == CLOCK_MONOTONIC)
		base_ns = readings->monotonic_ns;
	if (clock == CLOCK_REALTIME)
		base_ns = readings->wall_ns;
	if (!base_ns || readings->used >= readings->allowed)
		return 0;
	readings->used++;
	return base_ns + readings->used * REPLAY_READING_NS;
}

/* Store the time as seconds and a fraction in units of unit_ns. Return 0 if the kernel must be asked. */
static __always_inline int replay_store_clock(clockid_t clock, void *pair, long unit_ns)
{
	unsigned long long now_ns = pair ? replay_read_clock(clock) : 0;

	if (!now_ns)
		return 0;
	((long *)pair)[0] = now_ns / NSEC_PER_SEC;
	((long *)pair)[1] = now_ns % NSEC_PER_SEC / unit_ns;
	return 1;
}
