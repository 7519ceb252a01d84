/* SPDX-License-Identifier: Apache-2.0
 *
 * Plays the part of test_lookups.py that its argument names. It has its own getaddrinfo, which
 * returns only when the program lets it, so nothing depends on the speed of the machine. */
#include <assert.h>
#include <dirent.h>
#include <netdb.h>
#include <poll.h>
#include <resolv.h>
#include <semaphore.h>
#include <shoal.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static sem_t begun, may_end;
static atomic_int on_threads, on_caller;

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret_answers)
{
    sigset_t blocked;

    (void)host, (void)port, (void)hints, (void)ret_answers;
    if (gettid() == getpid()) {
        on_caller++;
        return EAI_NONAME;
    }
    assert(pthread_sigmask(SIG_BLOCK, NULL, &blocked) == 0 && sigismember(&blocked, SIGTERM));
    assert(!(_res.options & RES_INIT) && res_init() == 0); /* a child inherits no resolver */
    on_threads++;
    assert(sem_post(&begun) == 0 && sem_wait(&may_end) == 0 && sem_post(&may_end) == 0);
    return EAI_NONAME;
}

static struct shoal *ping(const char *node, bool threads, uint32_t timeout_ms)
{
    const struct shoal_request request = {
        .method = SHOAL_PING,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = timeout_ms}};
    struct shoal *shoal;

    assert(shoal_open(&(struct shoal_config){.nodes = &node, .node_count = 1}, &shoal) == 0);
    if (threads)
        shoal_allow_threads(shoal);
    assert(shoal_submit(shoal, &request, NULL) == 0 && shoal_step(shoal, 0) == 0);
    return shoal;
}

/* Runs the event loop that shoal.h describes, which must not spin. */
static void expect(struct shoal *shoal, const char *words)
{
    struct shoal_reply reply;

    for (unsigned rounds = 0; !shoal_next(shoal, &reply); rounds++) {
        (void)poll(&(struct pollfd){shoal_fd(shoal), POLLIN, 0}, 1, shoal_wait_ms(shoal));
        assert(shoal_step(shoal, 0) == 0 && rounds < 100);
    }
    assert(reply.failed && strstr(reply.message, words));
    shoal_reply_fini(&reply);
    shoal_close(shoal);
}

static unsigned count_descriptors(void)
{
    DIR *folder = opendir("/proc/self/fd");
    unsigned count = 0;

    assert(folder);
    while (readdir(folder))
        count++;
    (void)closedir(folder);
    return count;
}

static void close_during_lookup(void)
{
    unsigned descriptors;

    expect(ping("a:1", true, 600), "the lookup of a:1 has not ended");
    descriptors = count_descriptors();
    for (unsigned i = 0; i < 50; i++)
        shoal_close(ping("a:1", true, 600));
    assert(sem_wait(&begun) == 0);
    assert(on_threads == 1 && on_caller == 0 && count_descriptors() == descriptors);
}

static void fork_during_lookup(bool child_goes_on)
{
    struct shoal *shoal = ping("a:1", true, 20000);
    int status = 0;
    pid_t child;

    assert(sem_wait(&begun) == 0);
    child = fork();
    assert(child == 0 || (waitpid(child, &status, 0) == child && status == 0));
    if ((child == 0) == child_goes_on) {
        assert(sem_post(&may_end) == 0);
        expect(shoal, "no such host");
    } else {
        shoal_close(shoal);
    }
    if (child == 0)
        _exit(0);
}

/* The program is busy for longer than a result may be used. */
static void return_late(void)
{
    struct shoal *shoal = ping("a:1", true, 60000);
    struct pollfd ended = {shoal_fd(shoal), POLLIN, 0};

    assert(sem_post(&may_end) == 0 && poll(&ended, 1, 30000) == 1);
    (void)poll(NULL, 0, 5100);
    assert(shoal_step(shoal, 0) == 0 && poll(&ended, 1, 30000) == 1 && on_threads == 2);
    shoal_close(shoal);
}

int main(int argc, char **argv)
{
    assert(argc == 2 && sem_init(&begun, 0, 0) == 0 && sem_init(&may_end, 0, 0) == 0);
    if (strcmp(argv[1], "no_thread") == 0) {
        expect(ping("a:1", false, 20000), "no such host");
        expect(ping("127.0.0.1:1", true, 20000), "no such host");
        assert(on_threads == 0);
    } else if (strcmp(argv[1], "close") == 0) {
        close_during_lookup();
    } else if (strcmp(argv[1], "late") == 0) {
        return_late();
    } else {
        fork_during_lookup(strcmp(argv[1], "child") == 0);
    }
    return 0;
}
