/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/tool/cli/help.h"

#include <stdio.h>

enum {
    C_GET = 1 << COMMAND_GET,
    C_PUT = 1 << COMMAND_PUT,
    C_DEL = 1 << COMMAND_DEL,
    C_GET_MANY = 1 << COMMAND_GET_MANY,
    C_MAP = 1 << COMMAND_MAP,
    C_TYPES = 1 << COMMAND_COUNTER | 1 << COMMAND_SET | C_MAP,
    C_REGISTER = 1 << COMMAND_REGISTER,
    C_LOCK = 1 << COMMAND_LOCK,
    C_WATCH = 1 << COMMAND_WATCH,
    C_LOAD = 1 << COMMAND_LOAD,
    C_LIST = 1 << COMMAND_LIST,
    C_DROP = 1 << COMMAND_DROP,
    C_EXPORT = 1 << COMMAND_EXPORT,
    C_IMPORT = 1 << COMMAND_IMPORT,
    C_SCAN = 1 << COMMAND_SCAN,
    C_PAGES = C_LIST | C_SCAN | C_DROP | C_EXPORT,
    C_BENCH = 1 << COMMAND_BENCH,
    C_HEALTH = 1 << COMMAND_HEALTH,
    C_REPAIR = 1 << COMMAND_REPAIR,
    C_STATUS = 1 << COMMAND_STATUS,
    C_REMOVE = 1 << COMMAND_REMOVE,
    C_HOLD = 1 << COMMAND_HOLD,
    C_REGION = 1 << COMMAND_REGION,
    C_CHANGE = (C_HOLD - (1 << COMMAND_ADD)) | C_REGION, /* add to cancel, and region */
    C_WAITS = C_REPAIR | C_STATUS | C_CHANGE | C_HOLD,
    C_ALL = ~0,
    C_WRITE = C_PUT | C_DEL | C_LOAD | C_BENCH,
    C_KEY = C_GET | C_GET_MANY | C_WRITE,
    C_ONE = C_GET | C_PUT | C_DEL,
    COPIES_MAX = 64,
};

#define CHANGE_MORE                                                                                \
    "Requests go on meanwhile. The change waits while a member is away. Interrupting\n"            \
    "the tool does not stop it. Needs an admin token where nodes ask for tokens.\n"                \
    "Exit code 0: begun, or with --wait done; 2: refused, cancelled or overridden by\n"            \
    "another command, or not done in --seconds.\n"

#define TYPES_MORE                                                                                 \
    "The nodes merge concurrent changes. The first change gives a key its type, and\n"             \
    "shoal del removes the key. Put -- before arguments that begin with a dash.\n"                 \
    "Exit code 0: done; 1: not found (get); 2: error, also if the key has another type.\n"

const struct command_text help_commands[] = {
    [COMMAND_NONE] = {"", "", 0, 0, "", ""},
    [COMMAND_GET] =
        {"get", "BUCKET KEY", 2, 2, "prints the value of a key",
         "Exit code 0: one value; 1: not found; 2: error; 3: more than one value.\n"
         "Siblings, the values of concurrent writes, are printed with numbers;\n"
         "the context for resolving them is printed on standard error.\n"
         "A counter, set or map is shown for people, with its type and expiry. Scripts use\n"
         "--json, or shoal counter|set|map get.\n"},
    [COMMAND_PUT] =
        {"put", "BUCKET KEY [VALUE | -]", 2, 3, "stores a value",
         "The value is an argument, '-' for standard input, or --file.\n"
         "It replaces all values of the key. With --context it replaces only the values\n"
         "that were read with that context. With --sibling it replaces none.\n"},
    [COMMAND_DEL] =
        {"del", "BUCKET KEY", 2, 2, "deletes a key (also: delete)",
         "With --context it deletes only the values that were read with that context.\n"},
    [COMMAND_GET_MANY] =
        {"get-many", "BUCKET [KEY...]", 1, ARGUMENTS_POSITIONAL_MAX,
         "prints the values of many keys",
         "The keys are arguments, or the lines of --file; '-' there is standard input.\n"
         "--file is for text keys: it drops a byte order mark and the CR of a line end.\n"
         "For other keys, use scan --values or export.\n"
         "Prints a line for each value, in the order of the keys: key, tab, value. Control\n"
         "characters, backslashes and invalid UTF-8 are printed as \\xNN. With --json each\n"
         "key has one line, also if it failed or was not found.\n"
         "A set or map is printed as MessagePack; shoal get shows it readably.\n"
         "Exit code 2: a key failed; else 3: one has siblings; else 1: one was not found.\n"},
    [COMMAND_COUNTER] =
        {"counter", "get|add BUCKET KEY [AMOUNT]", 3, 4, "reads a counter, or adds to it",
         "  get BUCKET KEY            prints the value\n"
         "  add BUCKET KEY [AMOUNT]   adds an integer, by default 1, and prints the value\n"
         "With --ttl-ms the increment expires at the next multiple of that time. If add\n"
         "fails, do not repeat it when the message says that it may be stored.\n" TYPES_MORE},
    [COMMAND_SET] =
        {"set", "get|add|remove BUCKET KEY ...", 3, ARGUMENTS_POSITIONAL_MAX,
         "reads or changes a set",
         "  get BUCKET KEY                 prints the elements, sorted, one on each line\n"
         "  add BUCKET KEY ELEMENT...      adds them, and prints the size of the set\n"
         "  remove BUCKET KEY ELEMENT...   removes them, likewise; a concurrent add wins\n"
         "Use --json for elements that may contain line ends. With --ttl-ms the added\n"
         "elements expire.\n" TYPES_MORE},
    [COMMAND_MAP] =
        {"map", "get|set|add|remove BUCKET KEY ...", 3, ARGUMENTS_POSITIONAL_MAX,
         "reads or changes a map",
         "A field holds a value or a counter.\n"
         "  get BUCKET KEY                  prints a line for each field: name, tab, value\n"
         "  get BUCKET KEY FIELD            prints the field's value\n"
         "  set BUCKET KEY FIELD VALUE...   sets fields, and prints the size of the map\n"
         "  add BUCKET KEY FIELD [AMOUNT]   adds to a counter, as shoal counter add does\n"
         "  remove BUCKET KEY FIELD...      removes fields, and prints the size\n"
         "With --json, get prints the whole map. With --ttl-ms the values that are set "
         "expire.\n" TYPES_MORE},
    [COMMAND_REGISTER] =
        {"register", "get|put|del|add|touch BUCKET KEY [VALUE]", 3, 4,
         "reads or changes a register, atomically",
         "A register has one value and a version, and needs a majority of its owners.\n"
         "Registers are apart from plain keys, even if they have the same name.\n"
         "  get BUCKET KEY          prints the value; --json and --verbose add the version\n"
         "  put BUCKET KEY VALUE    prints the new version; '-' or --file as for shoal put\n"
         "  del BUCKET KEY          deletes it\n"
         "  add BUCKET KEY AMOUNT   adds an integer, and prints the sum; absent counts as 0\n"
         "  touch BUCKET KEY        sets the expiry to --ttl-ms, and prints the new version\n"
         "A write takes at most one condition. For add, --ttl-ms counts only if it creates\n"
         "the register.\n"
         "Exit code 0: done; 1: not found (get); 2: error; 4: conflict, nothing was changed.\n"},
    [COMMAND_LOCK] =
        {"lock", "BUCKET KEY -- COMMAND...", 2, 2, "runs a command while it holds a lock",
         "Waits for the lock, starts COMMAND without a shell, renews the lock, and releases\n"
         "it at the end. SHOAL_FENCING_TOKEN tells COMMAND a number that is higher than that\n"
         "of every earlier holder. Signals are passed on. If the lock is lost or cannot be\n"
         "renewed, COMMAND and its children get SIGTERM, and SIGKILL before it expires.\n"
         "Put the flags before the --. --ttl-ms is 100 to 86400000, by default 10000.\n"
         "The exit code is that of COMMAND, or 123: another holder has the lock; 124: it was\n"
         "lost; 125: error; 126: COMMAND cannot be run; 127: it was not found.\n"},
    [COMMAND_WATCH] =
        {"watch", "BUCKET KEY", 2, 2, "prints a key now, and again after each change",
         "Each line has the key's values in quotes, or 'not found'. A counter, set or map\n"
         "is shown as by shoal get. Scripts use --json, which prints one object a line.\n"
         "Quick changes may show as one. Once its first read has succeeded, the command\n"
         "goes on when nodes fail.\n"
         "Exit code 0: nothing has changed for --wait-ms; 2: error.\n"},
    [COMMAND_STATUS] =
        {"status", "", 0, 0, "shows one node and the members it knows",
         "Asks the first node that answers, and another if that one was removed.\n"
         "Name one with --node. For each member:\n"
         "  state          the cluster's view of the member\n"
         "  answers in     its recent response time, as this node measures it\n"
         "  routed around  it does not answer this node, which asks others instead\n"
         "  keys           the ids of its secret cluster keys; see shoal key\n"
         "  behind         partitions in which it may lack writes; it fetches them\n"
         "  stray          the node runs, but is not a member\n"
         "--wait follows a change of members, and says whether it was completed or cancelled.\n"
         "Exit code 2: it was cancelled or overridden meanwhile, or not done in --seconds.\n"},
    [COMMAND_LOCATE] = {"locate", "BUCKET KEY", 2, 2, "shows which nodes own a key", ""},
    [COMMAND_HEALTH] = {"health", "", 0, 0, "asks each node named whether it serves",
                        "Exit code 0: all of them do, and have reached another member since they\n"
                        "started; 2: not all.\n"},
    [COMMAND_TOP] =
        {"top", "", 0, 0, "shows the busiest keys and the slowest clients",
         "The numbers are estimates from samples of the last ten seconds on all members\n"
         "of one region.\n"
         "With --no-route it asks only the ports that you name. A token shows only its\n"
         "own buckets, and only an admin token shows clients. To follow: watch shoal top\n"
         "Exit code 0: some node answered (the others are named); 2: none did.\n"},
    [COMMAND_LOAD] =
        {"load", "BUCKET FILE", 2, 2, "stores each row of a file",
         "The value is the whole row; the key is its first column, or --key. If rows have\n"
         "the same key, the last one wins. FILE is UTF-8 or UTF-16; '-' is standard input.\n"
         "The format comes from --format, or else from the file's extension:\n"
         "  csv, tsv   fields may be quoted; the delimiter of csv is detected\n"
         "  jsonl      JSON objects, one on each line or in an array. The key is the member\n"
         "             key, id or _id, or else the first; --key user.id names a nested one\n"
         "  lines      any other file: fields end at ';', and quotes are text\n"
         "  keys       the whole line is the key\n"
         "Empty rows are ignored. 'stored' counts each key once. Exit code 2: rows failed,\n"
         "were skipped for want of a usable key, or the file was not read to its end.\n"},
    [COMMAND_LIST] =
        {"list", "BUCKET", 1, 1, "prints the keys of a bucket",
         "One key on each line, unsorted. With --json each line is an object with the key\n"
         "in base64: use that for keys that may contain line ends. The nodes read all\n"
         "records of the bucket for this, also with --prefix; scan does not.\n"},
    [COMMAND_SCAN] =
        {"scan", "BUCKET", 1, 1, "prints keys of a bucket in byte order",
         "One key on each line, unchanged. With --values a tab precedes each value, and\n"
         "control characters, backslashes and invalid UTF-8 in keys and values are \\xNN.\n"
         "With --json each line is an object with key and values in base64: use that for\n"
         "keys that may contain line ends. The first scan of a bucket waits until the nodes\n"
         "have built its sorted index, which they keep in memory.\n"
         "A set or map is printed as MessagePack; shoal get shows it readably.\n"},
    [COMMAND_DROP] =
        {"drop", "BUCKET", 1, 1, "deletes all keys of a bucket",
         "Does not ask first. Like del, it removes only the values that it has read:\n"
         "values that are written meanwhile may stay. If it stops early, run it again.\n"
         "To see how many keys it would delete, run shoal list BUCKET --count.\n"
         "It leaves registers alone; --registers deletes only those, also held locks.\n"},
    [COMMAND_EXPORT] =
        {"export", "[BUCKET]", 0, 1, "prints all keys and values, for import",
         "Redirect the output to a file. It has one line of JSON for each key, with all\n"
         "siblings, elements, fields or counts and their expiry, and one for each register,\n"
         "with its version. It is not a snapshot: keys are read one by one.\n"},
    [COMMAND_IMPORT] =
        {"import", "FILE", 1, 1, "stores the keys of an export",
         "Adds the values that the cluster lacks, so it is safe to repeat. Other values\n"
         "of a key stay as siblings, unless --overwrite is given. An lww value is left\n"
         "out if its key has another value. The whole FILE is checked before the first\n"
         "write. Standard input ('-') and pipes are checked while they are stored.\n"
         "A key that does not fit the cluster's limits is left out whole: exit code 2.\n"
         "A register gets a higher version than in the file. One that has a value stays\n"
         "as it is, unless --overwrite is given. So do counters and the fields of maps.\n"},
    [COMMAND_BENCH] =
        {"bench", "", 0, 0, "measures gets and puts",
         "Keeps NODES x CONNECTIONS x DEPTH requests under way (closed loop), on random\n"
         "keys. Ends after --seconds or --requests. The keys stay: see shoal drop.\n"
         "With --rate, requests are due at fixed times (open loop). A latency counts from\n"
         "that time, also if the request had to wait. The modes are:\n"
         "  mixed    gets, and puts that overwrite\n"
         "  get      only gets\n"
         "  insert   puts of new keys, in order\n"
         "  update   puts with the context of the key's previous put, or else of a get\n"
         "  counter-add    increments of counters\n"
         "  set-add        adds to a set one of --value-size different elements\n"
         "  register-get, register-add   gets of registers, or additions of 1\n"
         "  register-put   puts with if_match of the last version seen. Conflicts are\n"
         "                 counted apart; with --keys 1 all requests contend\n"},
    [COMMAND_KEY] =
        {"key", "add|use|remove FILE [SUCCESSOR | ID]", 2, 3,
         "replaces the cluster's key while all nodes run",
         "FILE is the nodes' cluster_key_file, one for all or one for each. In this order:\n"
         "  add FILE              puts a new key into FILE, unless it has a second one;\n"
         "  add FILE SUCCESSOR    puts the keys of another key file into it\n"
         "  use FILE ID           encrypts with this key from now on\n"
         "  remove FILE ID        removes a key\n"
         "Each then has all nodes read their files again, at --node or else where they\n"
         "say that clients find them, and may be repeated. A key is used only when every\n"
         "member has it, and removed only when every member uses another.\n"},
    [COMMAND_REPAIR] =
        {"repair", "[--wait | --pace PACE]", 0, 0, "makes all nodes compare their replicas now",
         "Nodes do this by themselves every few seconds. Use --wait to know that every\n"
         "owner has all that any owner had when you asked, for example before you stop\n"
         "the next node. It waits for members that are down or run an older version, and\n"
         "names them. Needs an admin token where nodes ask for tokens.\n"
         "--pace only sets how much time all members give to repair, hints, moves and\n"
         "purging while they serve requests. It holds until all of them are stopped.\n"
         "With --lost it gives up the keys that have only damaged copies: gets then answer\n"
         "\"not found\". Use it while all members are up.\n"
         "Exit code 0: begun, or with --wait done; 2: error, not done in --seconds, or\n"
         "damaged keys are left.\n"},
    [COMMAND_ADD] =
        {"add", "NAME...", 1, ARGUMENTS_POSITIONAL_MAX, "makes running nodes members",
         "Start each node first, with an empty data_dir, the cluster's key and a seed.\n"
         "The command waits up to 10 s for nodes that were just started.\n" CHANGE_MORE},
    [COMMAND_REMOVE] =
        {"remove", "NAME...", 1, ARGUMENTS_POSITIONAL_MAX,
         "moves the data off members, then removes them",
         "Keep the nodes running until the change is complete. With --lost they are given\n"
         "up at once, and the other members restore the missing copies.\n" CHANGE_MORE},
    [COMMAND_REPLACE] =
        {"replace", "OLD NEW", 2, 2, "puts a new node in the place of a lost member",
         "Switch OLD off, and start NEW as for add. Both may have the same name.\n" CHANGE_MORE},
    [COMMAND_WEIGHT] =
        {"weight", "NAME=WEIGHT...", 1, ARGUMENTS_POSITIONAL_MAX,
         "changes the members' shares of the data",
         "A weight is 0 to 1000, at first 100. A member of weight 0 owns no data.\n" CHANGE_MORE},
    [COMMAND_ZONE] =
        {"zone", "NAME=ZONE...", 1, ARGUMENTS_POSITIONAL_MAX, "moves members to other zones",
         "The copies of a key are in different zones, if there are enough zones.\n" CHANGE_MORE},
    [COMMAND_CANCEL] =
        {"cancel", "", 0, 0, "takes back a change that is not complete",
         "Nodes that were being added are removed. A member that is to be given up is\n"
         "kept if some other member has not heard of that yet.\n" CHANGE_MORE},
    [COMMAND_HOLD] = {"hold", "TIME", 1, 1, "pauses purging and changes of members, for a backup",
                      "TIME is at most seven days: 90s, 30m, 2h, 1d, or seconds. 0 ends the hold.\n"
                      "Returns when all members have agreed. Requests go on.\n"},
    [COMMAND_REGION] =
        {"region", "add|copies|remove REGION ...", 2, ARGUMENTS_POSITIONAL_MAX,
         "adds or removes a region, or sets its copies",
         "  add REGION NAME...     makes running nodes a new region with --copies copies.\n"
         "                         Start them as for shoal add, with the setting `region`\n"
         "  copies REGION NUMBER   sets its copies of each key, 1 to 7\n"
         "  remove REGION          hands its writes to the other regions, then removes its\n"
         "                         members. --lost --force gives them up at once, with the\n"
         "                         writes that only they have\n"
         "The nodes of a cluster that has named no region are in the region "
         "default.\n" CHANGE_MORE},
};
const unsigned help_command_count = ARRAY_SIZE(help_commands);

#define ARGUMENT(field) offsetof(struct arguments, field)
#define OPTION(field)   offsetof(struct arguments, options.field)

const struct flag help_flags[] = {
    {"node", FLAG_NODE, C_ALL, 0, 0, 0, 0, "HOST:PORT",
     "a node to begin with; may be repeated (SHOAL_NODES; 127.0.0.1:7401)"},
    {"json", FLAG_ON, C_ALL, ARGUMENT(json), 0, 0, 0, NULL, "print JSON; bytes in base64"},
    {"verbose", FLAG_ON, C_ALL, ARGUMENT(verbose), 0, 0, 0, NULL, "also say who answered, and how"},
    {"no-route", FLAG_ON, C_ALL, ARGUMENT(no_route), 0, 0, 0, NULL,
     "ask the named nodes themselves, not the owners of the key"},
    {"region", FLAG_TEXT, C_ALL, ARGUMENT(region), 0, 0, 0, "NAME",
     "use only this region (SHOAL_CLIENT_REGION; that of the first node)"},
    {"failover", FLAG_TEXT, C_ALL, ARGUMENT(failover), 0, 0, 0, "NAME,...",
     "regions to use if no node of that one answers (SHOAL_FAILOVER)"},
    {"token-file", FLAG_TEXT, C_ALL, ARGUMENT(token_file), 0, 0, 0, "FILE",
     "holds the token that nodes ask for (SHOAL_TOKEN_FILE)"},
    {"tls", FLAG_ON, C_ALL, ARGUMENT(tls), 0, 0, 0, NULL,
     "use TLS, as with shoals://HOST:PORT or any of the next four flags"},
    {"ca-file", FLAG_TEXT, C_ALL, ARGUMENT(tls_settings.ca_file), 0, 0, 0, "FILE",
     "the nodes' authorities (SHOAL_CA_FILE; those of the system)"},
    {"certificate-file", FLAG_TEXT, C_ALL, ARGUMENT(tls_settings.certificate_file), 0, 0, 0, "FILE",
     "a client certificate, if nodes ask for one (SHOAL_CERTIFICATE_FILE)"},
    {"key-file", FLAG_TEXT, C_ALL, ARGUMENT(tls_settings.key_file), 0, 0, 0, "FILE",
     "the key of that certificate (SHOAL_KEY_FILE)"},
    {"server-name", FLAG_TEXT, C_ALL, ARGUMENT(tls_settings.server_name), 0, 0, 0, "NAME",
     "verify this name for all nodes, not their hosts (SHOAL_SERVER_NAME)"},
    {"help", FLAG_ON, C_ALL, ARGUMENT(help), 0, 0, 0, NULL,
     "this text, or that of a command (also -h, shoal help)"},
    {"version", FLAG_ON, C_ALL, ARGUMENT(version), 0, 0, 0, NULL,
     "the version of the tool (also -V)"},

    {"n", FLAG_NUMBER32, C_KEY | C_TYPES, OPTION(n), SHOAL_OPTION_N, 1, COPIES_MAX, "NUMBER",
     "how many copies quorum and all refer to"},
    {"r", FLAG_QUORUM, C_KEY | C_WATCH | C_PAGES | C_IMPORT | C_TYPES, OPTION(r), SHOAL_OPTION_R, 1,
     COPIES_MAX, "QUORUM", "answers to wait for when reading"},
    {"w", FLAG_QUORUM, C_WRITE | C_DROP | C_IMPORT | C_TYPES, OPTION(w), SHOAL_OPTION_W, 1,
     COPIES_MAX, "QUORUM", "acks to wait for when writing"},
    {"pr", FLAG_QUORUM, C_KEY | C_TYPES, OPTION(pr), SHOAL_OPTION_PR, 0, COPIES_MAX, "QUORUM",
     "how many of the answers must be owners'"},
    {"pw", FLAG_QUORUM, C_WRITE | C_DROP | C_IMPORT | C_TYPES, OPTION(pw), SHOAL_OPTION_PW, 0,
     COPIES_MAX, "QUORUM", "how many of the acks must be owners'"},
    {"dw", FLAG_QUORUM, C_WRITE | C_DROP | C_IMPORT | C_TYPES, OPTION(dw), SHOAL_OPTION_DW, 0,
     COPIES_MAX, "QUORUM", "how many of the acks must say: synced to disk"},
    {"timeout-ms", FLAG_NUMBER32, C_ALL, OPTION(timeout_ms), SHOAL_OPTION_TIMEOUT_MS, 1,
     SHOAL_TIMEOUT_MS_MAX, "MS", "time for the request (5000; for health 1000)"},
    {"no-sloppy", FLAG_OFF, C_KEY | C_TYPES, OPTION(sloppy), SHOAL_OPTION_SLOPPY, 0, 0, NULL,
     "owners only: no node stands in for one that is down"},
    {"lww", FLAG_ON, C_KEY | C_WATCH, OPTION(lww), SHOAL_OPTION_LWW, 0, 0, NULL,
     "last write wins; loses one of two concurrent writes"},
    {"context", FLAG_CONTEXT, C_ONE | C_TYPES, 0, SHOAL_OPTION_CONTEXT, 0, 0, "BASE64",
     "replace or remove what was read with it; get: nothing older"},
    {"notfound-ok", FLAG_ON, C_GET | C_GET_MANY | C_BENCH, OPTION(notfound_ok),
     SHOAL_OPTION_NOTFOUND_OK, 0, 0, NULL, "take 'not found' from nodes that are not owners"},
    {"head", FLAG_ON, C_GET, OPTION(head), SHOAL_OPTION_HEAD, 0, 0, NULL,
     "sizes instead of values"},
    {"explain", FLAG_ON, C_ONE | C_TYPES, OPTION(explain), SHOAL_OPTION_EXPLAIN, 0, 0, NULL,
     "list the nodes that were asked, and their answers"},
    {"return-body", FLAG_ON, C_PUT | C_DEL, OPTION(return_body), SHOAL_OPTION_RETURN_BODY, 0, 0,
     NULL, "print the values that are there afterwards"},
    {"overwrite", FLAG_ON, C_PUT | C_LOAD | C_BENCH | C_IMPORT, OPTION(overwrite),
     SHOAL_OPTION_OVERWRITE, 0, 0, NULL,
     "read first and replace that: the default, except for import"},
    {"sibling", FLAG_ON, C_PUT | C_LOAD | C_BENCH, ARGUMENT(sibling), 0, 0, 0, NULL,
     "replace nothing: add the value beside the others"},
    {"ttl-ms", FLAG_NUMBER, C_PUT | C_LOAD | C_BENCH | C_REGISTER | C_LOCK | C_TYPES,
     OPTION(ttl_ms), SHOAL_OPTION_TTL_MS, 0, UINT64_C(3155760000000), "MS",
     "the value expires after this time; 0: never"},
    {"key-ttl-ms", FLAG_NUMBER, C_TYPES, OPTION(ttl_ms), SHOAL_OPTION_KEY_TTL_MS, 0,
     UINT64_C(3155760000000), "MS", "the key expires so long after its last change"},
    {"after-us", FLAG_NUMBER, C_PUT | C_DEL | C_LOAD, ARGUMENT(after_us), 0, 0, UINT64_C(1) << 53,
     "US", "lww: win over the write that had this timestamp_us"},
    {"request-id", FLAG_REQUEST_ID, C_PUT | C_DEL, 0, SHOAL_OPTION_REQUEST_ID, 0, 0, "BASE64",
     "16 bytes that name this write"},
    {"retry", FLAG_ON, C_PUT | C_DEL, OPTION(retry), SHOAL_OPTION_RETRY, 0, 0, NULL,
     "this may have been done under --request-id before"},

    {"reset", FLAG_ON, C_MAP, ARGUMENT(reset), 0, 0, 0, NULL,
     "add: remove the field first, so that it counts from 0"},

    {"if-absent", FLAG_ON, C_REGISTER, ARGUMENT(if_absent), 0, 0, 0, NULL,
     "put, add: only if the register has no value"},
    {"if-exists", FLAG_ON, C_REGISTER, ARGUMENT(if_exists), 0, 0, 0, NULL,
     "write only if it has one"},
    {"if-match", FLAG_INTEGER, C_REGISTER, ARGUMENT(if_match), 0, 0, UINT64_C(1) << 53, "VERSION",
     "write only if it has this version; 0: if it is absent"},
    {"min", FLAG_INTEGER, C_REGISTER, ARGUMENT(min), 0, 0, 0, "NUMBER",
     "add: a lower sum is a conflict"},
    {"max", FLAG_INTEGER, C_REGISTER, ARGUMENT(max), 0, 0, 0, "NUMBER",
     "add: a higher sum is a conflict"},
    {"wait-ms", FLAG_INTEGER, C_LOCK | C_WATCH, ARGUMENT(wait_ms), 0, 0, UINT64_C(3155760000000),
     "MS", "longest wait for the lock or a change; 0: try once (no limit)"},
    {"holder", FLAG_TEXT, C_LOCK, ARGUMENT(holder), 0, 0, 0, "NAME",
     "names this holder in the register (host and process id)"},

    {"file", FLAG_TEXT, C_PUT | C_REGISTER | C_GET_MANY, ARGUMENT(file), 0, 0, 0, "FILE",
     "take the value from a file; get-many: the keys"},
    {"delimiter", FLAG_TEXT, C_LOAD, ARGUMENT(delimiter), 0, 0, 0, "C",
     "the character between fields; '\\t' is a tab"},
    {"format", FLAG_TEXT, C_LOAD, ARGUMENT(format), 0, 0, 0, "FORMAT",
     "csv, tsv, jsonl, lines or keys"},
    {"key", FLAG_TEXT, C_LOAD, ARGUMENT(key), 0, 0, 0, "COLUMN",
     "a number from 1, a name in the header, or a JSON member"},
    {"header", FLAG_ON, C_LOAD, ARGUMENT(header), 0, 0, 0, NULL,
     "leave out the row of column names, and titles above it"},
    {"prefix", FLAG_TEXT, C_PAGES, ARGUMENT(prefix), 0, 0, 0, "TEXT",
     "only keys that begin with this"},
    {"registers", FLAG_ON, C_WATCH | C_LIST | C_DROP | 1 << COMMAND_LOCATE, ARGUMENT(registers),
     SHOAL_OPTION_REGISTERS, 0, 0, NULL, "work on registers, not on plain keys"},
    {"after", FLAG_TEXT, C_SCAN, ARGUMENT(after), 0, 0, 0, "KEY", "only keys above this"},
    {"before", FLAG_TEXT, C_SCAN, ARGUMENT(before), 0, 0, 0, "KEY", "only keys below this"},
    {"reverse", FLAG_ON, C_SCAN, ARGUMENT(reverse), 0, 0, 0, NULL, "the highest key first"},
    {"limit", FLAG_NUMBER, C_SCAN, ARGUMENT(limit), 0, 1, UINT64_C(1) << 53, "NUMBER",
     "stop after this many keys"},
    {"values", FLAG_ON, C_SCAN, OPTION(return_body), SHOAL_OPTION_RETURN_BODY, 0, 0, NULL,
     "print the values too"},
    {"count", FLAG_ON, C_LIST, ARGUMENT(count), 0, 0, 0, NULL, "print only the number of keys"},
    {"retry-seconds", FLAG_NUMBER, C_PAGES | C_IMPORT | C_LOAD, ARGUMENT(retry_seconds), 0, 0,
     86400, "NUMBER", "repeat a failed request for so long (30)"},
    {"connections", FLAG_NUMBER, C_LOAD | C_BENCH, ARGUMENT(connections), 0, 1,
     SHOAL_CONNECTIONS_MAX, "NUMBER", "connections to each node (1)"},
    {"depth", FLAG_NUMBER, C_LOAD | C_BENCH, ARGUMENT(depth), 0, 1, 512, "NUMBER",
     "requests under way on each connection (bench: 16; load: 256)"},
    {"batch", FLAG_NUMBER, C_BENCH, ARGUMENT(batch), 0, 1, 1000, "NUMBER",
     "send so many gets or puts together, in batches"},
    {"seconds", FLAG_NUMBER, C_BENCH | C_HEALTH | C_WAITS, ARGUMENT(seconds), 0, 1, 86400, "NUMBER",
     "bench: how long (10); others: wait or watch at most so long"},
    {"wait", FLAG_ON, C_WAITS, ARGUMENT(wait), 0, 0, 0, NULL, "show the progress until it is done"},
    {"pace", FLAG_TEXT, C_REPAIR, ARGUMENT(pace), 0, 0, 0, "PACE",
     "gentle, normal or fast: the share of time for background work"},
    {"watch", FLAG_ON, C_STATUS, ARGUMENT(watch), 0, 0, 0, NULL, "show it again every second"},
    {"plan", FLAG_ON, C_CHANGE, ARGUMENT(plan), SHOAL_OPTION_PLAN, 0, 0, NULL,
     "only show what would move"},
    {"force", FLAG_ON, C_CHANGE | C_IMPORT, ARGUMENT(force), SHOAL_OPTION_FORCE, 0, 0, NULL,
     "accept the risk or pass the limit that the refusal named"},
    {"lost", FLAG_ON, C_REMOVE | C_REPAIR | C_REGION, ARGUMENT(lost), SHOAL_OPTION_LOST, 0, 0, NULL,
     "give up what is lost for good, as described above"},
    {"copies", FLAG_NUMBER, C_REGION, ARGUMENT(copies), 0, 1, 7, "NUMBER",
     "add: the new region's copies of each key (the cluster's n_max)"},
    {"requests", FLAG_NUMBER, C_BENCH, ARGUMENT(requests), 0, 1, UINT64_C(1000000000000), "NUMBER",
     "stop after this many requests"},
    {"rate", FLAG_NUMBER, C_BENCH, ARGUMENT(rate), 0, 1, 10000000, "NUMBER",
     "requests per second (as many as are answered)"},
    {"keys", FLAG_NUMBER, C_BENCH, ARGUMENT(keys), 0, 1, UINT64_C(1000000000), "NUMBER",
     "number of different keys (100000)"},
    {"value-size", FLAG_NUMBER, C_BENCH, ARGUMENT(value_size), 0, 0, 1 << 20, "BYTES",
     "size of values (100)"},
    {"gets", FLAG_NUMBER, C_BENCH, ARGUMENT(get_percent), 0, 0, 100, "PERCENT",
     "how many of the requests are gets (50)"},
    {"mode", FLAG_TEXT, C_BENCH, ARGUMENT(mode), 0, 0, 0, "MODE", "one of the modes above (mixed)"},
    {"runs", FLAG_ON, C_BENCH, ARGUMENT(runs), 0, 0, 0, NULL,
     "a run for each line of standard input, which has the run's flags"},
    {"bucket", FLAG_TEXT, C_BENCH, ARGUMENT(bucket), 0, 0, 0, "BUCKET",
     "where the keys are (bench)"},
};
const unsigned help_flag_count = ARRAY_SIZE(help_flags);

static_assert(ARRAY_SIZE(help_flags) <= 128, "flags that were seen are bits of one number");

static void print_flag(const struct flag *flag)
{
    char text[32];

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
        if (help_flags[i].commands & 1U << command)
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
        if (help_flags[i].commands == (uint32_t)C_ALL)
            print_flag(&help_flags[i]);
    }
    puts("\nQUORUM is a number, or one, quorum or all. --r and --w also take local_one,\n"
         "local_quorum, global_quorum and each_quorum.\n"
         "Exit codes: 0 done; 1 not found; 2 error; 3 more than one value (get);\n"
         "4 conflict (register). shoal lock has its own.\n"
         "Without --node, the tool uses SHOAL_NODES: [shoals://]HOST:PORT,HOST:PORT,...");
}
