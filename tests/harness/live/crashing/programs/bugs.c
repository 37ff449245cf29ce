/* Crashes in the way that its argument names. */
#include <assert.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int *volatile nowhere;
volatile int zero, sink;

static void parse_header(void) { *nowhere = 1; }
static void parse_body(void) { nowhere[1] = 2; }
static void append_entries(int len) { assert(len > 0); }
static void give_up(void) { abort(); }
static void average(void) { sink = 7 / zero; }
static void release(void) { char *volatile block = malloc(8); free(block); free(block); }
static void overrun(void) { char *volatile block = malloc(8); block[8] = 1; }
static int descend(int depth) { volatile char room[200] = {1}; return zero ? 0 : descend(depth + 1) + room[zero]; }

static void handle(const char *bug) {
    if (!strcmp(bug, "header")) parse_header();
    if (!strcmp(bug, "body")) parse_body();
    if (!strcmp(bug, "assert")) append_entries(zero);
    if (!strcmp(bug, "abort")) give_up();
    if (!strcmp(bug, "divide")) average();
    if (!strcmp(bug, "free")) release();
    if (!strcmp(bug, "overrun")) overrun();
    if (!strcmp(bug, "recursion")) sink = descend(0);
    if (!strcmp(bug, "call")) ((void (*)(void))nowhere)();
    if (!strcmp(bug, "sent") && !fork()) _exit(kill(getppid(), SIGSEGV));
    if (!strcmp(bug, "sent")) pause();
    sink++;
}

int main(int count, char **arguments) {
    fprintf(stderr, "ERROR: peer %d is slow\n", getpid());
    handle(arguments[1]);
    fprintf(stderr, "ERROR: cannot open the log /tmp/%d/log: invalid checksum\n", getpid());
    return 1;
}
