// pacedbench sends requests to three primaries at random times, without waiting for replies, and prints the CPU time that the given
// processes used meanwhile, in milliseconds per second. See bench-paced.sh.
//
//     pacedbench fill|plain|wait REQUESTS_PER_SECOND MILLISECONDS FIRST_PORT PID...
//
// fill writes every key once. plain sends 80 % GET, 17 % SET EX and 3 % INCR, and wait adds WAIT 1 0 to each write.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <math.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <time.h>

enum { SHARDS = 3, SHARD_SLOTS = 5462, CLIENTS = 32, KEYS = 60000, MIN_VALUE = 50, MAX_VALUE = 1000 };

static int sockets[SHARDS][CLIENTS], poller;
static long owed; // reply lines; no value contains a newline

static void die(const char *why) {
    fprintf(stderr, "pacedbench: %.100s\n", why);
    exit(1);
}

static double seconds(clockid_t clock) {
    struct timespec t;
    if (clock_gettime(clock, &t)) die("cannot read a clock");
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static double cpuSeconds(char **pids) {
    double sum = 0;
    for (clockid_t clock; *pids; sum += seconds(clock))
        if (clock_getcpuclockid(atoi(*pids++), &clock)) die("a server has ended");
    return sum;
}

// socketFor returns the connections of the key's shard in turn.
static int socketFor(const char *key) {
    static unsigned turn[SHARDS];
    unsigned crc = 0;
    for (; *key; key++)
        for (int bit = 7; bit >= 0; bit--) crc = crc << 1 ^ ((crc >> 15 ^ (unsigned)*key >> bit) & 1) * 0x1021;
    unsigned shard = crc % 16384 / SHARD_SLOTS;
    return sockets[shard][turn[shard]++ % CLIENTS];
}

static char *encode(char *to, int count, const char **words) {
    to += sprintf(to, "*%d\r\n", count);
    for (int i = 0; i < count; i++) to += sprintf(to, "$%zu\r\n%s\r\n", strlen(words[i]), words[i]);
    return to;
}

// request sends GET, SET or INCR for key number n.
static void request(const char *command, int n, int wait) {
    char key[32], value[MAX_VALUE + 1] = {0}, text[2 * MAX_VALUE];
    sprintf(key, "%s:%08d", *command == 'I' ? "counter" : "session", n);
    memset(value, 'v', (size_t)(MIN_VALUE * pow(MAX_VALUE / MIN_VALUE, n * 37 % 100 / 99.0)));
    char *end = encode(text, *command == 'S' ? 5 : 2, (const char *[]){command, key, value, "EX", "9999"});
    if (wait && *command != 'G') end = encode(end, 3, (const char *[]){"WAIT", "1", "0"});
    owed += wait || *command == 'G' ? 2 : 1;
    if (send(socketFor(key), text, (size_t)(end - text), MSG_NOSIGNAL) != end - text) die("cannot send");
}

// collect reads the replies that have arrived, and waits until at most limit lines are owed.
static void collect(long limit) {
    do {
        struct epoll_event ready[SHARDS * CLIENTS];
        int n = epoll_wait(poller, ready, SHARDS * CLIENTS, owed > limit ? 60000 : 0);
        if (n == 0 && owed > limit) die("no reply");
        while (n-- > 0) {
            static char in[1 << 16];
            ssize_t got = recv(ready[n].data.fd, in, sizeof in - 1, 0);
            if (got <= 0) die("a server closed the connection");
            in[got] = 0;
            if (strchr(in, '-')) die(strchr(in, '-')); // an error or a missing key
            for (char *p = in; (p = strchr(p, '\n')); p++) owed--;
        }
    } while (owed > limit);
}

static void sleepUntil(double at) {
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &(struct timespec){(time_t)at, (long)(fmod(at, 1) * 1e9)}, NULL);
}

int main(int argc, char **argv) {
    if (argc < 6) die("usage: pacedbench fill|plain|wait RATE MILLISECONDS FIRST_PORT PID...");
    double rate = atof(argv[2]), length = atof(argv[3]) / 1000;
    poller = epoll_create1(0);
    for (int i = 0; i < SHARDS * CLIENTS; i++, owed++) {
        struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)(atoi(argv[4]) + i % SHARDS))};
        to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        int fd = sockets[i % SHARDS][i / SHARDS] = socket(AF_INET, SOCK_STREAM, 0);
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
        if (connect(fd, (struct sockaddr *)&to, sizeof to) || dprintf(fd, "PING\r\n") < 0) die("cannot connect");
        epoll_ctl(poller, EPOLL_CTL_ADD, fd, &(struct epoll_event){.events = EPOLLIN, .data.fd = fd});
    }
    for (int n = 0; n < KEYS && !strcmp(argv[1], "fill"); n++) {
        request("SET", n, 0);
        if (n % 1000 == 0) collect(1000);
    }
    collect(0);

    prctl(PR_SET_TIMERSLACK, 1); // the default would send requests in bunches
    double before = cpuSeconds(argv + 5), at = seconds(CLOCK_MONOTONIC), end = at + length;
    while (rate > 0 && (at -= log1p(-drand48()) / rate) < end) {
        sleepUntil(at);
        collect(SHARDS * CLIENTS); // a server that falls behind must not gain from pipelining
        long percent = lrand48() % 100;
        request(percent < 80 ? "GET" : percent < 97 ? "SET" : "INCR", (int)exp(drand48() * log(KEYS)), !strcmp(argv[1], "wait"));
    }
    collect(0);
    sleepUntil(end);
    printf("%.2f\n", (cpuSeconds(argv + 5) - before) * 1000 / length);
}
