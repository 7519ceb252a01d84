/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/help.h"

#include "proto/wire/rpc.h"

#include <ctype.h>
#include <stdio.h>

enum {
    NAMES = 120, /* the most names of members that one request takes */
    MANY = INT32_MAX,
};

/* The flags that every command takes. The others are named in command_table.h. */
static const char connection_flags[] = "node no-route region failover zone token-file tls ca-file "
                                       "certificate-file key-file server-name "
                                       "timeout-ms";
static const char general_flags[] = "json verbose help version";

/* A group reaches from its first row in command_table.h to the first row of the next group. */
static const char *const group_titles[] = {
    [COMMAND_GET] = "Plain keys",
    [COMMAND_COUNTER] = "Counters, sets, maps, registers and locks",
    [COMMAND_LIST] = "Whole buckets",
    [COMMAND_BACKUP] = "Backups and exports",
    [COMMAND_STATUS] = "Looking at the cluster",
    [COMMAND_ADD] = "Changing the members",
    [COMMAND_GATEWAY] = "Running the cluster",
};

const struct command_text help_commands[] = {
    [COMMAND_NONE] = {0, "", "", 0, 0, "", "", "", ""},
#define COMMAND(id, handler, ...) [COMMAND_##id] = {__VA_ARGS__},
#include "proto/tool/cli/command_table.h"
};
const unsigned help_command_count = ARRAY_SIZE(help_commands);

#define ARGUMENT(field) offsetof(struct arguments, field)
#define OPTION(field)   offsetof(struct arguments, options.field)

const struct flag help_flags[] = {
    {"node", FLAG_NODE, 0, 0, 0, 0, "HOST:PORT",
     "a node to connect to; may be repeated (SHOAL_NODES; 127.0.0.1:7401)"},
    {"json", FLAG_ON, ARGUMENT(json), 0, 0, 0, NULL, "print JSON, with bytes in base64"},
    {"verbose", FLAG_ON, ARGUMENT(verbose), 0, 0, 0, NULL, "also say who answered, and how"},
    {"no-route", FLAG_ON, ARGUMENT(no_route), 0, 0, 0, NULL,
     "ask the named nodes themselves, not the owners of the key"},
    {"region", FLAG_TEXT, ARGUMENT(region), 0, 0, 0, "NAME",
     "use only this region (SHOAL_CLIENT_REGION; the first node's)"},
    {"failover", FLAG_TEXT, ARGUMENT(failover), 0, 0, 0, "NAME,...",
     "regions to use if no node of that region answers (SHOAL_FAILOVER)"},
    {"zone", FLAG_TEXT, ARGUMENT(zone), 0, 0, 0, "NAME",
     "prefer the owners in this zone (SHOAL_CLIENT_ZONE)"},
    {"token-file", FLAG_TEXT, ARGUMENT(token_file), 0, 0, 0, "FILE",
     "the file with your access token (SHOAL_TOKEN_FILE)"},
    {"tls", FLAG_ON, ARGUMENT(tls), 0, 0, 0, NULL,
     "use TLS, as with shoals://HOST:PORT or any of the next four flags"},
    {"ca-file", FLAG_TEXT, ARGUMENT(tls_settings.ca_file), 0, 0, 0, "FILE",
     "certificate authorities to trust (SHOAL_CA_FILE; the system's)"},
    {"certificate-file", FLAG_TEXT, ARGUMENT(tls_settings.certificate_file), 0, 0, 0, "FILE",
     "a client certificate, if nodes ask for one (SHOAL_CERTIFICATE_FILE)"},
    {"key-file", FLAG_TEXT, ARGUMENT(tls_settings.key_file), 0, 0, 0, "FILE",
     "the key of that certificate (SHOAL_KEY_FILE)"},
    {"server-name", FLAG_TEXT, ARGUMENT(tls_settings.server_name), 0, 0, 0, "NAME",
     "the name to expect in all nodes' certificates (SHOAL_SERVER_NAME)"},
    {"help", FLAG_ON, ARGUMENT(help), 0, 0, 0, NULL,
     "this text, or that of a command (also -h, shoal help)"},
    {"version", FLAG_ON, ARGUMENT(version), 0, 0, 0, NULL, "the version of the tool (also -V)"},

    {"consistency", FLAG_LEVEL, OPTION(consistency), SHOAL_OPTION_CONSISTENCY, 0, 0, "LEVEL",
     "who must take part, such as sloppy_quorum (SHOAL_CLIENT_CONSISTENCY)"},
    {"n", FLAG_NUMBER32, OPTION(n), SHOAL_OPTION_N, 1, RPC_COPIES_MAX, "NUMBER",
     "use only so many owners for the quorums; all owners still get a copy"},
    {"r", FLAG_QUORUM, OPTION(r), SHOAL_OPTION_R, 1, RPC_COPIES_MAX, "QUORUM",
     "how many nodes must answer a read"},
    {"w", FLAG_QUORUM, OPTION(w), SHOAL_OPTION_W, 1, RPC_COPIES_MAX, "QUORUM",
     "how many nodes must acknowledge a write"},
    {"pr", FLAG_QUORUM, OPTION(pr), SHOAL_OPTION_PR, 0, RPC_COPIES_MAX, "QUORUM",
     "how many of those that answer must be owners of the key"},
    {"pw", FLAG_QUORUM, OPTION(pw), SHOAL_OPTION_PW, 0, RPC_COPIES_MAX, "QUORUM",
     "how many of those that acknowledge must be owners of the key"},
    {"dw", FLAG_QUORUM, OPTION(dw), SHOAL_OPTION_DW, 0, RPC_COPIES_MAX, "QUORUM",
     "how many must have synced the write at least; 0 waits for no sync"},
    {"timeout-ms", FLAG_NUMBER32, OPTION(timeout_ms), SHOAL_OPTION_TIMEOUT_MS, 1,
     SHOAL_TIMEOUT_MS_MAX, "MS", "the time limit of a request (5000; for health 1000)"},
    {"no-sloppy", FLAG_OFF, OPTION(sloppy), SHOAL_OPTION_SLOPPY, 0, 0, NULL,
     "use only owners; for a sloppy quorum, see --consistency sloppy_quorum"},
    {"lww", FLAG_ON, OPTION(lww), SHOAL_OPTION_LWW, 0, 0, NULL,
     "the last write wins, so one of two concurrent writes is lost"},
    {"context", FLAG_CONTEXT, 0, SHOAL_OPTION_CONTEXT, 0, 0, "BASE64",
     "from a get: a write replaces what it read, a get is no older"},
    {"notfound-ok", FLAG_ON, OPTION(notfound_ok), SHOAL_OPTION_NOTFOUND_OK, 0, 0, NULL,
     "accept 'not found' also from nodes that are not owners"},
    {"head", FLAG_ON, OPTION(head), SHOAL_OPTION_HEAD, 0, 0, NULL,
     "print the sizes of the values, not the values"},
    {"explain", FLAG_ON, OPTION(explain), SHOAL_OPTION_EXPLAIN, 0, 0, NULL,
     "list the nodes that were asked, and their answers"},
    {"return-body", FLAG_ON, OPTION(return_body), SHOAL_OPTION_RETURN_BODY, 0, 0, NULL,
     "print the values that are there afterwards"},
    {"overwrite", FLAG_ON, OPTION(overwrite), SHOAL_OPTION_OVERWRITE, 0, 0, NULL,
     "replace the values that are there (the default)"},
    {"sibling", FLAG_ON, ARGUMENT(sibling), 0, 0, 0, NULL,
     "replace nothing: add the value beside the others"},
    {"ttl-ms", FLAG_NUMBER, OPTION(ttl_ms), SHOAL_OPTION_TTL_MS, 0, UINT64_C(3155760000000), "MS",
     "the value expires after this time; 0: never"},
    {"key-ttl-ms", FLAG_NUMBER, OPTION(ttl_ms), SHOAL_OPTION_KEY_TTL_MS, 0, UINT64_C(3155760000000),
     "MS", "the key expires so long after its last change"},
    {"after-us", FLAG_NUMBER, ARGUMENT(after_us), 0, 0, UINT64_C(1) << 53, "US",
     "with --lww: win over the write that had this timestamp_us"},
    {"request-id", FLAG_REQUEST_ID, 0, SHOAL_OPTION_REQUEST_ID, 0, 0, "BASE64",
     "16 bytes that identify this write, so that it can be repeated"},
    {"retry", FLAG_ON, OPTION(retry), SHOAL_OPTION_RETRY, 0, 0, NULL,
     "this repeats an earlier attempt with the same --request-id"},

    {"reset", FLAG_ON, ARGUMENT(reset), 0, 0, 0, NULL,
     "add: remove the field first, so that it counts from 0"},

    {"if-absent", FLAG_ON, ARGUMENT(if_absent), 0, 0, 0, NULL,
     "put, add: only if the register has no value"},
    {"keep-ttl", FLAG_ON, ARGUMENT(keep_ttl), 0, 0, 0, NULL,
     "the new value expires when the old one would have"},
    {"if-exists", FLAG_ON, ARGUMENT(if_exists), 0, 0, 0, NULL,
     "write only if the register has a value"},
    {"if-match", FLAG_INTEGER, ARGUMENT(if_match), 0, 0, UINT64_C(1) << 53, "VERSION",
     "write only if it has this version; 0: if it is absent"},
    {"min", FLAG_INTEGER, ARGUMENT(min), 0, 0, 0, "NUMBER",
     "add: fail with a conflict if the sum would be lower"},
    {"max", FLAG_INTEGER, ARGUMENT(max), 0, 0, 0, "NUMBER",
     "add: fail with a conflict if the sum would be higher"},
    {"wait-ms", FLAG_INTEGER, ARGUMENT(wait_ms), 0, 0, UINT64_C(3155760000000), "MS",
     "wait at most so long (no limit); 0 tries once"},
    {"holder", FLAG_TEXT, ARGUMENT(holder), 0, 0, 0, "NAME",
     "names this holder in the register (host and process id)"},

    {"http", FLAG_TEXT, ARGUMENT(gateway.http), 0, 0, 0, "HOST:PORT",
     "serve HTTP there (127.0.0.1:7480, unless only --redis is given)"},
    {"redis", FLAG_TEXT, ARGUMENT(gateway.redis), 0, 0, 0, "HOST:PORT",
     "serve Redis clients there"},
    {"redis-bucket", FLAG_TEXT, ARGUMENT(gateway.redis_bucket), 0, 0, 0, "BUCKET",
     "the bucket whose registers are the Redis keys (redis)"},
    {"redis-non-atomic", FLAG_ON, ARGUMENT(gateway.redis_non_atomic), 0, 0, 0, NULL,
     "keep order only per key, and split writes of over 100 keys"},
    {"redis-no-scripts", FLAG_ON, ARGUMENT(gateway.redis_no_scripts), 0, 0, 0, NULL,
     "refuse Lua scripts, so that clients cannot run code"},
    {"hosts", FLAG_TEXT, ARGUMENT(gateway.hosts), 0, 0, 0, "NAME,...",
     "the gateway's host names; needed without tokens and TLS"},
    {"insecure", FLAG_ON, ARGUMENT(gateway.insecure), 0, 0, 0, NULL,
     "listen beyond loopback although the nodes ask for no token"},
    {"max-connections", FLAG_NUMBER, ARGUMENT(gateway.connections_max), 0, 1, 1000000, "NUMBER",
     "connections of clients (16384)"},
    {"max-memory-mib", FLAG_NUMBER, ARGUMENT(gateway.memory_mib), 0, GATEWAY_MEMORY_MIB_MIN,
     1 << 20, "MIB", "memory for requests and answers; large ones wait for it (512)"},
    {"serve-certificate-file", FLAG_TEXT, ARGUMENT(gateway.certificate_file), 0, 0, 0, "FILE",
     "serve only TLS, with this certificate and its chain"},
    {"serve-key-file", FLAG_TEXT, ARGUMENT(gateway.key_file), 0, 0, 0, "FILE",
     "the key of that certificate, unless it is in the same file"},
    {"serve-client-ca-file", FLAG_TEXT, ARGUMENT(gateway.client_ca_file), 0, 0, 0, "FILE",
     "require client certificates from these authorities"},

    {"value", FLAG_DATA, ARGUMENT(value), 0, 0, 0, "TEXT",
     "the value, taken literally even if it is '-' or like a flag"},
    {"file", FLAG_TEXT, ARGUMENT(file), 0, 0, 0, "FILE", "take the value from a file"},
    {"delimiter", FLAG_TEXT, ARGUMENT(delimiter), 0, 0, 0, "C",
     "the character between fields; '\\t' is a tab"},
    {"format", FLAG_TEXT, ARGUMENT(format), 0, 0, 0, "FORMAT", "csv, tsv, jsonl, lines or keys"},
    {"encoding", FLAG_TEXT, ARGUMENT(encoding), 0, 0, 0, "NAME",
     "such as WINDOWS-1252 (UTF-8); 'bytes' converts nothing"},
    {"key", FLAG_DATA, ARGUMENT(key), 0, 0, 0, "COLUMN",
     "a number from 1, a name in the header, or a JSON member"},
    {"header", FLAG_ON, ARGUMENT(header), 0, 0, 0, NULL,
     "leave out the row of column names, and titles above it"},
    {"keep-last", FLAG_ON, ARGUMENT(keep_last), 0, 0, 0, NULL,
     "accept rows with the same key, and store the last of them"},
    {"multiline", FLAG_ON, ARGUMENT(multiline), 0, 0, 0, NULL,
     "accept quoted fields whose lines look like rows"},
    {"as-json", FLAG_ON, ARGUMENT(as_json), 0, 0, 0, NULL,
     "store each row of a table as a JSON object, which queries need"},
    {"number", FLAG_NUMBER_COLUMN, 0, 0, 0, 0, "COLUMN",
     "with --as-json: the name of a column of numbers; may be repeated"},
    {"prefix", FLAG_DATA, ARGUMENT(prefix), 0, 0, 0, "TEXT", "only keys that begin with this"},
    {"registers", FLAG_ON, ARGUMENT(registers), SHOAL_OPTION_REGISTERS, 0, 0, NULL,
     "work on registers, not on plain keys"},
    {"at", FLAG_TEXT, ARGUMENT(at), 0, 0, 0, "TIME",
     "the last backup that had ended by then, or a number (the newest)"},
    {"backup", FLAG_TEXT, ARGUMENT(backup), 0, 0, 0, "DIR",
     "read a backup in this directory, not the cluster"},
    {"as", FLAG_TEXT, ARGUMENT(as), 0, 0, 0, "BUCKET", "store the keys of --bucket in this one"},
    {"exact", FLAG_ON, ARGUMENT(exact), 0, 0, 0, NULL,
     "also replace changed keys, and delete newer ones"},
    {"diff", FLAG_ON, ARGUMENT(diff), 0, 0, 0, NULL,
     "change nothing, and print the keys that differ from the cluster"},
    {"yes", FLAG_ON, ARGUMENT(yes), 0, 0, 0, NULL, "do not ask, even at a terminal"},
    {"mix-registers", FLAG_ON, ARGUMENT(mix_registers), 0, 0, 0, NULL,
     "accept old registers beside present ones, which can tear transactions"},
    {"cursor-file", FLAG_TEXT, ARGUMENT(cursor_file), 0, 0, 0, "FILE",
     "go on from the cursor in this file, and keep it there"},
    {"print-cursor", FLAG_ON, ARGUMENT(print_cursor), 0, 0, 0, NULL,
     "print each cursor for the reader to save; --cursor-file is then only read"},
    {"from-now", FLAG_ON, ARGUMENT(from_now), 0, 0, 0, NULL,
     "print only changes, and not the keys that exist"},
    {"after", FLAG_DATA, ARGUMENT(after), 0, 0, 0, "KEY", "only keys above this"},
    {"before", FLAG_DATA, ARGUMENT(before), 0, 0, 0, "KEY", "only keys below this"},
    {"where", FLAG_QUERY, ARGUMENT(query.where), 0, 0, 0, "JSON",
     "query: only values with these fields, such as '{\"status\": \"open\"}'"},
    {"missing", FLAG_MISSING, 0, 0, 0, 0, "FIELD",
     "query: only values in which this is null or missing; may be repeated"},
    {"order-by", FLAG_QUERY, ARGUMENT(query.order_by), 0, 0, 0, "FIELD",
     "query: sort by this field, which the next five flags limit"},
    {"at-least", FLAG_QUERY, ARGUMENT(query.at_least), 0, 0, 0, "JSON",
     "only from this number or string on, such as 5 or '\"2026-01\"'"},
    {"above", FLAG_QUERY, ARGUMENT(query.above), 0, 0, 0, "JSON",
     "only above this number or string"},
    {"at-most", FLAG_QUERY, ARGUMENT(query.at_most), 0, 0, 0, "JSON",
     "only up to this number or string"},
    {"below", FLAG_QUERY, ARGUMENT(query.below), 0, 0, 0, "JSON",
     "only below this number or string"},
    {"starts-with", FLAG_QUERY, ARGUMENT(query.starts_with), 0, 0, 0, "TEXT",
     "only strings that begin with this plain text"},
    {"cursor", FLAG_QUERY, ARGUMENT(query_cursor), 0, 0, 0, "CURSOR",
     "go on behind the result of the same query that had this cursor"},
    {"drop", FLAG_ON, ARGUMENT(drop), 0, 0, 0, NULL, "drop the index with these fields"},
    {"reverse", FLAG_ON, ARGUMENT(reverse), 0, 0, 0, NULL, "the highest key first"},
    {"limit", FLAG_NUMBER, ARGUMENT(limit), 0, 1, UINT64_C(1) << 53, "NUMBER",
     "stop after this many keys"},
    {"values", FLAG_ON, OPTION(return_body), SHOAL_OPTION_RETURN_BODY, 0, 0, NULL,
     "print the values too"},
    {"count", FLAG_ON, ARGUMENT(count), 0, 0, 0, NULL, "print only the number of keys"},
    {"encryption-key-file", FLAG_TEXT, ARGUMENT(encryption_key_file), 0, 0, 0, "FILE",
     "holds the key of encrypted backups"},
    {"verify", FLAG_ON, ARGUMENT(verify), 0, 0, 0, NULL, "read and check all files"},
    {"keep", FLAG_TEXT, ARGUMENT(keep), 0, 0, 0, "RULES", "remove the backups that no rule keeps"},
    {"delete", FLAG_NUMBER, ARGUMENT(deleted_backup), 0, 1, UINT64_C(1) << 53, "NUMBER",
     "remove this one backup"},
    {"copy", FLAG_TEXT, ARGUMENT(copy), 0, 0, 0, "PROGRAM:TARGET",
     "copy the backups to another site, with rsync or rclone"},
    {"copy-seconds", FLAG_NUMBER, ARGUMENT(copy_seconds), 0, 1, 2592000, "NUMBER",
     "end a copy that takes longer than this (18000)"},
    {"repeat-seconds", FLAG_NUMBER, ARGUMENT(repeat_seconds), 0, 1, 86400, "NUMBER",
     "take further backups at this interval during the copy, and pause the check for them"},
    {"verify-every", FLAG_TEXT, ARGUMENT(verify_every), 0, 0, 0, "AGE",
     "check all files if the last check is older than this, such as 1d"},
    {"retry-seconds", FLAG_NUMBER, ARGUMENT(retry_seconds), 0, 0, 86400, "NUMBER",
     "repeat a failed request for so long (30)"},
    {"connections", FLAG_NUMBER, ARGUMENT(connections), 0, 1, SHOAL_CONNECTIONS_MAX, "NUMBER",
     "connections to each node (1)"},
    {"depth", FLAG_NUMBER, ARGUMENT(depth), 0, 1, 512, "NUMBER",
     "requests under way on each connection (16)"},
    {"batch", FLAG_NUMBER, ARGUMENT(batch), 0, 1, 1000, "NUMBER",
     "send so many gets or puts together, in batches"},
    {"seconds", FLAG_NUMBER, ARGUMENT(seconds), 0, 1, 86400, "NUMBER",
     "wait until it is done, but at most so long"},
    {"wait", FLAG_ON, ARGUMENT(wait), 0, 0, 0, NULL, "show the progress until it is done"},
    {"pace", FLAG_TEXT, ARGUMENT(pace), 0, 0, 0, "PACE",
     "gentle, normal or fast: the share of time for background work"},
    {"accept", FLAG_ACCEPT, 0, 0, 0, 0, "CHECK",
     "do not fail because of this check; may be repeated"},
    {"watch", FLAG_ON, ARGUMENT(watch), 0, 0, 0, NULL, "show it again every second"},
    {"plan", FLAG_ON, ARGUMENT(plan), SHOAL_OPTION_PLAN, 0, 0, NULL, "only show what would change"},
    {"force", FLAG_ON, ARGUMENT(force), SHOAL_OPTION_FORCE, 0, 0, NULL,
     "go ahead despite the risk or limit that a refusal named"},
    {"lost", FLAG_ON, ARGUMENT(lost), SHOAL_OPTION_LOST, 0, 0, NULL,
     "give up what is lost for good, as described below"},
    {"copies", FLAG_NUMBER, ARGUMENT(copies), 0, 1, 7, "NUMBER",
     "add: the new region's copies of each key (the cluster's n_max)"},
    {"requests", FLAG_NUMBER, ARGUMENT(requests), 0, 1, UINT64_C(1000000000000), "NUMBER",
     "stop after this many requests"},
    {"rate", FLAG_NUMBER, ARGUMENT(rate), 0, 1, 10000000, "NUMBER",
     "requests per second (as many as are answered)"},
    {"keys", FLAG_NUMBER, ARGUMENT(keys), 0, 1, UINT64_C(1000000000), "NUMBER",
     "number of different keys (100000)"},
    {"value-size", FLAG_NUMBER, ARGUMENT(value_size), 0, 0, 1 << 20, "BYTES",
     "size of values (100)"},
    {"gets", FLAG_NUMBER, ARGUMENT(get_percent), 0, 0, 100, "PERCENT",
     "how many of the requests are gets (50)"},
    {"mode", FLAG_TEXT, ARGUMENT(mode), 0, 0, 0, "MODE", "one of the modes below (mixed)"},
    {"runs", FLAG_ON, ARGUMENT(runs), 0, 0, 0, NULL,
     "a run for each line of standard input, which has the run's flags"},
    {"bucket", FLAG_TEXT, ARGUMENT(bucket), 0, 0, 0, "BUCKET", "where the keys are (bench)"},
};
const unsigned help_flag_count = ARRAY_SIZE(help_flags);

/* What a flag means for some commands, if that differs from its text above. */
static const struct {
    const char *flag, *commands, *help;
} meanings[] = {
    {"at", "get list export", "with --backup: a time, an age or a backup's number (the newest)"},
    {"bucket", "consistency", "where its own keys are (shoal-consistency)"},
    {"bucket", "restore", "restore only this bucket"},
    {"context", "get", "from an earlier get or put: the answer is no older than that"},
    {"context", "put", "from a get: replace only the values that it has read"},
    {"context", "del", "from a get: delete only the values that it has read"},
    {"depth", "load", "the most requests under way on each connection (512)"},
    {"file", "get-many", "take the keys from a file, one on each line"},
    {"accept", "gateway", "with `tls`: take tokens beyond loopback in plain text"},
    {"force", "backup", "accept that the cluster has far fewer keys than before"},
    {"force", "restore import", "also store keys that exceed limits or lose their groups"},
    {"json", "load", "print the counts as JSON; to store rows as JSON, use --as-json"},
    {"lww", "get get-many watch", "read the key as one whose last write wins"},
    {"overwrite", "restore", "also replace changed keys, but keep new ones"},
    {"overwrite", "import", "replace the values that are there"},
    {"overwrite", "bench", "puts replace the values that are there (default in mode mixed)"},
    {"plan", "backups", "only show what --keep or --delete would remove"},
    {"plan", "restore", "change nothing, and only count what would change"},
    {"yes", "restore", "do not ask, and let --exact empty whole buckets"},
    {"print-cursor", "scan", "query: begin each line with its cursor and a tab"},
    {"reverse", "scan", "the highest key first, or the last result of a query"},
    {"seconds", "index", "wait at most so long for the members to agree (60)"},
    {"rate", "consistency", "requests per second (1000)"},
    {"seconds", "consistency", "how long to measure (10)"},
    {"seconds", "bench", "how long to run (10, unless --requests is given)"},
    {"seconds", "status", "wait or watch at most so long"},
    {"seconds", "health", "wait at most so long for the nodes to become healthy"},
    {"ttl-ms", "lock", "the lock expires so long after its last renewal (10000)"},
    {"verbose", "status", "also show the layout's digest, the epoch and replaced nodes"},
    {"retry-seconds", "follow",
     "repeat a failed request for so long (no limit; 30 with --wait-ms)"},
    {"wait-ms", "watch follow", "end when nothing has changed for so long (no limit)"},
};

/* A command's help lists these flags after the others, because few of its users need them. */
static const char less_common_flags[] =
    "n pr pw dw no-sloppy notfound-ok return-body after-us request-id retry retry-seconds verbose";
static const struct {
    const char *commands, *flags;
} less_common_for[] = {
    {"get list export", "head backup at encryption-key-file"},
    {"get get-many watch", "lww"},
    {"put load", "overwrite connections depth"},
    {"backup backups restore export import", "r w force copy-seconds repeat-seconds"},
    {"bench", "lww overwrite sibling ttl-ms batch runs"},
    {"gateway", "redis-non-atomic redis-no-scripts max-connections max-memory-mib"},
};

static bool has_word(const char *words, const char *word)
{
    for (size_t size; *words; words += size + (words[size] == ' ')) {
        size = strcspn(words, " ");
        if (bytes_equal(bytes_of(words, size), bytes_of_string(word)))
            return true;
    }
    return false;
}

bool help_takes(enum command command, const struct flag *flag)
{
    if ((help_commands[command].traits & WAITS) && strcmp(flag->name, "wait") == 0)
        return true;
    return has_word(connection_flags, flag->name) || has_word(general_flags, flag->name) ||
           has_word(help_commands[command].flags, flag->name);
}

static const char *meaning_of(const struct flag *flag, const char *command)
{
    for (unsigned i = 0; i < ARRAY_SIZE(meanings); i++) {
        if (strcmp(meanings[i].flag, flag->name) == 0 && has_word(meanings[i].commands, command))
            return meanings[i].help;
    }
    return flag->help;
}

static void print_flag(const struct flag *flag, const char *command)
{
    char text[40];

    (void)snprintf(text, sizeof(text), "--%s%s%s", flag->name, flag->value ? " " : "",
                   flag->value ? flag->value : "");
    printf("  %-24s %s\n", text, meaning_of(flag, command));
}

/* Prints the flags in `names`, which are separated by spaces, in the order of help_flags. */
static void print_flags(const char *names)
{
    for (unsigned i = 0; i < help_flag_count; i++) {
        if (has_word(names, help_flags[i].name))
            print_flag(&help_flags[i], "");
    }
}

static bool is_listed(const struct flag *flag, const struct command_text *text)
{
    if (strcmp(flag->name, "json") == 0)
        return !(text->traits & NO_JSON);
    if (strcmp(flag->name, "verbose") == 0)
        return text->traits & VERBOSE;
    return has_word(text->flags, flag->name);
}

static bool is_common(const struct flag *flag, const char *command)
{
    for (unsigned i = 0; i < ARRAY_SIZE(less_common_for); i++) {
        if (has_word(less_common_for[i].commands, command) &&
            has_word(less_common_for[i].flags, flag->name))
            return false;
    }
    return !has_word(less_common_flags, flag->name);
}

/* Prints either the common or the less common flags. The command's own flags come before the
 * general ones. */
static void print_command_flags(const struct command_text *text, bool common)
{
    const char *title = common ? "\nFlags:\n" : "\nLess common flags:\n";

    for (unsigned general = 0; general <= 1; general++) {
        for (const struct flag *flag = help_flags; flag < help_flags + help_flag_count; flag++) {
            if (!is_listed(flag, text) || is_common(flag, text->name) != common ||
                has_word(general_flags, flag->name) != general)
                continue;
            (void)fputs(title, stdout);
            title = "";
            print_flag(flag, text->name);
        }
    }
}

static void print_command(const struct command_text *text)
{
    printf("usage: shoal %s %s%s[flags]\n", text->name, text->arguments,
           *text->arguments ? " " : "");
    /* The parentheses call the function toupper instead of the macro. */
    printf("%c%s.\n\n", (toupper)(text->help[0]), text->help + 1);
    printf("Example:\n  shoal %s\n", text->example);
    print_command_flags(text, true);
    print_command_flags(text, false);
    if (has_word(text->flags, "consistency")) {
        puts("\nA LEVEL is any, one, two, three, quorum, all, local_one, local_quorum,\n"
             "each_quorum or sloppy_quorum. The usual default, local_quorum, needs a majority\n"
             "of a key's owners, so reads see writes. sloppy_quorum lets other nodes stand in\n"
             "for owners that are down, but then reads may miss writes.");
    }
    if (has_word(text->flags, "r"))
        puts("A QUORUM is a number, or one, quorum or all. With several regions, --r and --w\n"
             "also take local_one, local_quorum, global_quorum and each_quorum.");
    printf("%s%s", *text->more ? "\n" : "", text->more);
    if (!(text->traits & OFFLINE))
        puts("\nshoal --help lists the connection flags, which choose nodes, tokens and TLS.");
}

static void print_overview(void)
{
    puts("usage: shoal COMMAND [arguments] [flags]\n"
         "Reads, writes and manages a Shoal cluster. shoal COMMAND --help explains one command.\n"
         "\nExamples:\n"
         "  shoal put fruit apple red    # stores red under the key apple, in the bucket fruit\n"
         "  shoal get fruit apple        # prints red\n"
         "  shoal status                 # says whether the cluster is healthy, and what to do");
    for (unsigned i = 1; i < help_command_count; i++) {
        if (i < ARRAY_SIZE(group_titles) && group_titles[i])
            printf("\n%s:\n", group_titles[i]);
        printf("  %-10s %s\n", help_commands[i].name, help_commands[i].help);
    }
    puts("\nConnection flags (the variable and the default are in parentheses):");
    print_flags(connection_flags);
    puts("\nGeneral flags:");
    print_flags(general_flags);
    puts(
        "\nSHOAL_NODES has the form [shoals://]HOST:PORT,HOST:PORT,...; the default port is 7401.\n"
        "Exit codes: 0 done; 1 not found; 2 error; 3 more than one value (get);\n"
        "4 conflict (register). A command's help names any others that it has.");
}

void arguments_help(enum command command)
{
    if (command == COMMAND_NONE)
        print_overview();
    else
        print_command(&help_commands[command]);
}
