/* SPDX-License-Identifier: Apache-2.0
 *
 * bench: a closed loop. Each slot has one request under way all the time; when its reply comes,
 * the next one is sent. With --rate it is an open loop: requests are due at fixed times, and a
 * latency counts from that time. With --runs one process does several runs, and remembers from one
 * to the next the contexts that its puts were answered with. */
#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "proto/tool/cli/request_stats.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/wait.h"

#include <inttypes.h>

enum {
    SECONDS_DEFAULT = 10,
    DEPTH_DEFAULT = 16,
    KEY_TEXT_SIZE = 24,
    ERRORS_TEXT_SIZE = 512,
    LINE_SIZE = 512,
    WORDS_MAX = 32,
    CONTEXT_SIZE_MAX = 127, /* larger contexts are not remembered */
};

enum bench_mode {
    MODE_MIXED,
    MODE_INSERT,
    MODE_UPDATE,
    MODE_GET,
    MODE_COUNTER_ADD,
    MODE_SET_ADD,
    MODE_REGISTER_GET,
    MODE_REGISTER_PUT,
    MODE_REGISTER_ADD,
};

/* The context from a key's last answer. */
struct context {
    uint8_t size; /* 0 if the context is not known */
    uint8_t data[CONTEXT_SIZE_MAX];
};

struct bench {
    struct tool *tool;
    const struct arguments *arguments; /* the flags of the current run */
    enum bench_mode mode;
    struct prng prng;
    struct context *contexts; /* indexed by the key's number */
    uint64_t context_count;
    uint64_t *versions; /* The highest version that this process has seen of each register. */
    uint64_t version_count;
    uint64_t inserted; /* how many keys MODE_INSERT has inserted */
    uint8_t *value;
    unsigned slots;
    uint64_t sent, not_found, siblings, conflicts;
    uint64_t begun_us, end_us;
    struct request_stats gets, puts;
};

static struct context *context_of(const struct bench *bench, uint64_t key)
{
    return key < bench->context_count ? &bench->contexts[key] : NULL;
}

static void remember(struct bench *bench, const struct shoal_reply *reply)
{
    struct context *context = context_of(bench, (uint32_t)reply->tag);

    if (!context)
        return;
    context->size = 0;
    if (reply->failed || reply->context.size > CONTEXT_SIZE_MAX || reply->context.size == 0)
        return;
    context->size = (uint8_t)reply->context.size;
    memcpy(context->data, reply->context.data, context->size);
}

static bool over(const struct bench *bench)
{
    const uint64_t requests = bench->arguments->requests;

    return (requests && bench->sent >= requests) || shoal_now_us() >= bench->end_us;
}

static void make_get(struct shoal_request *request)
{
    request->method = SHOAL_GET;
    request->options.set &=
        ~(uint32_t)(SHOAL_OPTION_W | SHOAL_OPTION_PW | SHOAL_OPTION_DW | SHOAL_OPTION_OVERWRITE);
}

static void make_put(const struct bench *bench, struct shoal_request *request)
{
    const struct arguments *arguments = bench->arguments;

    request->method = SHOAL_PUT;
    request->value = (struct shoal_bytes){bench->value, arguments->value_size};
    request->options.set &= ~(uint32_t)SHOAL_OPTION_NOTFOUND_OK;
    if (bench->mode == MODE_MIXED && !arguments->sibling && !arguments->options.lww) {
        request->options.overwrite = true;
        request->options.set |= SHOAL_OPTION_OVERWRITE | SHOAL_OPTION_NODE_READS;
    } else {
        request->options.set &=
            ~(uint32_t)(SHOAL_OPTION_R | SHOAL_OPTION_PR | SHOAL_OPTION_OVERWRITE);
    }
}

/* Makes a put with the context of the key's previous put. If that is not known, it makes a get to
 * fetch one. */
static void make_update(const struct bench *bench, struct shoal_request *request)
{
    const struct context *context = context_of(bench, request->tag);

    if (!context || context->size == 0) {
        make_get(request);
        return;
    }
    make_put(bench, request);
    request->options.context = (struct shoal_bytes){context->data, context->size};
    request->options.set |= SHOAL_OPTION_CONTEXT;
}

/* Returns when the next request is due, or 0 in a closed loop. */
static uint64_t due_us(const struct bench *bench)
{
    const uint64_t rate = bench->arguments->rate;

    return rate ? bench->begun_us + bench->sent * 1000000 / rate : 0;
}

/* Returns a request's tag. Its low half is the key's number, and its high half says by how many
 * microseconds the request is late. */
static uint64_t tag_of(const struct bench *bench, uint64_t key)
{
    const uint64_t late_us = bench->arguments->rate ? shoal_now_us() - due_us(bench) : 0;

    return MIN(late_us, UINT32_MAX) << 32 | MIN(key, UINT32_MAX);
}

static int submit_register(struct bench *bench, const struct shoal_request *plain)
{
    struct shoal_register_request request = {.method = SHOAL_REGISTER_GET,
                                             .bucket = plain->bucket,
                                             .key = plain->key,
                                             .options.timeout_ms = plain->options.timeout_ms,
                                             .tag = tag_of(bench, plain->tag)};

    if (bench->mode != MODE_REGISTER_GET)
        request.options.ttl_ms = plain->options.ttl_ms;
    if (bench->mode == MODE_REGISTER_ADD) {
        request.method = SHOAL_REGISTER_ADD;
        request.amount = 1;
    } else if (bench->mode == MODE_REGISTER_PUT) {
        request.method = SHOAL_REGISTER_PUT;
        request.value = (struct shoal_bytes){bench->value, bench->arguments->value_size};
        request.options.condition = SHOAL_IF_MATCH;
        request.options.version = bench->versions[plain->tag];
    }
    if (bench->arguments->batch && request.method != SHOAL_REGISTER_ADD)
        return shoal_register_batch_submit(bench->tool->shoal, &request, NULL);
    return shoal_register_submit(bench->tool->shoal, &request, NULL);
}

static int submit_change(struct bench *bench, const struct shoal_request *plain)
{
    char element[KEY_TEXT_SIZE];
    struct shoal_edit edit = {.action = SHOAL_EDIT_ADD};
    struct shoal_change_request request = {.type = SHOAL_TYPE_COUNTER,
                                           .bucket = plain->bucket,
                                           .key = plain->key,
                                           .amount = bench->mode == MODE_COUNTER_ADD,
                                           .options = plain->options,
                                           .tag = tag_of(bench, plain->tag)};

    if (bench->mode == MODE_SET_ADD) {
        (void)snprintf(element, sizeof(element), "e%07" PRIu64,
                       prng_below(&bench->prng, MAX(bench->arguments->value_size, UINT64_C(1))));
        edit.name = shoal_text(element);
        request.type = SHOAL_TYPE_SET;
        request.edits = &edit;
        request.edit_count = 1;
    }
    return shoal_change_submit(bench->tool->shoal, &request, NULL);
}

static void take_register_reply(struct bench *bench, const struct shoal_reply *reply)
{
    const bool conflict = strcmp(reply->code, "conflict") == 0;
    const struct shoal_register found = shoal_register_of(reply);

    if (conflict)
        bench->conflicts++;
    else
        request_stats_add(reply->method == SHOAL_REGISTER_GET ? &bench->gets : &bench->puts, reply);
    bench->not_found += reply->method == SHOAL_REGISTER_GET && !reply->failed && !found.exists;
    if (reply->method == SHOAL_REGISTER_PUT && (conflict || !reply->failed)) {
        uint64_t *version = &bench->versions[(uint32_t)reply->tag];

        /* A version of 0 means that the register has expired. */
        *version = found.version ? MAX(*version, found.version) : 0;
    }
}

static int submit(struct bench *bench)
{
    const struct arguments *arguments = bench->arguments;
    struct shoal_request request = {.bucket =
                                        shoal_text(arguments->bucket ? arguments->bucket : "bench"),
                                    .options = arguments->options};
    char key[KEY_TEXT_SIZE];
    int r;

    request.tag =
        bench->mode == MODE_INSERT ? bench->inserted : prng_below(&bench->prng, arguments->keys);
    (void)snprintf(key, sizeof(key), "key%013" PRIu64, request.tag);
    request.key = shoal_text(key);
    if (bench->mode >= MODE_COUNTER_ADD) {
        r = bench->mode >= MODE_REGISTER_GET ? submit_register(bench, &request)
                                             : submit_change(bench, &request);
        bench->sent += r == 0;
        return r;
    }
    if (bench->mode == MODE_UPDATE)
        make_update(bench, &request);
    else if (bench->mode == MODE_GET ||
             (bench->mode == MODE_MIXED && prng_below(&bench->prng, 100) < arguments->get_percent))
        make_get(&request);
    else
        make_put(bench, &request);
    request.tag = tag_of(bench, request.tag);
    r = (arguments->batch ? shoal_batch_submit : shoal_submit)(bench->tool->shoal, &request, NULL);
    if (r == 0) {
        bench->sent++;
        bench->inserted += bench->mode == MODE_INSERT;
    }
    return r;
}

static void take_replies(struct bench *bench)
{
    struct shoal_reply reply;

    while (shoal_next(bench->tool->shoal, &reply)) {
        reply.latency_us += reply.tag >> 32;
        if (bench->mode >= MODE_REGISTER_GET)
            take_register_reply(bench, &reply);
        else
            request_stats_add(reply.method == SHOAL_GET ? &bench->gets : &bench->puts, &reply);
        if (reply.method == SHOAL_GET && !reply.failed) {
            bench->not_found += reply.value_count == 0;
            bench->siblings += reply.value_count > 1;
        }
        if (reply.method == SHOAL_PUT || bench->mode == MODE_UPDATE)
            remember(bench, &reply);
        shoal_reply_fini(&reply);
    }
}

/* Whether another request may be sent. A batch begins only if there are slots for all its
 * requests. */
static bool has_slot(const struct bench *bench)
{
    const uint64_t batch = MAX(bench->arguments->batch, UINT64_C(1));

    return !over(bench) &&
           shoal_under_way(bench->tool->shoal) + batch - bench->sent % batch <= bench->slots;
}

static void wait_until_due(const struct bench *bench)
{
    const struct shoal *shoal = bench->tool->shoal;
    const int wait_ms = shoal_wait_ms(shoal);
    const uint64_t now_us = shoal_now_us(), us = MAX(due_us(bench), now_us) - now_us;

    if (us > 0 && wait_ms != 0)
        wait_readable(shoal_fd(shoal), wait_ms < 0 ? us : MIN(us, (uint64_t)wait_ms * 1000));
}

static int run(struct bench *bench)
{
    struct shoal *shoal = bench->tool->shoal;
    const bool paced = bench->arguments->rate > 0;
    int r = 0;

    while (r == 0) {
        bool early;

        while (r == 0 && has_slot(bench) && (!paced || due_us(bench) <= shoal_now_us())) {
            r = submit(bench);
            if (bench->arguments->batch && bench->sent % bench->arguments->batch == 0)
                break; /* The batch is full, and shoal_step sends it. */
        }
        early = r == 0 && has_slot(bench);
        if (r == SHOAL_E_FULL && shoal_under_way(shoal) > 0)
            r = 0; /* large values have filled the queue, and the next reply makes room */
        if (r || (!early && shoal_under_way(shoal) == 0))
            break;
        r = shoal_step(shoal, early ? 0 : -1);
        take_replies(bench);
        if (early)
            wait_until_due(bench);
    }
    return r;
}

static void print_line(const char *name, const struct request_stats *stats, double seconds)
{
    const struct histogram *latencies = &stats->latencies;
    char errors[ERRORS_TEXT_SIZE];

    if (latencies->count == 0)
        return;
    printf("%-5s %10" PRIu64 " %10.0f/s   p50 %7.2f  p99 %7.2f  p99.9 %7.2f  max %7.2f ms   "
           "errors: %s\n",
           name, latencies->count, (double)latencies->count / seconds,
           (double)histogram_quantile(latencies, 500) / 1000,
           (double)histogram_quantile(latencies, 990) / 1000,
           (double)histogram_quantile(latencies, 999) / 1000, (double)latencies->max_us / 1000,
           request_stats_errors(stats, errors, sizeof(errors)));
}

static json_t *json_of_stats(const struct request_stats *stats, double seconds)
{
    const struct histogram *latencies = &stats->latencies;
    json_t *errors = json_object();

    for (unsigned i = 0; i < stats->code_count; i++)
        (void)json_object_set_new(errors, stats->codes[i].code,
                                  json_integer((json_int_t)stats->codes[i].count));
    return json_pack("{s:I, s:f, s:I, s:I, s:I, s:I, s:o}", "requests",
                     (json_int_t)latencies->count, "per_second", (double)latencies->count / seconds,
                     "p50_us", (json_int_t)histogram_quantile(latencies, 500), "p99_us",
                     (json_int_t)histogram_quantile(latencies, 990), "p999_us",
                     (json_int_t)histogram_quantile(latencies, 999), "max_us",
                     (json_int_t)latencies->max_us, "errors", errors);
}

static void report(const struct bench *bench)
{
    const double seconds = (double)(shoal_now_us() - bench->begun_us) / 1e6;
    /* The gets of an update only fetch a key's first context, and would flatter its figures. */
    struct request_stats all = bench->mode == MODE_UPDATE ? (struct request_stats){0} : bench->gets;

    request_stats_join(&all, &bench->puts);
    if (bench->arguments->json) {
        json_print(json_pack(
            "{s:f, s:o, s:o, s:o, s:I, s:I, s:I}", "seconds", seconds, "gets",
            json_of_stats(&bench->gets, seconds), "puts", json_of_stats(&bench->puts, seconds),
            "all", json_of_stats(&all, seconds), "not_found", (json_int_t)bench->not_found,
            "siblings", (json_int_t)bench->siblings, "conflicts", (json_int_t)bench->conflicts));
        return;
    }
    print_line("gets", &bench->gets, seconds);
    print_line("puts", &bench->puts, seconds);
    print_line("all", &all, seconds);
    printf("%.1f s, %u under way; gets that found nothing %" PRIu64 ", siblings %" PRIu64 "\n",
           seconds, bench->slots, bench->not_found, bench->siblings);
    if (bench->mode == MODE_REGISTER_PUT)
        printf("conflicts, which are not among the puts: %" PRIu64 "\n", bench->conflicts);
}

static bool mode_of(const char *name, enum bench_mode *ret_mode)
{
    static const char *const names[] = {[MODE_MIXED] = "mixed",
                                        [MODE_INSERT] = "insert",
                                        [MODE_UPDATE] = "update",
                                        [MODE_GET] = "get",
                                        [MODE_COUNTER_ADD] = "counter-add",
                                        [MODE_SET_ADD] = "set-add",
                                        [MODE_REGISTER_GET] = "register-get",
                                        [MODE_REGISTER_PUT] = "register-put",
                                        [MODE_REGISTER_ADD] = "register-add"};

    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        if (strcmp(name, names[i]) == 0) {
            *ret_mode = (enum bench_mode)i;
            return true;
        }
    }
    return false;
}

/* Allocates the contexts for a run that updates keys, or that inserts keys which a later run may
 * update. Returns false if there is no memory. */
static bool make_room(struct bench *bench, uint64_t keys)
{
    const bool inserts = bench->mode == MODE_INSERT && bench->tool->arguments.runs;
    struct context *contexts;

    if ((bench->mode != MODE_UPDATE && !inserts) || keys <= bench->context_count)
        return true;
    if (!mem_available(keys * sizeof(*contexts)))
        return false;
    contexts = mem_alloc(keys * sizeof(*contexts)); /* untouched pages take no memory */
    if (bench->context_count > 0)
        memcpy(contexts, bench->contexts, bench->context_count * sizeof(*contexts));
    mem_free(bench->contexts);
    bench->contexts = contexts;
    bench->context_count = keys;
    return true;
}

static bool make_room_for_versions(struct bench *bench, uint64_t keys)
{
    if (bench->mode != MODE_REGISTER_PUT || keys <= bench->version_count)
        return true;
    if (!mem_available(keys * sizeof(*bench->versions)))
        return false;
    mem_free(bench->versions); /* the answers to conflicts will bring the versions back */
    bench->versions = mem_alloc(keys * sizeof(*bench->versions));
    bench->version_count = keys;
    return true;
}

static enum exit_code run_once(struct bench *bench, const struct arguments *arguments)
{
    uint64_t seconds = arguments->seconds;
    int r;

    if (!mode_of(arguments->mode, &bench->mode)) {
        return tool_complain("--mode takes mixed, insert, update, get, counter-add, set-add, "
                             "register-get, register-put "
                             "or register-add, not '%s'",
                             arguments->mode);
    }
    if (seconds == 0 && arguments->requests == 0)
        seconds = SECONDS_DEFAULT;
    bench->arguments = arguments;
    if (!make_room(bench, arguments->keys) || !make_room_for_versions(bench, arguments->keys))
        return tool_complain("there is no memory for the contexts of so many --keys");
    bench->slots =
        (unsigned)(bench->tool->arguments.connections * bench->tool->arguments.node_count *
                   (arguments->depth ? arguments->depth : DEPTH_DEFAULT));
    bench->slots = MAX(bench->slots, (unsigned)arguments->batch);
    bench->sent = bench->not_found = bench->siblings = bench->conflicts = 0;
    bench->gets = bench->puts = (struct request_stats){0};
    bench->value = mem_resize(bench->value, MAX(arguments->value_size, UINT64_C(1)), 1);
    for (size_t i = 0; i < arguments->value_size; i++)
        bench->value[i] = (uint8_t)prng_next(&bench->prng);
    bench->begun_us = shoal_now_us();
    bench->end_us = seconds ? bench->begun_us + seconds * 1000000 : UINT64_MAX;
    r = run(bench);
    report(bench);
    if (r)
        return tool_refused(r);
    return bench->gets.failed + bench->puts.failed ? TOOL_ERROR : TOOL_OK;
}

/* Does one run, with the flags in `line`. */
static enum exit_code run_line(struct bench *bench, char *line)
{
    CLEANUP(arguments_fini) struct arguments arguments;
    char *words[WORDS_MAX] = {"shoal", "bench"}, *rest = NULL;
    int count = 2;

    for (char *word = strtok_r(line, " \n", &rest); word && count < WORDS_MAX;
         word = strtok_r(NULL, " \n", &rest))
        words[count++] = word;
    if (!arguments_parse(&arguments, count, words, NULL))
        return TOOL_ERROR;
    return run_once(bench, &arguments);
}

static enum exit_code run_lines(struct bench *bench)
{
    enum exit_code code = TOOL_OK;
    char line[LINE_SIZE];

    while (fgets(line, sizeof(line), stdin)) {
        const enum exit_code one = run_line(bench, line);

        code = MAX(code, one);
        if (fflush(stdout))
            return TOOL_ERROR;
    }
    return code;
}

enum exit_code tool_bench(struct tool *tool)
{
    CLEANUP(mem_freep) struct bench *bench = mem_alloc(sizeof(*bench));
    enum exit_code code;

    bench->tool = tool;
    bench->prng.state = shoal_now_us();
    code = tool->arguments.runs ? run_lines(bench) : run_once(bench, &tool->arguments);
    mem_free(bench->contexts);
    mem_free(bench->versions);
    mem_free(bench->value);
    return code;
}
