// SPDX-License-Identifier: GPL-2.0
/*
 * Copies the running machine, and makes page faults rarer.
 *
 * Each address space is a host process that maps pages of one host file. A copy needs its own of both.
 */
#include <linux/mm.h>
#include <linux/sched/signal.h>
#include <asm/tlbflush.h>
#include <as-layout.h>
#include <kern_util.h>
#include <mem.h>
#include <os.h>
#include <replay.h>
#include <skas.h>
#include <stub-data.h>

#define NEIGHBOURHOOD (16 * PAGE_SIZE)

static int mark_unmapped(pte_t *entry, unsigned long address, void *unused)
{
	if (pte_present(*entry))
		*entry = pte_mkneedsync(*entry);
	return 0;
}

static void move_to_new_process(struct mm_struct *space)
{
	struct mm_id *process = &space->context.id;
	struct vm_area_struct *area;
	VMA_ITERATOR(areas, space, 0);

	os_close_file(process->sock);
	memset((void *)process->stack, 0, sizeof(struct stub_data));
	process->syscall_data_len = 0;
	process->syscall_fd_num = 0;
	if (start_userspace(process) < 0)
		panic("the host refused a new process");
	unmap(process, 0, STUB_START);

	mmap_read_lock(space);
	for_each_vma(areas, area)
		apply_to_existing_page_range(space, area->vm_start, area->vm_end - area->vm_start, mark_unmapped, NULL);
	mmap_read_unlock(space);
	um_tlb_mark_sync(space, 0, TASK_SIZE);
}

/* The kernel's stacks are in the shared file, so this runs on the host process's own stack. */
static void fork_for_each_order(void *order)
{
	unsigned long long offset;

	replay_host_fork(phys_mapping(0, &offset), order);
}

/*
 * Make a copy for each order of the host, one after another, and return in each copy. The original never runs again,
 * so a copy does not depend on those before it. No two processes may share their memory.
 */
int replay_copy(struct replay_order *order)
{
	static struct replay_order received;
	static bool is_copy;
	struct task_struct *process;

	if (is_copy)
		return -EBUSY;
	initial_thread_cb(fork_for_each_order, &received);
	is_copy = true;
	for_each_process(process)
		if (process->mm)
			move_to_new_process(process->mm);
	*order = received;
	return 0;
}

/* A fault costs two switches between host processes, and a program that writes a new page will write the next. */
void replay_map_neighbours(struct vm_area_struct *area, unsigned long address, int is_write)
{
	unsigned long first = max(ALIGN_DOWN(address, NEIGHBOURHOOD), area->vm_start);
	unsigned long end = min(ALIGN_DOWN(address, NEIGHBOURHOOD) + NEIGHBOURHOOD, area->vm_end);
	pmd_t *table = pmd_off(area->vm_mm, address);

	if (!is_write || !vma_is_anonymous(area))
		return;
	for (unsigned long page = first; page < end; page += PAGE_SIZE) {
		if (!pte_none(*pte_offset_kernel(table, page)))
			continue;
		if (handle_mm_fault(area, page, FAULT_FLAG_WRITE, NULL) & VM_FAULT_ERROR)
			return;
	}
}
