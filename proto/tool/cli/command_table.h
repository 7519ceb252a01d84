/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of the tool's commands, in the order of --help. To add a command, write its handler in
 * a file of its own, name that in meson.build, and add a row here. The rows are in groups, whose
 * titles are in help.c.
 *
 * A file defines COMMAND and then includes the table. The columns are the constant, the handler,
 * and the members of struct command_text (help.h). */

#define CHANGE_MORE                                                                                \
    "Requests go on meanwhile. The change waits while a member is away. Interrupting\n"            \
    "the tool does not stop it. A token must be for admin or operate.\n"                           \
    "Exit code 0: begun, or with --wait done; 2: refused, cancelled or overridden by\n"            \
    "another command, or not done in --seconds; 3: done, but a removed node has not\n"             \
    "erased its files.\n"

#define TYPES_MORE                                                                                 \
    "The nodes merge concurrent changes. The first change gives a key its type, and\n"             \
    "shoal del removes the key. Put -- before arguments that begin with a dash.\n"                 \
    "Exit code 0: done; 1: not found (get); 2: error, also if the key has another type.\n"

/* clang-format off */
COMMAND(GET, tool_get, ROUTES | VERBOSE, "get", "BUCKET KEY", 2, 2,
    "consistency n r pr no-sloppy lww context notfound-ok head explain backup at encryption-key-file",
    "prints the value of a key",
    "get fruit apple --consistency quorum",
    "Exit code 0: one value; 1: not found; 2: error; 3: more than one value.\n"
    "Siblings, the values of concurrent writes, are printed with numbers;\n"
    "the context for resolving them is printed on standard error.\n"
    "A counter, set or map is shown for people, with its type and expiry. Scripts use\n"
    "--json, or shoal counter|set|map get.\n")
COMMAND(PUT, tool_put, ROUTES | VERBOSE, "put", "BUCKET KEY [VALUE | -]", 2, 3,
    "consistency n r w pr pw dw no-sloppy lww context explain return-body overwrite sibling ttl-ms "
    "after-us request-id retry value file", "stores a value",
    "put fruit apple red --consistency quorum",
    "The value is an argument, '-' for standard input, or --file. For a variable,\n"
    "scripts use --value, which takes any text: shoal put --value=\"$v\" -- BUCKET \"$k\"\n"
    "It replaces all values of the key. With --context it replaces only the values\n"
    "that were read with that context. With --sibling it replaces none.\n")
COMMAND(DEL, tool_del, ROUTES | VERBOSE, "del", "BUCKET KEY", 2, 2,
    "consistency n r w pr pw dw no-sloppy lww context explain return-body after-us request-id retry",
    "deletes a key (also: delete)",
    "del fruit apple",
    "With --context it deletes only the values that were read with that context.\n")
COMMAND(GET_MANY, tool_get_many, ROUTES, "get-many", "BUCKET [KEY...]", 1, MANY,
    "consistency n r pr no-sloppy lww notfound-ok file registers", "prints the values of many keys",
    "get-many fruit apple pear",
    "The keys are arguments, or the lines of --file; '-' there is standard input.\n"
    "--file is for text keys: it drops a byte order mark and the CR of a line end.\n"
    "For other keys, use scan --values or export.\n"
    "Prints a line for each value, in the order of the keys: key, tab, value. Control\n"
    "characters, backslashes and invalid UTF-8 are printed as \\xNN. With --json each\n"
    "key has one line, also if it failed or was not found.\n"
    "A set or map is printed as MessagePack; shoal get shows it readably.\n"
    "Exit code 2: a key failed; else 3: one has siblings; else 1: one was not found.\n")
COMMAND(WATCH, tool_watch, ROUTES, "watch", "BUCKET KEY", 2, 2, "consistency r lww wait-ms registers",
    "prints a key now, and again after each change",
    "watch config theme",
    "Each line has the key's values in quotes, or 'not found'. A counter, set or map\n"
    "is shown as by shoal get. Scripts use --json, which prints one object a line.\n"
    "Quick changes may show as one. Once its first read has succeeded, the command\n"
    "goes on when nodes fail, and says on standard error while it is cut off. It ends\n"
    "when its reader has gone, or when the nodes belong to another cluster.\n"
    "Exit code 0: nothing has changed for --wait-ms; 2: error.\n")
COMMAND(COUNTER, tool_data_type, ROUTES | SIGNED | VERBOSE, "counter", "get|add BUCKET KEY [AMOUNT]", 3, 4,
    "consistency n r w pr pw dw no-sloppy context explain ttl-ms key-ttl-ms", "reads a counter, or adds to it",
    "counter add hits home 5",
    "  get BUCKET KEY            prints the value\n"
    "  add BUCKET KEY [AMOUNT]   adds an integer, by default 1, and prints the value\n"
    "With --ttl-ms the increment expires at the next multiple of that time. If add\n"
    "fails, do not repeat it when the message says that it may be stored.\n" TYPES_MORE)
COMMAND(SET, tool_data_type, ROUTES | SIGNED | VERBOSE, "set", "get|add|remove BUCKET KEY ...", 3, MANY,
    "consistency n r w pr pw dw no-sloppy context explain ttl-ms key-ttl-ms", "reads or changes a set",
    "set add tags post-1 new urgent",
    "  get BUCKET KEY                 prints the elements, sorted, one on each line\n"
    "  add BUCKET KEY ELEMENT...      adds them, and prints the size of the set\n"
    "  remove BUCKET KEY ELEMENT...   removes them, likewise; a concurrent add wins\n"
    "Use --json for elements that may contain line ends. With --ttl-ms the added\n"
    "elements expire.\n" TYPES_MORE)
COMMAND(MAP, tool_data_type, ROUTES | SIGNED | VERBOSE, "map", "get|set|add|remove BUCKET KEY ...", 3, MANY,
    "consistency n r w pr pw dw no-sloppy context explain ttl-ms key-ttl-ms reset", "reads or changes a map",
    "map set users ann city Oslo",
    "A field holds a value or a counter.\n"
    "  get BUCKET KEY                  prints a line for each field: name, tab, value\n"
    "  get BUCKET KEY FIELD            prints the field's value\n"
    "  set BUCKET KEY FIELD VALUE...   sets fields, and prints the size of the map\n"
    "  add BUCKET KEY FIELD [AMOUNT]   adds to a counter, as shoal counter add does\n"
    "  remove BUCKET KEY FIELD...      removes fields, and prints the size\n"
    "With --json, get prints the whole map. With --ttl-ms the values that are set expire.\n"
    TYPES_MORE)
COMMAND(REGISTER, tool_register, ROUTES | SIGNED | VERBOSE, "register",
    "get|put|del|add|touch BUCKET KEY [VALUE]", 3, 4,
    "ttl-ms keep-ttl if-absent if-exists if-match min max value file", "reads or changes a register, atomically",
    "register put names ann 17 --if-absent",
    "A register has one value and a version, and needs a majority of its owners.\n"
    "Registers are apart from plain keys, even if they have the same name.\n"
    "  get BUCKET KEY          prints the value; --json and --verbose add the version\n"
    "  put BUCKET KEY VALUE    prints the new version; '-', --value, --file as for put\n"
    "  del BUCKET KEY          deletes it\n"
    "  add BUCKET KEY AMOUNT   adds an integer, and prints the sum; absent counts as 0\n"
    "  touch BUCKET KEY        sets the expiry to --ttl-ms, and prints the new version\n"
    "A write takes at most one condition. For add, --ttl-ms counts only if it creates\n"
    "the register.\n"
    "Exit code 0: done; 1: not found (get); 2: error; 4: conflict, nothing was changed.\n")
COMMAND(COMMIT, tool_commit, ROUTES | VERBOSE, "commit", "FILE", 1, 1, "",
    "changes several registers together, or not at all",
    "commit order.json",
    "FILE has JSON in UTF-8 or UTF-16; '-' is standard input. For example:\n"
    "  {\"items\": [{\"bucket\": \"orders\", \"key\": \"o1\", \"put\": \"jam\", \"if_absent\": true},\n"
    "             {\"bucket\": \"stock\", \"key\": \"jam\", \"add\": -1, \"min\": 0}]}\n"
    "Each item names another register, and has a change, a condition, or one of each:\n"
    "  changes      put, with ttl_ms or keep_ttl; add, with min, max, ttl_ms; delete\n"
    "  conditions   if_match with a version; if_absent; if_exists\n"
    "delete, keep_ttl, if_absent and if_exists take only true. Bytes that are not UTF-8\n"
    "are written as {\"base64\": \"...\"}. A conflict names the first item that fails,\n"
    "counting from 0; with --json that is the error's index.\n"
    "Exit code 0: done; 2: error; 4: conflict, nothing was changed.\n")
COMMAND(SNAPSHOT, tool_snapshot, ROUTES | VERBOSE, "snapshot", "FILE", 1, 1, "",
    "reads several registers at one moment",
    "snapshot accounts.json",
    "FILE has JSON in UTF-8 or UTF-16; '-' is standard input. For example:\n"
    "  {\"items\": [{\"bucket\": \"bank\", \"key\": \"ann\"}, {\"bucket\": \"bank\", \"key\": \"bob\"}]}\n"
    "Prints a line for each item, with tabs between bucket, key, version and value. An\n"
    "absent register has the version 0, and no value. Control characters, backslashes\n"
    "and invalid UTF-8 are printed as \\xNN.\n"
    "Exit code 0: all were found; 1: one is absent; 2: error.\n")
COMMAND(LOCK, tool_lock, ROUTES | VERBOSE, "lock", "BUCKET KEY -- COMMAND...", 2, 2, "ttl-ms wait-ms holder",
    "runs a command while it holds a lock",
    "lock jobs nightly -- ./report.sh",
    "Waits for the lock, starts COMMAND without a shell, renews the lock, and releases\n"
    "it at the end. SHOAL_FENCING_TOKEN tells COMMAND a number that is higher than that\n"
    "of every earlier holder. Signals are passed on. If the lock is lost or cannot be\n"
    "renewed, COMMAND and its children get SIGTERM, and SIGKILL before it expires.\n"
    "Put the flags before the --. --ttl-ms is 100 to 86400000, by default 10000.\n"
    "The exit code is that of COMMAND, or 123: another holder has the lock; 124: it was\n"
    "lost; 125: error; 126: COMMAND cannot be run; 127: it was not found.\n")
COMMAND(LIST, tool_list, ROUTES, "list", "BUCKET", 1, 1,
    "consistency r prefix registers count retry-seconds backup at encryption-key-file",
    "prints the keys of a bucket",
    "list fruit --prefix a",
    "One key on each line, unsorted. With --json each line is an object with the key\n"
    "in base64: use that for keys that may contain line ends. The nodes read all\n"
    "records of the bucket for this, also with --prefix; scan does not.\n")
COMMAND(SCAN, tool_scan, ROUTES, "scan", "BUCKET", 1, 1,
    "consistency r prefix after before reverse limit values registers retry-seconds where missing "
    "order-by at-least above at-most below starts-with cursor print-cursor",
    "prints keys of a bucket in byte order, or queries an index",
    "scan fruit --after apple --limit 20 --values",
    "One key on each line, unchanged. With --values a tab precedes each value, and\n"
    "control characters, backslashes and invalid UTF-8 in keys and values are \\xNN.\n"
    "With --json each line is an object with key and values in base64: use that for\n"
    "keys that may contain line ends. The first scan of a bucket waits until the nodes\n"
    "have built its sorted index, which they keep in memory.\n"
    "A set or map is printed as MessagePack; shoal get shows it readably.\n"
    "With --registers and --json, each object also has the register's version.\n"
    "--where, --missing and --order-by find JSON values by their fields, in place of\n"
    "--prefix, --after and --before. Such a query needs an index; see shoal help index.\n"
    "  shoal scan tickets --where '{\"status\": \"open\"}' --order-by created --limit 20\n"
    "If it finds nothing because of a likely mistake, standard error says which.\n"
    "Each result has a cursor, which --json or --print-cursor shows. For the next page,\n"
    "repeat the query, and give the cursor of the last line to --cursor.\n")
COMMAND(INDEX, tool_index, 0, "index", "[BUCKET [FIELD...]]", 0, MANY, "drop seconds",
    "lists, declares or drops secondary indexes",
    "index tickets status created",
    "With one to three fields of the bucket's JSON values, it declares an index, which\n"
    "shoal scan can query. A field is a path, such as address.city. One may be marked as\n"
    "an array, as in 'tags[]'. The nodes build the index in the background. Repeating a\n"
    "declaration is harmless. A new one or a drop needs all members, and a token for\n"
    "admin or operate.\n"
    "Without fields, it lists the indexes with their progress and memory in the region\n"
    "of the node that you name. It counts the values that queries may miss: those\n"
    "without a term, which are no JSON object or have an object or an unmarked array in\n"
    "a field. Values with too many terms have an array of more than 1,000 elements, and\n"
    "the more bytes they have, the slower queries get.\n"
    "A sample of the values shows which types each field has, and how many lack it.\n"
    "The state is ready, building or memory_full, or unknown if a member is silent.\n"
    "Exit code 0: done; 1: --drop has found no such index; 2: error.\n")
COMMAND(FOLLOW, tool_follow, ROUTES, "follow", "BUCKET", 1, 1,
    "consistency prefix values registers cursor-file print-cursor from-now wait-ms retry-seconds",
    "prints all keys of a bucket, and then their changes",
    "follow fruit --values --wait-ms 0",
    "A line is 'changed' or 'deleted', a tab, and the key as scan --values prints it.\n"
    "The line 'reset' means that you must forget all keys, because they all come again.\n"
    "With --from-now they do not, and it means that you may have missed some changes.\n"
    "The line 'caught-up' means that you have all changes so far. With --json, each\n"
    "line is an object with that word as its event. --wait-ms 0 ends at 'caught-up'.\n"
    "The cursor is saved once the reader has taken the lines out of the pipe. A reader\n"
    "that must not lose a line saves it itself: with --print-cursor, a line 'cursor'\n"
    "has the text to write into the --cursor-file once the lines before it are done.\n"
    "With --registers, a changed register has its version between key and value, or with\n"
    "--json in `version`. One that expires comes as 'deleted'.\n")
COMMAND(LOAD, tool_load, ROUTES, "load", "BUCKET FILE", 2, 2,
    "consistency n r w pr pw dw no-sloppy lww overwrite sibling ttl-ms after-us delimiter format key header "
    "encoding keep-last multiline as-json number retry-seconds connections depth", "stores each row of a file",
    "load people people.csv --key email",
    "The value is the whole row; the key is its first column, or --key. FILE may be\n"
    "'-' for standard input. Its encoding comes from its byte order mark, or else from\n"
    "--encoding, and the text is stored as UTF-8.\n"
    "The format comes from --format, or else from the file's extension:\n"
    "  csv, tsv   fields may be quoted; the delimiter of csv is detected\n"
    "  jsonl      JSON objects, one on each line or in an array. The key is the member\n"
    "             key, id or _id, or else the first; --key user.id names a nested one\n"
    "  lines      any other file: fields end at ';', and quotes are text\n"
    "  keys       the whole line is the key\n"
    "To query a table, store its rows as JSON objects with the names of its header:\n"
    "  shoal load people people.csv --key email --as-json --number age\n"
    "  shoal index people city age\n"
    "  shoal scan people --where '{\"city\": \"Oslo\"}' --order-by age --at-least 18\n"
    "Cells are then strings, except in the columns that --number names. An empty cell\n"
    "is null. With --as-json, a file of unknown format is read as csv.\n"
    "Empty rows are ignored. 'stored' counts each key once. Exit code 2: rows failed,\n"
    "were skipped as faulty or cut off, replaced each other without --keep-last, or\n"
    "the file was not read to its end.\n")
COMMAND(DROP, tool_drop, ROUTES, "drop", "BUCKET", 1, 1, "consistency r w pw dw prefix registers retry-seconds",
    "deletes all keys of a bucket",
    "drop fruit --prefix test-",
    "Does not ask first. Values that are written while it runs may stay, or may be\n"
    "deleted too. If it stops early, run it again.\n"
    "To see how many keys it would delete, run shoal list BUCKET --count.\n"
    "It leaves registers alone; --registers deletes only those, also held locks.\n"
    "If it has deleted no key, and registers match, it exits with 3.\n")
COMMAND(BACKUP, tool_backup, ROUTES, "backup", "DIR [BUCKET...]", 1, MANY,
    "consistency r retry-seconds encryption-key-file keep copy copy-seconds repeat-seconds verify-every force",
    "saves all keys, or some buckets, in a directory",
    "backup /var/backups/shoal",
    "The first backup is full, and later ones store only what has changed. You can\n"
    "restore any of them with one command. A backup is not a snapshot: each key is as\n"
    "a quorum had it at some moment of the run. It needs a read token.\n"
    "After the backup, --keep thins out old ones, --copy copies them to another site,\n"
    "and --verify-every checks them; see shoal backups --help. The nodes are told\n"
    "whether all of that succeeded, for their alerts.\n"
    "A backup with less than half the keys of the one before is marked as shrunk, and\n"
    "raises the alert. If the keys were deleted on purpose, run it once with --force.\n"
    "To encrypt, make a key before the first backup, and keep a copy elsewhere:\n"
    "  (umask 077; head -c 32 /dev/urandom | base64 >FILE)\n"
    "Exit code 0: done; 2: the backup or a later step has failed; 3: done, but without\n"
    "the damaged keys that it has named, or it may lack registers or have a part of a\n"
    "transaction.\n")
COMMAND(BACKUPS, tool_backups, OFFLINE, "backups", "DIR", 1, 1,
    "verify keep delete plan copy copy-seconds encryption-key-file",
    "lists, checks, thins out and copies backups",
    "backups /var/backups/shoal --verify",
    "Needs no cluster. --keep takes rules with commas between them, as in 12,2d,daily=30:\n"
    "  12          the 12 newest backups\n"
    "  2d          those at most 2 days older than the newest; also s, min, h and w\n"
    "  daily=30    the last one of each of 30 days (UTC); also hourly, weekly, monthly\n"
    "The rules count for each cluster and each set of buckets by itself. The newest\n"
    "backup always stays, and so does the newest without damaged keys. Backups that\n"
    "have shrunk or have a wrong date do not count.\n"
    "--keep never removes the last intact backup; with --verify, any damage stops it.\n"
    "--copy takes rsync:HOST:/PATH or rclone:REMOTE:BUCKET/PATH. It is safe to interrupt,\n"
    "and removes from the copy only what was thinned out here.\n"
    "Exit code 0: done; 2: error, or a file is damaged or missing.\n")
COMMAND(RESTORE, tool_restore, ROUTES, "restore", "DIR", 1, 1,
    "consistency at bucket prefix as overwrite exact plan diff yes r w pw dw force retry-seconds "
    "mix-registers encryption-key-file",
    "stores the keys of a backup",
    "restore /var/backups/shoal --at 2h --plan",
    "Without a flag, it only adds the keys that are absent. --overwrite also puts\n"
    "changed keys back, and keeps new ones. --exact deletes the new ones too. Both also\n"
    "replace locks that are held, and at a terminal both ask first. --plan only counts.\n"
    "A bucket of which the backup has no key is emptied only by --exact of everything,\n"
    "and without a terminal only with --yes. A backup without keys erases nothing.\n"
    "If the cluster uses transactions, or is not the backup's, it refuses to set a\n"
    "register back while others, in any bucket, stay changed or cannot be compared.\n"
    "Then restore everything with --exact, copy with --as, or give --mix-registers.\n"
    "It is safe to repeat, and to interrupt. --at takes a time (2026-03-01T12:00Z;\n"
    "without a zone, local time), an age (90m, 2h, 3d), or the number of a backup.\n"
    "It needs a write token, also for --plan and --diff, or an admin token to declare\n"
    "the backup's groups and indexes. To look into a backup, use shoal list, get or\n"
    "export with --backup DIR.\n"
    "Exit code 0: done; 2: error, keys were refused, or files are damaged; 3: done, but\n"
    "indexes are not declared, the backup lacks the damaged keys that were named or may\n"
    "lack registers, a newer one was unusable, or --exact may have left new keys.\n")
COMMAND(EXPORT, tool_export, ROUTES, "export", "[BUCKET]", 0, 1,
    "consistency r prefix retry-seconds backup at encryption-key-file",
    "prints all keys and values, for import",
    "export fruit >fruit.jsonl",
    "Redirect the output to a file. It has one line of JSON for each key, with all\n"
    "siblings, elements, fields or counts and their expiry, and one for each register,\n"
    "with its version. Plain keys are read one by one. To keep transactions whole, it\n"
    "first copies the registers into TMPDIR. It exits with 3 if that fails, or if you\n"
    "name no BUCKET and the token is only for some.\n")
COMMAND(IMPORT, tool_import, ROUTES, "import", "FILE", 1, 1,
    "consistency r w pw dw overwrite retry-seconds force", "stores the keys of an export",
    "import fruit.jsonl",
    "Adds the values that the cluster lacks, so it is safe to repeat. Other values\n"
    "of a key stay as siblings, unless --overwrite is given. An lww value is left\n"
    "out if its key has another value. The whole FILE is checked before the first\n"
    "write. Standard input ('-') and pipes are checked while they are stored.\n"
    "A key that does not fit the cluster's limits is left out whole: exit code 2.\n"
    "A register gets a higher version than in the file. One that has a value stays\n"
    "as it is, unless --overwrite is given. So do counters and the fields of maps.\n"
    "Exports hold no secondary indexes. In a new cluster, declare them with shoal index.\n")
COMMAND(STATUS, tool_status, VERBOSE, "status", "", 0, 0, "seconds wait watch",
    "shows the state of the cluster, as one node sees it",
    "status --watch",
    "Asks the first node that answers, and another if that one was removed.\n"
    "Name one with --node. For each member:\n"
    "  state          the cluster's view of it; a stopped or dead node is still a member\n"
    "  answers in     its recent response time, as this node measures it\n"
    "  routed around  it does not answer this node, which asks others instead\n"
    "  behind         partitions in which it may lack writes; it fetches them\n"
    "  last checked   since then it has compared all its replicas with other owners\n"
    "  stray          the node runs, but is not a member\n"
    "--wait follows a change of members, and says whether it was completed or cancelled.\n"
    "Before it ends, it asks the other members for a change, unless --no-route is given.\n"
    "Exit code 2: it was cancelled or overridden meanwhile, or not done in --seconds.\n")
COMMAND(DOCTOR, tool_doctor, 0, "doctor", "", 0, 0, "accept",
    "checks the set-up of all members for dangers",
    "doctor --accept tls",
    "It changes nothing. Failed checks come first, each with its remedy. A check is\n"
    "unseen if some member could not look. manual/reference/doctor.md lists them all.\n"
    "A token must be for admin or operate.\n"
    "Exit code 0: nothing has failed; 2: a member could not be asked; else 3: a check\n"
    "has failed, and is not accepted.\n")
COMMAND(HEALTH, tool_health, 0, "health", "", 0, 0, "seconds",
    "checks whether the named nodes serve requests",
    "health --node 10.0.0.1:7401",
    "A node is healthy if it serves requests, has reached another member since it\n"
    "started, and has the sorted indexes that scans use. An unfit node, such as one\n"
    "with a full disk, counts as healthy, and the output names its trouble.\n"
    "Exit code 0: all named nodes are healthy; 2: at least one is not.\n")
COMMAND(LOCATE, tool_locate, 0, "locate", "BUCKET KEY", 2, 2, "registers",
    "shows which nodes own a key",
    "locate fruit apple",
    "")
COMMAND(TOP, tool_top, 0, "top", "", 0, 0, "", "shows the busiest keys and the slowest clients",
    "top",
    "The numbers are estimates from samples of the last ten seconds on all members\n"
    "of one region.\n"
    "With --no-route it asks only the ports that you name. A token shows only its\n"
    "own buckets. Clients are shown to admin and operate tokens for the whole cluster;\n"
    "an operate token shows no keys. To follow: watch shoal top\n"
    "Exit code 0: some node answered (the others are named); 2: none did.\n")
COMMAND(BUCKETS, tool_buckets, 0, "buckets", "", 0, 0, "", "lists the buckets with their sizes and rates",
    "buckets",
    "The numbers are estimates from the members of one region, which read only a few\n"
    "records of each bucket. So a much larger bucket can hide a small one. The chance\n"
    "is 1 in 1,800 for each such pair, or 1 in 255 if both have only registers. The\n"
    "settings are those of the first node that answers. A token shows only its own\n"
    "buckets. A bucket is marked as sloppy if its reads or writes need no majority of\n"
    "a key's owners, and as unsynced if its dw is 0.\n"
    "Exit code 0: some node answered (the others are named); 2: none did.\n")
COMMAND(GROUP, tool_group, 0, "group", "[BUCKET [SEPARATOR]]", 0, 2, "seconds",
    "keeps keys that begin alike on the same nodes",
    "group inbox /",
    "With the separator /, the keys ann/1 and ann/2 belong to the group ann/, and a\n"
    "scan within that group asks only its owners. The bucket must be empty, and all\n"
    "members must be up. Groups cannot be undone, but repeating the command is\n"
    "harmless. Without arguments, it lists the buckets that have groups.\n"
    "With only a bucket, it shows the groups that have reached 80 % of a limit.\n"
    "To declare groups, a token must be for admin or operate.\n")
COMMAND(CONSISTENCY, tool_consistency, ROUTES, "consistency", "", 0, 0, "seconds rate bucket",
    "measures the latency and staleness of consistency levels",
    "consistency --seconds 30",
    "For each useful pair of levels, it writes through one owner, and reads through\n"
    "another right after the acknowledgement. It prints the latencies, how many reads\n"
    "missed the write, how soon they were fresh, and how many owners may fail.\n"
    "A write includes a sync to disk, unless the bucket or the cluster has dw = 0.\n"
    "It touches only keys of its own, and deletes them at the end, also after Ctrl-C.\n"
    "A token must allow writing to the bucket.\n"
    "Exit code 0: measured, even if some levels were unavailable; 2: error.\n")
COMMAND(BENCH, tool_bench, ROUTES, "bench", "", 0, 0,
    "consistency n r w pr pw dw no-sloppy lww notfound-ok overwrite sibling ttl-ms connections depth batch "
    "seconds requests rate keys value-size gets mode runs bucket", "measures gets and puts",
    "bench --seconds 5 --gets 90",
    "Keeps NODES x CONNECTIONS x DEPTH requests under way (closed loop), on random\n"
    "keys. Ends after --seconds or --requests. The keys stay: see shoal drop.\n"
    "By default, a write waits for syncs to disk; --dw 0 measures it without them.\n"
    "With --rate, requests are due at fixed times (open loop). A latency counts from\n"
    "that time, also if the request had to wait. The modes are:\n"
    "  mixed    gets, and puts that overwrite\n"
    "  get      only gets\n"
    "  insert   puts of new keys, in order\n"
    "  update   puts with the context of the key's previous put, or else of a get;\n"
    "           `all` leaves those gets out\n"
    "  counter-add    increments of counters\n"
    "  set-add        adds to a set one of --value-size different elements\n"
    "  register-get, register-add   gets of registers, or additions of 1\n"
    "  register-put   puts with if_match of the last version seen. Conflicts are\n"
    "                 counted apart; with --keys 1 all requests contend\n")
COMMAND(ADD, tool_change, 0, "add", "NAME...", 1, NAMES, "seconds wait plan force",
    "makes running nodes members",
    "add node4 --wait",
    "Start each node first, with an empty data_dir, the cluster's key and a seed.\n"
    "The command waits up to 10 s for nodes that were just started.\n" CHANGE_MORE)
COMMAND(REMOVE, tool_change, 0, "remove", "NAME...", 1, NAMES, "seconds wait plan force lost",
    "moves the data off members, then removes them",
    "remove node4 --plan",
    "Keep the nodes running until the change is complete. They then erase their files;\n"
    "--wait waits for that too, and exits with 3 unless all confirm it. With --lost\n"
    "they are given up at once, and the other members restore the missing copies.\n" CHANGE_MORE)
COMMAND(REPLACE, tool_change, 0, "replace", "OLD NEW", 2, 2, "seconds wait plan force",
    "puts a new node in the place of a lost member",
    "replace node2 node5 --wait",
    "Switch OLD off, and start NEW as for add. Both may have the same name.\n" CHANGE_MORE)
COMMAND(IDENTITY, tool_identity, 0, "identity", "NAME", 1, 1, "force",
    "prints the file that lets a new machine take the place of a lost member",
    "identity node2 >identity",
    "Put the file into the empty data_dir of a new node with the member's name, zone\n"
    "and region. That node refills from its peers. Unlike replace, this also works\n"
    "while another member or a whole region is away. The old machine must stay off.\n"
    "--force is needed if no other member of its region answers.\n")
COMMAND(WEIGHT, tool_change, 0, "weight", "NAME=WEIGHT...", 1, NAMES, "seconds wait plan force",
    "changes the members' shares of the data",
    "weight node1=200 --plan",
    "A weight is 0 to 1000, at first 100. A member of weight 0 owns no data.\n" CHANGE_MORE)
COMMAND(ZONE, tool_change, 0, "zone", "NAME=ZONE...", 1, NAMES, "seconds wait plan force",
    "moves members to other zones",
    "zone node1=rack-b --plan",
    "The copies of a key are in different zones, if there are enough zones.\n" CHANGE_MORE)
COMMAND(REPLICAS, tool_replicas, 0, "replicas", "[NUMBER]", 0, 1, "seconds wait plan",
    "shows or changes the number of replicas of each key",
    "replicas 5 --wait",
    "NUMBER is 1 to 7, and at most the number of members. Before it lowers the number,\n"
    "the command says what is lost by that; --plan shows this and changes nothing.\n"
    "With several regions, each has its own number: choose one with --region NAME.\n" CHANGE_MORE)
COMMAND(REGION, tool_change, 0, "region", "add|copies|remove REGION ...", 2, NAMES,
    "seconds wait plan force lost copies", "adds or removes a region, or sets its copies",
    "region add us us1 us2 us3 --copies 3 --wait",
    "  add REGION NAME...     makes running nodes a new region with --copies copies.\n"
    "                         Start them as for shoal add, with the setting `region`\n"
    "  copies REGION NUMBER   sets its copies of each key, 1 to 7\n"
    "  remove REGION          hands its writes to the other regions, then removes its\n"
    "                         members. --lost --force gives them up at once, with the\n"
    "                         writes that only they have\n"
    "The nodes of a cluster that has named no region are in the region default.\n" CHANGE_MORE)
COMMAND(CANCEL, tool_change, 0, "cancel", "", 0, 0, "seconds wait plan force",
    "takes back a change that is not complete",
    "cancel --wait",
    "Nodes that were being added are removed. A remove --lost can be taken back only\n"
    "while at least one of the other members has not heard of it yet.\n" CHANGE_MORE)
COMMAND(HOLD, tool_change, WAITS, "hold", "TIME", 1, 1, "seconds",
    "pauses purging and changes of members",
    "hold 30m",
    "Use it while you copy the nodes' files or take snapshots of their disks, so that\n"
    "all copies fit together. shoal backup does not need it.\n"
    "TIME is at most seven days: 90s, 30m, 2h, 1d, or seconds. 0 ends the hold.\n"
    "The command returns when all members have agreed. Clients' requests go on.\n")
COMMAND(GATEWAY, tool_gateway, ROUTES | NO_JSON, "gateway", "", 0, 0,
    "http redis redis-bucket redis-non-atomic redis-no-scripts hosts insecure accept "
    "max-connections max-memory-mib "
    "serve-certificate-file serve-key-file serve-client-ca-file", "serves HTTP and Redis clients",
    "gateway --http 127.0.0.1:7480 --redis 127.0.0.1:6379",
    "A client can then store a key over HTTP:\n"
    "  curl -X PUT --data-binary red http://127.0.0.1:7480/v1/keys/fruit/apple\n"
    "Set --timeout-ms a little below the timeout of your clients.\n"
    "The gateway keeps no state and has no token of its own: it passes on that of each\n"
    "client. Flags that begin with --serve are for its clients; the other TLS flags are\n"
    "for its connections to the nodes. SIGTERM stops it after the requests in progress.\n")
COMMAND(REPAIR, tool_repair, 0, "repair", "[--wait | --pace PACE]", 0, 0, "seconds wait pace lost",
    "makes all nodes compare their replicas now",
    "repair --wait",
    "Nodes do this by themselves every few seconds. Use --wait to know that every\n"
    "owner has all that any owner had when you asked, for example before you stop\n"
    "the next node. It waits for members that are down or run an older version, and\n"
    "names them. A token must be for admin or operate.\n"
    "--pace only sets how much time all members give to repair, hints, moves and\n"
    "purging while they serve requests. It holds until all of them are stopped.\n"
    "With --lost it gives up the keys that have only damaged copies: gets then answer\n"
    "\"not found\". Use it while all members are up.\n"
    "Exit code 0: begun, or with --wait done; 2: error, not done in --seconds, or\n"
    "damaged keys are left.\n")
COMMAND(COMPACT, tool_compact, 0, "compact", "[status] [--wait]", 0, 1, "seconds wait",
    "erases deleted values from the files of all nodes",
    "compact --wait",
    "When it is done, no file of any member holds a value that was deleted, replaced\n"
    "or expired before it began. Each node rewrites all its data for that, at the pace\n"
    "of background work. It fails if a member is away, or if one\n"
    "keeps an old store. It does not change backups: see manual/operate/erasing.md.\n"
    "It exits with 3 if removed counters or hidden values are left, and says what to do.\n"
    "'compact status' begins nothing, and shows the latest run of the given nodes.\n"
    "A token must be for admin or operate.\n"
    "Exit code 0: running or done, with --wait done; 2: failed, or not done in\n"
    "--seconds; 3: done, but something is left.\n")
COMMAND(RELOAD, tool_reload, 0, "reload", "", 0, 0, "", "makes all members read their files again",
    "reload",
    "Each member reads its own settings, keys, tokens and certificate, as on SIGHUP.\n"
    "An unusable file changes nothing. shoald --help marks the settings that need no\n"
    "restart. With --no-route only the nodes that you name are asked.\n"
    "Exit code 0: done; 2: a node failed; else 3: a setting needs a restart or command.\n")
COMMAND(KEY, tool_key, 0, "key", "add|use|remove FILE [SUCCESSOR | ID]", 2, 3, "",
    "replaces the cluster's key while all nodes run",
    "key add /etc/shoal/cluster.key",
    "FILE is the nodes' cluster_key_file, one for all or one for each. In this order:\n"
    "  add FILE              puts a new key into FILE, unless it has a second one;\n"
    "  add FILE SUCCESSOR    puts the keys of another key file into it\n"
    "  use FILE ID           encrypts with this key from now on\n"
    "  remove FILE ID        removes a key\n"
    "After each step, the tool tells all nodes to read their files again. It reaches\n"
    "them at --node, or else at the addresses that they advertise. Each step is safe\n"
    "to repeat. A key is used only when every member has it, and it is removed only\n"
    "when every member uses another one.\n")
/* clang-format on */

#undef COMMAND
