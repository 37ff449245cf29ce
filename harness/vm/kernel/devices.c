// SPDX-License-Identifier: GPL-2.0
/*
 * /dev/replay takes the commands that the README lists. /dev/replay-host is a stream to and from the host.
 */
#include <linux/fs.h>
#include <linux/miscdevice.h>
#include <linux/sched/signal.h>
#include <linux/uaccess.h>
#include <replay.h>

/* How long a read with O_NONBLOCK waits, in the host's time. No simulated time passes meanwhile. */
#define BRIEF_WAIT_MS 20

static int release(pid_t pid)
{
	struct task_struct *process, *thread;

	guard(rcu)();
	process = find_task_by_vpid(pid);
	if (!process)
		return -ESRCH;
	for_each_thread(process, thread) {
		thread->replay_clock = REPLAY_OUTSIDE;
		wake_up_state(thread, TASK_WAKEKILL);
	}
	return 0;
}

static int copy_machine(void)
{
	struct replay_order order;
	int error = replay_copy(&order);

	if (!error)
		replay_take_order(&order);
	return error;
}

static int execute(const char *command, u64 *answer)
{
	long long offset_ns, rate_ppm;
	unsigned long long origin_ns;
	unsigned int number;

	if (sysfs_streq(command, "copy"))
		return copy_machine();
	if (sysfs_streq(command, "wait-for-stop"))
		return replay_wait_for_stop();
	if (sscanf(command, "release %u", &number) == 1)
		return release(number);
	if (sscanf(command, "skew %u %lld %lld", &number, &offset_ns, &rate_ppm) == 3)
		return replay_set_skew(number, offset_ns, rate_ppm);

	if (sysfs_streq(command, "exit"))
		replay_host_exit();
	else if (sysfs_streq(command, "begin"))
		replay_begin();
	else if (sysfs_streq(command, "seal"))
		*answer = replay_seal();
	else if (sscanf(command, "origin %llu", &origin_ns) == 1)
		replay_set_origin(origin_ns);
	else if (sscanf(command, "clock %u", &number) == 1 && number <= REPLAY_OUTSIDE)
		current->replay_clock = number;
	else if (sscanf(command, "readings %u", &number) == 1)
		*answer = replay_skewed_readings(number);
	else
		return -EINVAL;
	return 0;
}

static ssize_t write_command(struct file *file, const char __user *text, size_t size, loff_t *position)
{
	char command[80] = {};
	u64 answer = 0;
	int error;

	if (size >= sizeof(command) || copy_from_user(command, text, size))
		return -EINVAL;
	error = execute(command, &answer);
	file->private_data = (void *)answer;
	return error ?: size;
}

/* Return the answer to the last command, as eight bytes. */
static ssize_t read_answer(struct file *file, char __user *buffer, size_t size, loff_t *position)
{
	return simple_read_from_buffer(buffer, size, position, &file->private_data, sizeof(file->private_data));
}

/* Only one process uses the stream at a time. */
static char chunk[1 << 16];

static ssize_t read_host(struct file *file, char __user *buffer, size_t size, loff_t *position)
{
	int wait_ms = file->f_flags & O_NONBLOCK ? BRIEF_WAIT_MS : -1;
	long received = replay_host_read(chunk, min(size, sizeof(chunk)), wait_ms);

	if (!received)
		return -EAGAIN;
	return copy_to_user(buffer, chunk, received) ? -EFAULT : received;
}

static ssize_t write_host(struct file *file, const char __user *buffer, size_t size, loff_t *position)
{
	size = min(size, sizeof(chunk));
	if (copy_from_user(chunk, buffer, size))
		return -EFAULT;
	replay_host_write(chunk, size);
	return size;
}

static const struct file_operations command_operations = { .read = read_answer, .write = write_command };
static const struct file_operations host_operations = { .read = read_host, .write = write_host };

static struct miscdevice commands = { .minor = MISC_DYNAMIC_MINOR, .name = "replay", .fops = &command_operations };
static struct miscdevice host = { .minor = MISC_DYNAMIC_MINOR, .name = "replay-host", .fops = &host_operations };

static int __init start(void)
{
	replay_status = replay_host_start();
	return misc_register(&commands) ?: misc_register(&host);
}
late_initcall(start);
