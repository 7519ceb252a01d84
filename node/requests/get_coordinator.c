/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/get_coordinator.h"

#include "proto/base/memory.h"
#include "proto/wire/message.h"
#include "repair/tree.h"

enum { REPLY_KEPT_MAX = 4096 }; /* bytes of which the memory is kept */

struct tally {
    unsigned owners;     /* caught-up owners whose state is known and merged */
    unsigned fallbacks;  /* stand-ins that answered, at most one for each absent owner */
    unsigned recovering; /* owners that answered and do not vote */
    unsigned pending_owners, pending_fallbacks; /* not those that are down or slow */
    unsigned slow_owners;                       /* they may still answer */
    unsigned asked_owners;
    unsigned absent_owners; /* believed down or silent: a fallback may stand in */
    unsigned asked_fallbacks;
};

static bool is_answer(const struct get_target *target)
{
    return target->state == GET_MERGED || target->state == GET_ABSENT;
}

static bool is_pending(const struct get_target *target)
{
    return target->state == GET_ASKED || target->state == GET_DIGEST ||
           target->state == GET_FETCHING;
}

static struct tally tally_of(const struct get_coordinator *get)
{
    struct tally tally = {0};
    unsigned answered_fallbacks = 0, unasked_owners = 0;

    for (unsigned i = 0; i < get->count; i++) {
        const struct get_target *target = &get->targets[i];
        bool pending = is_pending(target);

        if (target->owner) {
            bool away = target->down || target->slow || target->state == GET_REFUSED;

            tally.owners += is_answer(target) && target->caught_up;
            tally.pending_owners += pending && !target->down && !target->slow;
            tally.slow_owners += pending && !target->down && target->slow;
            tally.absent_owners += away && !is_answer(target);
            tally.recovering += is_answer(target) && !target->caught_up;
            tally.asked_owners += target->state != GET_UNASKED;
            unasked_owners += target->state == GET_UNASKED && !target->down;
        } else {
            /* R-vote: a fallback that has lost hints does not count. */
            bool counts = is_answer(target) && target->caught_up;

            answered_fallbacks += counts;
            tally.pending_fallbacks += pending && !target->down;
            tally.asked_fallbacks += counts || (pending && !target->down);
        }
    }
    tally.fallbacks = MIN(answered_fallbacks, tally.absent_owners);
    /* R-vote: an owner that is catching up stands in for itself, once no better owner is left. */
    tally.asked_owners -= tally.recovering;
    if (get->options.sloppy && tally.pending_owners == 0 &&
        (unasked_owners == 0 || tally.asked_owners >= get->options.n))
        tally.fallbacks += tally.recovering;
    return tally;
}

void get_coordinator_init(struct get_coordinator *get, const struct get_options *options,
                          const struct preflist *list, const bool *down, const uint32_t *costs)
{
    assert(options->r >= 1 && options->r <= options->n && options->n <= list->owner_count);
    get_coordinator_clear(get);
    get->options = *options;
    get->count = list->count;
    get->owner_count = list->owner_count;
    for (unsigned i = 0; i < list->count; i++) {
        get->targets[i] =
            (struct get_target){.owner = i < list->owner_count, .down = down[i], .cost = costs[i]};
    }
}

/* Whether a full object is expected from a replica that is neither down nor slow. */
static bool object_coming(const struct get_coordinator *get)
{
    for (unsigned i = 0; i < get->count; i++) {
        const struct get_target *target = &get->targets[i];

        if (is_pending(target) && !target->digest_asked && !target->down && !target->slow)
            return true;
    }
    return false;
}

static void add_ask(struct get_coordinator *get, unsigned target, bool digest, uint64_t now_us,
                    struct get_effects *effects)
{
    struct get_target *asked = &get->targets[target];

    assert(effects->ask_count < ARRAY_SIZE(effects->asks));
    if (asked->state == GET_UNASKED)
        asked->asked_us = now_us;
    asked->state = asked->state == GET_UNASKED ? GET_ASKED : GET_FETCHING;
    asked->digest_asked = digest;
    effects->asks[effects->ask_count].target = target;
    effects->asks[effects->ask_count++].digest = digest;
}

/* The first replica sends its object, the others a digest. A replica whose digest differs is asked
 * again. */
static void ask_replica(struct get_coordinator *get, unsigned target, uint64_t now_us,
                        struct get_effects *effects)
{
    bool again = get->targets[target].state != GET_UNASKED;
    bool digest = !again && !get->options.want_full && (get->has_merged || object_coming(get));

    add_ask(get, target, digest, now_us, effects);
}

/* The cheapest owner that may still be asked, or -1. */
static int next_owner(const struct get_coordinator *get)
{
    int best = -1;

    for (unsigned i = 0; i < get->owner_count; i++) {
        const struct get_target *target = &get->targets[i];

        if (target->state != GET_UNASKED || target->down)
            continue;
        if (best < 0 || target->cost < get->targets[best].cost)
            best = (int)i;
    }
    return best;
}

static int next_fallback(const struct get_coordinator *get)
{
    for (unsigned i = get->owner_count; i < get->count; i++)
        if (get->targets[i].state == GET_UNASKED && !get->targets[i].down)
            return (int)i;
    return -1;
}

bool get_coordinator_shows(const struct get_coordinator *get)
{
    const struct version *inline_shown[64];
    const struct version **shown = inline_shown;
    CLEANUP(mem_freep) const struct version **more = NULL;

    if (get->merged.version_count == 0)
        return false;
    if (get->merged.version_count > ARRAY_SIZE(inline_shown)) {
        more = mem_alloc(get->merged.version_count * sizeof(struct version *));
        shown = more;
    }
    return object_shown(&get->merged, get->options.wall_ms, get->options.lww, shown) > 0;
}

unsigned get_coordinator_counted(const struct get_coordinator *get)
{
    struct tally tally = tally_of(get);

    return tally.owners + tally.fallbacks;
}

unsigned get_coordinator_owners(const struct get_coordinator *get)
{
    return tally_of(get).owners;
}

bool get_coordinator_lost(const struct get_coordinator *get)
{
    for (unsigned i = 0; get->damaged && i < get->owner_count; i++)
        if (get->targets[i].state != GET_ABSENT && !get->targets[i].damaged)
            return false;
    return get->damaged;
}

bool get_coordinator_may_delete(const struct get_coordinator *get)
{
    return get->outcome == GET_E_DAMAGED &&
           (get_coordinator_lost(get) || get_coordinator_owners(get) >= get->options.r);
}

/* An owner whose horizon is past the context's date lacks a covered write only after a purge. */
static bool meets_context(const struct get_coordinator *get)
{
    assert(get->options.context);
    for (unsigned i = 0; i < get->owner_count; i++)
        if (is_answer(&get->targets[i]) && get->targets[i].had_context)
            return true;
    return get->search == SEARCH_EXHAUSTED || context_covered(get->options.context, &get->merged);
}

/* What still keeps the quorum from being met; 0 when it is. */
static enum get_outcome lacking(const struct get_coordinator *get, const struct tally *tally)
{
    const struct get_options *options = &get->options;

    if (get->damaged && object_empty(&get->merged))
        return GET_E_DAMAGED;
    if (tally->owners + tally->fallbacks < options->r || tally->owners < options->pr)
        return GET_E_UNAVAILABLE;
    if (options->context && !meets_context(get))
        return GET_E_STALE;
    if (tally->owners < options->r && !options->notfound_ok && !get_coordinator_shows(get))
        return GET_E_INCOMPLETE;
    return GET_OK;
}

/* Asks owners, then stand-ins, until enough answers are on their way. False: nobody is left.
 * `tally` is that of now, `lack` what it lacks. */
static bool ask_more(struct get_coordinator *get, enum get_outcome lack, struct tally tally,
                     uint64_t now_us, struct get_effects *effects)
{
    const struct get_options *options = &get->options;
    /* What the context covers may be with any owner, and so may a whole copy. */
    unsigned n = lack == GET_E_STALE || lack == GET_E_DAMAGED ? get->owner_count : options->n;
    bool asked_now = false;

    assert(!get->answered);
    for (unsigned round = 0; round <= PREFLIST_MAX; round++) {
        unsigned coming = tally.owners + tally.fallbacks + tally.pending_owners +
                          MIN(tally.pending_fallbacks, tally.absent_owners);
        bool enough = coming >= options->r && tally.owners + tally.pending_owners >= options->pr &&
                      (tally.pending_owners + tally.pending_fallbacks > 0 || asked_now);
        int target = -1;

        if (enough)
            return true;
        if (tally.asked_owners < n)
            target = next_owner(get);
        if (target < 0 && options->sloppy && tally.asked_fallbacks < tally.absent_owners)
            target = next_fallback(get);
        if (target < 0)
            return tally.pending_owners + tally.pending_fallbacks + tally.slow_owners > 0;
        ask_replica(get, (unsigned)target, now_us, effects);
        asked_now = true;
        tally = tally_of(get);
    }
    return true;
}

/* A fallback that is catching up gets no hints back, so its answer is final. */
static bool all_voted(const struct get_coordinator *get, unsigned count)
{
    assert(count <= get->count);
    for (unsigned i = 0; i < count; i++)
        if (!is_answer(&get->targets[i]) || (get->targets[i].owner && !get->targets[i].caught_up))
            return false;
    return true;
}

static void search_on(struct get_coordinator *get, uint64_t now_us, struct get_effects *effects)
{
    assert(get->options.context);
    assert(get->search != SEARCH_EXHAUSTED);
    if (get->search == SEARCH_OWNERS && all_voted(get, get->owner_count)) {
        get->search = get->count > get->owner_count ? SEARCH_FALLBACKS : SEARCH_EXHAUSTED;
        for (int target; (target = next_fallback(get)) >= 0;)
            ask_replica(get, (unsigned)target, now_us, effects);
    }
    if (!all_voted(get, get->count))
        return;
    get->search = get->search == SEARCH_FALLBACKS ? SEARCH_OWNERS_AGAIN : SEARCH_EXHAUSTED;
    for (unsigned i = 0; get->search == SEARCH_OWNERS_AGAIN && i < get->owner_count; i++)
        ask_replica(get, i, now_us, effects);
}

static void conclude(struct get_coordinator *get, enum get_outcome outcome,
                     struct get_effects *effects)
{
    assert(!get->answered);
    get->answered = true;
    get->outcome = outcome;
    effects->answer = true;
    for (unsigned i = 0; i < get->count; i++) {
        const struct get_target *target = &get->targets[i];

        if (is_answer(target) && target->owner && target->caught_up)
            get->answers.owners++;
        else if (is_answer(target))
            get->answers.fallbacks++;
        else if (target->owner)
            get->answers.unknown++;
    }
}

/* Whether the object behind the target's digest is part of `merged`. */
static bool match_digest(const struct get_coordinator *get, struct get_target *target)
{
    assert(target->state == GET_DIGEST);
    assert(get->has_merged);
    if (!target->is_item_hash)
        return target->digest.low == get->digest.low && target->digest.high == get->digest.high;
    for (unsigned i = 0; i < get->reply_count; i++) {
        if (tree_hash(get->options.position, get->replies[i]) == target->digest.low) {
            target->reply = get->replies[i];
            return true;
        }
    }
    return false;
}

/* Decides about digests as soon as there is an object to compare them with. What differs is fetched
 * after the answer too: it may be newer, and then the others are behind. */
static void compare_digests(struct get_coordinator *get, uint64_t now_us,
                            struct get_effects *effects)
{
    for (unsigned i = 0; i < get->count; i++) {
        struct get_target *target = &get->targets[i];

        if (target->state != GET_DIGEST)
            continue;
        if (!get->has_merged && object_coming(get))
            return;
        if (get->has_merged && match_digest(get, target))
            target->state = GET_MERGED;
        else
            ask_replica(get, i, now_us, effects);
    }
}

/* A copy that lives as long as the coordinator. */
static struct bytes keep_reply(struct get_coordinator *get, struct bytes encoded)
{
    struct bytes *kept = &get->replies[get->reply_count];

    assert(get->reply_count < ARRAY_SIZE(get->replies));
    if (get->reply_count == 0) {
        buffer_clear(&get->first_reply);
        buffer_append(&get->first_reply, encoded.data, encoded.size);
        *kept = buffer_bytes(&get->first_reply);
    } else {
        *kept = bytes_of(mem_copy(encoded.data, encoded.size), encoded.size);
    }
    get->reply_count++;
    return *kept;
}

/* Joins the object to `merged`. False: it cannot be decoded. */
static bool join(struct get_coordinator *get, struct bytes encoded)
{
    CLEANUP(object_fini) struct object object = {0};

    if (!get->has_merged)
        return object_decode(&get->merged, encoded);
    if (!object_decode(&object, encoded))
        return false;
    object_join(&get->merged, &object);
    return true;
}

static void renew_digest(struct get_coordinator *get)
{
    const struct get_options *options = &get->options;

    if (get->digests && get->has_merged)
        get->digest = object_digest(&get->merged, options->tree_key, options->bucket, options->key);
}

static void merge(struct get_coordinator *get, struct get_target *target, struct bytes encoded)
{
    assert(!get->too_large);
    for (unsigned i = 0; i < get->reply_count; i++) {
        if (bytes_equal(get->replies[i], encoded)) {
            target->reply = get->replies[i];
            target->state = GET_MERGED;
            return;
        }
    }
    if (get->reply_count == ARRAY_SIZE(get->replies))
        return;
    encoded = keep_reply(get, encoded);
    if (!join(get, encoded)) {
        get->reply_count--;
        if (get->reply_count > 0)
            mem_free((void *)encoded.data);
        target->state = GET_REFUSED;
        target->outcome = MESSAGE_UNREADABLE;
        return;
    }
    target->reply = encoded;
    target->state = GET_MERGED;
    get->too_large = !object_within_limits(&get->merged);
    get->has_merged = !get->too_large;
    renew_digest(get);
}

static void on_reply(struct get_coordinator *get, const struct get_event *event)
{
    struct get_target *target = &get->targets[event->target];

    if (!is_pending(target))
        return;
    get->partial |= event->partial;
    /* R-vote: a sole owner's object counts, as no node knows more. Its "absent" may be a loss. */
    target->caught_up =
        event->caught_up || (target->owner && get->owner_count == 1 && !event->absent);
    target->had_context =
        get->options.context && event->caught_up && event->horizon > get->options.context->epoch;
    target->answered_us = event->now_us;
    if (event->is_digest && !target->digest_asked) {
        target->state = GET_REFUSED; /* asked again it would only say so again */
        target->outcome = MESSAGE_UNREADABLE;
    } else if (event->absent) {
        target->state = GET_ABSENT;
        get->forgotten |= event->applied || event->forgotten; /* the key may be purged */
    } else if (event->is_digest) {
        target->digest = event->digest;
        target->state = GET_DIGEST;
        target->is_item_hash = event->is_item_hash;
        if (!get->digests && !event->is_item_hash) {
            get->digests = true;
            renew_digest(get);
        }
    } else {
        merge(get, target, event->object);
        get->date = MAX(get->date, event->date);
        get->applied |= event->applied && target->state == GET_MERGED;
        get->forgotten |= event->forgotten && target->state == GET_MERGED;
    }
    get->unpurged |= event->unpurged && is_answer(target);
}

static void apply_get_event(struct get_coordinator *get, const struct get_event *event,
                            struct get_effects *effects)
{
    struct get_target *target = &get->targets[event->target];
    int more;

    assert(event->target < get->count);
    if (event->damaged && target->owner && is_pending(target))
        get->damaged = target->damaged = true;
    switch (event->kind) {
    case GET_START:
        break;
    case GET_REPLY:
        on_reply(get, event);
        break;
    case GET_FAILED:
        if (!is_answer(target)) {
            target->state = GET_REFUSED;
            target->outcome = (uint8_t)event->outcome;
            target->answered_us = event->now_us;
        }
        break;
    case GET_DOWN:
        target->down = true;
        break;
    case GET_HEDGE:
        more = next_owner(get);
        if (!get->answered && more >= 0 && tally_of(get).asked_owners < get->options.n) {
            add_ask(get, (unsigned)more, get->has_merged && !get->options.want_full, event->now_us,
                    effects); /* the slow replica may be the one with the object */
        }
        break;
    case GET_HALF:
        for (unsigned i = 0; i < get->owner_count; i++)
            get->targets[i].slow = is_pending(&get->targets[i]);
        break;
    case GET_DEADLINE:
        for (unsigned i = 0; i < get->count; i++)
            if (is_pending(&get->targets[i]))
                get->targets[i].state = GET_REFUSED;
        break;
    }
}

static void ask_everyone(struct get_coordinator *get, uint64_t now_us, struct get_effects *effects)
{
    assert(effects->ask_count == 0);
    for (unsigned asked = 0; asked < get->options.n; asked++) {
        int target = next_owner(get);

        if (target < 0)
            break;
        ask_replica(get, (unsigned)target, now_us, effects);
    }
}

void get_coordinator_step(struct get_coordinator *get, const struct get_event *event,
                          struct get_effects *ret_effects)
{
    enum get_outcome lack;
    bool waiting = true;
    unsigned pending = 0;

    ret_effects->ask_count = 0;
    ret_effects->answer = false;
    assert(!get->finished);
    if (event->kind == GET_START && get->options.ask_all)
        ask_everyone(get, event->now_us, ret_effects);
    apply_get_event(get, event, ret_effects);
    if (get->too_large) {
        if (!get->answered)
            conclude(get, GET_E_TOO_LARGE, ret_effects);
        get->finished = true;
        return;
    }
    compare_digests(get, event->now_us, ret_effects);
    if (!get->answered) {
        struct tally tally = tally_of(get);
        bool all_in = !get->options.ask_all || tally.pending_owners == 0;

        lack = lacking(get, &tally);
        if (lack == GET_E_STALE && event->kind != GET_DEADLINE && !get->partial) {
            search_on(get, event->now_us, ret_effects);
            tally = tally_of(get);
            lack = lacking(get, &tally);
        }
        if (lack == GET_OK && (all_in || !get->options.want_full)) {
            conclude(get, GET_OK, ret_effects);
        } else if (event->kind == GET_DEADLINE) {
            conclude(get, lack == GET_E_UNAVAILABLE || lack == GET_OK ? GET_E_TIMEOUT : lack,
                     ret_effects);
        } else {
            waiting = ask_more(get, lack, tally, event->now_us, ret_effects);
            if (!waiting)
                conclude(get, lack, ret_effects);
        }
    }
    for (unsigned i = 0; i < get->count; i++)
        pending += is_pending(&get->targets[i]) && !get->targets[i].down;
    get->finished = get->answered && pending == 0;
}

struct bytes get_coordinator_bytes(const struct get_coordinator *get, struct buffer *buffer)
{
    assert(get->has_merged);
    if (get->reply_count == 1)
        return get->replies[0]; /* equal objects have equal bytes */
    buffer_clear(buffer);
    object_encode(&get->merged, buffer);
    return buffer_bytes(buffer);
}

unsigned get_coordinator_behind(const struct get_coordinator *get, struct bytes merged_bytes,
                                unsigned ret_targets[static PREFLIST_MAX])
{
    /* What replaces a damaged record votes from then on. So it must be merged from N-W+1 owners,
     * which know every write that a majority took. If no owner has a copy, a hint
     * will do. */
    unsigned enough = get->owner_count - get->owner_count / 2;
    unsigned count = 0;

    assert(get->finished);
    if (!get->has_merged)
        return 0;
    for (unsigned i = 0; i < get->owner_count; i++) {
        const struct get_target *target = &get->targets[i];
        bool same = target->reply.data ? bytes_equal(target->reply, merged_bytes)
                                       : target->digest.low == get->digest.low &&
                                             target->digest.high == get->digest.high;
        bool behind = target->state == GET_ABSENT || (target->state == GET_MERGED && !same);
        bool damaged = target->state == GET_REFUSED && target->outcome == MESSAGE_UNREADABLE;

        if (behind ||
            (damaged && (get_coordinator_owners(get) >= enough || get_coordinator_lost(get))))
            ret_targets[count++] = i;
    }
    return count;
}

void get_coordinator_clear(struct get_coordinator *get)
{
    const struct buffer first = get->first_reply;
    struct object merged = get->merged;

    for (unsigned i = 1; i < get->reply_count; i++)
        mem_free((void *)get->replies[i].data);
    memset(get, 0, offsetof(struct get_coordinator, replies));
    object_clear(&merged);
    get->merged = merged;
    get->first_reply = first;
    if (first.capacity > REPLY_KEPT_MAX)
        buffer_fini(&get->first_reply);
}

void get_coordinator_fini(struct get_coordinator *get)
{
    get_coordinator_clear(get);
    object_fini(&get->merged);
    buffer_fini(&get->first_reply);
}
