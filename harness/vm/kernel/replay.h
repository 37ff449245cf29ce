/* SPDX-License-Identifier: GPL-2.0 */
/*
 * What the inserted lines call. Both the kernel and its host side include this file, so it uses only plain C types.
 */
#ifndef REPLAY_H
#define REPLAY_H

/* The value of task_struct.replay_clock in a process that looks at a run from outside. */
#define REPLAY_OUTSIDE 255

/* Simulated nanoseconds that a reading of a clock takes. */
#define REPLAY_READING_NS 256

/*
 * Lets the vDSO answer some readings of the clocks without a system call. Each address space has one, and the last
 * word of the vDSO's page points to it. A clock that is 0 must be read by a system call.
 */
struct replay_readings {
	unsigned long long monotonic_ns;
	unsigned long long wall_ns;
	unsigned int used;
	unsigned int allowed;
};

/* What the host sends to get a copy of the machine. The times count from the run's origin; 0 means never. */
struct replay_order {
	unsigned long long seed;
	unsigned long long branch_ns;
	unsigned long long branch_seed;
	unsigned long long stop_ns;
};

/* The file "status", by which the host sees whether the machine makes progress. */
struct replay_status {
	unsigned long long calls;
	unsigned long long is_sealed;
	char program[16];
};

struct timespec64;
struct uml_pt_regs;
struct vm_area_struct;

/* schedule.c */
extern struct replay_status *replay_status;
void replay_random(void *buffer, unsigned long size);
void replay_take_order(const struct replay_order *order);
void replay_begin(void);
void replay_set_origin(unsigned long long monotonic_ns);
unsigned long long replay_seal(void);
int replay_wait_for_stop(void);
void replay_before_call(int number);
void replay_before_user(void);
void replay_offer_readings(void);
void replay_collect_readings(void);
void replay_charge_readings(void);

/* clocks.c */
int replay_set_skew(unsigned int clock, long long offset_ns, long long rate_ppm);
unsigned long long replay_skewed_readings(unsigned int clock);
int replay_is_skewed(void);
void replay_skew_reading(struct timespec64 *reading);
long long replay_wall_seconds(void);
long long replay_true_deadline(int clock_id, long long deadline_ns);

/* instructions.c */
int replay_emulate(struct uml_pt_regs *registers);

/* memory.c */
int replay_copy(struct replay_order *order);
void replay_map_neighbours(struct vm_area_struct *area, unsigned long address, int is_write);

/* host_user.c */
struct replay_status *replay_host_start(void);
void replay_host_fork(int memory, struct replay_order *order);
long replay_host_read(void *buffer, unsigned long size, int wait_ms);
void replay_host_write(const void *buffer, unsigned long size);
void replay_host_exit(void);
void replay_host_note_input(const char *path);
void replay_host_cpuid(unsigned int leaf, unsigned int subleaf, unsigned int *values);
unsigned long long replay_host_now(void);

#endif
