/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the table of checks for the status, the metrics and `shoal doctor`. */
#include "node/status/checks.h"

#include "node/env/settings.h"
#include "node/status/advice.h"

#include <inttypes.h>
#include <stdio.h>

static const struct check {
    const char *name;
    struct check_result (*run)(const struct check_view *view);
    unsigned traits;
    const char *title, *remedy;
} table[] = {
#define CHECK(name, ...) {#name, __VA_ARGS__},
#include "node/status/check_table.h"
};
static_assert(ARRAY_SIZE(table) <= 64, "a bit for each check");

/* Under Compose, other services need these settings too, and all nodes share one machine. */
static const struct {
    const char *check, *remedy;
} compose_remedies[] = {
    {"machines", "For a trial, add machines to SHOAL_ACCEPT in .env. For production, see "
                 "manual/operate/production.md"},
    {"tokens", "With the larger Compose file, put SHOAL_CLIENT_AUTH_FILE=/etc/shoal/clients into "
               ".env, as manual/operate/security.md says"},
    {"tls", "With the larger Compose file, put SHOAL_TLS=required into .env"},
    {"backup", "With the larger Compose file, add backup to COMPOSE_PROFILES in .env, and run "
               "`docker compose up -d backup`"},
};

/* If members differ in one of these, a result depends on the node that is asked. The status itself
 * compares the defaults of requests, and the tokens. */
static const char *const compared_settings[] = {
    "siblings_max",    "value_bytes_max", "object_bytes_max", "group_keys_max",
    "group_bytes_max", "purge_delay",     "give_up_after"};

uint64_t checks_bit(const char *name)
{
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        if (strcmp(table[i].name, name) == 0)
            return UINT64_C(1) << i;
    }
    return 0;
}

bool checks_accepts(const struct node *node, const char *name)
{
    return node->findings.setup.accepted & checks_bit(name);
}

static bool is_for_status(const struct check *check)
{
    return check->traits & (CHECK_ADVICE | CHECK_ALARM);
}

/* Returns the result as the status takes it, which passes over an accepted check. */
static struct check_result run_for_status(const struct node *node, const struct check *check)
{
    if (!is_for_status(check) || checks_accepts(node, check->name))
        return CHECK_PASSES;
    return check->run(&(struct check_view){.node = node, .facts = &node->findings.setup});
}

void checks_advise(const struct node *node, bool of_cluster, struct buffer *list)
{
    for (const struct check *check = table; check < table + ARRAY_SIZE(table); check++) {
        const struct advice_topic topic = {.level = check->traits & CHECK_ALARM ? VERDICT_ALARM
                                                                                : VERDICT_HEALTHY,
                                           .about = check->name,
                                           .name = of_cluster ? "" : node->env.config.name};
        struct check_result result;

        if (of_cluster != !!(check->traits & CHECK_OF_CLUSTER))
            continue;
        result = run_for_status(node, check);
        if (result.outcome == CHECK_FAILED && of_cluster)
            advice_add(list, topic, "%s. %s", result.text, check->remedy);
        else if (result.outcome == CHECK_FAILED)
            advice_add(list, topic, "at %s, %s. %s", topic.name, result.text, check->remedy);
    }
}

void checks_observe(const struct node *node, struct metrics *metrics)
{
    unsigned count = 0;

    for (const struct check *check = table; check < table + ARRAY_SIZE(table); check++) {
        if (!is_for_status(check))
            continue;
        assert(count < METRICS_CHECKS_MAX);
        metrics->checks[count].name = check->name;
        metrics->checks[count++].fails = run_for_status(node, check).outcome == CHECK_FAILED;
    }
}

static void pack_values(const struct node_config *config, struct buffer *buffer)
{
    pack_entry_map(buffer, "values", ARRAY_SIZE(compared_settings));
    for (unsigned i = 0; i < ARRAY_SIZE(compared_settings); i++) {
        const struct setting *setting = setting_find(compared_settings[i]);
        const uint64_t number = setting_number(setting, config);
        const char *unit = setting->kind == SETTING_SIZE ? " B" : "";
        char text[32] = "never";

        if (setting->kind == SETTING_DURATION)
            unit = " ms";
        if (setting->kind != SETTING_DURATION || number != DURATION_NEVER)
            (void)snprintf(text, sizeof(text), "%" PRIu64 "%s", number, unit);
        pack_entry_str(buffer, setting->key, text);
    }
}

static const char *remedy_for(const struct check_view *view, const struct check *check)
{
    for (unsigned i = 0; view->facts->under_compose && i < ARRAY_SIZE(compose_remedies); i++) {
        if (strcmp(compose_remedies[i].check, check->name) == 0)
            return compose_remedies[i].remedy;
    }
    return check->remedy;
}

static void pack_check(const struct check_view *view, const struct check *check,
                       struct buffer *buffer)
{
    static const char *const outcomes[] = {[CHECK_UNSEEN] = "unseen",
                                           [CHECK_PASSED] = "passed",
                                           [CHECK_FAILED] = "failed",
                                           [CHECK_FAILED_QUIETLY] = "failed"};
    const struct check_result result = check->run(view);
    const bool has_not_looked = result.outcome == CHECK_UNSEEN && !result.text[0];
    const size_t map = pack_map_begin(buffer);

    pack_entry_str(buffer, "name", check->name);
    pack_entry_str(buffer, "title", check->title);
    pack_entry_str(buffer, "result", outcomes[result.outcome]);
    pack_str(buffer, "text");
    pack_text(buffer, has_not_looked ? "the node has not looked yet" : result.text);
    pack_entry_str(buffer, "remedy", remedy_for(view, check));
    if (checks_accepts(view->node, check->name))
        pack_entry_bool(buffer, "accepted", true);
    if (check->run == check_by_hand)
        pack_entry_bool(buffer, "by_hand", true);
    if (check->traits & CHECK_ONE_IS_ENOUGH)
        pack_entry_bool(buffer, "one_is_enough", true);
    if (check->traits & CHECK_COMPARES)
        pack_values(&view->node->env.config, buffer);
    pack_map_end(buffer, map);
}

void checks_pack(const struct node *node, const struct loop_status *sum, const char *verdict,
                 struct buffer *buffer)
{
    const struct check_view view = {node, &node->findings.setup, sum, verdict};

    pack_array(buffer, ARRAY_SIZE(table));
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++)
        pack_check(&view, &table[i], buffer);
}
