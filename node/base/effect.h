/* SPDX-License-Identifier: Apache-2.0
 *
 * The contract between the core and its drivers (node/io and tests/sim): events go in, effects come
 * out. This is the main header of node/base, which also has the containers and the messages between
 * loops. The module owns no state, and all others use it.
 *
 * A node is several machines: a control (node/control/control.h), and one for each loop
 * (node/node.h). Each has its own driver: own clients and links, own store, own numbers of writes.
 * They exchange messages through TELL and TOLD.
 *
 * The driver feeds one `struct event` at a time to node_step, then carries out the effects that the
 * step left and clears the list. An effect that must wait for the disk says so in `after`; the
 * driver holds it back until that write has been written or synced. Effects without `after` may be
 * carried out in any order, except that sends on one link or to one client keep theirs.
 *
 * Writes. Each write effect carries a number; numbers grow by one. EVENT_WRITTEN(s) says that all
 * writes up to s would survive the death of the process, EVENT_SYNCED(s) that all up to s would
 * survive a power loss. The core collects what it appends during a loop turn and emits it as one
 * DISK_WRITE when the driver feeds EVENT_TURN_END, so effects of the same turn may already be
 * waiting for a write that is not emitted yet. Reads, too, are emitted when the turn ends, or as
 * soon as there are several. The driver syncs on its own: as soon as some effect waits for `synced`
 * and no sync is under way, and at the latest 100 ms after a write. A write that failed is emitted
 * again under the same number, at another place, and effects keep waiting for it. When the core
 * gives up on the disk it says EFFECT_DISK_FAILED and the driver drops every effect that waits.
 * Effects whose `after` is dropped are never carried out. The core still repeats its unsynced
 * writes from time to time, and the driver writes and syncs them as before.
 *
 * A write that found no space is emitted again later, for the same place. A write without bytes
 * touches no file.
 *
 * DISK_INSPECT serves a full compaction. From then on, the files of segments up to `file` are not
 * used again; with UINT64_MAX, the spare files are removed as well. The driver answers with
 * DISK_READ when earlier unlinks are durable. If it has an error, its bytes name a file that should
 * be gone. EEXIST means that the node keeps an old store there.
 *
 * FILE_REPLACE is carried out when the driver meets it in the list, wholly (written new,
 * synced, renamed, directory synced) and before any effect behind it; it has no number and no
 * answer. If it fails, the driver says why and, unless the core gave up on the disk, ends the
 * run: nothing that depends on the file has left yet. If space was lacking, a read-only run
 * follows, which emits neither FILE_REPLACE nor DISK_WRITE. DISK_UNLINK always waits for
 * `synced`. */
#pragma once

#include "proto/base/address.h"

enum effect_limits {
    EFFECTS_MAX = 1 << 20, /* per step; a defect if passed */
    SEGMENT_SIZE_DEFAULT = 64 << 20,
    DISK_BLOCK_SIZE = 64 << 10, /* that is fetched at a time for a reader in ring order */
    NODE_ERROR_SIZE = 512,      /* of a sentence for the operator */
};

/* Small files beside and in the store, always written whole. */
enum node_file { NODE_FILE_CLUSTER = 1, NODE_FILE_FORMAT, NODE_FILE_STATE };

struct after {
    uint64_t write; /* 0: nothing to wait for */
    bool synced;    /* else: written */
    /* Of an answer to a client: the low bits of its request's deadline; 0: none. If the write hangs
     * beyond that, the driver closes the connection, so that the client asks another node. */
    uint32_t due_ms;
};

static inline bool after_is_overdue(struct after after, uint64_t now_ms)
{
    return after.due_ms != 0 && (int32_t)((uint32_t)now_ms - after.due_ms) > 0;
}

enum effect_kind {
    EFFECT_CLIENT_SEND = 1, /* to, bytes, after: one MessagePack-RPC message */
    EFFECT_CLIENT_CLOSE,    /* to: after what was sent before it */
    EFFECT_CLIENT_KNOWN,    /* to: it is authorised; never close it to make room */
    EFFECT_CLIENT_PAUSE,    /* to: read no more from this client */
    EFFECT_CLIENT_RESUME,   /* to */
    EFFECT_LINK_OPEN,       /* to = node id, lane, address: answer with LINK_UP or LINK_DOWN */
    EFFECT_LINK_SEND,    /* to = link, bytes, after: one frame's content; size: if not 0, LINK_SENT
                            reports when nearly all of it has left */
    EFFECT_LINK_CLOSE,   /* to = link */
    EFFECT_LINK_AES,     /* to = link: its other end can open AES records */
    EFFECT_DATAGRAM,     /* address, bytes */
    EFFECT_DISK_WRITE,   /* write, file = segment, offset, bytes */
    EFFECT_DISK_READ,    /* to = tag, file = segment, offset, size: answer with DISK_READ */
    EFFECT_DISK_UNLINK,  /* file = segment, after */
    EFFECT_DISK_INSPECT, /* to = tag, file = segment: see above */
    EFFECT_DISK_SYNC,    /* after: nothing but that its write be synced soon */
    EFFECT_FILE_REPLACE, /* file = enum node_file, bytes */
    EFFECT_DISK_FAILED,  /* drop all effects that wait for the disk */
    EFFECT_LOG,          /* level in to, bytes = "event key=value ..." */
    EFFECT_RELOAD,       /* to = client, offset = id of its request: read the files of keys and
                            tokens again, feed what changed, then RELOADED */
    EFFECT_STOPPED,      /* the orderly stop is complete: the process ends; to = 1: restarts */
    EFFECT_TELL, /* to = machine of this node, bytes = note (node/base/loop_message.h), after */
};

enum log_level { LOG_ERROR = 1, LOG_WARNING, LOG_INFO, LOG_DEBUG };

struct effect {
    enum effect_kind kind;
    uint64_t to;    /* client, link, node id, tag or level */
    uint64_t write; /* the number of this write */
    struct after after;
    uint64_t file;   /* segment id or enum node_file */
    uint64_t offset; /* in the file, bytes */
    uint64_t size;   /* DISK_READ, bytes; LINK_SEND */
    unsigned lane;   /* LINK_OPEN: handed back; odd: a link for bulk */
    struct address address;
    uint16_t slack_ms; /* LINK_OPEN: a far peer gets so much more time to connect and shake hands */
    bool in_order;     /* DISK_READ: the records behind this one will probably be read soon */
    size_t bytes_at, bytes_size; /* in struct effects.bytes, ... */
    const uint8_t *lent;         /* ... or here, until the next step: a large DISK_WRITE */
};

/* All zeroes is an empty list. */
struct effects {
    unsigned count, capacity;
    struct effect *at;
    struct buffer bytes;
};

enum event_kind {
    EVENT_START = 1,      /* first, once */
    EVENT_TICK,           /* node_wake_ms is reached */
    EVENT_TURN_END,       /* the driver is about to carry out effects and wait */
    EVENT_CLIENT_OPEN,    /* from = client, address */
    EVENT_CLIENT_BYTES,   /* from = client, bytes: one complete message */
    EVENT_CLIENT_REFUSED, /* from = client, bytes = reason: not MessagePack-RPC; driver closes it */
    EVENT_CLIENT_FINISHED, /* from = client: half-closed; it waits for its answers */
    EVENT_CLIENT_CLOSED,   /* from = client */
    EVENT_LINK_UP,      /* from = link, peer = node id when dialled, 0 when accepted, lane, address,
                           proven = the other side's node id, 0 where nothing proves it */
    EVENT_LINK_BYTES,   /* from = link, bytes: one frame's content; empty: more of one arrived */
    EVENT_LINK_DOWN,    /* from = link (0: it was never up), peer = node id when dialled, lane,
                           address, error, bytes = why the two do not fit, if that is it */
    EVENT_LINK_SENT,    /* from = link, write = sum of `size` of the sends that it tells of */
    EVENT_DATAGRAM,     /* address, bytes */
    EVENT_REFUSED,      /* address, bytes = why a datagram from there does not fit, in words */
    EVENT_WRITTEN,      /* write: all writes up to it */
    EVENT_SYNCED,       /* write: all writes up to it */
    EVENT_WRITE_FAILED, /* write, error = errno: this write (and none after it) was not carried out
                         */
    EVENT_SYNC_FAILED,  /* write, error: everything after the last EVENT_SYNCED is in doubt */
    EVENT_DISK_READ,    /* from = tag, bytes, error (0 or errno; short = end of file), took_us */
    EVENT_SEEDS,        /* bytes = array of struct address: what the seeds resolve to now;
                           error = how many names have no address */
    EVENT_DISK_SPACE,   /* free_bytes; total_bytes: those and the node's own files. To the
                           control of a read-only run, without these: there is room again */
    EVENT_KEYS,         /* bytes = the cluster's keys now, the primary first: they changed */
    EVENT_TOKENS,   /* bytes = content of client_auth_file now; with error: why it is unusable */
    EVENT_RELOADED, /* from, write = `to` and `offset` of RELOAD; bytes = why a file cannot be
                       used, a sentence; empty: all can */
    EVENT_SETTINGS, /* bytes = the live settings now, from settings_encode_live */
    EVENT_SETTINGS_READ, /* bytes = struct reload_report; it comes before EVENT_RELOADED */
    EVENT_STOP,          /* to the control: drain, leave, stop cleanly */
    EVENT_TLS,           /* bytes = struct tls_report: it has changed */
    /* The result of OLD_STORE_READ or OLD_STORE_DELETE. bytes = the next records, as rescue_pack
     * encodes them; again: more follow. */
    EVENT_OLD_STORE,
    EVENT_TOLD, /* from = machine of this node, bytes = note (node/base/loop_message.h) */
};

enum old_store_work { OLD_STORE_GONE, OLD_STORE_WAIT, OLD_STORE_READ, OLD_STORE_DELETE };

/* What the driver of a loop knows about TLS, if that is on. */
struct tls_report {
    uint64_t plain, encrypted;     /* client connections */
    uint64_t encrypted_max;        /* for which there is memory */
    uint64_t memory_bytes;         /* that the encrypted ones may take */
    uint64_t expires_ms;           /* of the certificate in use, or of its chain; Unix time */
    uint64_t lifetime_ms;          /* of the certificate that expires then */
    char refusal[NODE_ERROR_SIZE]; /* why the node's clients cannot use it; "": they can */
    char error[NODE_ERROR_SIZE];   /* why the certificate's files cannot be used; "": they can */
};

/* `now_ms` is monotonic and the only clock for timeouts; `wall_ms` (Unix time) is for lww
 * timestamps and expiry. Both are set in every event. */
struct event {
    enum event_kind kind;
    uint64_t now_ms;
    uint64_t now_us; /* the same clock, for latencies that are reported */
    uint64_t wall_ms;
    unsigned wall_extra_us; /* 0 to 999: the microseconds beyond `wall_ms` */
    uint64_t waited_ms; /* CLIENT_BYTES: how long it may have lain unread while the loop stalled */
    bool again;         /* TURN_END: repeated in this turn; skip once-per-turn work */
    uint64_t busy_us;   /* how long the driver has not had to wait for anything */
    uint64_t worked_us; /* TICK: the time that the driver has spent in turns since its start */
    bool answers_pile_up; /* clients read their answers, but many still wait for them */
    bool internal;        /* CLIENT_OPEN: it came through listen_internal */
    uint64_t from;
    uint64_t peer;
    uint64_t proven;
    unsigned lane; /* LINK_UP, LINK_DOWN of a dialled one: as in LINK_OPEN */
    uint64_t write;
    int error;
    uint64_t took_us; /* WRITTEN, SYNCED, DISK_READ: by the disk; 0: a read came from memory */
    uint64_t free_bytes, total_bytes;
    uint64_t allocated_bytes; /* DISK_SPACE: unused, in files that this loop has for its log */
    struct address address;
    struct bytes bytes; /* borrowed for the call */
};

/* Adds a copy of `effect`; the bytes fields are overwritten with where `bytes` was put. */
struct effect *effects_add(struct effects *effects, const struct effect *effect,
                           struct bytes bytes);
void effects_signal(struct effects *effects, enum effect_kind kind, uint64_t to); /* no bytes */
/* Adds an effect without copying. Its bytes are what the caller appends to `effects->bytes` between
 * these two calls. */
struct effect *effects_begin(struct effects *effects, enum effect_kind kind, uint64_t to,
                             struct after after);
void effects_end(const struct effects *effects, struct effect *effect);
struct bytes effect_bytes(const struct effects *effects, const struct effect *effect);
void effects_log(struct effects *effects, enum log_level level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* For a quoted value in a log line: replaces each " with ', and cuts long text. */
enum { EFFECTS_QUOTED_SIZE = 512 };
struct effects_quoted {
    char text[EFFECTS_QUOTED_SIZE];
} effects_quote(const char *text);
/* Appends the first bytes of a bucket or key for the log. Spaces, quotes, backslashes and
 * unprintable bytes become \xNN. */
enum { EFFECTS_ESCAPED_MAX = 48 };
void effects_escape(struct buffer *text, struct bytes value);
void effects_clear(struct effects *effects); /* keeps the memory */
void effects_fini(struct effects *effects);
