/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal: a client of Shoal, a leaderless replicated key-value store. This header is its manual.
 *
 *     cc program.c $(pkg-config --cflags --libs shoal)
 *
 * A key lives in a bucket; both are bytes. It has no value, one, or several: two writers that did
 * not know of each other leave siblings, and both are kept until somebody who has read them writes
 * one value in their place. What a get showed is named by its `context`, opaque bytes; a put or
 * delete with that context replaces exactly that, and nothing that was written meanwhile. This is
 * the loop in which every change of a shared value is made:
 *
 *     struct shoal_options options = {0};
 *     struct shoal_reply seen, done;
 *     do {
 *         if (shoal_get(shoal, bucket, key, NULL, &seen) || seen.failed)
 *             ...
 *         value = merge(seen.values, seen.value_count);    // 0: there is none yet
 *         options.set = SHOAL_OPTION_CONTEXT;
 *         options.context = seen.context;
 *         if (shoal_put(shoal, bucket, key, value, &options, &done))
 *             ...
 *         again = !done.failed && done.siblings > 1;       // somebody wrote meanwhile
 *         shoal_reply_fini(&done);
 *         shoal_reply_fini(&seen);
 *     } while (again);
 *
 * The whole of it, with its errors, is proto/client/examples/blocking.c in the source. For
 * conditional writes, exact counters and locks, see shoal_register.h. For counters, sets and maps
 * that the nodes merge, see shoal_types.h. For many keys at once, see shoal_batch.h. For keys in
 * sorted order, see shoal_scan.h. For waiting until a key changes, see shoal_watch.h.
 *
 * HOW IT WORKS. A handle is told of a few nodes. It connects when there is work, learns the layout
 * from whoever answers (unless `no_routing`), and sends each request to an owner of its key:
 * writes to the first that answers, reads to the owners in turn. It avoids a node that is unfit or
 * slow, and prefers the zone named with shoal_set_zone (client-protocol.md, "Choosing a node").
 * Answers say when the layout changed; it is asked for again. Connections are dialled, watched and
 * dialled anew by the handle; there is no "connection lost" to handle, only requests that fail.
 *
 * ONE CLUSTER. A handle belongs to the cluster of the first node that answers, or to the one named
 * with shoal_expect_cluster. It checks each new connection, and sends a node of another cluster
 * neither the token nor a request. (A node older than `cluster_id` can be checked only after it has
 * got the token.) A cluster that is formed anew is another cluster: open a new handle for it. While
 * in use, the handle asks for the members' addresses every 30 s and after a connection has failed.
 *
 * REGIONS. A handle uses the nodes of one region: that of the first listed node that answers, or
 * the one named with shoal_set_region. It fails over to other regions only if that call allows it.
 *
 * TWO WAYS TO USE IT, which mix. Call and wait: shoal_get, shoal_put, shoal_delete, shoal_call. Or
 * pipelined: shoal_submit as many as you like, let shoal_step do the work, take what is answered
 * with shoal_next, in whatever order it comes; `tag` is yours to tell them apart. There are no
 * callbacks. In an event loop of your own, watch shoal_fd for reading, and call shoal_step(shoal,
 * 0), then shoal_next until it gives nothing, in three cases: the descriptor is readable;
 * shoal_wait_ms have passed; you submitted something. Ask shoal_wait_ms anew each time before your
 * loop waits. proto/client/examples/event_loop.c does this with poll.
 *
 * EVERY REQUEST GETS EXACTLY ONE REPLY, at the latest half a second after its timeout, whatever
 * nodes and networks do, as long as shoal_step is called. A reply is either a result or a failure
 * with a code, a sentence and details. Functions that return int give 0, or why the call did
 * nothing: a positive enum shoal_outcome is a mistake or a limit of the caller's, a negative value
 * an errno of the system
 * (-ENOMEM, -EMFILE, ...). shoal_outcome_text puts either into words, and after SHOAL_E_OPTIONS,
 * shoal_options_mistake names the cause.
 *
 * WHAT IS REPEATED. A get whose connection broke is sent to another node. So is a put or delete,
 * under its request id and with `retry: true`, so that it is not done twice by nodes that know the
 * first attempt. A node that says `not_ready` or `unknown` is asked again, or another, after a
 * pause. All this happens within the request's timeout, at most eight times, and not at all for a
 * request with `once`. When a write fails, `may_apply` says whether it may have happened anyway, or
 * may still happen: 0 is a promise that it did not. To repeat a write by hand after that, give it
 * the `request_id` of the reply and set `retry`; a put repeated without them may come back as a
 * sibling of itself. A delete with a context may be repeated as it is.
 *
 * A node may have a full or failed disk, or be cut off. So after `unavailable`, `incomplete`,
 * `stale`, `refused`, `disk_full`, `disk_failed`, `memory_full` and `clock_skew` up to three other
 * nodes are asked, and later requests prefer other nodes for 5 s. While such a refusal has a
 * `retry_after_ms` of at most 100, as when a register's owners restart, the request is repeated
 * until shortly before its timeout.
 *
 * LATE ATTEMPTS. Each write carries its deadline, and no node begins it after that. For a put with
 * `overwrite` and a delete without a context, the handle first reads the key's context. So all
 * attempts replace the same values, and one that arrives late removes nothing newer. With `once` or
 * `lww` the handle does not read. Overwrites of one key that read first take turns, so they take
 * effect in the order of their submission. One refused with `too_many_siblings` reads again.
 *
 * OVERLOAD. Requests wait in the handle until a node has room for them. If that queue grows too
 * old, the newest go first (manual/operate/overload.md), but the puts and deletes of one key are
 * sent in their order. A request whose timeout passes there is never sent, and fails with
 * `timeout`.
 *
 * OWNERSHIP. What you pass in is borrowed for the call and copied. A reply is yours: its views and
 * strings live until shoal_reply_fini, also after shoal_close. It is filled only if the call
 * returned 0 (or true); then end it with shoal_reply_fini, once, or harmlessly more often.
 *
 * THREADS AND PROCESSES. The library starts no thread, keeps no global state, installs no signal
 * handler, raises no SIGPIPE, and writes to no stream. A handle and what belongs to it is used by
 * one thread at a time; different handles are independent. Its descriptors are closed on exec.
 * After fork, only one of the two processes may go on with a handle; the other may call
 * shoal_close on it, and nothing else, which leaves the first one's connections alone.
 *
 * NAMES. A node is "host:port" or "[IPv6]:port". A host that is a name is looked up with
 * getaddrinfo whenever it is connected to, and that blocks the process, for seconds if name servers
 * are away, and past any timeout. The result of a slow lookup is kept three times as long as the
 * lookup took. All addresses of a name are tried in turn, at first for half a second each. To never
 * block, name nodes by their addresses and set `numeric_only`, because a layout may name nodes too:
 * those whose address is a name then count as unreachable. A handle connects to whatever addresses
 * the nodes that you named tell.
 *
 * TLS. A handle uses TLS if shoal_open_tls made it, or if any node is named "shoals://host:port".
 * It then uses TLS for every node, and never falls back to plain text. A node's certificate must be
 * for the host in its address: the one that you gave, or the one that a verified node told in the
 * layout. A node that fails the check is unreachable, and the reply's message names the cause.
 * OpenSSL, which does the work, has global state of its own.
 *
 * LIMITS. At most SHOAL_REQUESTS_MAX requests and SHOAL_REQUEST_BYTES_MAX bytes of them wait or are
 * under way; past that shoal_submit refuses with SHOAL_E_FULL: take replies first. Answers that
 * nobody takes are bounded too: past SHOAL_REPLY_BYTES_MAX a request fails with `no_room`. A
 * connection that receives keeps at most 64 MiB of an incomplete answer. Descriptors: one for the
 * handle, and `connections` for each node it talks to; a busy handle with locks opens one more.
 *
 * MEMORY. Nothing that a caller, a node or a network can do makes the library end the process. Only
 * the system can: requests and answers for which there is no memory are refused (-ENOMEM, or the
 * connection is given up), but where even a few kilobytes are denied the process ends by abort().
 *
 * VERSIONS. Structs grow with later versions of the library and its soname says so: fill them with
 * {0} (in C++ {}) first, so that what you do not know of is not set. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#if defined(__GNUC__)
#define SHOAL_MUST_CHECK __attribute__((warn_unused_result))
#define SHOAL_EXTENSION  __extension__ /* C99 has no anonymous unions */
#pragma GCC visibility push(default)
#else
#define SHOAL_MUST_CHECK
#define SHOAL_EXTENSION
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum {
    SHOAL_NODES_MAX = 64,               /* that one handle is told of; it learns of more */
    SHOAL_CONNECTIONS_MAX = 64,         /* to one node */
    SHOAL_REQUESTS_MAX = 32768,         /* under way, or answered and not yet taken */
    SHOAL_REQUEST_BYTES_MAX = 64 << 20, /* of all those; a single one is always taken */
    SHOAL_REPLY_BYTES_MAX = 256 << 20,  /* answered and not yet taken; a single one always is */
    SHOAL_BUCKET_SIZE_MAX = 255,
    SHOAL_KEY_SIZE_MAX = 1024,
    SHOAL_VALUE_SIZE_MAX = 8 << 20, /* a cluster may be configured to take less */
    SHOAL_TIMEOUT_MS_DEFAULT = 5000,
    SHOAL_TIMEOUT_MS_MAX = 60000,
    SHOAL_REQUEST_ID_SIZE = 16,
    SHOAL_CODE_SIZE = 24,
    SHOAL_ERROR_SIZE = 512,
    SHOAL_REGIONS_MAX = 5,
    SHOAL_REGION_SIZE = 32, /* of a name, with its terminator */
    SHOAL_NODE_SIZE = 272   /* "host:port" */
};

/* Why a call did nothing. */
enum shoal_outcome {
    SHOAL_E_NODES = 1, /* no node named, too many, or one is not "host:port" */
    SHOAL_E_FULL,      /* too much is under way or not taken yet: call shoal_step, shoal_next */
    SHOAL_E_SIZE,      /* bucket, key, value or context are too large, or bucket or key empty */
    SHOAL_E_OPTIONS,   /* an option is out of its range, excludes another, or is not in `set` */
    SHOAL_E_ARGUMENT,  /* a pointer is NULL that may not be, or there is no such method */
    SHOAL_E_TLS,       /* a file for TLS cannot be used: shoal_open_tls says why */
    SHOAL_E_REGION     /* see shoal_set_region */
};

enum shoal_method {
    SHOAL_HELLO = 1, /* what a node is and can */
    SHOAL_PING,      /* nothing */
    SHOAL_GET,       /* bucket, key */
    SHOAL_PUT,       /* bucket, key, value */
    SHOAL_DELETE,    /* bucket, key */
    SHOAL_STATUS,    /* of one node, and of the members that it knows */
    SHOAL_LOCATE,    /* bucket, key: who owns it */
    SHOAL_LAYOUT,    /* who owns everything */
    SHOAL_RELOAD,    /* the node reads its files of keys and tokens again */
    SHOAL_REPAIR,    /* all members compare their replicas now */
    SHOAL_LIST,      /* one page of keys: see struct shoal_page */
    SHOAL_DROP,      /* deletes one page of keys */
    SHOAL_TOP,       /* the busiest keys and slowest clients of one loop */
    /* These change the members (manual/reference/client-protocol.md). `value` is their parameter,
       as MessagePack. */
    SHOAL_ADD,     /* [name, ...] */
    SHOAL_REMOVE,  /* [name, ...] */
    SHOAL_REPLACE, /* [old name, new name] */
    SHOAL_WEIGHT,  /* {name: weight, ...} */
    SHOAL_ZONE,    /* {name: zone, ...} */
    SHOAL_CANCEL,  /* nothing */
    SHOAL_HOLD,    /* milliseconds */
    SHOAL_PACE,    /* of background work on all members: "gentle", "normal" or "fast", likewise */
    /* These are for struct shoal_register_request only (shoal_register.h). */
    SHOAL_REGISTER_GET,    /* bucket, key */
    SHOAL_REGISTER_PUT,    /* bucket, key, value */
    SHOAL_REGISTER_DELETE, /* bucket, key */
    SHOAL_REGISTER_TOUCH,  /* bucket, key: sets the expiry of a register that exists */
    SHOAL_REGISTER_ADD,    /* bucket, key, amount: adds to decimal digits, or to 0 if absent */
    SHOAL_CHANGE,          /* for struct shoal_change_request only (shoal_types.h) */
    SHOAL_REGION,  /* adds, changes or removes a region; `value` is packed, as for SHOAL_ADD */
    SHOAL_SCAN,    /* for struct shoal_scan_request only (shoal_scan.h) */
    SHOAL_CHANGES, /* finds changed keys for backups; `value` is packed, as for SHOAL_ADD */
    SHOAL_BUCKETS, /* the sizes and requests of the buckets of one loop */
    SHOAL_COMPACT, /* erases deleted values; `value` is packed: true begins, false only reports */
    SHOAL_GROUP,   /* declares the groups of `bucket`; `key` is their separator */
    SHOAL_FOLLOW   /* only in replies: see shoal_follow.h */
};

/* A view of bytes that belong to somebody else. */
struct shoal_bytes {
    const void *data; /* may be NULL when size is 0 */
    size_t size;
};

static inline struct shoal_bytes shoal_view(const void *data, size_t size)
{
    struct shoal_bytes view;

    view.data = data;
    view.size = size;
    return view;
}

/* Of a string, without its terminator; NULL is empty. */
static inline struct shoal_bytes shoal_text(const char *string)
{
    size_t size = 0;

    while (string && string[size])
        size++;
    return shoal_view(string, size);
}

/* A consistency level says in one word who must take part in a read or a write. All levels but ANY
 * count only the owners of the key, so a get at QUORUM sees every put that succeeded at QUORUM:
 *
 *     const struct shoal_options quorum = {.set = SHOAL_OPTION_CONSISTENCY,
 *                                          .consistency = SHOAL_CONSISTENCY_QUORUM};
 *
 * manual/use/quorums.md says what each level promises. A node before 0.7 answers `bad_request`. */
enum shoal_consistency {
    SHOAL_CONSISTENCY_ANY = 1001, /* No quorum has such a value, so a mix-up is refused. */
    SHOAL_CONSISTENCY_ONE,
    SHOAL_CONSISTENCY_TWO,
    SHOAL_CONSISTENCY_THREE,
    SHOAL_CONSISTENCY_QUORUM,
    SHOAL_CONSISTENCY_ALL,
    SHOAL_CONSISTENCY_LOCAL_ONE,
    SHOAL_CONSISTENCY_LOCAL_QUORUM,
    SHOAL_CONSISTENCY_EACH_QUORUM
};

/* In place of a number in n, r, w, pr, pw, dw. "Quorum" is more than half of n. */
enum shoal_quorum {
    SHOAL_ONE = -1,
    SHOAL_QUORUM = -2,
    SHOAL_ALL = -3,
    /* Numbers and the words above count only the handle's region, so these are synonyms. */
    SHOAL_LOCAL_ONE = SHOAL_ONE,
    SHOAL_LOCAL_QUORUM = SHOAL_QUORUM,
    /* Only for r and w: a quorum in most regions, and in every region
       (deploy/manual/use/regions.md). */
    SHOAL_GLOBAL_QUORUM = -4,
    SHOAL_EACH_QUORUM = -5
};

/* The options of a request, in two parts: a bit in `set` says that it is given, the member of the
 * same name what it is. What `set` does not name is left to the bucket's or the cluster's default;
 * but for `timeout_ms`, whose default is the library's. */
enum shoal_option {
    SHOAL_OPTION_N = 1 << 0,
    SHOAL_OPTION_R = 1 << 1,
    SHOAL_OPTION_W = 1 << 2,
    SHOAL_OPTION_PR = 1 << 3,
    SHOAL_OPTION_PW = 1 << 4,
    SHOAL_OPTION_DW = 1 << 5,
    SHOAL_OPTION_SLOPPY = 1 << 6,
    SHOAL_OPTION_LWW = 1 << 7,
    SHOAL_OPTION_NOTFOUND_OK = 1 << 8,
    SHOAL_OPTION_TIMEOUT_MS = 1 << 9,
    SHOAL_OPTION_RETURN_BODY = 1 << 10,
    SHOAL_OPTION_HEAD = 1 << 11,
    SHOAL_OPTION_EXPLAIN = 1 << 12,
    SHOAL_OPTION_CONTEXT = 1 << 13,
    SHOAL_OPTION_OVERWRITE = 1 << 14,
    SHOAL_OPTION_REQUEST_ID = 1 << 15,
    SHOAL_OPTION_RETRY = 1 << 16,
    SHOAL_OPTION_TTL_MS = 1 << 17,
    /* change: in place of SHOAL_OPTION_TTL_MS. The whole key expires `ttl_ms` after its last
     * change; with 0 it no longer does. */
    SHOAL_OPTION_KEY_TTL_MS = 1 << 18,
    /* These have no member, and serve backup tools (manual/reference/client-protocol.md). put: the
     * value holds all parts of the key. ping: a backup has just succeeded. */
    SHOAL_OPTION_WHOLE = 1 << 19,
    SHOAL_OPTION_BACKUP_DONE = 1 << 20,
    /* list, drop: in place of SHOAL_OPTION_N. A page has at most `n` keys, from 1 to 1,000. */
    SHOAL_OPTION_LIMIT = 1 << 21,
    SHOAL_OPTION_BACKUP_FAILED = 1 << 22, /* as SHOAL_OPTION_BACKUP_DONE, for a failure */
    /* It takes the place of SHOAL_OPTION_N, _R, _W, _PR and _PW, and excludes them. */
    SHOAL_OPTION_CONSISTENCY = 1 << 23,
    /* For changes of members; the bit alone turns them on. */
    SHOAL_OPTION_PLAN = 1 << 24,  /* change nothing, only answer with the plan */
    SHOAL_OPTION_FORCE = 1 << 25, /* accept that data may be lost; put: pass size limits */
    SHOAL_OPTION_LOST = 1 << 26,  /* remove: give the nodes up; repair: the damaged keys */
    /* Has no member. list, drop, locate: of registers instead of plain keys. */
    SHOAL_OPTION_REGISTERS = 1 << 27,
    /* Has no member. A list of registers also has those that were deleted or have expired, until
     * they are purged. They have a version, and no value. */
    SHOAL_OPTION_DELETED = 1 << 28,
    /* Has no member. get: answer for shoal_typed_open (shoal_types.h). Not with `head`. */
    SHOAL_OPTION_TYPED = 1 << 29,
    /* Has no member. The read before an `overwrite` or a delete is left to the node, which saves a
     * round trip. Danger: if the request is repeated, its first attempt may arrive after the reply
     * (though within the timeout) and remove a newer value. */
    SHOAL_OPTION_NODE_READS = 1 << 30
};

/* How the options grow. Programs allocate this struct and struct shoal_request themselves, so
 * neither can ever change its size, and enum shoal_option has no free bit. Further options will
 * therefore go into a new struct, which new functions take beside the request. Its first member
 * will be its own size, as the program was compiled. Members will only be appended, and zero will
 * mean "not given". The library treats members beyond that size as not given, and refuses a request
 * that sets a member which it does not know, so that no option is dropped in silence. The present
 * functions, bits and members keep their meaning, and no further options share a member. */
struct shoal_options {
    uint32_t set; /* enum shoal_option */

    /* How many copies the quorums are counted of; default: all owners of the key (three). Does not
     * say how many copies are made: a put goes to every owner. */
    int32_t n;
    SHOAL_EXTENSION union {
        /* get (and put with `overwrite`, delete without `context`): how many nodes must have
         * answered; default quorum. With r + w > n a read sees every write that was acknowledged
         * before it began, if only owners were counted (pr, pw). Danger of 1: old values, and
         * siblings that are not seen. */
        int32_t r;
        /* The level of a read, of a write, and of the read before a write. It shares its place with
         * `r`, so that the struct keeps the size with which older programs were compiled. */
        enum shoal_consistency consistency;
    };
    /* put, delete: how many nodes must have taken it; default quorum. Danger of 1: acknowledged
     * when one node has it, lost if that node's disk is. */
    int32_t w;
    /* How many of r, of w must be owners of the key rather than nodes that stand in for them;
     * default 1. 0 stays available when all owners are down. */
    int32_t pr, pw;
    /* How many nodes must have synced the write to disk; default 0: an acknowledged write survives
     * the death of its processes, but not a power failure of all of them in the same 100 ms. */
    int32_t dw;
    /* Default true: other nodes stand in for owners that are down. false: what the owners cannot do
     * fails as `unavailable`, and yet may apply at those that were reached. */
    bool sloppy;
    /* Last write wins: the put replaces whatever its coordinator has, a get shows the newest by the
     * nodes' clocks. Danger: of two concurrent writes one is lost although both were acknowledged.
     */
    bool lww;
    /* get: "not found" needs r answers from anybody, not from owners. Danger: not found may be
     * answered for what exists. Without it such a get fails as `incomplete`. */
    bool notfound_ok;
    bool return_body; /* put, delete, list: the reply has the values that are there now */
    bool head;        /* get: sizes only; values[i].data is NULL, values[i].size is the size */
    bool explain;     /* get, put, delete: the reply says who was asked and what became of it */
    /* put: reads first (at r) and replaces what it saw. Danger: so values disappear that
     * *you* have not seen. Not together with `context`. */
    bool overwrite;
    /* put, delete: this may have been done before under the same request_id, which must be given.
     * The library sets it itself when it repeats a write. */
    bool retry;
    uint32_t timeout_ms; /* 1 to SHOAL_TIMEOUT_MS_MAX; default SHOAL_TIMEOUT_MS_DEFAULT */
    uint64_t ttl_ms;     /* put: not shown after so many milliseconds; default 0: for ever */
    /* put, delete: what this replaces, as a get or a put gave it. Without it a put adds a sibling,
     * and a delete reads first and deletes what it saw. get: answer nothing older than this, else
     * `stale`. Belongs to one bucket and key. Size 0: as if there were none, so a delete then
     * removes all that it finds. */
    struct shoal_bytes context;
    /* put, delete: the write's own name, not all zeros; unique: the Unix time in ms, 48 bits, big-
     * endian, and random bits behind it. The library draws one where none is given. */
    uint8_t request_id[SHOAL_REQUEST_ID_SIZE];
};

struct shoal_request {
    enum shoal_method method;
    struct shoal_bytes bucket, key, value; /* as far as the method has them */
    struct shoal_options options;
    uint64_t tag; /* comes back in the reply */
    bool once;    /* never repeat it, whatever happens: see "what is repeated" */
};

/* Counts of an answer: what was asked of whom. -1: this answer does not tell. */
struct shoal_counts {
    int owners, fallbacks; /* that answered a get, or took a write, as of the answer */
    int unknown;           /* get: owners that had not answered */
    int durable;           /* put, delete: that had synced it */
};

/* One node that a request considered, with `explain`. */
struct shoal_explanation {
    const char *node; /* its name */
    const char *role; /* "owner", "fallback" */
    const char
        *verdict; /* get: "answered", "absent", "behind", "catching_up"; put, delete:
                     "written", "synced"; both: "no_answer", "not_asked", "down", "refused" */
    int64_t us;   /* microseconds until it answered; 0: it had not; -1: not told */
};

/* What became of a request. All views and strings live until shoal_reply_fini. */
struct shoal_reply {
    uint64_t id; /* as shoal_submit gave it */
    uint64_t tag;
    enum shoal_method method;
    bool failed;

    /* Failed: a word of the table below, a sentence for people, and what is known. */
    char code[SHOAL_CODE_SIZE];
    const char *message;    /* one line, printable */
    int needed, got;        /* the quorum that was not met; -1: not told */
    int may_apply;          /* a write: 1 perhaps applied, 0 surely not, -1 not told */
    int64_t retry_after_ms; /* when it is worth another try; -1: not told */

    /* Done. Of get, and of put and delete with `return_body`: the live values. 0: not found, which
     * is no failure; more than 1: siblings, in an order that is the same everywhere. */
    unsigned value_count;
    struct shoal_bytes *values;
    /* For the next put or delete of this key. A get that found nothing has one, too, except from
     * a node before 0.3. Size 0 after a put: there are values that you have not seen. Get first,
     * since a delete with that context would remove them. */
    struct shoal_bytes context;
    int siblings; /* put, delete, get with `head`: live values that there are now; -1: not told */
    struct shoal_counts counts;
    unsigned explanation_count;
    struct shoal_explanation *explanations;

    /* The packed map of MessagePack that the node answered, of a failure its details: this is how
     * hello, status, locate and layout are read (manual/reference/client-protocol.md lists their
     * keys). */
    struct shoal_bytes result;
    const char *node;                          /* "host:port" that answered; "": nobody did */
    uint8_t request_id[SHOAL_REQUEST_ID_SIZE]; /* put, delete: under which it was sent */
    unsigned attempts;                         /* how often it was sent */
    uint64_t latency_us;                       /* since it was submitted */
    void *memory;                              /* private */
};

/* Codes of failures. From the library:
 *
 *     unreachable        no node could be connected; the message names the last and why
 *     timeout            no answer in time (nodes say this too, when a quorum is late)
 *     unknown            the connection broke after a write was sent, and it was not repeated
 *     malformed          an answer that is not what manual/reference/client-protocol.md says
 *     no_room            answers that nobody took fill the handle; the request was carried out
 *
 * From nodes, each with a message that says what to do:
 *
 *     bad_request        the request is wrong, by name     context_expired   read again
 *     unavailable        too few nodes for this quorum     incomplete        too few owners said
 *     unknown            the coordinator fell silent                         "not found"
 *     stale              nothing as new as the context     too_large         see the message
 *     too_many_siblings  get, merge, put with context      overloaded        later
 *     disk_full, memory_full, disk_failed, clock_skew      another node, or room
 *     not_ready, refused                                   another node, or read the message
 *     unknown_method                                       the node is older than the library
 *     unauthorized                                         another token (shoal_config)
 *     conflict                                             a register's condition failed
 *     wrong_type                                           the key or field has another data type
 *
 * Treat a code that you do not know as `unknown`. */

/* A word that tells failures with the same code apart, or "". Decide by it, never by `message`,
 * whose words may change. manual/reference/client-protocol.md lists those of nodes. The library
 * adds `tls`, `certificate` and `region` for nodes that it cannot use, `other_cluster` if most
 * nodes belong to another cluster, `ttl_too_short` for a lock, and `unconfirmed` for a drop. */
const char *shoal_reason_of(const struct shoal_reply *reply);

/* If the node that answered is unfit, its word for the cause, such as `disk_full` or `cut_off`;
 * else size 0. The handle avoids such a node by itself, so this mostly means that it has found no
 * other. */
struct shoal_bytes shoal_unfit_of(const struct shoal_reply *reply);

struct shoal_config {
    const char *const *nodes; /* copied; a few of a cluster will do, for it tells the others */
    unsigned node_count;
    unsigned connections; /* to each node, dialled as they are needed; 0: one, which is plenty */
    bool no_routing;      /* talk to the named nodes only, in turn, and learn no layout */
    bool numeric_only;    /* never look up a name: see "names" */
    /* Where nodes ask for one; copied; NULL: none. Danger: without TLS an eavesdropper learns it,
     * and what is read and written. */
    const char *token;
};

/* The files are PEM. A new connection reads them again if they changed. NULL or "" is unset. */
struct shoal_tls {
    const char *ca_file;          /* the nodes' authorities; unset: those of the system */
    const char *certificate_file; /* with its chain, for nodes that ask for a client certificate */
    const char *key_file;         /* unset: the key is in `certificate_file` */
    const char *server_name;      /* that every node's certificate must have; unset: see "TLS" */
};

struct shoal;

/* Makes a handle; connects to nobody yet, so that a cluster that is down is no error here. */
SHOAL_MUST_CHECK int shoal_open(const struct shoal_config *config, struct shoal **ret_shoal);
/* The same with TLS; `tls` may be NULL for the defaults. `ret_error` is NULL, or has room for
 * SHOAL_ERROR_SIZE bytes. After a failure it holds a sentence with the file and the cause. */
SHOAL_MUST_CHECK int shoal_open_tls(const struct shoal_config *config, const struct shoal_tls *tls,
                                    char *ret_error, struct shoal **ret_shoal);
/* Drops what is under way: those writes may apply or not. `shoal` may be NULL. */
void shoal_close(struct shoal *shoal);

/* Copies the request and queues it; sends nothing before shoal_step. `ret_id` may be NULL. */
SHOAL_MUST_CHECK int shoal_submit(struct shoal *shoal, const struct shoal_request *request,
                                  uint64_t *ret_id);
/* Takes one reply, the oldest, if there is one. */
SHOAL_MUST_CHECK bool shoal_next(struct shoal *shoal, struct shoal_reply *ret_reply);
/* Takes the reply to this request, if it is there. */
SHOAL_MUST_CHECK bool shoal_take(struct shoal *shoal, uint64_t id, struct shoal_reply *ret_reply);
/* `reply` may be NULL, all zeros, or ended before. */
void shoal_reply_fini(struct shoal_reply *reply);

/* Does what can be done, after waiting at most `wait_ms` for something to happen. 0 does not wait;
 * negative waits as long as it takes, which with nothing under way is for ever. A signal ends the
 * wait early. Negative: the system refused to wait; nothing is lost, call again. */
SHOAL_MUST_CHECK int shoal_step(struct shoal *shoal, int wait_ms);
/* To be watched for reading (level-triggered). Not to be read, written or closed. -1: NULL given.
 */
int shoal_fd(const struct shoal *shoal);
/* In how many milliseconds shoal_step will have something to do if nothing happens on the
 * descriptor. 0: now. -1: never. */
int shoal_wait_ms(const struct shoal *shoal);
unsigned shoal_under_way(const struct shoal *shoal); /* submitted and not answered */

/* Submits and waits for this reply; replies to other requests stay for shoal_next. 0: the reply is
 * there, be it a result or a failure. Negative, other than -ENOMEM: the system refused to wait; the
 * request stays under way, and its reply comes with shoal_next. */
SHOAL_MUST_CHECK int shoal_call(struct shoal *shoal, const struct shoal_request *request,
                                struct shoal_reply *ret_reply);
/* shoal_call in short; `options` may be NULL. */
SHOAL_MUST_CHECK int shoal_get(struct shoal *shoal, struct shoal_bytes bucket,
                               struct shoal_bytes key, const struct shoal_options *options,
                               struct shoal_reply *ret_reply);
SHOAL_MUST_CHECK int shoal_put(struct shoal *shoal, struct shoal_bytes bucket,
                               struct shoal_bytes key, struct shoal_bytes value,
                               const struct shoal_options *options, struct shoal_reply *ret_reply);
SHOAL_MUST_CHECK int shoal_delete(struct shoal *shoal, struct shoal_bytes bucket,
                                  struct shoal_bytes key, const struct shoal_options *options,
                                  struct shoal_reply *ret_reply);

/* LISTING. In a request for SHOAL_LIST or SHOAL_DROP, `key` is a prefix and `value` is the cursor
 * of the previous page; both may be empty. A list with an empty `bucket` covers all buckets. Keys
 * come in no useful order, and a page may be empty although more follow.
 *
 *     struct shoal_request request = {.method = SHOAL_LIST, .bucket = bucket};
 *     struct shoal_page page;
 *     struct shoal_entry entry;
 *     do {
 *         if (shoal_call(shoal, &request, &reply) || !shoal_page_open(&reply, &page))
 *             ...                                      // the same request may be sent again
 *         while (shoal_page_next(&page, &entry))
 *             use(entry.key);
 *         request.value = shoal_view(page.cursor, page.cursor_size);
 *         shoal_reply_fini(&reply);
 *     } while (page.cursor_size > 0);
 *
 * If the connection of a drop breaks, the drop is not repeated, and fails only when its timeout is
 * over. So it never removes what you write after its reply.
 *
 * A drop that needs more than a majority by `w`, `pw` or `dw` fails with the reason `unconfirmed`
 * as soon as a delete may have missed that quorum. Repeat it only when all owners are up, because a
 * node before 0.7 would take the tombstones of the first attempt for success. */
struct shoal_page {
    uint8_t cursor[64];
    size_t cursor_size;      /* 0: this is the last page */
    uint64_t done_ppm;       /* how much of the listing is done, in millionths */
    uint64_t count;          /* keys that this page lists, or has dropped */
    struct shoal_bytes rest; /* private */
};

/* Its views, and those of its values, live as long as the reply. */
struct shoal_entry {
    struct shoal_bytes bucket, key;
    struct shoal_bytes rest; /* private */
};

struct shoal_value {
    struct shoal_bytes bytes;
    uint64_t expires_ms; /* Unix time; 0: never */
    bool lww;            /* it was written with `lww`, and is the key's last such write */
};

/* False: the reply is a failure, or no page; `ret_page` is unchanged. */
SHOAL_MUST_CHECK bool shoal_page_open(const struct shoal_reply *reply, struct shoal_page *ret_page);
/* False: there are no more. An entry has values only with the option `return_body`. */
SHOAL_MUST_CHECK bool shoal_page_next(struct shoal_page *page, struct shoal_entry *ret_entry);
SHOAL_MUST_CHECK bool shoal_entry_next(struct shoal_entry *entry, struct shoal_value *ret_value);
/* The version of a listed register, else 0. A node before 0.4 tells it only with `return_body`.
 * Call it before shoal_entry_next. */
uint64_t shoal_entry_version(const struct shoal_entry *entry);

/* The handle's cluster: 16 hexadecimal digits, or "" until a node has told it. Lives as long as the
 * handle. */
const char *shoal_cluster_id(const struct shoal *shoal);
/* Accepts only nodes of this cluster; "": the first that answers. SHOAL_E_OPTIONS: that is no
 * cluster id, or a request was submitted already. */
SHOAL_MUST_CHECK int shoal_expect_cluster(struct shoal *shoal, const char *cluster_id);

/* Names the handle's home region, and those that it may fail over to, in order and with commas
 * between them: "us,asia". NULL or "" is the default of each. The handle fails over after 2 s
 * without any node of its region, never for an error answer, and returns after 30 s of answers from
 * home. With `no_routing` it uses all named nodes unless `region` is given, and has no failover.
 * SHOAL_E_REGION: a name or the list is too long, there is `failover` with `no_routing`, or a
 * request was submitted already. */
SHOAL_MUST_CHECK int shoal_set_region(struct shoal *shoal, const char *region,
                                      const char *failover);
/* The region in use; "" until it is known. Valid until the next call with this handle. */
const char *shoal_region(const struct shoal *shoal);
/* A sentence with the known regions, if one given to shoal_set_region is not among them; else "".
 * It is known once a node has answered, and valid until the next call with this handle. */
const char *shoal_region_problem(const struct shoal *shoal);

/* Names the zone in which the program runs, as the nodes' setting `zone` does. A fit and quick
 * owner in that zone then gets each request, except those for registers. NULL or "": none.
 * SHOAL_E_OPTIONS: the name has over 63 bytes, or a request was submitted already. */
SHOAL_MUST_CHECK int shoal_set_zone(struct shoal *shoal, const char *zone);

/* Gives a level to each request for plain keys or data types that names none of `consistency`, `n`,
 * `r`, `w`, `pr` and `pw`. It holds from the next request on. 0: no level. SHOAL_E_OPTIONS: that is
 * no level. */
SHOAL_MUST_CHECK int shoal_set_consistency(struct shoal *shoal, enum shoal_consistency level);

struct shoal_region_counts {
    char name[SHOAL_REGION_SIZE];
    struct shoal_counts counts;
};

struct shoal_regions {
    /* With a global or each quorum: the other regions that had answered. */
    unsigned count;
    struct shoal_region_counts at[SHOAL_REGIONS_MAX];
    char cause[SHOAL_REGION_SIZE]; /* the region that has caused a failure; "": none has */
};

struct shoal_regions shoal_regions_of(const struct shoal_reply *reply);

/* An `lww` write gets a higher timestamp than all that the handle had been answered when it was
 * submitted. To keep that order across handles or processes, pass shoal_timestamp_us of one (Unix
 * microseconds; 0: none yet) to shoal_write_after of the other. */
uint64_t shoal_timestamp_us(const struct shoal *shoal);
SHOAL_MUST_CHECK int shoal_write_after(struct shoal *shoal, uint64_t timestamp_us);

const char *shoal_outcome_text(int outcome); /* of any int above: a phrase, never NULL */
/* Names the mistake for which these options get SHOAL_E_OPTIONS, such as a level that `set` does
 * not name. NULL: they have none, so that outcome was about another argument of the call. */
const char *shoal_options_mistake(const struct shoal_options *options);
const char *shoal_version(void); /* of the library, such as "0.4.0" */
/* The clock of timeouts and latencies: microseconds, monotonic. It counts the time in which the
 * machine is suspended. */
uint64_t shoal_now_us(void);
/* The cluster's Unix time, by which values expire. Until a node has told it: this machine's. */
uint64_t shoal_unix_ms(const struct shoal *shoal);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
