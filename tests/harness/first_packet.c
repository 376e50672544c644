/* A client that makes one attempt at each target as soon as it starts, and the server for it.
 *
 *   first_packet serve PORT                 answers each TCP read and each datagram with the client's address
 *   first_packet KIND,HOST,PORT...          all at once; prints "KIND,HOST,PORT ok SEEN-AS" or "KIND,HOST,PORT failed: WHY"
 *
 * KIND is tcp, udp or hold. Nothing is retried: a datagram is sent once, and a TCP connection whose SYN had to be retransmitted counts
 * as failed. So does a name that takes a second query. "hold" is tcp, and asks again on the same connection once /tmp/again exists.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* musl sends a query again after half of resolv.conf's timeout of 5 s. */
static const double query_retry_seconds = 2.5;

static void address_text(const struct sockaddr_in6 *peer, char *text) {
    if (IN6_IS_ADDR_V4MAPPED(&peer->sin6_addr))
        inet_ntop(AF_INET, peer->sin6_addr.s6_addr + 12, text, INET6_ADDRSTRLEN);
    else
        inet_ntop(AF_INET6, &peer->sin6_addr, text, INET6_ADDRSTRLEN);
}

static int listener(int type, int port) {
    struct sockaddr_in6 any = { .sin6_family = AF_INET6, .sin6_port = htons(port) };
    int fd = socket(AF_INET6, type, 0), on = 1;
    setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on);
    if (bind(fd, (struct sockaddr *)&any, sizeof any) || (type == SOCK_STREAM && listen(fd, 128))) {
        perror("listen");
        exit(1);
    }
    return fd;
}

/* From the address that was asked: the control message goes back as it came. */
static void answer_datagram(int fd) {
    struct sockaddr_in6 peer;
    char text[INET6_ADDRSTRLEN];
    union { struct cmsghdr header; char space[128]; } control;
    struct iovec data = { text, sizeof text };
    struct msghdr message = { .msg_name = &peer, .msg_namelen = sizeof peer, .msg_iov = &data, .msg_iovlen = 1,
                              .msg_control = &control, .msg_controllen = sizeof control };
    if (recvmsg(fd, &message, 0) < 0)
        return;
    address_text(&peer, text);
    data.iov_len = strlen(text);
    sendmsg(fd, &message, 0);
}

static void answer_connection(int fd) {
    struct sockaddr_in6 peer;
    socklen_t length = sizeof peer;
    char text[INET6_ADDRSTRLEN], request[64];
    int connection = accept(fd, (struct sockaddr *)&peer, &length);
    if (connection >= 0 && fork() == 0) {
        address_text(&peer, text);
        while (read(connection, request, sizeof request) > 0 && write(connection, text, strlen(text)) > 0) {}
        _exit(0);
    }
    close(connection);
}

static _Noreturn void serve(int port) {
    struct pollfd sockets[] = { { listener(SOCK_STREAM, port), POLLIN, 0 }, { listener(SOCK_DGRAM, port), POLLIN, 0 } };
    signal(SIGCHLD, SIG_IGN);
    dprintf(1, "running\n");
    for (;;) {
        poll(sockets, 2, -1);
        if (sockets[0].revents)
            answer_connection(sockets[0].fd);
        if (sockets[1].revents)
            answer_datagram(sockets[1].fd);
    }
}

static _Noreturn void fail(const char *target, const char *step, const char *why) {
    dprintf(1, "%s failed: %s: %s\n", target, step, why);
    _exit(1);
}

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void ask(const char *target, int fd, const char *word) {
    char answer[64] = "";
    ssize_t length = write(fd, "?", 1) == 1 ? read(fd, answer, sizeof answer - 1) : -1;
    if (length <= 0)
        fail(target, "request", length ? strerror(errno) : "closed");
    dprintf(1, "%s %s %s\n", target, word, answer);
}

static _Noreturn void probe(const char *target) {
    char *copy = strdup(target), *kind = strsep(&copy, ","), *host = strsep(&copy, ",");
    struct addrinfo hints = { .ai_socktype = strcmp(kind, "udp") ? SOCK_STREAM : SOCK_DGRAM }, *found;
    double started = now();
    int code = getaddrinfo(host, copy, &hints, &found);
    if (code || now() - started >= query_retry_seconds)
        fail(target, "name", code ? gai_strerror(code) : "the first query was not answered");
    int fd = socket(found->ai_family, found->ai_socktype, 0);
    struct timeval timeout = { .tv_sec = 15 };
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    if (connect(fd, found->ai_addr, found->ai_addrlen))
        fail(target, "connect", strerror(errno));
    struct tcp_info info;
    socklen_t length = sizeof info;
    if (!getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length) && info.tcpi_total_retrans)
        fail(target, "connect", "the first SYN was not answered");
    ask(target, fd, "ok");
    if (!strcmp(kind, "hold")) {
        while (access("/tmp/again", F_OK))
            usleep(10000);
        ask(target, fd, "again");
    }
    _exit(0);
}

int main(int argc, char **argv) {
    if (argc == 3 && !strcmp(argv[1], "serve"))
        serve(atoi(argv[2]));
    for (int i = 1; i < argc; i++) {
        if (fork() == 0)
            probe(argv[i]);
    }
    while (wait(NULL) > 0) {}
    return 0;
}
