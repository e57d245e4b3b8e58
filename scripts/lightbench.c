// lightbench sends one command over and over, as redis-benchmark does, for two fifths of the processor time: with -P 16 on two
// cores redis-benchmark is slower than the server and measures itself.
//
//     cc -O2 -o /tmp/lightbench scripts/lightbench.c
//     /tmp/lightbench -p 6379 -c 50 -P 16 -n 5000000 -r 1000000 SET key:__rand_int__ value
//
// Arguments and output are those of redis-benchmark, as far as they are implemented. In addition:
//     --milliseconds N   run for that long instead of -n requests
//     --until FILE       stop when FILE exists
//     --sequence N       use the numbers from N on instead of random ones
// Each client has one batch of P requests on its way; a latency is that of a batch.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { SLOWEST = 4000000, DIGITS = 12, HEAD = 32 }; // µs; of a random number; bytes of a reply's first line that are kept
static const char RAND[] = "__rand_int__";

struct client {
    int fd;
    char *out;      // a batch, ready to be sent
    uint64_t since; // when it was, ns
    long owed;      // replies that have yet to come
    // Where the reply that is being read stands.
    long skip;       // bytes of a string still to pass over
    long items;      // of an array still to come
    char head[HEAD]; // the beginning of a line that came in pieces
    size_t headLen;
};

static uint64_t state = 88172645463325252u;
static uint64_t next(void) { // xorshift64
    state ^= state << 13;
    state ^= state >> 7;
    return state ^= state << 17;
}

static uint64_t now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static void die(const char *why) {
    printf("Error: %s\n", why);
    exit(1);
}

// What is sent, the same for all clients but for the random numbers.
static char *batch;
static size_t requestLen;
static long *places, nplaces; // of random numbers in a batch
static char four[10000][4];   // all numbers of four digits
static long depth = 1, keys = 1, left = 100000, total, sequence = -1;

static void prepare(int argc, char **argv) {
    size_t room = 64;
    for (int i = 0; i < argc; i++) room += strlen(argv[i]) + 32;
    char *one = malloc(room), *at = one;
    at += sprintf(at, "*%d\r\n", argc);
    for (int i = 0; i < argc; i++) at += sprintf(at, "$%zu\r\n%s\r\n", strlen(argv[i]), argv[i]);
    requestLen = (size_t)(at - one);
    batch = calloc(requestLen * (size_t)depth + 1, 1);
    for (long i = 0; i < depth; i++) memcpy(batch + (size_t)i * requestLen, one, requestLen);
    free(one);
    places = malloc(sizeof *places * (requestLen * (size_t)depth / DIGITS + 1));
    for (char *p = batch; (p = strstr(p, RAND)); p += DIGITS) places[nplaces++] = p - batch;
    for (int i = 0; i < 10000; i++) {
        char s[16];
        sprintf(s, "%04d", i);
        memcpy(four[i], s, 4);
    }
}

// start sends a client's next batch. It reports false when all is sent.
static int start(struct client *c) {
    long n = left < depth ? left : depth;
    if (n == 0) return 0;
    left -= n;
    total += n;
    for (long i = 0; i < nplaces; i++) {
        uint64_t v = (sequence < 0 ? next() : (uint64_t)sequence++) % (uint64_t)keys;
        char *p = c->out + places[i];
        memcpy(p, four[v / 100000000 % 10000], 4);
        memcpy(p + 4, four[v / 10000 % 10000], 4);
        memcpy(p + 8, four[v % 10000], 4);
    }
    c->owed = n;
    c->since = now();
    for (size_t at = 0, end = requestLen * (size_t)n; at < end;) {
        ssize_t sent = send(c->fd, c->out + at, end - at, 0);
        if (sent < 0) die("cannot send");
        at += (size_t)sent;
    }
    return 1;
}

// take reads replies, and returns how many ended.
static long take(struct client *c, const char *p, const char *end) {
    long whole = 0;
    while (p < end) {
        if (c->skip > 0) {
            long n = end - p < c->skip ? end - p : c->skip;
            p += n;
            if ((c->skip -= n) > 0) break;
        } else {
            const char *nl = memchr(p, '\n', (size_t)(end - p)), *stop = nl ? nl + 1 : end, *line = p;
            if (c->headLen > 0 || !nl) { // in pieces
                size_t n = (size_t)(stop - p), fits = HEAD - 1 - c->headLen;
                memcpy(c->head + c->headLen, p, n < fits ? n : fits);
                c->headLen += n < fits ? n : fits;
                c->head[c->headLen] = 0;
                line = c->head;
            }
            p = stop;
            if (!nl) break;
            c->headLen = 0;
            if (*line == '-') {
                printf("Error from server: %.*s\n", (int)strcspn(line + 1, "\r\n"), line + 1);
                exit(1);
            }
            long n = *line == '$' || *line == '*' ? strtol(line + 1, NULL, 10) : -1;
            if (*line == '$' && n >= 0) {
                c->skip = n + 2;
                continue;
            }
            if (*line == '*' && n > 0) {
                c->items = n;
                continue;
            }
        }
        if (c->items == 0 || --c->items == 0) whole++;
    }
    return whole;
}

int main(int argc, char **argv) {
    const char *host = "127.0.0.1", *until = NULL;
    long port = 6379, clients = 50, ms = 0;
    int i = 1;
    for (; i + 1 < argc && argv[i][0] == '-'; i += 2) {
        const char *o = argv[i], *v = argv[i + 1];
        if (!strcmp(o, "-h")) host = v;
        else if (!strcmp(o, "-p")) port = atol(v);
        else if (!strcmp(o, "-c")) clients = atol(v);
        else if (!strcmp(o, "-P")) depth = atol(v);
        else if (!strcmp(o, "-n")) left = atol(v);
        else if (!strcmp(o, "-r")) keys = atol(v);
        else if (!strcmp(o, "--milliseconds")) ms = atol(v), left = LONG_MAX;
        else if (!strcmp(o, "--until")) until = v;
        else if (!strcmp(o, "--sequence")) sequence = atol(v);
        else if (strcmp(o, "--precision")) die("an option that only redis-benchmark has");
    }
    if (i >= argc || clients < 1 || depth < 1 || left < 1 || keys < 1) die("usage: lightbench [-h -p -c -P -n -r] COMMAND ARG...");
    prepare(argc - i, argv + i);
    state ^= now();

    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    if (inet_pton(AF_INET, host, &to.sin_addr) != 1) die("the host must be an IPv4 address");
    struct client *all = calloc((size_t)clients, sizeof *all);
    int poll = epoll_create1(0), on = 1;
    for (struct client *c = all; c < all + clients; c++) {
        c->fd = socket(AF_INET, SOCK_STREAM, 0);
        setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        if (connect(c->fd, (struct sockaddr *)&to, sizeof to)) die("cannot connect");
        c->out = malloc(requestLen * (size_t)depth);
        memcpy(c->out, batch, requestLen * (size_t)depth);
        struct epoll_event e = {.events = EPOLLIN, .data.ptr = c};
        epoll_ctl(poll, EPOLL_CTL_ADD, c->fd, &e);
    }

    static char in[1 << 20];
    static uint32_t took[SLOWEST]; // requests by µs
    long busy = 0;
    uint64_t began = now(), checked = began;
    for (struct client *c = all; c < all + clients; c++) busy += start(c);
    while (busy > 0) {
        if (now() - checked > 5000000) {
            checked = now();
            if ((ms && checked - began > (uint64_t)ms * 1000000) || (until && !access(until, F_OK))) left = 0;
        }
        struct epoll_event ready[256];
        int n = epoll_wait(poll, ready, 256, -1);
        for (int k = 0; k < n; k++) {
            struct client *c = ready[k].data.ptr;
            ssize_t got = recv(c->fd, in, sizeof in, 0);
            if (got <= 0) die("server closed the connection");
            c->owed -= take(c, in, in + got);
            if (c->owed > 0) continue;
            uint64_t us = (now() - c->since) / 1000;
            took[us < SLOWEST ? us : SLOWEST - 1] += (uint32_t)depth;
            busy += start(c) - 1;
        }
    }
    double seconds = (double)(now() - began) / 1e9;

    const double shares[] = {0.5, 0.95, 0.99, 0.999};
    double at[4] = {0}, sum = 0;
    uint64_t count = 0, seen = 0;
    long least = -1, most = 0;
    for (long us = 0; us < SLOWEST; us++) {
        if (!took[us]) continue;
        count += took[us];
        sum += (double)took[us] * (double)us;
        least = least < 0 ? us : least;
        most = us;
    }
    for (long us = 0, q = 0; us < SLOWEST && q < 4; us++)
        for (seen += took[us]; q < 4 && (double)seen >= shares[q] * (double)count; q++) at[q] = (double)us / 1e3;
    printf("%ld requests completed in %.2f seconds\n", total, seconds);
    printf("99.900%% <= %.3f milliseconds (cumulative count %lu)\n", at[3], (unsigned long)((double)count * 0.999));
    printf("100.000%% <= %.3f milliseconds (cumulative count %lu)\n\n", (double)most / 1e3, (unsigned long)count);
    printf("Summary:\n  throughput summary: %.2f requests per second\n  latency summary (msec):\n", (double)total / seconds);
    printf("          avg       min       p50       p95       p99       max\n    %9.3f %9.3f %9.3f %9.3f %9.3f %9.3f\n",
           sum / (double)count / 1e3, (double)least / 1e3, at[0], at[1], at[2], (double)most / 1e3);
}
