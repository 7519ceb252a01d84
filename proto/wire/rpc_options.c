/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/rpc_options.h"

#include "proto/model/context_token.h"
#include "proto/wire/auth.h"

enum option_type { OPTION_COUNT, OPTION_QUORUM, OPTION_BOOL, OPTION_TIME, OPTION_TOKEN, OPTION_ID };

enum {
    M_HELLO = 1 << RPC_HELLO,
    M_GET = 1 << RPC_GET,
    M_PUT = 1 << RPC_PUT,
    M_DELETE = 1 << RPC_DELETE,
    M_WRITE = M_PUT | M_DELETE,
    M_KEY = M_GET | M_WRITE,
    M_MEMBERS = (2 << RPC_HOLD) - (1 << RPC_ADD),
    M_LIST = 1 << RPC_LIST,
    M_DROP = 1 << RPC_DROP,
    M_PAGE = M_LIST | M_DROP,
    M_ALL = -1,
};

struct option {
    const char *name;
    size_t name_size;
    enum rpc_option bit;
    enum option_type type;
    int methods;       /* M_...: which may carry it */
    size_t offset;     /* in struct rpc_options */
    uint64_t min, max; /* of numbers */
};

#define NAME(name) name, sizeof(name) - 1
#define AT(field)  offsetof(struct rpc_options, field)

/* In the order of their bits: encoding follows it. */
static const struct option table[] = {
    {NAME("n"), RPC_OPTION_N, OPTION_COUNT, M_KEY, AT(n), 1, RPC_COPIES_MAX},
    {NAME("r"), RPC_OPTION_R, OPTION_QUORUM, M_KEY | M_PAGE, AT(r), 1, RPC_COPIES_MAX},
    {NAME("w"), RPC_OPTION_W, OPTION_QUORUM, M_WRITE | M_DROP, AT(w), 1, RPC_COPIES_MAX},
    {NAME("pr"), RPC_OPTION_PR, OPTION_QUORUM, M_KEY, AT(pr), 0, RPC_COPIES_MAX},
    {NAME("pw"), RPC_OPTION_PW, OPTION_QUORUM, M_WRITE | M_DROP, AT(pw), 0, RPC_COPIES_MAX},
    {NAME("dw"), RPC_OPTION_DW, OPTION_QUORUM, M_WRITE | M_DROP, AT(dw), 0, RPC_COPIES_MAX},
    {NAME("sloppy"), RPC_OPTION_SLOPPY, OPTION_BOOL, M_KEY, AT(sloppy), 0, 0},
    {NAME("lww"), RPC_OPTION_LWW, OPTION_BOOL, M_KEY, AT(lww), 0, 0},
    {NAME("notfound_ok"), RPC_OPTION_NOTFOUND_OK, OPTION_BOOL, M_GET, AT(notfound_ok), 0, 0},
    {NAME("timeout_ms"), RPC_OPTION_TIMEOUT_MS, OPTION_TIME, M_ALL, AT(timeout_ms), 1,
     TIMEOUT_MS_MAX},
    {NAME("return_body"), RPC_OPTION_RETURN_BODY, OPTION_BOOL, M_WRITE | M_LIST, AT(return_body), 0,
     0},
    {NAME("head"), RPC_OPTION_HEAD, OPTION_BOOL, M_GET, AT(head), 0, 0},
    {NAME("explain"), RPC_OPTION_EXPLAIN, OPTION_BOOL, M_KEY, AT(explain), 0, 0},
    {NAME("context"), RPC_OPTION_CONTEXT, OPTION_TOKEN, M_KEY, AT(context), 1,
     CONTEXT_TOKEN_SIZE_MAX},
    {NAME("overwrite"), RPC_OPTION_OVERWRITE, OPTION_BOOL, M_PUT, AT(overwrite), 0, 0},
    {NAME("request_id"), RPC_OPTION_REQUEST_ID, OPTION_ID, M_WRITE, AT(request_id), 0, 0},
    {NAME("retry"), RPC_OPTION_RETRY, OPTION_BOOL, M_WRITE, AT(retry), 0, 0},
    {NAME("ttl_ms"), RPC_OPTION_TTL_MS, OPTION_TIME, M_PUT, AT(ttl_ms), 0, TTL_MS_MAX},
    {NAME("token"), RPC_OPTION_TOKEN, OPTION_TOKEN, M_HELLO, AT(token), 1, AUTH_TOKEN_SIZE_MAX},
    {NAME("clock"), RPC_OPTION_CLOCK, OPTION_BOOL, 1 << RPC_PING, AT(clock), 0, 0},
    {NAME("deadline_ms"), RPC_OPTION_DEADLINE_MS, OPTION_TIME, M_WRITE | M_DROP, AT(deadline_ms), 1,
     RPC_TIME_MAX},
    {NAME("sent_ms"), RPC_OPTION_SENT_MS, OPTION_TIME, M_WRITE, AT(sent_ms), 1, RPC_TIME_MAX},
    {NAME("after_us"), RPC_OPTION_AFTER_US, OPTION_TIME, M_WRITE, AT(after_us), 0, RPC_TIME_MAX},
    {NAME("string_errors"), RPC_OPTION_STRING_ERRORS, OPTION_BOOL, M_HELLO, AT(string_errors), 0,
     0},
    {NAME("plan"), RPC_OPTION_PLAN, OPTION_BOOL, M_MEMBERS, AT(plan), 0, 0},
    {NAME("force"), RPC_OPTION_FORCE, OPTION_BOOL, M_MEMBERS | M_PUT, AT(force), 0, 0},
    {NAME("lost"), RPC_OPTION_LOST, OPTION_BOOL, 1 << RPC_REMOVE | 1 << RPC_REPAIR, AT(lost), 0, 0},
    {NAME("prefix"), RPC_OPTION_PREFIX, OPTION_TOKEN, M_PAGE, AT(prefix), 0, KEY_SIZE_MAX},
    {NAME("cursor"), RPC_OPTION_CURSOR, OPTION_TOKEN, M_PAGE, AT(cursor), 0, RPC_CURSOR_SIZE_MAX},
    {NAME("limit"), RPC_OPTION_LIMIT, OPTION_COUNT, M_PAGE, AT(limit), 1, RPC_PAGE_KEYS_MAX},
};

static const struct {
    const char *name;
    enum rpc_quorum value;
} words[] = {{"one", RPC_QUORUM_ONE}, {"quorum", RPC_QUORUM_MAJORITY}, {"all", RPC_QUORUM_ALL}};

int32_t rpc_quorum_of(int32_t value, unsigned n)
{
    switch (value) {
    case RPC_QUORUM_ONE:
        return 1;
    case RPC_QUORUM_MAJORITY:
        return (int32_t)n / 2 + 1;
    case RPC_QUORUM_ALL:
        return (int32_t)n;
    default:
        return value;
    }
}

void rpc_options_default(struct rpc_options *options)
{
    *options = (struct rpc_options){
        .r = RPC_QUORUM_MAJORITY,
        .w = RPC_QUORUM_MAJORITY,
        .pr = 1,
        .pw = 1,
        .sloppy = true,
        .timeout_ms = TIMEOUT_MS_DEFAULT,
        .limit = RPC_PAGE_KEYS_MAX,
    };
}

static void *field_of(struct rpc_options *options, const struct option *option)
{
    return (char *)options + option->offset;
}

static const void *const_field_of(const struct rpc_options *options, const struct option *option)
{
    return (const char *)options + option->offset;
}

static const struct option *find(struct bytes name)
{
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        if (bytes_equal(name, bytes_of(table[i].name, table[i].name_size)))
            return &table[i];
    }
    return NULL;
}

static bool decode_word(const struct packed *value, int32_t *ret_quorum)
{
    if (!packed_is_bytes(value))
        return false;
    for (unsigned i = 0; i < ARRAY_SIZE(words); i++) {
        if (bytes_equal(value->bytes, bytes_of_string(words[i].name))) {
            *ret_quorum = words[i].value;
            return true;
        }
    }
    return false;
}

static int decode_number(const struct option *option, const struct packed *value,
                         uint64_t *ret_number, struct rpc_refusal *ret_refusal)
{
    const char *or_word =
        option->type == OPTION_QUORUM ? ", or \"one\", \"quorum\" or \"all\"" : "";

    *ret_number = value->number;
    if (value->type == PACKED_UINT && value->number >= option->min && value->number <= option->max)
        return 0;
    if (value->type == PACKED_UINT) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                          "option '%s' must be a number from %llu to %llu%s; got %llu",
                          option->name, (unsigned long long)option->min,
                          (unsigned long long)option->max, or_word,
                          (unsigned long long)value->number);
    }
    return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                      "option '%s' must be a number from %llu to %llu%s; got %s", option->name,
                      (unsigned long long)option->min, (unsigned long long)option->max, or_word,
                      packed_type_text(value->type));
}

static int decode_token(const struct option *option, const struct packed *value,
                        struct bytes *ret_token, struct rpc_refusal *ret_refusal)
{
    struct bytes token = value->bytes;

    if (value->type == PACKED_NIL) { /* as get answers it when there is none */
        *ret_token = bytes_of(NULL, 0);
        return 0;
    }
    if (!packed_is_bytes(value))
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "option '%s' must be bytes or nil; got %s",
                          option->name, packed_type_text(value->type));
    if (token.size < option->min || token.size > option->max) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                          "option '%s' must have %llu to %llu bytes; got %zu", option->name,
                          (unsigned long long)option->min, (unsigned long long)option->max,
                          token.size);
    }
    *ret_token = token;
    return 0;
}

static int decode_id(const struct option *option, const struct packed *value,
                     struct request_id *ret_id, struct rpc_refusal *ret_refusal)
{
    static const struct request_id none;
    struct bytes id = value->bytes;

    if (!packed_is_bytes(value))
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "option '%s' must be %d bytes; got %s",
                          option->name, REQUEST_ID_SIZE, packed_type_text(value->type));
    if (id.size != REQUEST_ID_SIZE)
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "option '%s' must be %d bytes; got %zu",
                          option->name, REQUEST_ID_SIZE, id.size);
    memcpy(ret_id->bytes, id.data, REQUEST_ID_SIZE);
    /* On the wire between nodes, zeros say that there is none. */
    if (memcmp(ret_id->bytes, none.bytes, REQUEST_ID_SIZE) == 0)
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "option '%s' must not be all zeros",
                          option->name);
    return 0;
}

static int decode_value(const struct option *option, const struct packed *value,
                        struct rpc_options *options, struct rpc_refusal *ret_refusal)
{
    void *field = field_of(options, option);
    uint64_t number = 0;
    int r;

    switch (option->type) {
    case OPTION_BOOL:
        if (value->type != PACKED_BOOL) {
            return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                              "option '%s' must be true or false; got %s", option->name,
                              packed_type_text(value->type));
        }
        *(bool *)field = value->number != 0;
        return 0;
    case OPTION_TOKEN:
        return decode_token(option, value, field, ret_refusal);
    case OPTION_ID:
        return decode_id(option, value, field, ret_refusal);
    case OPTION_QUORUM:
        if (decode_word(value, field))
            return 0;
        break;
    case OPTION_COUNT:
    case OPTION_TIME:
        break;
    }
    r = decode_number(option, value, &number, ret_refusal);
    if (r)
        return r;
    if (option->bit == RPC_OPTION_TIMEOUT_MS)
        options->timeout_ms = (uint32_t)number;
    else if (option->type == OPTION_TIME)
        *(uint64_t *)field = number;
    else
        *(int32_t *)field = (int32_t)number;
    return 0;
}

static int decode_option(struct reader *reader, enum rpc_method method, struct rpc_options *options,
                         struct rpc_refusal *ret_refusal)
{
    const struct option *option;
    struct packed name, value;

    if (!packed_next(reader, &name))
        return RPC_E_GARBAGE;
    if (!packed_is_bytes(&name)) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                          "the name of an option must be a string; got %s",
                          packed_type_text(name.type));
    }
    option = find(name.bytes);
    if (!option) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "option '%s' is %s",
                          rpc_quote(name.bytes).text,
                          rpc_reserved(name.bytes) ? "reserved for a later version" : "unknown");
    }
    if (options->set & option->bit)
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "option '%s' is given twice", option->name);
    if (!(option->methods & 1 << method))
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "option '%s' has no meaning for %s",
                          option->name, rpc_method_text(method));
    if (!packed_next(reader, &value))
        return RPC_E_GARBAGE;
    packed_float_to_uint(&value);
    options->set |= option->bit;
    return decode_value(option, &value, options, ret_refusal);
}

/* Whether `r` and `pr` are used: a put reads when it overwrites, a delete when it has no context.
 */
static bool reads(const struct rpc_options *options, enum rpc_method method)
{
    return (1 << method & (M_GET | M_PAGE)) || (method == RPC_PUT && options->overwrite) ||
           (method == RPC_DELETE && !options->context.data);
}

/* No quorum can be larger than n. Without `n` only the layout can tell. */
static int check_counts(const struct rpc_options *options, struct rpc_refusal *ret_refusal)
{
    if (!(options->set & RPC_OPTION_N))
        return 0;
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        const int32_t *count = const_field_of(options, &table[i]);

        if (table[i].type == OPTION_QUORUM && (options->set & table[i].bit) &&
            *count > options->n) {
            return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                              "option '%s' is %d, more than 'n', which is %d", table[i].name,
                              *count, options->n);
        }
    }
    return 0;
}

static int check_combination(const struct rpc_options *options, enum rpc_method method,
                             struct rpc_refusal *ret_refusal)
{
    if (options->overwrite && options->context.data) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                          "options 'overwrite' and 'context' exclude each other: a context "
                          "replaces what was read, overwrite reads by itself");
    }
    if (options->retry && !(options->set & RPC_OPTION_REQUEST_ID))
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                          "option 'retry' needs 'request_id', that of the first attempt");
    if ((options->set & (RPC_OPTION_R | RPC_OPTION_PR)) && !reads(options, method)) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "option '%s' has no meaning for %s",
                          options->set & RPC_OPTION_R ? "r" : "pr",
                          method == RPC_PUT ? "put without 'overwrite'"
                                            : "delete with a 'context'");
    }
    return check_counts(options, ret_refusal);
}

int rpc_options_decode(struct reader *reader, enum rpc_method method, struct rpc_options *options,
                       struct rpc_refusal *ret_refusal)
{
    struct packed map;
    int r = 0;

    if (!packed_next(reader, &map))
        return RPC_E_GARBAGE;
    /* Lua and PHP cannot tell an empty map from an empty array. */
    if (map.type == PACKED_NIL || (map.type == PACKED_ARRAY && map.number == 0))
        return 0;
    if (map.type != PACKED_MAP)
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "the options of %s must be a map; got %s",
                          rpc_method_text(method), packed_type_text(map.type));
    for (uint64_t i = 0; i < map.number && r == 0; i++)
        r = decode_option(reader, method, options, ret_refusal);
    return r ? r : check_combination(options, method, ret_refusal);
}

static void encode_quorum(int32_t value, struct buffer *buffer)
{
    for (unsigned i = 0; i < ARRAY_SIZE(words); i++) {
        if (value == (int32_t)words[i].value) {
            pack_str(buffer, words[i].name);
            return;
        }
    }
    assert(value >= 0);
    pack_uint(buffer, (uint64_t)value);
}

static void encode_value(const struct option *option, const struct rpc_options *options,
                         struct buffer *buffer)
{
    const void *field = const_field_of(options, option);

    switch (option->type) {
    case OPTION_COUNT:
    case OPTION_QUORUM:
        encode_quorum(*(const int32_t *)field, buffer);
        break;
    case OPTION_BOOL:
        pack_bool(buffer, *(const bool *)field);
        break;
    case OPTION_TIME:
        pack_uint(buffer, option->bit == RPC_OPTION_TIMEOUT_MS ? options->timeout_ms
                                                               : *(const uint64_t *)field);
        break;
    case OPTION_TOKEN:
        if (((const struct bytes *)field)->data)
            pack_bin(buffer, *(const struct bytes *)field);
        else
            pack_nil(buffer);
        break;
    case OPTION_ID:
        pack_bin(buffer, bytes_of(options->request_id.bytes, REQUEST_ID_SIZE));
        break;
    }
}

void rpc_options_encode(const struct rpc_options *options, struct buffer *buffer)
{
    uint32_t count = 0;

    for (unsigned i = 0; i < ARRAY_SIZE(table); i++)
        count += (options->set & table[i].bit) != 0;
    pack_map(buffer, count);
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        if (!(options->set & table[i].bit))
            continue;
        pack_str_bytes(buffer, bytes_of(table[i].name, table[i].name_size));
        encode_value(&table[i], options, buffer);
    }
}
