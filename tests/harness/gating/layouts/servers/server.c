/* The same protocol as server.py. */
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int total(void);

static const char *reply(const char *request, int is_broken) {
    static char stored[32];
    char key[32], value[32], path[4096], temporary[4100];
    int words = sscanf(request, "%31s %31s", key, value);
    if (words < 1) return "";
    snprintf(path, sizeof path, "%s/key-%s", getenv("SPLITBRAIN_DATA"), key);
    FILE *file = fopen(path, "r");
    if (!file || !fgets(stored, sizeof stored, file)) strcpy(stored, "none");
    if (file) fclose(file);
    if (words == 1) return stored;
    snprintf(temporary, sizeof temporary, "%s.new", path);
    file = fopen(temporary, "w");
    fputs(is_broken ? "-1" : value, file);
    fclose(file);
    rename(temporary, path);
    return "ok";
}

int main(int argc, char **argv) {
    int configured, on = 1, listener = socket(AF_INET, SOCK_STREAM, 0);
    FILE *settings = fopen("kv.conf", "r");
    if (argc < 2 || !settings || fscanf(settings, "%d", &configured) != 1) return 1;
    struct sockaddr_in address = {AF_INET, htons(9000), {inet_addr(argv[1])}};
    signal(SIGPIPE, SIG_IGN);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 128)) return 1;
    for (;;) {
        char request[101] = "";
        int connection = accept(listener, NULL, NULL);
        if (read(connection, request, 100) > 0) dprintf(connection, "%s", reply(request, (total() + configured) % 2));
        close(connection);
    }
}
