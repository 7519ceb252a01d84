/* SPDX-License-Identifier: Apache-2.0
 *
 * key: replaces the cluster's key while all nodes run (deploy/manual/operate/security.md). Edits a
 * key file, has the nodes read theirs again, and refuses what would leave a member unable to speak
 * or listen. */
#include "proto/crypto/key_ring.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/secret_file.h"

enum {
    /* How many times the members are polled, because gossip takes a moment to reach them all. */
    PATIENCE = 10,
    PATIENCE_REPORT = 5,
    NAMES_SIZE = 1024, /* for the names of members in a message */
};

struct key_work {
    struct tool *tool;
    const char *path;
    struct key_ring ring;
    uint32_t id; /* the key that is added, used or removed */
    bool changed;
};

/* --- the file --- */

static enum exit_code load(const char *path, struct key_ring *ret_ring)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char error[SECRET_FILE_ERROR_SIZE];
    unsigned line;
    int r = secret_file_load(path, &text, error);

    if (r != 0)
        return tool_complain("%s", error);
    r = key_ring_decode(buffer_bytes(&text), ret_ring, &line);
    explicit_bzero(text.data, text.size);
    if (r == 0)
        return TOOL_OK;
    if (r == KEY_RING_E_EMPTY)
        return tool_complain("%s holds no key: copy the file of a node that has one", path);
    return tool_complain("%s, line %u: not a key file as 'shoald --make-key FILE' writes it", path,
                         line);
}

static enum exit_code store(const struct key_work *work)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char error[SECRET_FILE_ERROR_SIZE];
    int r;

    if (!work->changed)
        return TOOL_OK;
    key_ring_encode(&work->ring, &text);
    r = secret_file_store(work->path, buffer_bytes(&text), error);
    explicit_bzero(text.data, text.size);
    return r == 0 ? TOOL_OK : tool_complain("%s", error);
}

static enum exit_code add_secret(struct key_work *work, const struct ring_key *key)
{
    int r = key_ring_add(&work->ring, key->secret);

    work->id = key->id;
    if (r == KEY_RING_E_FULL)
        return tool_complain("%s holds %d keys already: remove one first", work->path,
                             KEY_RING_MAX);
    work->changed = work->changed || r == 0;
    return TOOL_OK;
}

static enum exit_code add(struct key_work *work)
{
    const struct arguments *arguments = &work->tool->arguments;
    struct key_ring more = {0};
    uint8_t secret[CLUSTER_KEY_SIZE];
    enum exit_code code = TOOL_OK;

    if (arguments->positional_count == 3) {
        code = load(arguments->positional[2], &more);
    } else if (work->ring.count > 1) {
        /* The command is being repeated, perhaps because some nodes missed it. */
        work->id = work->ring.at[work->ring.count - 1].id;
    } else if (secret_draw(secret, sizeof(secret)) < 0 || key_ring_add(&more, secret) != 0) {
        code = tool_complain("no key can be drawn");
    }
    explicit_bzero(secret, sizeof(secret));
    for (unsigned i = 0; i < more.count && code == TOOL_OK; i++)
        code = add_secret(work, &more.at[i]);
    key_ring_fini(&more);
    return code;
}

/* Sets `work->id` to the key that the command line names. If there is no such key, it lists the
 * file's keys. */
static enum exit_code find_named_key(struct key_work *work)
{
    const struct arguments *arguments = &work->tool->arguments;
    const char *text = arguments->positional_count == 3 ? arguments->positional[2] : "";

    for (unsigned i = 0; i < work->ring.count; i++) {
        char id[9];

        (void)snprintf(id, sizeof(id), "%08x", work->ring.at[i].id);
        if (strcmp(id, text) != 0)
            continue;
        work->id = work->ring.at[i].id;
        return TOOL_OK;
    }
    tool_complain("%s%s: name a key of %s by its id:", *text ? text : "which key",
                  *text ? " is not there" : "", work->path);
    for (unsigned i = 0; i < work->ring.count; i++)
        (void)fprintf(stderr, "  %08x%s\n", work->ring.at[i].id, i == 0 ? " (used)" : "");
    return TOOL_ERROR;
}

/* --- the members --- */

/* Returns the members in a node's status, which the caller owns, or NULL after printing the
 * cause. */
static json_t *ask_members(struct tool *tool)
{
    json_auto_t *status = tool_ask(tool, SHOAL_STATUS);

    return status ? json_sorted(json_object_get(status, "members"), "name") : NULL;
}

/* Whether the member has the key, or with `used`, encrypts with it. A member encrypts with the
 * first of its keys. */
static bool has_key(const json_t *member, uint32_t id, bool used)
{
    JSON_EACH (key, json_object_get(member, "keys")) {
        if (json_integer_value(key) == (json_int_t)id)
            return !used || key_at == 0;
    }
    return false;
}

/* Counts and names the members that own data and lack the key, or with `used`, that do not encrypt
 * with it. */
static unsigned without_key(const json_t *members, uint32_t id, bool used,
                            char ret_names[static NAMES_SIZE])
{
    unsigned count = 0;
    size_t size = 0;

    ret_names[0] = '\0';
    JSON_EACH (member, members) {
        if (!tool_owns_data(member) || has_key(member, id, used))
            continue;
        if (size < NAMES_SIZE) {
            size += (size_t)snprintf(ret_names + size, NAMES_SIZE - size, "%s%s (%s)",
                                     count ? ", " : "", json_get_string(member, "name"),
                                     tool_member_state(member));
        }
        count++;
    }
    return count;
}

/* Polls up to `looks` times until every member has the key, or with `used`, encrypts with it.
 * Returns how many members still do not, or -1 if no node could be asked. */
static int await_members(struct tool *tool, uint32_t id, bool used, unsigned looks,
                         char ret_names[static NAMES_SIZE])
{
    int without = -1;

    for (unsigned i = 0; i < looks && without != 0; i++) {
        json_t *members;

        if (i > 0)
            tool_wait_a_moment(tool);
        members = ask_members(tool);
        if (!members)
            return -1;
        without = (int)without_key(members, id, used, ret_names);
        json_decref(members);
    }
    return without;
}

static enum exit_code check_use(struct key_work *work)
{
    char names[NAMES_SIZE];
    int without = await_members(work->tool, work->id, false, PATIENCE, names);

    if (without > 0) {
        return tool_complain(
            "%08x is not used yet: %d members lack it: %s; add it to their key files "
            "first (shoal key add)",
            work->id, without, names);
    }
    return without == 0 ? TOOL_OK : TOOL_ERROR;
}

static enum exit_code check_remove(struct key_work *work)
{
    uint32_t successor = work->ring.at[0].id;
    char names[NAMES_SIZE];
    int without;

    if (work->id == successor) {
        return tool_complain(
            "%08x is the key that %s says to use: use another first (shoal key use)", work->id,
            work->path);
    }
    without = await_members(work->tool, successor, true, PATIENCE, names);
    if (without > 0) {
        return tool_complain(
            "%08x is not removed yet: %d members do not use its successor %08x: %s; "
            "make them use it first (shoal key use)",
            work->id, without, successor, names);
    }
    return without == 0 ? TOOL_OK : TOOL_ERROR;
}

/* --- making the nodes read the file --- */

static enum exit_code reload_all(struct key_work *work)
{
    json_auto_t *results = tool_reload_members(work->tool, PATIENCE);
    unsigned failed = 0;

    if (!results)
        return TOOL_ERROR;
    JSON_EACH (result, results)
        failed += json_object_get(result, "error") != NULL;
    return failed == 0 ? TOOL_OK
                       : tool_complain("%s is changed, but %u nodes did not read theirs: run "
                                       "the same command again when they can",
                                       work->path, failed);
}

static void print_json(const struct key_work *work, int without)
{
    json_print(json_pack("{so so sb si}", "key", json_sprintf("%08x", work->id), "file",
                         json_text(bytes_of_string(work->path)), "changed", work->changed,
                         "members_without", without));
}

static enum exit_code report(struct key_work *work, const char *done, bool used)
{
    bool removed = strcmp(done, "removed from") == 0;
    char names[NAMES_SIZE];
    int without = 0;

    if (!removed)
        without = await_members(work->tool, work->id, used, PATIENCE_REPORT, names);
    if (without < 0)
        return TOOL_ERROR;
    if (work->tool->arguments.json) {
        print_json(work, without);
        return TOOL_OK;
    }
    printf("%08x is %s %s%s\n", work->id, done, work->path, work->changed ? "" : ", as before");
    if (without > 0)
        printf("%d members do not %s it yet: %s\n", without, used ? "use" : "have", names);
    else if (!removed)
        printf("every member %s it\n", used ? "uses" : "has");
    return TOOL_OK;
}

static enum exit_code work_on(struct key_work *work, const char *what)
{
    bool uses = strcmp(what, "use") == 0, removes = strcmp(what, "remove") == 0;
    enum exit_code code = uses || removes ? find_named_key(work) : add(work);
    int r = 0;

    if (code == TOOL_OK && uses)
        code = check_use(work);
    if (code == TOOL_OK && removes)
        code = check_remove(work);
    if (code == TOOL_OK && uses && work->ring.at[0].id != work->id) {
        r = key_ring_use(&work->ring, work->id);
        work->changed = true;
    } else if (code == TOOL_OK && removes) {
        r = key_ring_remove(&work->ring, work->id);
        work->changed = true;
    }
    assert(r == 0);
    if (code == TOOL_OK)
        code = store(work);
    if (code == TOOL_OK)
        code = reload_all(work);
    if (code != TOOL_OK)
        return code;
    return report(work, uses ? "used first in" : removes ? "removed from" : "in", uses);
}

enum exit_code tool_key(struct tool *tool)
{
    const char *what = tool->arguments.positional[0];
    struct key_work work = {.tool = tool, .path = tool->arguments.positional[1]};
    enum exit_code code;

    if (strcmp(what, "add") != 0 && strcmp(what, "use") != 0 && strcmp(what, "remove") != 0)
        return tool_complain("key takes add, use or remove, not '%s'; see shoal key --help", what);
    code = load(work.path, &work.ring);
    if (code == TOOL_OK)
        code = work_on(&work, what);
    key_ring_fini(&work.ring);
    return code;
}
