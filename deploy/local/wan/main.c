/* SPDX-License-Identifier: Apache-2.0
 *
 * The relay's commands. One process serves; each further call hands it a command through a Unix
 * socket, and prints the answer. An answer begins with '0', or with '1' for an error. */
#include "deploy/local/wan/wan.h"
#include "proto/base/text.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { WORDS_MAX = 4, TEXT_SIZE = 32 << 10, DELAY_MS_MAX = 1000 };

static const char usage[] =
    "usage: shoal-wan SOCKET COMMAND\n\n"
    "  serve                    runs the relay, which takes the other commands at SOCKET\n"
    "  route REGION FRONT BACK  forwards TCP and UDP to a node; both are like 127.0.0.1:7501\n"
    "  delay MS                 between regions, one way; at most 1000\n"
    "  rate BYTES               a second for TCP, from each region to each other; 0: no limit\n"
    "  cut REGION               lets nothing pass between it and the others\n"
    "  heal                     ends all cuts\n"
    "  status                   prints lines `cut REGION` and `bytes FROM TO COUNT`\n"
    "  stop\n";

static struct wan wan;
static struct buffer answer;

/* Adds a line to the answer. Returns false, for commands that fail with it. */
__attribute__((format(printf, 1, 2))) static bool say(const char *format, ...)
{
    char line[256];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    text_append(&answer, line);
    buffer_append_u8(&answer, '\n');
    return false;
}

static bool read_number(const char *text, unsigned most, unsigned *ret_number)
{
    char *end;
    const unsigned long number = strtoul(text, &end, 10);

    if (*text < '0' || *text > '9' || *end || number > most)
        return say("expected a number from 0 to %u, not '%s'", most, text);
    *ret_number = (unsigned)number;
    return true;
}

static bool read_address(char *text, struct sockaddr_in *ret_address)
{
    const char *ip = strsep(&text, ":");
    unsigned port = 0;

    *ret_address = (struct sockaddr_in){.sin_family = AF_INET};
    if (!text || inet_pton(AF_INET, ip, &ret_address->sin_addr) != 1 ||
        ntohl(ret_address->sin_addr.s_addr) >> 24 != 127)
        return say("expected an address on loopback, like 127.0.0.1:7501, not '%s'", ip);
    if (!read_number(text, UINT16_MAX, &port))
        return false;
    ret_address->sin_port = htons((uint16_t)port);
    return true;
}

/* region_count: it is unknown. */
static unsigned find_region(const char *name)
{
    unsigned region = 0;

    while (region < wan.region_count && strcmp(wan.names[region], name) != 0)
        region++;
    return region;
}

/* A front that exists already gets the new region and back. */
static bool do_route(char **words)
{
    const unsigned region = find_region(words[1]);
    struct sockaddr_in front, back;
    struct route *route = wan.routes;
    int r;

    if (!read_address(words[2], &front) || !read_address(words[3], &back))
        return false;
    while (route < wan.routes + wan.route_count &&
           memcmp(&route->front, &front, sizeof(front)) != 0)
        route++;
    if (region == WAN_REGIONS_MAX || route == wan.routes + WAN_ROUTES_MAX ||
        strlen(words[1]) >= WAN_NAME_SIZE)
        return say("there is room for %d routes, %d regions, and names of %d bytes", WAN_ROUTES_MAX,
                   WAN_REGIONS_MAX, WAN_NAME_SIZE - 1);
    if (route == wan.routes + wan.route_count) {
        route->front = front;
        r = traffic_listen(&wan, route);
        if (r < 0)
            return say("cannot listen on %s:%u: %s", words[2], ntohs(front.sin_port), strerror(-r));
        wan.route_count++;
    }
    route->region = region;
    route->back = back;
    (void)snprintf(wan.names[region], WAN_NAME_SIZE, "%s", words[1]);
    wan.region_count = MAX(wan.region_count, region + 1);
    return true;
}

static bool do_delay(char **words)
{
    return read_number(words[1], DELAY_MS_MAX, &wan.delay_ms);
}

static bool do_rate(char **words)
{
    return read_number(words[1], UINT32_MAX, &wan.rate);
}

static bool do_cut(char **words)
{
    const unsigned region = find_region(words[1]);

    if (region == wan.region_count)
        return say("no route has the region '%s'", words[1]);
    wan.cut[region] = true;
    return true;
}

static bool do_heal(char **)
{
    memset(wan.cut, 0, sizeof(wan.cut));
    traffic_resume(&wan);
    return true;
}

static bool do_status(char **)
{
    for (unsigned from = 0; from < wan.region_count; from++) {
        if (wan.cut[from])
            (void)say("cut %s", wan.names[from]);
        for (unsigned to = 0; to < wan.region_count; to++)
            (void)say("bytes %s %s %" PRIu64, wan.names[from], wan.names[to],
                      wan.lines[from][to].bytes);
    }
    return true;
}

/* The ports are free when the answer arrives. */
static bool do_stop(char **)
{
    traffic_fini(&wan);
    ev_break(wan.loop, EVBREAK_ALL);
    return true;
}

static bool obey(char *text)
{
    static const struct {
        const char *name;
        unsigned words;
        bool (*run)(char **words);
    } commands[] = {{"route", 4, do_route}, {"delay", 2, do_delay}, {"rate", 2, do_rate},
                    {"cut", 2, do_cut},     {"heal", 1, do_heal},   {"status", 1, do_status},
                    {"stop", 1, do_stop}};
    char *words[WORDS_MAX];
    unsigned count = 0;

    do {
        words[count++] = strsep(&text, " ");
    } while (text && count < WORDS_MAX);
    for (unsigned i = 0; !text && i < ARRAY_SIZE(commands); i++) {
        if (commands[i].words == count && strcmp(commands[i].name, words[0]) == 0)
            return commands[i].run(words);
    }
    text_append(&answer, usage);
    return false;
}

static void on_command(struct ev_loop *, ev_io *watcher, int)
{
    static char text[TEXT_SIZE];
    struct sockaddr_un sender;
    socklen_t size = sizeof(sender);
    const ssize_t got = recvfrom(watcher->fd, text, sizeof(text) - 1, MSG_DONTWAIT,
                                 (struct sockaddr *)&sender, &size);

    if (got < 0)
        return;
    text[got] = '\0';
    buffer_clear(&answer);
    buffer_append_u8(&answer, '0');
    if (!obey(text))
        answer.data[0] = '1';
    (void)sendto(watcher->fd, answer.data, answer.size, MSG_DONTWAIT, (struct sockaddr *)&sender,
                 size);
}

static int fail(const char *what)
{
    (void)fprintf(stderr, "shoal-wan: %s: %s\n", what, strerror(errno));
    return 1;
}

static int serve(int fd, const struct sockaddr_un *address)
{
    struct rlimit files;
    ev_io commands;

    if (connect(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 &&
        errno == ECONNREFUSED)
        (void)unlink(address->sun_path); /* a relay that was killed has left it */
    if (bind(fd, (const struct sockaddr *)address, sizeof(*address)) != 0)
        return fail(address->sun_path);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    wan.loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    ev_set_userdata(wan.loop, &wan);
    traffic_init(&wan);
    ev_io_init(&commands, on_command, fd, EV_READ);
    ev_set_priority(&commands, EV_MINPRI); /* after `stop`, no other watcher runs */
    ev_io_start(wan.loop, &commands);
    (void)ev_run(wan.loop, 0);
    (void)unlink(address->sun_path);
    ev_loop_destroy(wan.loop);
    buffer_fini(&answer);
    return 0;
}

static int ask(int fd, const struct sockaddr_un *address, char **words)
{
    static char text[TEXT_SIZE];
    const struct sockaddr_un unnamed = {.sun_family = AF_UNIX}; /* the kernel chooses a name */
    const struct timeval patience = {.tv_sec = 10};
    CLEANUP(buffer_fini) struct buffer command = {0};

    for (; *words; words++) {
        text_append(&command, *words);
        buffer_append_u8(&command, ' ');
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    if (bind(fd, (const struct sockaddr *)&unnamed, sizeof(unnamed.sun_family)) != 0 ||
        connect(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 ||
        send(fd, command.data, command.size - 1, 0) < 0 || recv(fd, text, sizeof(text) - 1, 0) <= 0)
        return fail("the relay does not answer");
    (void)fputs(text + 1, text[0] == '0' ? stdout : stderr);
    return text[0] != '0';
}

int main(int count, char **arguments)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd;

    if (count < 3) {
        (void)fputs(usage, stderr);
        return 2;
    }
    /* The whole path may be too long for the address of a socket. */
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", basename(arguments[1]));
    if (chdir(dirname(arguments[1])) != 0)
        return fail(arguments[1]);
    fd = socket(AF_UNIX, SOCK_DGRAM, 0);
    if (fd < 0)
        return fail("socket");
    if (count == 3 && strcmp(arguments[2], "serve") == 0)
        return serve(fd, &address);
    return ask(fd, &address, arguments + 2);
}
