/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/config.h"

#include "node/base/loop_message.h"
#include "node/io/config/private.h"
#include "node/io/config/text.h"
#include "node/io/config/value.h"
#include "node/io/net/net.h"
#include "proto/base/memory.h"

#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define AT(field) offsetof(struct config, field)

enum { KIB = 1 << 10, MIB = 1 << 20, PATH_SIZE_MAX = 4000, COUNT_MAX = 1000000 };
#define TIB (UINT64_C(1) << 40)

static const struct setting table[] = {
    {"name", SETTING_TEXT, AT(name), 1, NODE_NAME_SIZE_MAX, NULL,
     "=Node\nname of this node, unique in the cluster (the host's name)"},
    {"zone", SETTING_TEXT, AT(zone), 0, ZONE_SIZE_MAX, "",
     "what may fail together: copies are kept in different zones"},
    {"weight", SETTING_NUMBER, AT(weight), 0, LAYOUT_WEIGHT_MAX, "100",
     "share of the data, beside the others'"},
    {"data_dir", SETTING_TEXT, AT(data_dir), 1, PATH_SIZE_MAX, NULL,
     "directory of identity and store; required"},
    {"cluster_name", SETTING_TEXT, AT(cluster_name), 1, CLUSTER_NAME_SIZE_MAX, "shoal",
     "=Cluster: the same on every node\nname of the cluster"},
    {"cluster_key_file", SETTING_TEXT, AT(cluster_key_file), 0, PATH_SIZE_MAX, "",
     "file with the cluster's secret keys (shoald --make-key FILE); read again on SIGHUP"},
    {"insecure", SETTING_BOOLEAN, AT(insecure), 0, 0, "false", "run without a cluster key"},
    {"partitions", SETTING_NUMBER, AT(partitions), LAYOUT_PARTITIONS_MIN, LAYOUT_PARTITIONS_MAX,
     "1024", "slices of the ring, a power of two; fixed when the cluster forms"},
    {"n_max", SETTING_NUMBER, AT(n_max), 1, LAYOUT_OWNERS_MAX, "3", "copies of each key"},
    {"expect", SETTING_NAMES, AT(expect), 1, NODE_NAME_SIZE_MAX, NULL,
     "name of a node that the first layout waits for; repeat it"},
    {"seed", SETTING_HOST_PORTS, AT(seed), 0, 0, NULL,
     "node port of another node, to find the cluster; repeat it"},
    {"join", SETTING_BOOLEAN, AT(join), 0, 0, "false",
     "a new node adds itself to the running cluster of its seeds, as by `shoal add`"},
    {"epoch_ms", SETTING_NUMBER, AT(epoch_ms), 100, 3600000, "60000",
     "longest epoch while keys wait to be purged; a purge takes three or four epochs"},
    {"purge_delay", SETTING_DURATION, AT(purge_delay_ms), 100, 3600000, "60 s",
     "least time that a tombstone stays; keep it above the clients' timeout_ms"},
    {"listen_node", SETTING_HOST_PORT, AT(listen_node), 1, 0, "127.0.0.1:7501",
     "=Network\nwhere nodes reach this one (TCP and UDP)"},
    {"advertise_node", SETTING_HOST_PORT, AT(advertise_node), 0, 0, "",
     "the same as others see it (listen_node)"},
    {"listen_client", SETTING_HOST_PORT, AT(listen_client), 1, 0, "127.0.0.1:7401",
     "where clients reach this node"},
    {"advertise_client", SETTING_HOST_PORT, AT(advertise_client), 0, 0, "",
     "the same as clients see it (listen_client)"},
    {"client_open", SETTING_BOOLEAN, AT(client_open), 0, 0, "false",
     "allow a client port that other machines can reach"},
    {"client_auth_file", SETTING_TEXT, AT(client_auth_file), 0, PATH_SIZE_MAX, "",
     "file with the clients' tokens (shoald --make-token NAME); read again on SIGHUP"},
    {"listen_admin", SETTING_HOST_PORT, AT(listen_admin), 0, 0, "127.0.0.1:7601",
     "HTTP port for the dashboard, /metrics, /healthz, /readyz and /status; off: none"},
    {"admin_host", SETTING_NAMES, AT(admin_host), 1, NET_HOST_SIZE - 1, NULL,
     "a public DNS name of the admin port, * for any text; repeat it"},
    {"admin_shows_names", SETTING_BOOLEAN, AT(admin_shows_names), 0, 0, "false",
     "the dashboard names busy keys and slow clients, without asking for a token"},
    {"loops", SETTING_NUMBER, AT(loops), 1, LOOPS_MAX, "1", "threads that share this node's data"},
    {"loop_port_step", SETTING_NUMBER, AT(loop_port_step), 1, 1000, "10",
     "loop i listens at both ports plus i times this"},
    {"connections_max", SETTING_NUMBER, AT(connections_max), 1, COUNT_MAX, "10000",
     "client connections"},
    {"io_uring", SETTING_BOOLEAN, AT(io_uring), 0, 0, "true",
     "send and receive through io_uring, if the system allows it"},
    {"siblings_max", SETTING_NUMBER, AT(siblings_max), 1, OBJECT_VERSIONS_MAX, "100",
     "=Limits\nsiblings that a put may leave"},
    {"value_bytes_max", SETTING_SIZE, AT(value_bytes_max), KIB, 8 * MIB, "1 MiB", "a value"},
    {"object_bytes_max", SETTING_SIZE, AT(object_bytes_max), KIB, 16 * MIB, "8 MiB",
     "all versions of a key"},
    {"inflight_bytes_max", SETTING_SIZE, AT(inflight_bytes_max), MIB, TIB, "256 MiB",
     "requests under way in this node"},
    {"client_requests_max", SETTING_NUMBER, AT(client_requests_max), 1, COUNT_MAX, "1024",
     "unanswered requests of one connection"},
    {"client_bytes_max", SETTING_SIZE, AT(client_bytes_max), KIB, TIB, "8 MiB",
     "unanswered bytes of one connection"},
    {"read_repair_chance", SETTING_PERCENT, AT(read_repair_chance), 0, PER_MILLION, "10 %",
     "gets that ask every owner"},
    {"memory_max", SETTING_SIZE, AT(memory_max), 0, TIB, "0 B",
     "keys and all buffers together. 0: 75 % of what the system or its cgroup allows"},
    {"repair_bytes_per_second", SETTING_SIZE, AT(repair_bytes_per_second), 0, TIB, "0 B",
     "that this node sends and fetches for hints, repair and moves; 0: no limit"},
    {"segment_bytes", SETTING_SIZE, AT(segment_bytes), MIB, 1 << 30, "64 MiB",
     "=Store\na file of the log"},
    {"unsynced_bytes_max", SETTING_SIZE, AT(unsynced_bytes_max), MIB, TIB, "256 MiB",
     "written and not yet synced"},
    {"kept_bytes_max", SETTING_SIZE, AT(kept_bytes_max), 0, TIB, "1 GiB",
     "kept for owners that are down"},
    {"log_level", SETTING_LEVEL, AT(log_level), 0, 0, "info",
     "=Process\nerror, warning, info or debug"},
    {"slow_request", SETTING_DURATION, AT(slow_request_ms), 0, 600000, "1 s",
     "requests that take longer are logged with what they waited for; 0: none"},
    {"core_dumps", SETTING_BOOLEAN, AT(core_dumps), 0, 0, "false",
     "allow core dumps, which hold the cluster key"},
    {"stop_timeout", SETTING_DURATION, AT(stop_timeout_ms), 0, 600000, "10 s",
     "how long an orderly stop may take"},
};
static_assert(ARRAY_SIZE(table) <= CONFIG_SETTINGS_MAX, "an origin for each setting");

const char *const config_level_names[] = {NULL, "error", "warning", "info", "debug"};

int config_invalid(char *errors, const char *format, ...)
{
    size_t before = strlen(errors), from = before > 0 ? before + 1 : 0;
    va_list arguments;
    struct lookalike odd;
    int size;

    if (from >= CONFIG_ERROR_SIZE)
        return CONFIG_E_INVALID;
    va_start(arguments, format);
    size = vsnprintf(errors + from, CONFIG_ERROR_SIZE - from, format, arguments);
    va_end(arguments);
    odd = lookalike_find(errors + from); /* the reader would not see it in the message either */
    if (odd.at && from + (size_t)size < CONFIG_ERROR_SIZE) {
        size += snprintf(errors + from + size, CONFIG_ERROR_SIZE - from - (size_t)size,
                         " (it holds U+%04X, %s)", odd.code, odd.name);
    }
    if (before > 0)
        errors[before] = from + (size_t)size < CONFIG_ERROR_SIZE ? '\n' : '\0';
    return CONFIG_E_INVALID;
}

void config_warn(struct config *config, const char *what, const char *why)
{
    const char *const parts[] = {what, " has no effect: ", why, "\n"};

    for (unsigned i = 0; i < ARRAY_SIZE(parts); i++)
        buffer_append(&config->warnings, parts[i], strlen(parts[i]));
}

const struct setting *setting_at(unsigned index)
{
    return index < ARRAY_SIZE(table) ? &table[index] : NULL;
}

const struct setting *setting_find(const char *key)
{
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        if (strcmp(table[i].key, key) == 0)
            return &table[i];
    }
    return NULL;
}

const char *setting_suggest(const char *key)
{
    const char *closest = NULL;
    unsigned distance = UINT_MAX;

    for (unsigned i = 0; i < ARRAY_SIZE(table); i++)
        closest = word_is_closer(key, table[i].key, &distance) ? table[i].key : closest;
    return closest;
}

bool setting_is_list(const struct setting *setting)
{
    return setting->kind == SETTING_NAMES || setting->kind == SETTING_HOST_PORTS;
}

static void *field_of(struct config *config, const struct setting *setting)
{
    return (char *)config + setting->offset;
}

static bool is_plain(const char *text, const struct setting *setting)
{
    size_t size = strlen(text);

    if (size < setting->min || size > setting->max)
        return false;
    for (size_t i = 0; i < size; i++) {
        if ((unsigned char)text[i] < ' ' || text[i] == 0x7f)
            return false;
    }
    if (setting->max == PATH_SIZE_MAX)
        return !lookalike_at_edge(text);
    return text_is_readable(text) && !strpbrk(text, NAME_SEPARATORS);
}

static bool is_host_port(const char *text)
{
    char host[NET_HOST_SIZE];
    uint16_t port;

    return net_split(text, host, &port) && !strpbrk(host, "\"',") && !lookalike_find(host).at;
}

static bool level_of(const char *text, uint64_t *ret_level)
{
    for (unsigned i = LOG_ERROR; i <= LOG_DEBUG; i++) {
        if (strcmp(config_level_names[i], text) == 0) {
            *ret_level = i;
            return true;
        }
    }
    return false;
}

/* Whether the text is a value of the setting; *ret_number is the value of all that are no text. */
static bool parse_setting(const struct setting *setting, const char *text, uint64_t *ret_number)
{
    bool boolean = false, valid = false;

    switch (setting->kind) {
    case SETTING_TEXT:
    case SETTING_NAMES:
        return is_plain(text, setting);
    case SETTING_HOST_PORT:
        return (*text == '\0' && !setting->min) || is_host_port(text);
    case SETTING_HOST_PORTS:
        return is_host_port(text);
    case SETTING_LEVEL:
        return level_of(text, ret_number);
    case SETTING_BOOLEAN:
        valid = value_boolean(text, &boolean);
        *ret_number = boolean;
        return valid;
    case SETTING_NUMBER:
        valid = value_number(text, ret_number);
        break;
    case SETTING_SIZE:
        valid = value_size(text, ret_number);
        break;
    case SETTING_DURATION:
        valid = value_duration(text, ret_number);
        break;
    case SETTING_PERCENT:
        valid = value_percent(text, ret_number);
        break;
    }
    return valid && *ret_number >= setting->min && *ret_number <= setting->max;
}

static void describe(const struct setting *setting, char *text, size_t size)
{
    char min[VALUE_TEXT_SIZE], max[VALUE_TEXT_SIZE];

    switch (setting->kind) {
    case SETTING_TEXT:
    case SETTING_NAMES:
        (void)snprintf(text, size, "%" PRIu64 " to %" PRIu64 " printable characters%s%s",
                       setting->min, setting->max,
                       setting->max != PATH_SIZE_MAX ? " of UTF-8 without spaces or \" = , ; #"
                                                     : "",
                       setting_is_list(setting) ? "; another is another line" : "");
        return;
    case SETTING_HOST_PORT:
    case SETTING_HOST_PORTS:
        (void)snprintf(text, size,
                       "HOST:PORT with a name, an IPv4 address or an [IPv6 address], and a port "
                       "from 1 to 65535");
        return;
    case SETTING_LEVEL:
        (void)snprintf(text, size, "error, warning, info or debug");
        return;
    case SETTING_BOOLEAN:
        (void)snprintf(text, size, "true or false");
        return;
    case SETTING_NUMBER:
        (void)snprintf(text, size, "a number from %" PRIu64 " to %" PRIu64, setting->min,
                       setting->max);
        return;
    case SETTING_SIZE:
        value_size_text(setting->min, min);
        value_size_text(setting->max, max);
        (void)snprintf(text, size, "a size from %s to %s, in B, KiB, MiB, GiB or TiB", min, max);
        return;
    case SETTING_DURATION:
        value_duration_text(setting->min, min);
        value_duration_text(setting->max, max);
        (void)snprintf(text, size, "a time %s%s to %s, in ms, s, min or h",
                       setting->min ? "from " : "up", setting->min ? min : "", max);
        return;
    case SETTING_PERCENT:
        (void)snprintf(text, size, "a share from 0 %% to 100 %%");
        return;
    }
}

static void list_clear(struct config_list *list)
{
    for (unsigned i = 0; i < list->count; i++) {
        mem_free(list->at[i]);
        mem_free(list->origins[i]);
    }
    list->count = 0;
}

static void store(struct config *config, const struct setting *setting, const char *text,
                  uint64_t number, const char *origin)
{
    void *field = field_of(config, setting);

    switch (setting->kind) {
    case SETTING_TEXT:
    case SETTING_HOST_PORT:
        mem_free(*(char **)field);
        *(char **)field = mem_string(text);
        return;
    case SETTING_NAMES:
    case SETTING_HOST_PORTS: {
        struct config_list *list = field;

        list->origins[list->count] = mem_string(origin);
        list->at[list->count++] = mem_string(text);
        return;
    }
    case SETTING_SIZE:
        *(uint64_t *)field = number;
        return;
    case SETTING_BOOLEAN:
        *(bool *)field = number != 0;
        return;
    case SETTING_NUMBER:
    case SETTING_DURATION:
    case SETTING_PERCENT:
    case SETTING_LEVEL:
        *(uint32_t *)field = (uint32_t)number;
        return;
    }
}

/* Makes way for a value of this source; outcome 0 with *ret_skip: a higher rank was there. */
static int make_way(struct config *config, const struct setting *setting, const char *text,
                    const struct source *source, bool *ret_skip, char *ret_error)
{
    struct config_origin *origin = &config->origins[setting - table];
    struct config_list *list = setting_is_list(setting) ? field_of(config, setting) : NULL;

    *ret_skip = source->rank < origin->rank;
    if (list && source->rank > origin->rank)
        list_clear(list);
    if (list && !*ret_skip && list->count == CONFIG_LIST_MAX) {
        return config_invalid(ret_error, "%s: more than %d values of %s", source->text,
                              CONFIG_LIST_MAX, setting->key);
    }
    if (!list && source->rank == origin->rank && source->rank != CONFIG_DEFAULT) {
        return config_invalid(ret_error, "%s: %s = %s: given before, in %s; once is allowed",
                              source->text, setting->key, text, origin->text);
    }
    return 0;
}

int config_set(struct config *config, const struct setting *setting, const char *written,
               const struct source *source, char *errors)
{
    struct config_origin *origin = &config->origins[setting - table];
    CLEANUP(mem_freep) char *text = mem_string(written);
    const char *fault = config_unquote(text);
    char allowed[256];
    uint64_t number = 0;
    bool skip;
    int r;

    if (fault) {
        return config_invalid(errors, "%s: %s = %s: %s", source->text, setting->key, written,
                              fault);
    }
    if (setting->offset == AT(listen_admin) && strcmp(text, "off") == 0)
        *text = '\0';
    if (!parse_setting(setting, text, &number)) {
        describe(setting, allowed, sizeof(allowed));
        return config_invalid(errors, "%s: %s = %s: must be %s", source->text, setting->key, text,
                              allowed);
    }
    r = make_way(config, setting, text, source, &skip, errors);
    if (r != 0 || skip)
        return r;
    store(config, setting, text, number, source->text);
    origin->rank = source->rank;
    (void)snprintf(origin->text, sizeof(origin->text), "%s", source->text);
    return 0;
}

void config_init(struct config *config, const char *host_name)
{
    const struct source source = {CONFIG_DEFAULT, "default"};
    char error[CONFIG_ERROR_SIZE] = "";

    *config = (struct config){0};
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        const char *text = table[i].default_text;
        int r = 0;

        if (text)
            r = config_set(config, &table[i], text, &source, error);
        else if (!setting_is_list(&table[i]))
            *(char **)field_of(config, &table[i]) = mem_string("");
        assert(r == 0);
        (void)snprintf(config->origins[i].text, CONFIG_ORIGIN_SIZE, "%s", source.text);
    }
    if (parse_setting(setting_find("name"), host_name, &(uint64_t){0}))
        store(config, setting_find("name"), host_name, 0, source.text);
}

static void check_key(const struct config *config, char *ret_error)
{
    bool has_key = *config->cluster_key_file != '\0';

    if (has_key && config->insecure) {
        config_invalid(ret_error,
                       "insecure = true and cluster_key_file = %s: only one of "
                       "them is allowed",
                       config->cluster_key_file);
    }
    if (!has_key && !config->insecure) {
        config_invalid(ret_error,
                       "no cluster key: make one with 'shoald --make-key FILE' and set "
                       "cluster_key_file to it on every node, or write insecure = true to "
                       "run without protection");
    }
}

bool config_is_default(const struct config *config, const char *key)
{
    const struct setting *setting = setting_find(key);

    assert(setting != NULL);
    return config->origins[setting - table].rank == CONFIG_DEFAULT;
}

struct listening {
    const char *setting, *address;
    unsigned ports; /* one for each loop */
};

static bool ports_meet(const struct listening *a, const struct listening *b, unsigned step)
{
    char host_a[NET_HOST_SIZE], host_b[NET_HOST_SIZE];
    uint16_t port_a, port_b;

    if (!net_split(a->address, host_a, &port_a) || !net_split(b->address, host_b, &port_b) ||
        strcmp(host_a, host_b) != 0)
        return false;
    for (unsigned i = 0; i < a->ports; i++) {
        for (unsigned j = 0; j < b->ports; j++) {
            if (port_a + i * step == port_b + j * step)
                return true;
        }
    }
    return false;
}

/* Tells the first, as several mostly have one cause. */
static void check_ports(const struct config *config, char *ret_error)
{
    const struct listening all[] = {{"listen_client", config->listen_client, config->loops},
                                    {"listen_node", config->listen_node, config->loops},
                                    {"listen_admin", config->listen_admin, 1}};
    const unsigned step = config->loop_port_step;
    char host[NET_HOST_SIZE];
    uint16_t port;

    for (unsigned i = 0; i < ARRAY_SIZE(all); i++) {
        if (net_split(all[i].address, host, &port) &&
            port + (all[i].ports - 1) * step > UINT16_MAX) {
            config_invalid(ret_error,
                           "%s = %s: with loops = %u and loop_port_step = %u there is no "
                           "such port for the last loop",
                           all[i].setting, all[i].address, config->loops, step);
            return;
        }
        for (unsigned j = 0; j < i; j++) {
            if (!ports_meet(&all[j], &all[i], step))
                continue;
            config_invalid(ret_error,
                           "%s = %s and %s = %s take the same port (loops = %u, "
                           "loop_port_step = %u): give each a port of its own",
                           all[j].setting, all[j].address, all[i].setting, all[i].address,
                           config->loops, step);
            return;
        }
    }
}

/* Warns of each setting that another one makes ineffective. */
static void warn_ignored(struct config *config)
{
    if (config->client_open && *config->client_auth_file)
        config_warn(config, "client_open", "clients need a token, as client_auth_file is set");
    if (config->loops == 1 && !config_is_default(config, "loop_port_step"))
        config_warn(config, "loop_port_step", "loops is 1");
}

int config_check(struct config *config, char ret_error[static CONFIG_ERROR_SIZE])
{
    ret_error[0] = '\0';
    if (*config->data_dir == '\0') {
        config_invalid(ret_error, "data_dir is not set: name the directory that this node "
                                  "keeps its data in (--data-dir DIR, SHOAL_DATA_DIR, or "
                                  "data_dir = DIR in the file)");
    }
    if (*config->name == '\0') {
        config_invalid(ret_error, "name is not set, and this host's name is none that a "
                                  "node can have");
    }
    if ((config->partitions & (config->partitions - 1)) != 0)
        config_invalid(ret_error, "partitions = %u: must be a power of two", config->partitions);
    if (config->object_bytes_max < config->value_bytes_max) {
        config_invalid(ret_error,
                       "object_bytes_max = %" PRIu64 " is less than "
                       "value_bytes_max = %" PRIu64 ": an object holds at least "
                       "one value",
                       config->object_bytes_max, config->value_bytes_max);
    }
    if (config->stop_timeout_ms == 0) {
        config_invalid(ret_error, "stop_timeout = 0: a node needs time to finish its requests and "
                                  "tell the others; the default is 10 s");
    }
    for (unsigned i = 1; i < config->expect.count; i++) {
        for (unsigned j = 0; j < i; j++) {
            if (strcmp(config->expect.at[i], config->expect.at[j]) == 0)
                config_invalid(ret_error, "expect = %s is there twice", config->expect.at[i]);
        }
    }
    check_ports(config, ret_error);
    check_key(config, ret_error);
    warn_ignored(config);
    return ret_error[0] ? CONFIG_E_INVALID : 0;
}

static void check_name(const char *origin, const char *key, const char *name, char *errors)
{
    if (lookalike_find(name).at) {
        config_invalid(errors, "%s: %s = %s: this name only looks like a plain one", origin, key,
                       name);
    }
}

int config_check_names(const struct config *config, char ret_error[static CONFIG_ERROR_SIZE])
{
    const char *const names[][2] = {
        {"name", config->name}, {"zone", config->zone}, {"cluster_name", config->cluster_name}};

    ret_error[0] = '\0';
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        check_name(config->origins[setting_find(names[i][0]) - table].text, names[i][0],
                   names[i][1], ret_error);
    }
    for (unsigned i = 0; i < config->expect.count; i++)
        check_name(config->expect.origins[i], "expect", config->expect.at[i], ret_error);
    return ret_error[0] ? CONFIG_E_INVALID : 0;
}

void config_fini(struct config *config)
{
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        void *field = field_of(config, &table[i]);

        if (setting_is_list(&table[i]))
            list_clear(field);
        else if (table[i].kind == SETTING_TEXT || table[i].kind == SETTING_HOST_PORT)
            mem_free(*(char **)field);
    }
    mem_free(config->buckets);
    buffer_fini(&config->warnings);
    *config = (struct config){0};
}
