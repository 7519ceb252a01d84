/* SPDX-License-Identifier: Apache-2.0
 *
 * The modules of one loop, put together. Only the files at the top of node/ and node/status see
 * this; each module sees only those below it (node/DESIGN.md, "Modules"). */
#pragma once

#include "node/background/background.h"
#include "node/listing/listing.h"
#include "node/node.h"
#include "node/requests/requests.h"
#include "node/status/findings.h"
#include "node/status/growth.h"
#include "node/waiting/waiting.h"
#include "ring/capacity.h"
#include "ring/progress.h"

struct sync_wait {
    bool begun;
    uint64_t write;
};

struct node {
    struct env env;
    struct cluster cluster;
    struct peers peers;
    struct clients clients;
    struct replica replica;
    struct requests requests;
    struct listing listing;
    struct waiting waiting;
    struct background background;
    struct loop_status loops[LOOPS_MAX]; /* what each loop told the others last */
    struct epoch_progress progress;      /* as the control told it last */
    struct forecaster forecast;
    struct findings findings;
    struct capacity capacity; /* as the control was told last */
    uint64_t threat_told_ms;  /* the last NOTE_THREAT */
    bool asks_control;        /* a NOTE_COMMAND has no answer yet */
    uint64_t asked_control_us;
    struct {
        uint64_t next_ms;          /* the next `reload` not before */
        uint64_t client, begun_us; /* of the last one */
    } reload;
    struct {
        uint64_t asked_ms;
        unsigned turn; /* who is asked for the layout next */
    } layout_fetch;
    struct {
        struct note told; /* the last NOTE_EPOCH_FACTS */
        uint64_t serial;  /* of the last NOTE_IGNORE */
        struct sync_wait ended, copied, searched;
        struct buffer held;     /* peers' requests that wait until this loop enters their epoch */
        uint64_t later_told_ms; /* of the last NOTE_LATER_EPOCH */
        uint64_t join_until_ms; /* a new member holds requests so long; 0: none has come */
    } epochs;
    struct {
        unsigned unfit;    /* this loop's reasons, without those of disk_watch.h */
        uint64_t found_ms; /* when all of them were last found to hold */
        struct unreached unreached;
    } fitness; /* as the control was told last */
    struct {
        uint64_t measured_ms;
        unsigned thousandths;
    } opening; /* how much of the store is read, as the control was told last */
    struct {
        uint64_t until_ms;
        bool drained, ending, clean;
    } stopping;
};

/* node.c: the life cycle, as the control orders it */
void node_open_store(struct node *node, const struct note *note);
void node_drain(struct node *node);
void node_close_store(struct node *node);

void receive_client(struct node *node, const struct event *event);
void receive_answer(struct node *node, const struct note *note, struct bytes bytes);
void receive_client_garbage(struct node *node, const struct address *from, struct bytes why);
void receive_peer(struct node *node);      /* all that has arrived */
void receive_peer_held(struct node *node); /* looks at the requests that wait for their epoch */
void receive_control(struct node *node, const struct event *event);

/* reload.c. A refusal is packed into `answer`; otherwise the client is answered later. */
void reload_begin(struct node *node, struct client *client, uint32_t id, struct buffer *answer);
void receive_reload(struct node *node, const struct event *event);

void fitness_tick(struct node *node);              /* It needs a store. */
unsigned fitness_of_loop(const struct node *node); /* bits of enum unfit */

void layout_fetch_tick(struct node *node);
void layout_fetch_answer(struct node *node, uint64_t link, const struct message *question);
void layout_fetch_learned(struct node *node, struct bytes encoded);

void epochs_enter(struct node *node, struct epoch *epoch); /* takes the reference */
void epochs_ignore(struct node *node, uint64_t serial, struct bytes ids);
void epochs_report(struct node *node);

void capacity_report(struct node *node);
void capacity_report_threat(struct node *node);
