// Measures the CPU time of TCP over several paths, in short slices and in random order. One thread holds both ends of a connection,
// and the kernel carries each packet within the sender's system call, so the thread's CPU time is that of the whole path.
//
//   load ROUNDS <paths
//
// Each input line is NAME CLIENT-NAMESPACE SERVER-NAMESPACE ADDRESS PORT SERVER-PORT. Each output line is OPERATION NAME NANOSECONDS.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { MAX_PATHS = 32, REQUEST_BYTES = 64, STREAM_BYTES = 512 << 10, SLICE_NS = 4000000, BATCH = 8 };

struct path {
    char name[64];
    int client_namespace, listener, client, server;
    struct sockaddr_in target;
};

typedef void operation(struct path *);

static char buffer[STREAM_BYTES];

static void require(int condition, const struct path *path, const char *what) {
    if (!condition) {
        fprintf(stderr, "load: %s: %s: %m\n", path->name, what);
        exit(1);
    }
}

static double cpu_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return now.tv_sec * 1e9 + now.tv_nsec;
}

static int enter(const struct path *path, const char *namespace) {
    char file[128];
    snprintf(file, sizeof file, "/run/netns/%s", namespace);
    int fd = open(file, O_RDONLY);
    require(setns(fd, CLONE_NEWNET) == 0, path, file);
    return fd;
}

static int tcp_socket(void) {
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct timeval timeout = {.tv_sec = 8};
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    // BBR sends from timers, outside this thread.
    setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "cubic", 5);
    return fd;
}

static void open_connection(struct path *path) {
    path->client = tcp_socket();
    require(connect(path->client, (struct sockaddr *)&path->target, sizeof path->target) == 0, path, "connect");
    path->server = accept(path->listener, NULL, NULL);
    require(path->server >= 0, path, "accept");
}

static void close_connection(struct path *path) {
    close(path->server);
    close(path->client);
}

static void transfer(struct path *path, int from, int to, long bytes) {
    for (long sent = 0, received = 0, count; received < bytes; received += count) {
        if (sent < bytes && (count = send(from, buffer, bytes - sent, MSG_DONTWAIT)) > 0)
            sent += count;
        count = read(to, buffer, bytes);
        require(count > 0, path, "read");
    }
}

static void stream(struct path *path) { transfer(path, path->client, path->server, STREAM_BYTES); }

static void request(struct path *path) {
    transfer(path, path->client, path->server, REQUEST_BYTES);
    transfer(path, path->server, path->client, REQUEST_BYTES);
}

static void connection(struct path *path) {
    open_connection(path);
    request(path);
    close_connection(path);
}

static void batch(struct path *path, operation *step) {
    for (int i = 0; i < BATCH; i++)
        step(path);
}

// Returns the nanoseconds of one step, after a warm-up.
static double slice(struct path *path, operation *step) {
    require(setns(path->client_namespace, CLONE_NEWNET) == 0, path, "setns");
    if (step != connection)
        open_connection(path);
    batch(path, step);
    double start = cpu_ns(), used = 0;
    int steps = 0;
    for (; used < SLICE_NS; steps += BATCH) {
        batch(path, step);
        used = cpu_ns() - start;
    }
    if (step != connection)
        close_connection(path);
    return used / steps;
}

static void measure(const char *name, operation *step, struct path *paths, int count, int rounds) {
    for (int round = 0; round < rounds; round++) {
        for (int i = 0; i < count; i++) {
            int other = i + rand() % (count - i);
            struct path chosen = paths[other];
            paths[other] = paths[i];
            paths[i] = chosen;
            printf("%s %s %.0f\n", name, chosen.name, slice(&chosen, step));
        }
    }
}

static int read_path(struct path *path) {
    char client[64], server[64], address[64];
    int port, server_port;
    if (scanf("%63s %63s %63s %63s %d %d", path->name, client, server, address, &port, &server_port) != 6)
        return 0;
    close(enter(path, server));
    struct sockaddr_in local = {.sin_family = AF_INET, .sin_port = htons(server_port)};
    path->listener = tcp_socket();
    setsockopt(path->listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    require(bind(path->listener, (struct sockaddr *)&local, sizeof local) == 0 && listen(path->listener, 64) == 0, path, "listen");
    path->client_namespace = enter(path, client);
    path->target = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {inet_addr(address)}};
    return 1;
}

int main(int argc, char **argv) {
    struct path paths[MAX_PATHS];
    int count = 0, rounds = argc == 2 ? atoi(argv[1]) : 0;
    if (rounds < 1) {
        fputs("usage: load ROUNDS <paths\n", stderr);
        return 2;
    }
    while (count < MAX_PATHS && read_path(&paths[count]))
        count++;
    measure("stream", stream, paths, count, rounds);
    measure("request", request, paths, count, rounds);
    measure("connect", connection, paths, count, rounds);
}
