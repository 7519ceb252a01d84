/* SPDX-License-Identifier: Apache-2.0 */
#include "node/env/settings.h"

#include "node/base/loop_message.h"
#include "proto/base/memory.h"

#define AT(field) offsetof(struct node_config, field)
#define LIVE      SETTING_LIVE
#define START     SETTING_AT_START

enum { KIB = 1 << 10, MIB = 1 << 20 };
enum { PATH_SIZE_MAX = 4000, DNS_NAME_SIZE_MAX = 253, COUNT_MAX = 1000000 };
#define TIB (UINT64_C(1) << 40)

/* clang-format off */
static const struct setting table[] = {
    {"name", START, SETTING_NAME, AT(name), 1, NODE_NAME_SIZE_MAX, {0},
     "=Node\nname of this node, unique in the cluster (the host's name)"},
    {"zone", START, SETTING_NAME, AT(zone), 0, ZONE_SIZE_MAX, {0},
     "what may fail together: copies are kept in different zones"},
    {"region", START, SETTING_NAME, AT(region), 0, REGION_NAME_SIZE_MAX, {0},
     "site of this node, with its own copies of every key; it cannot change (default)"},
    {"weight", START, SETTING_NUMBER, AT(weight), 0, LAYOUT_WEIGHT_MAX, {.number = 100},
     "share of the data, beside the others'"},
    {"data_dir", START, SETTING_PATH, AT(data_dir), 1, PATH_SIZE_MAX, {0},
     "directory of identity and store; required"},
    {"cluster_name", START, SETTING_NAME, AT(cluster_name), 1, CLUSTER_NAME_SIZE_MAX,
     {.text = "shoal"},
     "=Cluster: the same on every node\nname of the cluster"},
    {"cluster_key_file", START, SETTING_PATH, AT(cluster_key_file), 0, PATH_SIZE_MAX, {0},
     "file with the cluster's secret keys (shoald --make-key FILE); read again on SIGHUP"},
    {"insecure", START, SETTING_BOOLEAN, AT(insecure), 0, 0, {.number = false},
     "run without a cluster key"},
    {"partitions", START, SETTING_NUMBER, AT(partitions), LAYOUT_PARTITIONS_MIN,
     LAYOUT_PARTITIONS_MAX, {.number = 1024},
     "slices of the ring, a power of two; fixed when the cluster forms"},
    {"n_max", START, SETTING_NUMBER, AT(n_max), 1, LAYOUT_OWNERS_MAX, {.number = 3},
     "copies of each key"},
    {"expect", START, SETTING_NAMES, AT(expect), 1, NODE_NAME_SIZE_MAX, {0},
     "name of a node that the first layout waits for; repeat it"},
    {"seed", LIVE, SETTING_HOST_PORTS, AT(seeds), 0, 0, {0},
     "node port of another node, to find the cluster; repeat it"},
    {"join", START, SETTING_BOOLEAN, AT(join), 0, 0, {.number = false},
     "a new node adds itself to the running cluster of its seeds, as by `shoal add`"},
    {"epoch_ms", LIVE, SETTING_NUMBER, AT(epoch_ms), 100, 3600000, {.number = 60000},
     "longest epoch while keys wait to be purged; a purge takes three or four epochs"},
    {"purge_delay", START, SETTING_DURATION, AT(purge_delay_ms), 100, 3600000,
     {.number = TIMEOUT_MS_MAX},
     "least time that a tombstone stays; keep it above the clients' timeout_ms"},
    {"give_up_after", LIVE, SETTING_DURATION, AT(give_up_after_ms), 1000, DURATION_NEVER,
     {.number = 3600000},
     "how long a member may be away before the others give it up and restore its copies, or never"},
    {"listen_node", START, SETTING_HOST_PORT, AT(listen_node), 1, 0, {.text = "127.0.0.1:7501"},
     "=Network\nwhere nodes reach this one (TCP and UDP)"},
    {"advertise_node", START, SETTING_HOST_PORT, AT(advertise_node), 0, 0, {0},
     "the same as others see it (listen_node)"},
    {"listen_client", START, SETTING_HOST_PORT, AT(listen_client), 1, 0, {.text = "127.0.0.1:7401"},
     "where clients reach this node"},
    {"advertise_client", START, SETTING_HOST_PORT, AT(advertise_client), 0, 0, {0},
     "the same as clients see it (listen_client)"},
    {"client_open", START, SETTING_BOOLEAN, AT(client_open), 0, 0, {.number = false},
     "allow a client port that other machines can reach"},
    {"client_auth_file", START, SETTING_PATH, AT(client_auth_file), 0, PATH_SIZE_MAX, {0},
     "file with the clients' tokens (shoald --make-token NAME); read again on SIGHUP"},
    {"tls_certificate_file", START, SETTING_PATH, AT(tls_certificate_file), 0, PATH_SIZE_MAX, {0},
     "PEM certificate with its chain, for TLS on the client and admin ports; read when it changes"},
    {"tls_key_file", START, SETTING_PATH, AT(tls_key_file), 0, PATH_SIZE_MAX, {0},
     "PEM key of that certificate (tls_certificate_file)"},
    {"tls_client_ca_file", START, SETTING_PATH, AT(tls_client_ca_file), 0, PATH_SIZE_MAX, {0},
     "PEM authorities; clients must show a certificate from one of them"},
    {"tls", START, SETTING_TLS, AT(tls), 0, 0, {.number = TLS_AUTO},
     "required, optional (also plain text), off, or auto: required if there is a certificate"},
    {"listen_admin", START, SETTING_HOST_PORT, AT(listen_admin), 0, 0, {.text = "127.0.0.1:7601"},
     "HTTP port for the dashboard, /metrics, /healthz, /readyz and /status; off: none"},
    {"admin_host", LIVE, SETTING_NAMES, AT(admin_host), 1, DNS_NAME_SIZE_MAX, {0},
     "a public DNS name of the admin port, * for any text; repeat it"},
    {"admin_shows_names", LIVE, SETTING_BOOLEAN, AT(admin_shows_names), 0, 0, {.number = false},
     "the dashboard names busy keys and slow clients, without asking for a token"},
    {"loops", START, SETTING_NUMBER, AT(loops), 1, LOOPS_MAX, {.number = 1},
     "threads that share this node's data"},
    {"loop_port_step", START, SETTING_NUMBER, AT(loop_port_step), 1, 1000, {.number = 10},
     "loop i listens at both ports plus i times this"},
    {"connections_max", LIVE, SETTING_NUMBER, AT(connections_max), 1, COUNT_MAX, {.number = 10000},
     "client connections"},
    {"io_uring", START, SETTING_BOOLEAN, AT(io_uring), 0, 0, {.number = true},
     "send and receive through io_uring, if the system allows it"},
    {"siblings_max", LIVE, SETTING_NUMBER, AT(siblings_max), 1, OBJECT_VERSIONS_MAX,
     {.number = 100},
     "=Limits\nsiblings that a put may leave"},
    {"value_bytes_max", LIVE, SETTING_SIZE, AT(value_bytes_max), KIB, 8 * MIB, {.number = MIB},
     "a value"},
    {"object_bytes_max", LIVE, SETTING_SIZE, AT(object_bytes_max), KIB, 16 * MIB,
     {.number = 8 * MIB},
     "all versions of a key"},
    {"inflight_bytes_max", LIVE, SETTING_SIZE, AT(inflight_bytes_max), MIB, TIB,
     {.number = 256 * MIB},
     "requests under way in this node"},
    {"client_requests_max", LIVE, SETTING_NUMBER, AT(client_requests_max), 1, COUNT_MAX,
     {.number = 1024},
     "unanswered requests of one connection"},
    {"client_bytes_max", LIVE, SETTING_SIZE, AT(client_bytes_max), KIB, TIB, {.number = 8 * MIB},
     "unanswered bytes of one connection"},
    {"waiting_requests_max", LIVE, SETTING_NUMBER, AT(waiting_requests_max), 1, COUNT_MAX,
     {.number = 65536}, "requests that wait for a change, in each loop"},
    {"read_repair_chance", LIVE, SETTING_PERCENT, AT(read_repair_chance), 0, PER_MILLION,
     {.number = PER_MILLION / 10}, "gets that ask every owner"},
    {"memory_max", LIVE, SETTING_SIZE, AT(memory_max), 0, TIB, {0},
     "keys and all buffers together. 0: 75 % of what the system or its cgroup allows"},
    {"repair_bytes_per_second", LIVE, SETTING_SIZE, AT(repair_bytes_per_second), 0, TIB, {0},
     "that this node sends and fetches for hints, repair and moves; 0: no limit"},
    {"wan_rate", LIVE, SETTING_SIZE, AT(wan_rate), 0, TIB, {.number = 10 * MIB},
     "bytes a second that this node's repair fetches from other regions; 0: no limit"},
    {"segment_bytes", START, SETTING_SIZE, AT(store.segment_bytes), MIB, 1 << 30,
     {.number = SEGMENT_SIZE_DEFAULT}, "=Store\na file of the log"},
    {"unsynced_bytes_max", LIVE, SETTING_SIZE, AT(store.unsynced_bytes_max), MIB, TIB,
     {.number = STORE_UNSYNCED_BYTES_DEFAULT}, "written and not yet synced"},
    {"hint_bytes_max", LIVE, SETTING_SIZE, AT(store.hint_bytes_max), 0, TIB,
     {.number = STORE_HINT_BYTES_DEFAULT}, "kept for owners that are down"},
    {"compression", LIVE, SETTING_BOOLEAN, AT(store.compression), 0, 0, {.number = false},
     "compress stored records in the background"},
    {"log_level", LIVE, SETTING_LEVEL, AT(log_level), 0, 0, {.number = LOG_INFO},
     "=Process\nerror, warning, info or debug"},
    {"slow_request", LIVE, SETTING_DURATION, AT(slow_request_ms), 0, 600000, {.number = 1000},
     "requests that take longer are logged with what they waited for; 0: none"},
    {"assume_no_rollback", START, SETTING_BOOLEAN, AT(assume_no_rollback), 0, 0, {.number = false},
     "the disk is never rolled back to a snapshot, so registers work at once after a power loss"},
    {"core_dumps", START, SETTING_BOOLEAN, AT(core_dumps), 0, 0, {.number = false},
     "allow core dumps, which hold the cluster key"},
    {"stop_timeout", LIVE, SETTING_DURATION, AT(stop_timeout_ms), 0, 600000, {.number = 10000},
     "how long an orderly stop may take"},
};
/* clang-format on */
static_assert(ARRAY_SIZE(table) <= SETTINGS_BUCKETS, "an origin and a bit for each setting");

const struct setting *setting_at(unsigned index)
{
    return index < ARRAY_SIZE(table) ? &table[index] : NULL;
}

const struct setting *setting_find(const char *key)
{
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        if (strcmp(table[i].key, key) == 0 || strcmp(setting_first_key(&table[i]), key) == 0)
            return &table[i];
    }
    return NULL;
}

const char *setting_first_key(const struct setting *setting)
{
    return setting->offset == AT(store.hint_bytes_max) ? "kept_bytes_max" : setting->key;
}

bool setting_is_list(const struct setting *setting)
{
    return setting->kind == SETTING_NAMES || setting->kind == SETTING_HOST_PORTS;
}

bool setting_is_number(const struct setting *setting)
{
    return setting->kind >= SETTING_NUMBER;
}

uint64_t setting_number(const struct setting *setting, const struct node_config *config)
{
    const void *field = (const char *)config + setting->offset;

    if (setting->kind == SETTING_BOOLEAN)
        return *(const bool *)field;
    return setting->kind == SETTING_SIZE ? *(const uint64_t *)field : *(const uint32_t *)field;
}

void setting_set_number(const struct setting *setting, struct node_config *config, uint64_t number)
{
    void *field = (char *)config + setting->offset;

    if (setting->kind == SETTING_BOOLEAN)
        *(bool *)field = number != 0;
    else if (setting->kind == SETTING_SIZE)
        *(uint64_t *)field = number;
    else
        *(uint32_t *)field = (uint32_t)number;
}

const char *settings_first_name(uint64_t settings)
{
    const unsigned index = (unsigned)__builtin_ctzll(settings);

    return index == SETTINGS_BUCKETS ? "bucket" : table[index].key;
}

static bool is_live_number(const struct setting *setting)
{
    return setting->change == SETTING_LIVE && setting_is_number(setting);
}

void settings_encode_live(const struct node_config *config, struct buffer *buffer)
{
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        if (is_live_number(&table[i]))
            buffer_append_u64(buffer, setting_number(&table[i], config));
    }
    buffer_append_u8(buffer, config->has_seeds);
    buffer_append(buffer, &config->chosen, sizeof(config->chosen));
    buffer_append(buffer, config->buckets, config->bucket_count * sizeof(*config->buckets));
}

void settings_take_live(struct node_config *config, struct bytes encoded)
{
    struct reader reader = {.rest = encoded};

    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        if (is_live_number(&table[i]))
            setting_set_number(&table[i], config, reader_u64(&reader));
    }
    config->has_seeds |= reader_u8(&reader);
    assert(reader.rest.size >= sizeof(config->chosen));
    memcpy(&config->chosen, reader_bytes(&reader, sizeof(config->chosen)).data,
           sizeof(config->chosen));
    mem_free((void *)config->buckets);
    config->buckets = mem_copy(reader.rest.data, reader.rest.size);
    config->bucket_count = (unsigned)(reader.rest.size / sizeof(*config->buckets));
}
