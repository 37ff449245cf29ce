// SPDX-License-Identifier: GPL-2.0
/*
 * Emulates the instructions through which a program could see the host's time, entropy or choice of CPU.
 */
#include <linux/bits.h>
#include <linux/string.h>
#include <linux/time-internal.h>
#include <linux/timekeeping.h>
#include <linux/uaccess.h>
#include <sysdep/ptrace.h>
#include <replay.h>

#define TSC_PER_NS 2

enum { EAX, EBX, ECX, EDX };

struct answer {
	u32 leaf, subleaf;
	u32 values[4];
};

static void hide_host(struct answer *answer)
{
	u32 *values = answer->values;

	switch (answer->leaf) {
	case 0x1:
		values[EBX] &= ~GENMASK(31, 24);	/* the CPU's number */
		values[ECX] &= ~BIT(30);		/* RDRAND */
		break;
	case 0x7:
		if (answer->subleaf)
			break;
		values[EBX] &= ~(BIT(4) | BIT(11));	/* transactions, which an interrupt aborts */
		values[EBX] &= ~BIT(18);		/* RDSEED */
		values[ECX] &= ~(BIT(5) | BIT(22));	/* waiting for the TSC, and RDPID */
		break;
	case 0xb:
	case 0x1f:
		values[EDX] = 0;			/* the CPU's number */
		break;
	}
}

/* Asking the host is slow, above all in a virtual machine, and every program asks the same at its start. */
static const u32 *cpuid_values(u32 leaf, u32 subleaf)
{
	static struct answer answers[128];
	static unsigned int known;
	struct answer *answer;

	/* These leaves ignore ECX, which then holds anything. */
	if (leaf < 0x4 || (leaf >= 0x80000000 && leaf <= 0x80000008))
		subleaf = 0;
	for (answer = answers; answer < answers + known; answer++)
		if (answer->leaf == leaf && answer->subleaf == subleaf)
			return answer->values;

	if (known == ARRAY_SIZE(answers))
		known = 0;
	answer = &answers[known++];
	answer->leaf = leaf;
	answer->subleaf = subleaf;
	replay_host_cpuid(leaf, subleaf, answer->values);
	hide_host(answer);
	return answer->values;
}

static void emulate_cpuid(struct uml_pt_regs *registers)
{
	const u32 *values = cpuid_values(UPT_AX(registers), UPT_CX(registers));

	UPT_AX(registers) = values[EAX];
	UPT_BX(registers) = values[EBX];
	UPT_CX(registers) = values[ECX];
	UPT_DX(registers) = values[EDX];
}

static void emulate_rdtsc(struct uml_pt_regs *registers)
{
	u64 ticks;

	replay_charge_readings();
	time_travel_ndelay(REPLAY_READING_NS);
	ticks = ktime_get_ns() * TSC_PER_NS;
	UPT_AX(registers) = lower_32_bits(ticks);
	UPT_DX(registers) = upper_32_bits(ticks);
}

/* If the thread is at this instruction, step over it and return true. */
static bool skip(struct uml_pt_regs *registers, const char *instruction)
{
	size_t size = strlen(instruction);
	char found[3];

	if (copy_from_user(found, (void __user *)UPT_IP(registers), size) || memcmp(found, instruction, size))
		return false;
	UPT_IP(registers) += size;
	return true;
}

/* Return whether the fault was one of these instructions, which is then done. */
int replay_emulate(struct uml_pt_regs *registers)
{
	if (skip(registers, "\x0f\xa2")) {
		emulate_cpuid(registers);
	} else if (skip(registers, "\x0f\x31")) {
		emulate_rdtsc(registers);
	} else if (skip(registers, "\x0f\x01\xf9")) {
		emulate_rdtsc(registers);
		UPT_CX(registers) = 0;
	} else {
		return 0;
	}
	return 1;
}
