/* SPDX-License-Identifier: Apache-2.0
 *
 * What a program of somebody else's may do with libshoal, some of it wrong. test_libshoal.py
 * compiles it against the installed library, and runs each part. Prints what did not hold. */
#define _POSIX_C_SOURCE 200809L /* NOLINT: fork and fcntl with -std=c99 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <shoal.h>
#include <shoal_batch.h>
#include <shoal_register.h>
#include <shoal_scan.h>
#include <shoal_transaction.h>
#include <shoal_types.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { DESCRIPTORS_MAX = 256, VALUE_LARGE = 8 << 20, PAUSE_MS = 100, PAUSES = 4 };

static int faults;

#define CHECK(holds) check(holds, __LINE__, #holds)

static void check(bool holds, int line, const char *text)
{
    if (holds)
        return;
    printf("line %d: does not hold: %s\n", line, text);
    faults++;
}

/* Names that the library has inside: linked statically, they must not meet. */
int bytes_compare(void);
int mem_alloc(void);
int message_size(void);

int bytes_compare(void)
{
    return 1;
}

int mem_alloc(void)
{
    return 2;
}

int message_size(void)
{
    return 3;
}

static struct shoal *open_handle(const char *node)
{
    struct shoal_config config = {0};
    struct shoal *shoal = NULL;

    config.nodes = &node;
    config.node_count = 1;
    CHECK(shoal_open(&config, &shoal) == 0);
    if (!shoal)
        exit(2);
    return shoal;
}

static struct shoal_reply get(struct shoal *shoal, const char *key, struct shoal_options *options)
{
    struct shoal_reply reply = {0};

    CHECK(shoal_get(shoal, shoal_text("b"), shoal_text(key), options, &reply) == 0);
    return reply;
}

static struct shoal_reply put(struct shoal *shoal, const char *key, const char *value,
                              struct shoal_options *options)
{
    struct shoal_reply reply = {0};

    CHECK(shoal_put(shoal, shoal_text("b"), shoal_text(key), shoal_text(value), options, &reply) ==
          0);
    if (reply.failed)
        printf("%s: %s: %s\n", key, reply.code, reply.message);
    return reply;
}

static void check_open(const char *node)
{
    static const char *const bad[] = {"", "host", "::1:7401", "host:99999", "a b:1"};
    struct shoal_config config = {0};
    struct shoal *none = NULL;
    const char *missing = NULL;
    unsigned i;

    CHECK(shoal_open(NULL, &none) == SHOAL_E_ARGUMENT);
    CHECK(shoal_open(&config, NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_open(&config, &none) == SHOAL_E_NODES);
    config.node_count = 1;
    CHECK(shoal_open(&config, &none) == SHOAL_E_ARGUMENT);
    config.nodes = &missing;
    CHECK(shoal_open(&config, &none) == SHOAL_E_NODES);
    for (i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        config.nodes = &bad[i];
        CHECK(shoal_open(&config, &none) == SHOAL_E_NODES);
    }
    config.nodes = &node;
    config.connections = UINT_MAX;
    CHECK(shoal_open(&config, &none) == SHOAL_E_OPTIONS);
    config.connections = 0;
    config.node_count = UINT_MAX;
    CHECK(shoal_open(&config, &none) == SHOAL_E_NODES);
    CHECK(none == NULL);
}

static void check_nothing(struct shoal *shoal)
{
    struct shoal_request request = {0};
    struct shoal_reply reply = {0};

    shoal_close(NULL);
    shoal_reply_fini(NULL);
    shoal_reply_fini(&reply);
    CHECK(shoal_submit(NULL, &request, NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_submit(shoal, NULL, NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_submit(shoal, &request, NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_call(shoal, &request, NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_call(NULL, &request, &reply) == SHOAL_E_ARGUMENT);
    CHECK(shoal_step(NULL, -1) == SHOAL_E_ARGUMENT);
    CHECK(!shoal_next(NULL, &reply) && !shoal_next(shoal, NULL) && !shoal_next(shoal, &reply));
    CHECK(!shoal_take(NULL, 1, &reply) && !shoal_take(shoal, 0, &reply));
    CHECK(shoal_fd(NULL) == -1 && shoal_wait_ms(NULL) == -1 && shoal_under_way(NULL) == 0);
}

/* Nothing here may do more than return an error. */
static void part_arguments(const char *node)
{
    struct shoal *shoal = open_handle(node);
    struct shoal_request request = {0};

    check_open(node);
    check_nothing(shoal);
    for (unsigned i = 0; i < 3; i++)
        CHECK(strlen(shoal_outcome_text((int)(i * (unsigned)INT_MAX))) > 0);
    CHECK(strcmp(shoal_outcome_text(-ENOMEM), strerror(ENOMEM)) == 0);

    request.method = SHOAL_PUT;
    request.bucket = shoal_text("b");
    request.key = shoal_view(NULL, 3);
    CHECK(shoal_submit(shoal, &request, NULL) == SHOAL_E_ARGUMENT);
    request.key = shoal_view("k", SIZE_MAX);
    CHECK(shoal_submit(shoal, &request, NULL) == SHOAL_E_SIZE);
    shoal_close(shoal);
}

static void check_reads(struct shoal *shoal)
{
    struct shoal_options options = {0};
    struct shoal_reply seen;

    options.set = SHOAL_OPTION_N | SHOAL_OPTION_R | SHOAL_OPTION_PR | SHOAL_OPTION_SLOPPY |
                  SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_EXPLAIN;
    options.n = 3;
    options.r = SHOAL_ALL;
    options.pr = SHOAL_QUORUM;
    options.timeout_ms = 4000;
    options.explain = true;
    seen = get(shoal, "k", &options);
    CHECK(!seen.failed && seen.value_count == 2 && seen.context.size > 0);
    CHECK(seen.counts.owners == 3 && seen.explanation_count >= 3 && seen.attempts == 1);
    CHECK(strcmp(seen.explanations[0].role, "owner") == 0 && seen.explanations[0].verdict[0]);
    shoal_reply_fini(&seen);

    options.set = SHOAL_OPTION_HEAD | SHOAL_OPTION_NOTFOUND_OK;
    options.head = options.notfound_ok = true;
    seen = get(shoal, "k", &options);
    CHECK(!seen.failed && seen.value_count == 2 && seen.siblings == 2);
    CHECK(seen.values[0].data == NULL && seen.values[0].size == 3);
    shoal_reply_fini(&seen);

    options.set = SHOAL_OPTION_R;
    options.r = 200; /* more than there are: the node says which option, and how many there are */
    seen = get(shoal, "k", &options);
    CHECK(seen.failed && strcmp(seen.code, "bad_request") == 0 && strstr(seen.message, "r"));
    printf("%s\n", seen.message);
    shoal_reply_fini(&seen);
}

static void check_resolving(struct shoal *shoal)
{
    struct shoal_reply seen = get(shoal, "k", NULL), done;
    struct shoal_options options = {0};

    options.set = SHOAL_OPTION_CONTEXT | SHOAL_OPTION_RETURN_BODY | SHOAL_OPTION_W |
                  SHOAL_OPTION_PW | SHOAL_OPTION_DW;
    options.context = seen.context;
    options.return_body = true;
    options.w = options.pw = SHOAL_ALL;
    options.dw = SHOAL_ONE;
    done = put(shoal, "k", "all", &options);
    CHECK(!done.failed && done.siblings == 1 && done.value_count == 1);
    CHECK(done.counts.owners == 3 && done.counts.durable >= 1);
    CHECK(done.value_count == 1 && memcmp(done.values[0].data, "all", 3) == 0);
    shoal_reply_fini(&seen);

    /* The same write again, as somebody does who got no answer. */
    options.set = SHOAL_OPTION_REQUEST_ID | SHOAL_OPTION_RETRY;
    memcpy(options.request_id, done.request_id, sizeof(options.request_id));
    options.retry = true;
    shoal_reply_fini(&done);
    options.context = shoal_view(NULL, 0);
    done = put(shoal, "k", "all", &options);
    CHECK(!done.failed && done.siblings == 1);
    shoal_reply_fini(&done);
}

/* Options and answers, each at least once. */
static void part_options(const char *node)
{
    struct shoal *shoal = open_handle(node);
    struct shoal_options options = {0};
    struct shoal_reply reply;

    reply = get(shoal, "k", NULL);
    CHECK(!reply.failed && reply.value_count == 0 && reply.context.size > 0);
    shoal_reply_fini(&reply);
    reply = put(shoal, "k", "one", NULL);
    CHECK(reply.siblings == 1 && reply.context.size > 0 && reply.counts.owners >= 2);
    shoal_reply_fini(&reply);
    reply = put(shoal, "k", "two", NULL);
    CHECK(reply.siblings == 2 && reply.context.size == 0);
    shoal_reply_fini(&reply);
    check_reads(shoal);
    check_resolving(shoal);

    options.set = SHOAL_OPTION_OVERWRITE | SHOAL_OPTION_TTL_MS;
    options.overwrite = true;
    options.ttl_ms = 1;
    reply = put(shoal, "k", "short", &options);
    shoal_reply_fini(&reply);
    memset(&options, 0, sizeof(options));
    options.set = SHOAL_OPTION_LWW;
    options.lww = true;
    reply = put(shoal, "last", "one", &options);
    shoal_reply_fini(&reply);
    reply = put(shoal, "last", "two", &options);
    CHECK(reply.siblings == 1);
    shoal_reply_fini(&reply);
    CHECK(shoal_delete(shoal, shoal_text("b"), shoal_text("last"), NULL, &reply) == 0);
    CHECK(!reply.failed && reply.siblings == 0);
    shoal_reply_fini(&reply);
    shoal_close(shoal);
    shoal_reply_fini(&reply);
}

static unsigned count_threads(void)
{
    FILE *status = fopen("/proc/self/status", "r");
    unsigned threads = 0;
    char line[128];

    while (status && fgets(line, sizeof(line), status)) {
        if (strncmp(line, "Threads:", 8) == 0)
            threads = (unsigned)strtoul(line + 8, NULL, 10);
    }
    if (status)
        (void)fclose(status);
    return threads;
}

static void check_descriptors(const struct shoal *shoal)
{
    int watched = 0;

    for (int fd = 3; fd < DESCRIPTORS_MAX; fd++) {
        const int flags = fcntl(fd, F_GETFD);

        CHECK(flags < 0 || (flags & FD_CLOEXEC));
        watched += flags >= 0;
    }
    CHECK(watched >= 2); /* the handle's, and a connection */
    CHECK(fcntl(shoal_fd(shoal), F_GETFD) >= 0);
}

static void part_neighbours(const char *node)
{
    struct shoal *shoal = open_handle(node);
    struct shoal_reply reply = put(shoal, "k", "v", NULL);

    shoal_reply_fini(&reply);
    check_descriptors(shoal);
    CHECK(count_threads() == 1);
    CHECK(bytes_compare() + mem_alloc() + message_size() == 6);
    shoal_close(shoal);
}

/* Another process has the connections open: that must neither end them nor keep them. Waits for a
 * line on standard input, before which the node is killed. */
static void part_fork(const char *node)
{
    struct shoal *shoal = open_handle(node);
    struct shoal_reply reply = put(shoal, "k", "v", NULL);
    uint64_t begin_us;
    pid_t child;
    int status;

    shoal_reply_fini(&reply);
    child = fork();
    if (child == 0) {
        shoal_close(shoal);
        _exit(0);
    }
    CHECK(waitpid(child, &status, 0) == child && status == 0);
    reply = get(shoal, "k", NULL);
    CHECK(!reply.failed && reply.value_count == 1 && reply.attempts == 1);
    shoal_reply_fini(&reply);

    child = fork();
    if (child == 0) {
        (void)pause();
        _exit(0);
    }
    puts("ready");
    (void)fflush(stdout);
    CHECK(getchar() != EOF);
    /* The end of the connections is seen once; then there is nothing to wake up for. */
    for (int i = 0; i < PAUSES; i++)
        CHECK(shoal_step(shoal, PAUSE_MS) == 0);
    begin_us = shoal_now_us();
    for (int i = 0; i < PAUSES; i++)
        CHECK(shoal_step(shoal, PAUSE_MS) == 0);
    CHECK(shoal_now_us() - begin_us >= (uint64_t)(PAUSES - 1) * PAUSE_MS * 1000);
    CHECK(kill(child, SIGKILL) == 0 && waitpid(child, &status, 0) == child);
    shoal_close(shoal);
}

/* Started with little memory. The key `large` has a large value. */
static void part_memory(const char *node)
{
    struct shoal *shoal = open_handle(node);
    struct shoal_request request = {0};
    struct shoal_reply reply = put(shoal, "small", "v", NULL);
    static char value[VALUE_LARGE];

    CHECK(!reply.failed);
    shoal_reply_fini(&reply);
    request.method = SHOAL_PUT;
    request.bucket = shoal_text("b");
    request.key = shoal_text("larger");
    request.value = shoal_view(value, sizeof(value));
    CHECK(shoal_submit(shoal, &request, NULL) == -ENOMEM);
    reply = get(shoal, "large", NULL);
    CHECK(reply.failed && reply.message[0]);
    printf("%s: %s\n", reply.code, reply.message);
    shoal_reply_fini(&reply);
    reply = get(shoal, "small", NULL);
    CHECK(!reply.failed && reply.value_count == 1);
    shoal_reply_fini(&reply);
    shoal_close(shoal);
}

struct race {
    struct shoal *rival;
    int calls, interruptions;
    enum shoal_change change;
    char text[32];
};

/* Appends a character, while another client changes the register. */
static enum shoal_change append(void *context, const struct shoal_register *old,
                                struct shoal_bytes *ret_value)
{
    struct race *race = context;
    struct shoal_reply reply = {0};

    if (race->calls++ < race->interruptions)
        CHECK(shoal_register_add(race->rival, shoal_text("b"), shoal_text("k"), 1, NULL, &reply) ==
              0);
    shoal_reply_fini(&reply);
    (void)snprintf(race->text, sizeof(race->text), "%.*s0", (int)old->value.size,
                   old->exists ? (const char *)old->value.data : "");
    *ret_value = shoal_text(race->text);
    return race->change;
}

static enum shoal_change forget_value(void *context, const struct shoal_register *old,
                                      struct shoal_bytes *ret_value)
{
    (void)context, (void)old, (void)ret_value;
    return SHOAL_CHANGE_PUT;
}

/* Tries each way of writing its own register, and writes another. */
static enum shoal_change write_own(void *shoal, const struct shoal_register *old,
                                   struct shoal_bytes *ret_value)
{
    const struct shoal_bytes bucket = shoal_text("b"), key = shoal_text("session");
    const struct shoal_register_request writes[] = {
        {.method = SHOAL_REGISTER_PUT, .bucket = bucket, .key = shoal_text("sess")},
        {.method = SHOAL_REGISTER_DELETE, .bucket = bucket, .key = key}};
    const struct shoal_request drop = {.method = SHOAL_DROP,
                                       .bucket = bucket,
                                       .key = writes[0].key,
                                       .options = {.set = SHOAL_OPTION_REGISTERS}};
    const struct shoal_op op = {.action = SHOAL_OP_DELETE, .bucket = bucket, .key = key};
    const struct shoal_commit_request commit = {
        .size = sizeof(commit), .ops = &op, .op_count = 1, .op_size = sizeof(op)};
    struct shoal_reply replies[2];

    CHECK(shoal_register_call(shoal, &writes[1], replies) == SHOAL_E_OWN_WRITE);
    CHECK(shoal_register_call_many(shoal, writes, 2, replies) == SHOAL_E_OWN_WRITE);
    CHECK(shoal_commit_call(shoal, &commit, replies) == SHOAL_E_OWN_WRITE);
    CHECK(shoal_call(shoal, &drop, replies) == SHOAL_E_OWN_WRITE);
    CHECK(shoal_register_call(shoal, &writes[0], replies) == 0 && !replies[0].failed);
    shoal_reply_fini(replies);
    *ret_value = old->value;
    return SHOAL_CHANGE_PUT;
}

static bool expires_after(struct shoal *shoal, const struct shoal_modifier *modifier, int outcome)
{
    const struct shoal_bytes bucket = shoal_text("b"), key = shoal_text("session");
    struct shoal_reply reply = {0};
    bool expires;

    CHECK(shoal_register_modify(shoal, bucket, key, modifier, &reply) == outcome && !reply.failed);
    shoal_reply_fini(&reply);
    CHECK(shoal_register_get(shoal, bucket, key, NULL, &reply) == 0);
    CHECK(shoal_register_of(&reply).value.size == 1);
    expires = shoal_register_of(&reply).expires_ms != 0;
    shoal_reply_fini(&reply);
    return expires;
}

static void check_modify_loses_nothing(struct shoal *shoal)
{
    const struct shoal_register_options hour = {.ttl_ms = 3600000};
    struct shoal_modifier modifier = {.decide = forget_value, .context = shoal};
    struct shoal_reply reply = {0};

    CHECK(shoal_register_put(shoal, shoal_text("b"), shoal_text("session"), shoal_text("v"), &hour,
                             &reply) == 0);
    shoal_reply_fini(&reply);
    CHECK(expires_after(shoal, &modifier, SHOAL_E_ARGUMENT));
    modifier.decide = write_own;
    CHECK(expires_after(shoal, &modifier, SHOAL_E_EXPIRY));
    modifier.ttl_ms = SHOAL_TTL_KEEP;
    CHECK(expires_after(shoal, &modifier, 0));
    modifier.ttl_ms = SHOAL_TTL_NEVER;
    CHECK(!expires_after(shoal, &modifier, 0));
}

static void part_modify(const char *node)
{
    const struct shoal_bytes bucket = shoal_text("b"), key = shoal_text("k");
    struct race race = {.rival = open_handle(node), .interruptions = 2, .change = SHOAL_CHANGE_PUT};
    struct shoal_modifier modifier = {.decide = append, .context = &race};
    struct shoal *shoal = open_handle(node);
    struct shoal_reply reply = {0};

    CHECK(shoal_register_modify(shoal, bucket, key, &modifier, &reply) == 0);
    CHECK(!reply.failed && race.calls == 3);
    shoal_reply_fini(&reply);
    CHECK(shoal_register_add(shoal, bucket, key, 1, NULL, &reply) == 0);
    CHECK(shoal_register_of(&reply).sum == 21);
    shoal_reply_fini(&reply);
    race.change = SHOAL_CHANGE_NONE;
    CHECK(shoal_register_modify(shoal, bucket, key, &modifier, &reply) == 0);
    CHECK(reply.method == SHOAL_REGISTER_GET && shoal_register_of(&reply).value.size == 2);
    shoal_reply_fini(&reply);
    race.change = SHOAL_CHANGE_DELETE;
    CHECK(shoal_register_modify(shoal, bucket, key, &modifier, &reply) == 0);
    shoal_reply_fini(&reply);
    CHECK(shoal_register_get(shoal, bucket, key, NULL, &reply) == 0);
    CHECK(!reply.failed && !shoal_register_of(&reply).exists);
    shoal_reply_fini(&reply);
    race.change = SHOAL_CHANGE_PUT;
    race.interruptions = INT_MAX;
    modifier.timeout_ms = 1000;
    CHECK(shoal_register_modify(shoal, bucket, key, &modifier, &reply) == 0);
    CHECK(strcmp(reply.code, "conflict") == 0 && reply.may_apply == 0);
    shoal_reply_fini(&reply);
    check_modify_loses_nothing(shoal);
    shoal_close(race.rival);
    shoal_close(shoal);
}

static void part_locks(const char *node)
{
    const struct shoal_bytes bucket = shoal_text("b"), key = shoal_text("lock");
    struct shoal *shoal = open_handle(node);
    struct shoal_lock *first = NULL, *busy = NULL, *next = NULL;
    struct shoal_reply reply;

    CHECK(shoal_lock_open(shoal, bucket, key, NULL, 0, &first) == 0 && shoal_lock_wait(first) == 0);
    CHECK(shoal_lock_state(first) == SHOAL_LOCK_HELD &&
          shoal_lock_until_us(first) > shoal_now_us());
    CHECK(shoal_lock_open(shoal, bucket, key, NULL, -1, &next) == 0);
    CHECK(shoal_lock_open(shoal, bucket, key, NULL, 20, &busy) == 0 && shoal_lock_wait(busy) == 0);
    CHECK(shoal_lock_state(busy) == SHOAL_LOCK_BUSY && shoal_lock_token(busy) == 0);
    shoal_lock_release(first);
    CHECK(shoal_lock_wait(next) == 0 && shoal_lock_wait(first) == 0);
    CHECK(shoal_lock_state(first) == SHOAL_LOCK_RELEASED);
    CHECK(shoal_lock_token(next) > shoal_lock_token(first));
    shoal_lock_release(next);
    CHECK(shoal_step(shoal, 0) == 0);
    shoal_lock_close(next); /* while its delete is under way */
    while (shoal_under_way(shoal) > 0)
        CHECK(shoal_step(shoal, -1) == 0);
    CHECK(!shoal_next(shoal, &reply));
    shoal_close(shoal); /* frees the other two */
}

/* The bucket has the keys "map" and "set". */
static void check_scan(struct shoal *shoal, struct shoal_bytes bucket)
{
    struct shoal_scan_request request = {
        .bucket = bucket, .after = shoal_text("ma"), .reverse = true, .limit = 1};
    struct shoal_scan_page page;
    struct shoal_reply reply;
    struct shoal_entry entry;

    for (const char *const *key = (const char *const[]){"set", "map", NULL}; *key; key++) {
        CHECK(shoal_scan_call(shoal, &request, &reply) == 0 && shoal_scan_open(&reply, &page));
        CHECK(shoal_page_next(&page.keys, &entry) && memcmp(entry.key.data, *key, 3) == 0);
        request.cursor = shoal_view(page.cursor, page.cursor_size);
        shoal_reply_fini(&reply);
    }
    request.limit = SHOAL_SCAN_LIMIT_MAX + 1;
    CHECK(shoal_scan_call(shoal, &request, &reply) == SHOAL_E_OPTIONS);
    request.before = shoal_view(NULL, 1);
    CHECK(shoal_scan_call(shoal, &request, &reply) == SHOAL_E_ARGUMENT);
    CHECK(shoal_scan_submit(shoal, NULL, NULL) == SHOAL_E_ARGUMENT &&
          !shoal_scan_open(NULL, &page));
}

static void part_types(const char *node)
{
    const struct shoal_bytes bucket = shoal_text("b"), name = shoal_text("n");
    const struct shoal_edit edit = {.action = SHOAL_EDIT_ADD, .name = name, .amount = -3};
    const struct shoal_edits edits = {&edit, 1};
    struct shoal *shoal = open_handle(node);
    struct shoal_reply reply = {0};
    struct shoal_typed typed;
    struct shoal_item item;

    CHECK(shoal_add(shoal, bucket, shoal_text("counter"), INT64_MIN, NULL, &reply) == 0);
    CHECK(shoal_typed_open(&reply, &typed) && typed.value == INT64_MIN);
    shoal_reply_fini(&reply);
    CHECK(shoal_change_set(shoal, bucket, shoal_text("set"), edits, NULL, &reply) == 0);
    CHECK(shoal_typed_open(&reply, &typed) && typed.size == 1);
    shoal_reply_fini(&reply);
    CHECK(shoal_change_map(shoal, bucket, shoal_text("set"), edits, NULL, &reply) == 0);
    CHECK(!shoal_typed_open(&reply, &typed) && strcmp(reply.code, "wrong_type") == 0);
    shoal_reply_fini(&reply);
    CHECK(shoal_change_map(shoal, bucket, shoal_text("map"), edits, NULL, &reply) == 0);
    shoal_reply_fini(&reply);
    CHECK(shoal_read(shoal, bucket, shoal_text("map"), NULL, &reply) == 0);
    CHECK(shoal_typed_open(&reply, &typed) && typed.type == SHOAL_TYPE_MAP &&
          shoal_typed_next(&typed, &item) && item.count == -3);
    shoal_reply_fini(&reply);
    check_scan(shoal, bucket);
    shoal_close(shoal);
}

enum { MANY = 2500 };

/* How many replies have this code and number of values. Ends them all. */
static unsigned count_replies(struct shoal_reply *replies, const char *code, unsigned value_count)
{
    unsigned count = 0;

    for (unsigned i = 0; i < MANY; i++) {
        count += strcmp(replies[i].code, code) == 0 && replies[i].value_count == value_count;
        shoal_reply_fini(&replies[i]);
    }
    return count;
}

static void part_batches(const char *node)
{
    static unsigned numbers[MANY];
    static struct shoal_bytes names[MANY];
    static struct shoal_pair pairs[MANY];
    static struct shoal_reply replies[MANY];
    const struct shoal_bytes bucket = shoal_text("many");
    const struct shoal_keys keys = {names, MANY};
    const struct shoal_options too_many = {.set = SHOAL_OPTION_R, .r = 9};
    const struct shoal_request ping = {.method = SHOAL_PING, .tag = 77};
    struct shoal *shoal = open_handle(node);
    unsigned in_order = 0;

    for (unsigned i = 0; i < MANY; i++) {
        numbers[i] = i;
        names[i] = pairs[i].key = pairs[i].value = shoal_view(&numbers[i], sizeof(numbers[i]));
    }
    CHECK(shoal_submit(shoal, &ping, NULL) == 0);
    CHECK(shoal_put_many(shoal, bucket, (struct shoal_pairs){pairs, MANY}, NULL, replies) == 0);
    CHECK(count_replies(replies, "", 0) == MANY);
    CHECK(shoal_next(shoal, &replies[0]) && replies[0].tag == 77);
    shoal_reply_fini(&replies[0]);
    CHECK(shoal_get_many(shoal, bucket, keys, NULL, replies) == 0);
    for (unsigned i = 0; i < MANY; i++)
        in_order +=
            replies[i].value_count == 1 && memcmp(replies[i].values[0].data, &i, sizeof(i)) == 0;
    CHECK(count_replies(replies, "", 1) == MANY && in_order == MANY);
    CHECK(shoal_get_many(shoal, bucket, keys, &too_many, replies) == 0);
    CHECK(strcmp(replies[0].code, "bad_request") == 0);
    CHECK(count_replies(replies, "not_sent", 0) >= MANY - 2000);
    CHECK(shoal_call_many(shoal, &ping, 1, replies) == SHOAL_E_ARGUMENT);
    CHECK(shoal_delete_many(shoal, bucket, keys, NULL, replies) == 0);
    CHECK(count_replies(replies, "", 0) == MANY);
    pairs[MANY - 1].key.size = 0;
    CHECK(shoal_put_many(shoal, bucket, (struct shoal_pairs){pairs, MANY}, NULL, replies) ==
          SHOAL_E_SIZE);
    CHECK(shoal_get_many(shoal, bucket, keys, NULL, replies) == 0);
    CHECK(count_replies(replies, "", 0) == MANY);
    shoal_close(shoal);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(const char *node);
    } parts[] = {
        {"arguments", part_arguments},   {"options", part_options}, {"fork", part_fork},
        {"neighbours", part_neighbours}, {"memory", part_memory},   {"modify", part_modify},
        {"locks", part_locks},           {"types", part_types},     {"batches", part_batches},
    };

    for (unsigned i = 0; argc == 3 && i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (strcmp(argv[1], parts[i].name) == 0) {
            parts[i].run(argv[2]);
            puts(faults ? "FAILED" : "passed");
            return faults ? 1 : 0;
        }
    }
    (void)fputs("usage: libshoal_user PART HOST:PORT\n", stderr);
    return 2;
}
