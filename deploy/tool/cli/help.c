/* SPDX-License-Identifier: Apache-2.0 */
#include "deploy/tool/cli/help.h"

#include <stdio.h>

enum {
    COPIES_MAX = 64,
    NAMES = 120, /* of members, as many as one request takes */
    MANY = INT32_MAX,
};

/* The flags that every command takes. The others are named in command_table.h. */
static const char common_flags[] =
    "node json verbose no-route region failover token-file tls ca-file certificate-file "
    "key-file server-name help version timeout-ms";

const struct command_text help_commands[] = {
    [COMMAND_NONE] = {0, "", "", 0, 0, "", "", ""},
#define COMMAND(id, handler, ...) [COMMAND_##id] = {__VA_ARGS__},
#include "deploy/tool/cli/command_table.h"
};
const unsigned help_command_count = ARRAY_SIZE(help_commands);

#define ARGUMENT(field) offsetof(struct arguments, field)
#define OPTION(field)   offsetof(struct arguments, options.field)

const struct flag help_flags[] = {
    {"node", FLAG_NODE, 0, 0, 0, 0, "HOST:PORT",
     "a node to begin with; may be repeated (SHOAL_NODES; 127.0.0.1:7401)"},
    {"json", FLAG_ON, ARGUMENT(json), 0, 0, 0, NULL, "print JSON; bytes in base64"},
    {"verbose", FLAG_ON, ARGUMENT(verbose), 0, 0, 0, NULL, "also say who answered, and how"},
    {"no-route", FLAG_ON, ARGUMENT(no_route), 0, 0, 0, NULL,
     "ask the named nodes themselves, not the owners of the key"},
    {"region", FLAG_TEXT, ARGUMENT(region), 0, 0, 0, "NAME",
     "use only this region (SHOAL_CLIENT_REGION; that of the first node)"},
    {"failover", FLAG_TEXT, ARGUMENT(failover), 0, 0, 0, "NAME,...",
     "regions to use if no node of that one answers (SHOAL_FAILOVER)"},
    {"token-file", FLAG_TEXT, ARGUMENT(token_file), 0, 0, 0, "FILE",
     "holds the token that nodes ask for (SHOAL_TOKEN_FILE)"},
    {"tls", FLAG_ON, ARGUMENT(tls), 0, 0, 0, NULL,
     "use TLS, as with shoals://HOST:PORT or any of the next four flags"},
    {"ca-file", FLAG_TEXT, ARGUMENT(tls_settings.ca_file), 0, 0, 0, "FILE",
     "the nodes' authorities (SHOAL_CA_FILE; those of the system)"},
    {"certificate-file", FLAG_TEXT, ARGUMENT(tls_settings.certificate_file), 0, 0, 0, "FILE",
     "a client certificate, if nodes ask for one (SHOAL_CERTIFICATE_FILE)"},
    {"key-file", FLAG_TEXT, ARGUMENT(tls_settings.key_file), 0, 0, 0, "FILE",
     "the key of that certificate (SHOAL_KEY_FILE)"},
    {"server-name", FLAG_TEXT, ARGUMENT(tls_settings.server_name), 0, 0, 0, "NAME",
     "verify this name for all nodes, not their hosts (SHOAL_SERVER_NAME)"},
    {"help", FLAG_ON, ARGUMENT(help), 0, 0, 0, NULL,
     "this text, or that of a command (also -h, shoal help)"},
    {"version", FLAG_ON, ARGUMENT(version), 0, 0, 0, NULL, "the version of the tool (also -V)"},

    {"n", FLAG_NUMBER32, OPTION(n), SHOAL_OPTION_N, 1, COPIES_MAX, "NUMBER",
     "how many copies quorum and all refer to"},
    {"r", FLAG_QUORUM, OPTION(r), SHOAL_OPTION_R, 1, COPIES_MAX, "QUORUM",
     "answers to wait for when reading"},
    {"w", FLAG_QUORUM, OPTION(w), SHOAL_OPTION_W, 1, COPIES_MAX, "QUORUM",
     "acks to wait for when writing"},
    {"pr", FLAG_QUORUM, OPTION(pr), SHOAL_OPTION_PR, 0, COPIES_MAX, "QUORUM",
     "how many of the answers must be owners'"},
    {"pw", FLAG_QUORUM, OPTION(pw), SHOAL_OPTION_PW, 0, COPIES_MAX, "QUORUM",
     "how many of the acks must be owners'"},
    {"dw", FLAG_QUORUM, OPTION(dw), SHOAL_OPTION_DW, 0, COPIES_MAX, "QUORUM",
     "how many of the acks must say: synced to disk"},
    {"timeout-ms", FLAG_NUMBER32, OPTION(timeout_ms), SHOAL_OPTION_TIMEOUT_MS, 1,
     SHOAL_TIMEOUT_MS_MAX, "MS", "time for the request (5000; for health 1000)"},
    {"no-sloppy", FLAG_OFF, OPTION(sloppy), SHOAL_OPTION_SLOPPY, 0, 0, NULL,
     "owners only: no node stands in for one that is down"},
    {"lww", FLAG_ON, OPTION(lww), SHOAL_OPTION_LWW, 0, 0, NULL,
     "last write wins; loses one of two concurrent writes"},
    {"context", FLAG_CONTEXT, 0, SHOAL_OPTION_CONTEXT, 0, 0, "BASE64",
     "replace or remove what was read with it; get: nothing older"},
    {"notfound-ok", FLAG_ON, OPTION(notfound_ok), SHOAL_OPTION_NOTFOUND_OK, 0, 0, NULL,
     "take 'not found' from nodes that are not owners"},
    {"head", FLAG_ON, OPTION(head), SHOAL_OPTION_HEAD, 0, 0, NULL, "sizes instead of values"},
    {"explain", FLAG_ON, OPTION(explain), SHOAL_OPTION_EXPLAIN, 0, 0, NULL,
     "list the nodes that were asked, and their answers"},
    {"return-body", FLAG_ON, OPTION(return_body), SHOAL_OPTION_RETURN_BODY, 0, 0, NULL,
     "print the values that are there afterwards"},
    {"overwrite", FLAG_ON, OPTION(overwrite), SHOAL_OPTION_OVERWRITE, 0, 0, NULL,
     "read first and replace that: the default, except for import"},
    {"sibling", FLAG_ON, ARGUMENT(sibling), 0, 0, 0, NULL,
     "replace nothing: add the value beside the others"},
    {"ttl-ms", FLAG_NUMBER, OPTION(ttl_ms), SHOAL_OPTION_TTL_MS, 0, UINT64_C(3155760000000), "MS",
     "the value expires after this time; 0: never"},
    {"key-ttl-ms", FLAG_NUMBER, OPTION(ttl_ms), SHOAL_OPTION_KEY_TTL_MS, 0, UINT64_C(3155760000000),
     "MS", "the key expires so long after its last change"},
    {"after-us", FLAG_NUMBER, ARGUMENT(after_us), 0, 0, UINT64_C(1) << 53, "US",
     "lww: win over the write that had this timestamp_us"},
    {"request-id", FLAG_REQUEST_ID, 0, SHOAL_OPTION_REQUEST_ID, 0, 0, "BASE64",
     "16 bytes that name this write"},
    {"retry", FLAG_ON, OPTION(retry), SHOAL_OPTION_RETRY, 0, 0, NULL,
     "this may have been done under --request-id before"},

    {"reset", FLAG_ON, ARGUMENT(reset), 0, 0, 0, NULL,
     "add: remove the field first, so that it counts from 0"},

    {"if-absent", FLAG_ON, ARGUMENT(if_absent), 0, 0, 0, NULL,
     "put, add: only if the register has no value"},
    {"if-exists", FLAG_ON, ARGUMENT(if_exists), 0, 0, 0, NULL, "write only if it has one"},
    {"if-match", FLAG_INTEGER, ARGUMENT(if_match), 0, 0, UINT64_C(1) << 53, "VERSION",
     "write only if it has this version; 0: if it is absent"},
    {"min", FLAG_INTEGER, ARGUMENT(min), 0, 0, 0, "NUMBER", "add: a lower sum is a conflict"},
    {"max", FLAG_INTEGER, ARGUMENT(max), 0, 0, 0, "NUMBER", "add: a higher sum is a conflict"},
    {"wait-ms", FLAG_INTEGER, ARGUMENT(wait_ms), 0, 0, UINT64_C(3155760000000), "MS",
     "longest wait for the lock or a change; 0: try once (no limit)"},
    {"holder", FLAG_TEXT, ARGUMENT(holder), 0, 0, 0, "NAME",
     "names this holder in the register (host and process id)"},

    {"http", FLAG_TEXT, ARGUMENT(gateway.http), 0, 0, 0, "HOST:PORT",
     "serve HTTP there (127.0.0.1:7480, unless only --redis is given)"},
    {"redis", FLAG_TEXT, ARGUMENT(gateway.redis), 0, 0, 0, "HOST:PORT",
     "serve Redis clients there"},
    {"redis-bucket", FLAG_TEXT, ARGUMENT(gateway.redis_bucket), 0, 0, 0, "BUCKET",
     "the bucket whose registers are the Redis keys (redis)"},
    {"redis-non-atomic", FLAG_ON, ARGUMENT(gateway.redis_non_atomic), 0, 0, 0, NULL,
     "accept transactions over several keys, which are not atomic"},
    {"hosts", FLAG_TEXT, ARGUMENT(gateway.hosts), 0, 0, 0, "NAME,...",
     "the gateway's host names; needed without tokens and TLS"},
    {"insecure", FLAG_ON, ARGUMENT(gateway.insecure), 0, 0, 0, NULL,
     "listen beyond loopback although the nodes ask for no token"},
    {"max-connections", FLAG_NUMBER, ARGUMENT(gateway.connections_max), 0, 1, 1000000, "NUMBER",
     "connections of clients (16384)"},
    {"serve-certificate-file", FLAG_TEXT, ARGUMENT(gateway.certificate_file), 0, 0, 0, "FILE",
     "serve only TLS, with this certificate and its chain"},
    {"serve-key-file", FLAG_TEXT, ARGUMENT(gateway.key_file), 0, 0, 0, "FILE",
     "the key of that certificate, unless it is in the same file"},
    {"serve-client-ca-file", FLAG_TEXT, ARGUMENT(gateway.client_ca_file), 0, 0, 0, "FILE",
     "require client certificates from these authorities"},

    {"value", FLAG_TEXT, ARGUMENT(value), 0, 0, 0, "TEXT",
     "the value, taken literally even if it is '-' or like a flag"},
    {"file", FLAG_TEXT, ARGUMENT(file), 0, 0, 0, "FILE",
     "take the value from a file; get-many: the keys"},
    {"delimiter", FLAG_TEXT, ARGUMENT(delimiter), 0, 0, 0, "C",
     "the character between fields; '\\t' is a tab"},
    {"format", FLAG_TEXT, ARGUMENT(format), 0, 0, 0, "FORMAT", "csv, tsv, jsonl, lines or keys"},
    {"key", FLAG_TEXT, ARGUMENT(key), 0, 0, 0, "COLUMN",
     "a number from 1, a name in the header, or a JSON member"},
    {"header", FLAG_ON, ARGUMENT(header), 0, 0, 0, NULL,
     "leave out the row of column names, and titles above it"},
    {"prefix", FLAG_TEXT, ARGUMENT(prefix), 0, 0, 0, "TEXT", "only keys that begin with this"},
    {"registers", FLAG_ON, ARGUMENT(registers), SHOAL_OPTION_REGISTERS, 0, 0, NULL,
     "work on registers, not on plain keys"},
    {"at", FLAG_TEXT, ARGUMENT(at), 0, 0, 0, "TIME",
     "the last backup that had ended by then (the newest)"},
    {"as", FLAG_TEXT, ARGUMENT(as), 0, 0, 0, "BUCKET", "store the keys of --bucket in this one"},
    {"exact", FLAG_ON, ARGUMENT(exact), 0, 0, 0, NULL,
     "also replace changed keys, and delete newer ones"},
    {"after", FLAG_TEXT, ARGUMENT(after), 0, 0, 0, "KEY", "only keys above this"},
    {"before", FLAG_TEXT, ARGUMENT(before), 0, 0, 0, "KEY", "only keys below this"},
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
    {"retry-seconds", FLAG_NUMBER, ARGUMENT(retry_seconds), 0, 0, 86400, "NUMBER",
     "repeat a failed request for so long (30)"},
    {"connections", FLAG_NUMBER, ARGUMENT(connections), 0, 1, SHOAL_CONNECTIONS_MAX, "NUMBER",
     "connections to each node (1)"},
    {"depth", FLAG_NUMBER, ARGUMENT(depth), 0, 1, 512, "NUMBER",
     "requests under way on each connection (bench: 16; load: 256)"},
    {"batch", FLAG_NUMBER, ARGUMENT(batch), 0, 1, 1000, "NUMBER",
     "send so many gets or puts together, in batches"},
    {"seconds", FLAG_NUMBER, ARGUMENT(seconds), 0, 1, 86400, "NUMBER",
     "bench: how long (10); others: wait or watch at most so long"},
    {"wait", FLAG_ON, ARGUMENT(wait), 0, 0, 0, NULL, "show the progress until it is done"},
    {"pace", FLAG_TEXT, ARGUMENT(pace), 0, 0, 0, "PACE",
     "gentle, normal or fast: the share of time for background work"},
    {"watch", FLAG_ON, ARGUMENT(watch), 0, 0, 0, NULL, "show it again every second"},
    {"plan", FLAG_ON, ARGUMENT(plan), SHOAL_OPTION_PLAN, 0, 0, NULL, "only show what would change"},
    {"force", FLAG_ON, ARGUMENT(force), SHOAL_OPTION_FORCE, 0, 0, NULL,
     "accept the risk or pass the limit that the refusal named"},
    {"lost", FLAG_ON, ARGUMENT(lost), SHOAL_OPTION_LOST, 0, 0, NULL,
     "give up what is lost for good, as described above"},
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
    {"mode", FLAG_TEXT, ARGUMENT(mode), 0, 0, 0, "MODE", "one of the modes above (mixed)"},
    {"runs", FLAG_ON, ARGUMENT(runs), 0, 0, 0, NULL,
     "a run for each line of standard input, which has the run's flags"},
    {"bucket", FLAG_TEXT, ARGUMENT(bucket), 0, 0, 0, "BUCKET",
     "bench: where the keys are (bench); restore: only this bucket"},
};
const unsigned help_flag_count = ARRAY_SIZE(help_flags);

static_assert(ARRAY_SIZE(help_flags) <= 128, "flags that were seen are bits of one number");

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
    return has_word(common_flags, flag->name) || has_word(help_commands[command].flags, flag->name);
}

static void print_flag(const struct flag *flag)
{
    char text[40];

    (void)snprintf(text, sizeof(text), "--%s%s%s", flag->name, flag->value ? " " : "",
                   flag->value ? flag->value : "");
    printf("  %-24s %s\n", text, flag->help);
}

static void print_command(enum command command)
{
    const struct command_text *text = &help_commands[command];

    printf("usage: shoal %s %s [flags]\n%s\n%s\n", text->name, text->arguments, text->help,
           text->more);
    for (unsigned i = 0; i < help_flag_count; i++) {
        if (help_takes(command, &help_flags[i]))
            print_flag(&help_flags[i]);
    }
}

void arguments_help(enum command command)
{
    if (command != COMMAND_NONE) {
        print_command(command);
        return;
    }
    puts("usage: shoal COMMAND [arguments] [flags]\n");
    for (unsigned i = 1; i < help_command_count; i++) {
        char usage[64];

        (void)snprintf(usage, sizeof(usage), "%s %s", help_commands[i].name,
                       help_commands[i].arguments);
        printf("  %-32s %s\n", usage, help_commands[i].help);
    }
    puts("\nFlags of every command (shoal COMMAND --help shows the others):");
    for (unsigned i = 0; i < help_flag_count; i++) {
        if (help_takes(COMMAND_NONE, &help_flags[i]))
            print_flag(&help_flags[i]);
    }
    puts("\nQUORUM is a number, or one, quorum or all. --r and --w also take local_one,\n"
         "local_quorum, global_quorum and each_quorum.\n"
         "Exit codes: 0 done; 1 not found; 2 error; 3 more than one value (get);\n"
         "4 conflict (register). shoal lock has its own.\n"
         "Without --node, the tool uses SHOAL_NODES: [shoals://]HOST:PORT,HOST:PORT,...");
}
