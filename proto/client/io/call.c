/* SPDX-License-Identifier: Apache-2.0
 *
 * The blocking calls, which are built on shoal_submit, shoal_step and shoal_take. */
#include "proto/client/io/handle.h"

/* The loop ends, because every request gets a reply by its deadline. */
int handle_await(struct shoal *shoal, uint64_t id, struct shoal_reply *ret_reply)
{
    int r = 0;

    while (r == 0 && !shoal_take(shoal, id, ret_reply))
        r = shoal_step(shoal, -1);
    return r;
}

int shoal_call(struct shoal *shoal, const struct shoal_request *request,
               struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    int r;

    if (!ret_reply)
        return SHOAL_E_ARGUMENT;
    r = shoal_submit(shoal, request, &id);
    return r ? r : handle_await(shoal, id, ret_reply);
}

static int call(struct shoal *shoal, struct shoal_request *request,
                const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    if (options)
        request->options = *options;
    return shoal_call(shoal, request, ret_reply);
}

int shoal_get(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
              const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    struct shoal_request request = {.method = SHOAL_GET, .bucket = bucket, .key = key};

    return call(shoal, &request, options, ret_reply);
}

int shoal_put(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
              struct shoal_bytes value, const struct shoal_options *options,
              struct shoal_reply *ret_reply)
{
    struct shoal_request request = {
        .method = SHOAL_PUT, .bucket = bucket, .key = key, .value = value};

    return call(shoal, &request, options, ret_reply);
}

int shoal_delete(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                 const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    struct shoal_request request = {.method = SHOAL_DELETE, .bucket = bucket, .key = key};

    return call(shoal, &request, options, ret_reply);
}

int shoal_read(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
               const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    struct shoal_options typed = options ? *options : (struct shoal_options){0};

    typed.set |= SHOAL_OPTION_TYPED;
    return shoal_get(shoal, bucket, key, &typed, ret_reply);
}

int shoal_scan_submit(struct shoal *shoal, const struct shoal_scan_request *request,
                      uint64_t *ret_id)
{
    uint64_t id = 0;
    const int r = shoal && request ? client_submit_scan(&shoal->client, request, shoal_now_us(),
                                                        &shoal->effects, &id)
                                   : SHOAL_E_ARGUMENT;

    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

int shoal_scan_call(struct shoal *shoal, const struct shoal_scan_request *request,
                    struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    const int r = ret_reply ? shoal_scan_submit(shoal, request, &id) : SHOAL_E_ARGUMENT;

    return r ? r : handle_await(shoal, id, ret_reply);
}

int shoal_follow_submit(struct shoal *shoal, const struct shoal_follow_request *request,
                        uint64_t *ret_id)
{
    uint64_t id = 0;
    const int r = shoal && request ? client_submit_follow(&shoal->client, request, shoal_now_us(),
                                                          &shoal->effects, &id)
                                   : SHOAL_E_ARGUMENT;

    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

int shoal_follow_call(struct shoal *shoal, const struct shoal_follow_request *request,
                      struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    const int r = ret_reply ? shoal_follow_submit(shoal, request, &id) : SHOAL_E_ARGUMENT;

    return r ? r : handle_await(shoal, id, ret_reply);
}

int shoal_change_call(struct shoal *shoal, const struct shoal_change_request *request,
                      struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    int r;

    if (!shoal || !ret_reply)
        return SHOAL_E_ARGUMENT;
    /* This step notices connections that were closed since the last call. An increment that is sent
     * on such a connection would fail, because it is never repeated. */
    r = shoal_step(shoal, 0);
    if (r == 0)
        r = shoal_change_submit(shoal, request, &id);
    return r ? r : handle_await(shoal, id, ret_reply);
}

static int call_change(struct shoal *shoal, struct shoal_change_request *request,
                       const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    if (options)
        request->options = *options;
    return shoal_change_call(shoal, request, ret_reply);
}

int shoal_add(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
              int64_t amount, const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    struct shoal_change_request request = {
        .type = SHOAL_TYPE_COUNTER, .bucket = bucket, .key = key, .amount = amount};

    return call_change(shoal, &request, options, ret_reply);
}

int shoal_change_set(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                     struct shoal_edits edits, const struct shoal_options *options,
                     struct shoal_reply *ret_reply)
{
    struct shoal_change_request request = {.type = SHOAL_TYPE_SET,
                                           .bucket = bucket,
                                           .key = key,
                                           .edits = edits.at,
                                           .edit_count = edits.count};

    return call_change(shoal, &request, options, ret_reply);
}

int shoal_change_map(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                     struct shoal_edits edits, const struct shoal_options *options,
                     struct shoal_reply *ret_reply)
{
    struct shoal_change_request request = {.type = SHOAL_TYPE_MAP,
                                           .bucket = bucket,
                                           .key = key,
                                           .edits = edits.at,
                                           .edit_count = edits.count};

    return call_change(shoal, &request, options, ret_reply);
}

int shoal_register_call(struct shoal *shoal, const struct shoal_register_request *request,
                        struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    int r;

    if (!ret_reply)
        return SHOAL_E_ARGUMENT;
    r = shoal_register_submit(shoal, request, &id);
    return r ? r : handle_await(shoal, id, ret_reply);
}

static int call_register(struct shoal *shoal, struct shoal_register_request *request,
                         const struct shoal_register_options *options,
                         struct shoal_reply *ret_reply)
{
    if (options)
        request->options = *options;
    return shoal_register_call(shoal, request, ret_reply);
}

int shoal_register_get(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                       const struct shoal_register_options *options, struct shoal_reply *ret_reply)
{
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_GET, .bucket = bucket, .key = key};

    return call_register(shoal, &request, options, ret_reply);
}

int shoal_register_put(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                       struct shoal_bytes value, const struct shoal_register_options *options,
                       struct shoal_reply *ret_reply)
{
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_PUT, .bucket = bucket, .key = key, .value = value};

    return call_register(shoal, &request, options, ret_reply);
}

int shoal_register_delete(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                          const struct shoal_register_options *options,
                          struct shoal_reply *ret_reply)
{
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_DELETE, .bucket = bucket, .key = key};

    return call_register(shoal, &request, options, ret_reply);
}

int shoal_register_touch(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                         const struct shoal_register_options *options,
                         struct shoal_reply *ret_reply)
{
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_TOUCH, .bucket = bucket, .key = key};

    return call_register(shoal, &request, options, ret_reply);
}

int shoal_register_add(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                       int64_t amount, const struct shoal_register_options *options,
                       struct shoal_reply *ret_reply)
{
    struct shoal_register_request request = {
        .method = SHOAL_REGISTER_ADD, .bucket = bucket, .key = key, .amount = amount};

    return call_register(shoal, &request, options, ret_reply);
}

bool handle_is_deciding(const struct shoal *shoal, struct shoal_bytes bucket,
                        struct shoal_bytes key, bool is_prefix)
{
    if ((!bucket.data && bucket.size > 0) || (!key.data && key.size > 0))
        return false; /* The request's own check reports this. */
    for (size_t i = 0; i < DECIDING_MAX; i++) {
        const struct deciding *each = &shoal->deciding[i];
        const size_t compared = is_prefix ? MIN(key.size, each->key_size) : each->key_size;

        if (each->until_us && shoal_now_us() < each->until_us &&
            bytes_equal(bytes_of(each->bucket, each->bucket_size),
                        bytes_of(bucket.data, bucket.size)) &&
            bytes_equal(bytes_of(each->key, compared), bytes_of(key.data, key.size)))
            return true;
    }
    return false;
}

/* The get of this register has checked the sizes of its name. */
static struct deciding *mark_deciding(struct shoal *shoal,
                                      const struct shoal_register_request *write)
{
    struct deciding *mark = &shoal->deciding[0];

    for (size_t i = 1; i < DECIDING_MAX; i++)
        if (shoal->deciding[i].until_us < mark->until_us)
            mark = &shoal->deciding[i];
    mark->until_us = shoal_now_us() + (uint64_t)write->options.timeout_ms * 1000;
    mark->bucket_size = write->bucket.size;
    mark->key_size = write->key.size;
    memcpy(mark->bucket, write->bucket.data, mark->bucket_size);
    memcpy(mark->key, write->key.data, mark->key_size);
    return mark;
}

/* Calls `decide`, and checks that its change loses nothing by accident. */
static int decide(struct shoal *shoal, const struct shoal_modifier *modifier,
                  const struct shoal_register *old, struct shoal_register_request *write,
                  enum shoal_change *ret_change)
{
    static const char not_set;
    struct deciding *mark = mark_deciding(shoal, write);

    write->value = shoal_view(&not_set, 0);
    *ret_change = modifier->decide(modifier->context, old, &write->value);
    mark->until_us = 0;
    if (*ret_change != SHOAL_CHANGE_PUT)
        return (unsigned)*ret_change > SHOAL_CHANGE_DELETE ? SHOAL_E_ARGUMENT : 0;
    if ((const void *)write->value.data == &not_set)
        return SHOAL_E_ARGUMENT;
    return old->expires_ms && !modifier->ttl_ms ? SHOAL_E_EXPIRY : 0;
}

/* Makes one attempt of shoal_register_modify: a get, and at most one write. */
static int modify_once(struct shoal *shoal, struct shoal_register_request write,
                       const struct shoal_modifier *modifier, struct shoal_reply *ret_reply)
{
    const struct shoal_register_options timeout = {.timeout_ms = write.options.timeout_ms};
    CLEANUP(shoal_reply_fini) struct shoal_reply seen = {0};
    enum shoal_change change = SHOAL_CHANGE_NONE;
    struct shoal_register old;
    int r = shoal_register_get(shoal, write.bucket, write.key, &timeout, &seen);

    if (r)
        return r;
    old = shoal_register_of(&seen);
    r = seen.failed ? 0 : decide(shoal, modifier, &old, &write, &change);
    if (r)
        return r;
    if (change == SHOAL_CHANGE_NONE || (change == SHOAL_CHANGE_DELETE && !old.exists)) {
        *ret_reply = seen;
        ret_reply->may_apply = seen.failed ? 0 : -1;
        seen.memory = NULL;
        return 0;
    }
    if (change == SHOAL_CHANGE_DELETE) {
        write.method = SHOAL_REGISTER_DELETE;
        write.value = shoal_view(NULL, 0);
        write.options.ttl_ms = 0;
    }
    write.options.version = old.version;
    return shoal_register_call(shoal, &write, ret_reply);
}

int handle_step_until(struct shoal *shoal, uint64_t end_us)
{
    int r = 0;

    for (uint64_t now_us = shoal_now_us(); r == 0 && now_us < end_us; now_us = shoal_now_us())
        r = shoal_step(shoal, (int)((end_us - now_us + 999) / 1000));
    return r;
}

int shoal_register_modify(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                          const struct shoal_modifier *modifier, struct shoal_reply *ret_reply)
{
    const uint32_t timeout_ms =
        modifier && modifier->timeout_ms ? modifier->timeout_ms : SHOAL_TIMEOUT_MS_DEFAULT;
    const uint64_t end_us = shoal_now_us() + (uint64_t)timeout_ms * 1000;
    const struct shoal_register_request write = {
        .method = SHOAL_REGISTER_PUT,
        .bucket = bucket,
        .key = key,
        .options = {.condition = SHOAL_IF_MATCH,
                    .ttl_ms =
                        modifier && modifier->ttl_ms != SHOAL_TTL_NEVER ? modifier->ttl_ms : 0,
                    .timeout_ms = timeout_ms}};

    if (!shoal || !modifier || !modifier->decide || !ret_reply)
        return SHOAL_E_ARGUMENT;
    if (handle_refuses_ttl(shoal, modifier->ttl_ms))
        return SHOAL_E_TTL;
    for (unsigned conflicts = 0;; conflicts++) {
        int r = modify_once(shoal, write, modifier, ret_reply);
        uint64_t again_us;

        if (r || strcmp(ret_reply->code, rpc_error_text(RPC_CONFLICT)) != 0)
            return r;
        again_us = shoal_now_us() + lease_pause_us(&shoal->prng, conflicts);
        if (again_us >= end_us)
            return 0;
        shoal_reply_fini(ret_reply);
        r = handle_step_until(shoal, again_us);
        if (r)
            return r;
    }
}
