/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's Redis protocol (manual/use/redis.md). A connection has a session, a session has
 * commands in the order of their answers, and a command has one step for each of its keys.
 *
 *     resp.c             reads requests and writes answers
 *     session.c          begins commands, and answers them in order
 *     commands.c         the table of commands; turns arguments into steps
 *     action.c           what a step does to its key
 *     order.c            sends a connection's steps on in their order
 *     keys.c             queues the steps of each key
 *     turn.c             carries out the queued steps with requests to the key's register
 *     claims.c           gathers steps for several keys into joint turns
 *     joint.c            carries out a joint turn with a snapshot and a commit
 *     step.c             what both kinds of turn do with a step
 *     session_memory.c   lets requests and answers wait for the memory budget
 *     transaction.c      WATCH, MULTI and EXEC
 *     refusals.c         logs and counts what the gateway cannot do
 *     connect.c          what clients send to connect
 *     listing.c          SCAN, KEYS, DBSIZE, FLUSHDB and FLUSHALL
 *     script/            EVAL and the other commands for Lua scripts */
#pragma once

#include "proto/gateway/gateway.h"
#include "proto/gateway/redis/action.h"
#include "proto/gateway/redis/resp.h"

constexpr int REDIS_DATABASES = 16;
/* Many clients send a whole pipeline before they read its first answer. */
constexpr int REDIS_OUTPUT_MAX = 128 << 20;
constexpr int REDIS_JOINT_KEYS_MAX = 100; /* so many keys can be read and changed at one moment */

/* Clients choose commands and options by this version. */
#define REDIS_VERSION "7.2.0"
constexpr int REDIS_VERSION_NUMBER = 0x070200;

#define REDIS_NO_AUTH "NOAUTH Authentication required."

struct redis_command;

enum redis_trait {
    REDIS_BARRIER = 1 << 0,    /* waits for the earlier commands, and the later ones wait for it */
    REDIS_QUEUED = 1 << 1,     /* a transaction may have it */
    REDIS_NOT_QUEUED = 1 << 2, /* it runs at once, even after MULTI */
    REDIS_SCRIPTED = 1 << 3,   /* a script may call it */
};

/* How the answers of a command's steps become one. */
enum redis_shape {
    SHAPE_FIRST,
    SHAPE_ARRAY,
    SHAPE_COUNT,
    /* MSETNX. With several keys, the first half of its steps tests that they are absent. The second
     * half sets them, but only if all those tests have held. */
    SHAPE_ABSENT,
};

struct redis_spec {
    const char *name;
    int arity; /* the number of arguments, including the name; -N means at least N */
    unsigned traits;
    /* Begins the command. It writes the answer, adds steps, or calls redis_defer_answer. */
    void (*begin)(struct redis_command *command);
    struct redis_action action; /* a template, which `begin` completes from the arguments */
    enum redis_shape shape;
};

struct redis_step {
    TAILQ_ENTRY(redis_step) link;
    const struct redis_command *command;
    struct redis_command *root; /* its command, or the EXEC that contains it */
    struct redis_key *queue;    /* NULL unless it is queued */
    /* Empty for a step that needs only the cluster's time and a check of the token. */
    struct bytes key;
    struct redis_action action;
    enum redis_plan plan;
    bool is_guard; /* aborts its EXEC unless the key has the version `action.number` */
    bool alone;    /* it shares its turn with no other command */
    bool taken;    /* the key's current turn includes this step */
    bool held;     /* its conditions held */
    bool saw_value;
    bool in_backlog; /* it is in its connection's backlog or run, and not in its key's queue */
    uint8_t place;   /* the index of its key in its run, and then in its joint turn */
    bool refused;    /* it has been counted as a refusal */
    bool postponed;  /* it has left the queue until there is room for its answer */
    bool is_weighed; /* its run was too heavy, and has found that its key has `old_size` */
    size_t old_size;
    uint64_t give_up_us; /* when it stops retrying after conflicts; 0 until its first conflict */
    struct buffer answer;
};

TAILQ_HEAD(redis_steps, redis_step);
TAILQ_HEAD(redis_commands, redis_command);

struct redis_command {
    TAILQ_ENTRY(redis_command) link;
    struct redis_session *session;
    const struct redis_spec *spec; /* NULL: unknown */
    uint64_t began_us;
    size_t size;        /* its share of connection->held */
    size_t answer_size; /* the size of its steps' answers */
    /* Memory that its postponed steps need, and memory that is reserved for resumed ones. */
    size_t wanted, reserved;
    uint64_t resumed_us;
    unsigned waiting; /* steps or calls that have not ended */
    /* An error or other direct answer. If it is not empty, it replaces the answers of the steps. */
    struct buffer answer;
    enum redis_cause cause; /* of the refusal in `answer` */
    bool cluster_failed;
    bool wrote, may_have_written;
    bool apart;          /* it shares no transaction with other commands */
    bool by_key;         /* each of its keys is served by itself */
    bool in_pieces;      /* it is too long for one transaction */
    bool reads_little;   /* its last piece had small values, so pieces go side by side */
    unsigned piece_keys; /* how many keys one of its pieces may have; 0: as many as possible */
    bool vetoed;         /* the MSETNX that is being applied has found a key that exists */
    bool aborted;        /* EXEC: a watched key has changed */
    struct redis_commands queued; /* EXEC: the commands of its transaction */
    unsigned refused;             /* EXEC: commands that got QUEUED, but are not in `queued` */
    bool in_lockstep;             /* all earlier answers had been sent when it arrived */
    void *source;                 /* for EVAL and EVALSHA: a copy of the script's source */
    unsigned step_count;
    struct redis_step *steps, only_step; /* with a single step, `steps` points to `only_step` */
    unsigned count;
    struct bytes arguments[]; /* the name is first */
};

struct redis_watch {
    struct redis_watched {
        struct buffer key;
        uint64_t version;
        bool is_read; /* EXEC is aborted unless WATCH has read the version */
    } *keys;
    unsigned count, database;
    bool broken; /* EXEC will be aborted */
};

struct redis_session {
    struct gateway_connection *connection;
    struct resp_scanner scanner;
    struct redis_commands commands; /* begun, and not answered */
    struct redis_command *next;     /* parsed, and not begun */
    size_t load;                    /* the number of `commands` plus their steps */
    size_t typical_size; /* an estimate of the size of one answer, from the recent ones */
    /* Equals the number of turn.c's current pass over a key's queue if that pass has skipped a step
     * of this session. The session's later steps must then be skipped too. */
    uint64_t passed_in;
    size_t reserved;    /* memory for the request that is arriving */
    unsigned postponed; /* how many of its steps are postponed */
    bool blocked, closing;

    /* These belong to order.c. */
    struct redis_steps backlog;  /* steps that wait for earlier ones */
    LIST_HEAD(, redis_run) runs; /* under way; if there are several, they are of one command */
    unsigned queued_steps;       /* how many steps with a key have gone to their queues */
    struct buffer busy_key;      /* the key of those steps; empty if they may have several */
    unsigned credit;
    /* The average size of the values that its recent reads [0] and changes [1] have found. */
    size_t old_sizes[2];
    bool lost; /* its last run that could have a conflict has had one */
    /* Whether steps have ended since it last had nothing under way, whether the cluster has failed
     * one of them, and how often in a row that has happened. */
    bool has_result, has_failure;
    unsigned failures;

    uint64_t id;
    unsigned database;
    bool resp3;
    struct buffer name, token;

    bool in_multi, multi_failed;
    bool multi_in_lockstep; /* the client has waited for each answer since MULTI */
    unsigned refused;       /* how many commands were refused, although they were answered QUEUED */
    struct buffer refusal;  /* the first such refusal, with which EXEC will answer */
    struct redis_commands queued;
    size_t queued_size;
    struct redis_watch watch;

    /* The largest size that a recent script of this session has answered and written. It predicts
     * the memory of the next one. */
    size_t script_size;
    uint64_t rests_until_us; /* after a slow script, no other begins before this time */
    struct gateway_call rest;

    /* These belong to the barrier command that is under way. */
    struct gateway_call call;
    struct redis_listing *listing;
};

/* session.c */
/* Allocates a command that a script calls. It borrows the arguments, and is never queued. */
struct redis_command *redis_command_new(struct redis_session *session,
                                        const struct bytes *arguments, unsigned count);
/* Returns how many databases clients can select. That is only 1 if the bucket's name is too long to
 * append a database's number. */
unsigned redis_database_count(const struct redis_session *session);
bool redis_has_arity(const struct redis_command *command);
/* Whether the session has no token although the nodes require one. */
bool redis_lacks_token(const struct redis_session *session);
void redis_write_answer(struct redis_command *command, struct buffer *output);
/* Whether the answer is LIMIT or UNSUPPORTED, with which the gateway refuses a command that Redis
 * would have carried out. */
bool redis_is_refusal(struct bytes answer);
void redis_command_free(struct redis_command *command);
void redis_commands_free(struct redis_commands *commands);
void redis_hold_bytes(struct redis_command *command, size_t size);
/* redis_defer_answer delays the command's answer until a matching call of redis_continue. The calls
 * may be nested. */
void redis_defer_answer(struct redis_command *command);
void redis_continue(struct redis_command *command);
/* redis_error_code translates an error code of libshoal into the first word of a Redis error.
 * redis_fail makes such an error the command's answer, unless the command has an answer already. */
const char *redis_error_code(const char *code, bool has_token);
void redis_fail(struct redis_command *command, const char *code, const char *message);
/* Fails a command that has waited in the gateway for a whole timeout. */
void redis_fail_expired(struct redis_command *command);
struct bytes redis_bucket(const struct redis_session *session, unsigned database,
                          char room[static SHOAL_BUCKET_SIZE_MAX + 1]);

/* commands.c */
const struct redis_spec *redis_find(struct bytes name);
void redis_refuse_unknown(struct redis_command *command);
/* Refuses the command, and returns false, if the key is empty or too long. */
bool redis_check_key(struct redis_command *command, struct bytes key);
/* Gives the command a single step. `key` is NULL for a command without a key. If the key is empty
 * or too long, the command gets an error instead. */
void redis_add_step(struct redis_command *command, const struct redis_action *action,
                    const struct bytes *key);

/* order.c */
void redis_order_open(struct redis_session *session);
void redis_order_close(struct redis_session *session);
void redis_order_add(struct redis_command *root, struct redis_step *step);
void redis_order_send(struct redis_session *session); /* sends on the steps whose time has come */
/* Notes the size of the value that a step has found, to predict those of the next steps. */
void redis_order_note_size(const struct redis_step *step, size_t size);

/* step.c. Whether the tests of an MSETNX with several keys have all held. */
bool redis_found_all_absent(const struct redis_command *command);

/* keys.c; sessions share the queues. */
void redis_keys_open(struct gateway *gateway);
void redis_keys_close(struct gateway *gateway);
/* A command's steps for one key must be queued without others between them. */
void redis_keys_queue(struct redis_step *step);
void redis_keys_run(struct gateway *gateway);  /* begins the work on what was queued */
void redis_keys_drop(struct redis_step *step); /* takes the step out of its key's queue */

/* session_memory.c. If one of these returns false, the connection gets a turn when memory has been
 * freed. */
size_t redis_request_memory(const struct resp_scanner *scanner);
MUST_CHECK bool redis_reserve_request(struct redis_session *session, size_t size);
void redis_release_request(struct redis_session *session);
MUST_CHECK bool redis_answer_fits(struct redis_command *root, size_t size);
/* Adds to connection->held, but takes first from what the command has reserved. */
void redis_use_room(struct redis_command *root, size_t size);
void redis_postpone(struct redis_step *step, size_t size);
void redis_resume(struct redis_session *session); /* queues postponed steps while there is room */

/* transaction.c */
void redis_watch(struct redis_command *command);
void redis_unwatch(struct redis_command *command);
void redis_multi(struct redis_command *command);
void redis_discard(struct redis_command *command);
void redis_exec(struct redis_command *command);
/* Takes ownership of a command after MULTI, and writes its immediate answer: QUEUED or a
 * refusal. */
void redis_transaction_add(struct redis_command *command, struct buffer *answer);
/* Handles the error in `answer`, which a command after MULTI has got. Either the transaction is
 * marked as failed, or the error is kept for EXEC and `answer` becomes QUEUED. */
void redis_transaction_refuse(struct redis_session *session, struct buffer *answer);
void redis_transaction_end(struct redis_session *session);
/* Updates the session's WATCH after a step has succeeded. `version` is the version that the step's
 * turn has read. */
void redis_watch_note(const struct redis_step *step, uint64_t version);

/* connect.c */
void redis_ping(struct redis_command *command);
void redis_echo(struct redis_command *command);
void redis_greet(struct redis_command *command); /* AUTH and HELLO */
void redis_select(struct redis_command *command);
void redis_client(struct redis_command *command);
void redis_info(struct redis_command *command);
void redis_reset(struct redis_command *command);
void redis_quit(struct redis_command *command);

/* listing.c */
void redis_scan(struct redis_command *command);
void redis_list_keys(struct redis_command *command);
void redis_dbsize(struct redis_command *command);
void redis_flushdb(struct redis_command *command);
void redis_flushall(struct redis_command *command);
/* Whether the arguments from `first` on are SYNC, ASYNC or nothing. */
bool redis_has_flush_options(const struct redis_command *command, unsigned first);
void redis_listing_end(struct redis_session *session);
