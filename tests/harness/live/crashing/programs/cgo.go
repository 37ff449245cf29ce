// Crashes in a thread of a C library, in the way that its argument names.
package main

/*
#include <pthread.h>
#include <string.h>

int *volatile nowhere;
volatile int sink;

static void parse_header(void) { *nowhere = 1; }
static void parse_body(void) { nowhere[1] = 2; }

static void *handle(void *bug) {
    if (!strcmp(bug, "header")) parse_header();
    if (!strcmp(bug, "body")) parse_body();
    sink++;
    return 0;
}

static void in_thread(char *bug) {
    pthread_t thread;
    pthread_create(&thread, 0, handle, bug);
    pthread_join(thread, 0);
}
*/
import "C"
import "os"

func main() { C.in_thread(C.CString(os.Args[1])) }
