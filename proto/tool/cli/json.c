/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/json.h"

#include "proto/client/shoal_transaction.h"
#include "proto/tool/io/terminal.h"

json_t *json_of_packed(struct shoal_bytes packed)
{
    return packed_json(bytes_of(packed.data, packed.size));
}

static json_t *json_of_error(const struct shoal_reply *reply)
{
    const struct shoal_regions regions = shoal_regions_of(reply);
    const struct shoal_bytes unfit = shoal_unfit_of(reply);
    json_t *error = json_object();

    (void)json_object_set_new(error, "code", json_text(bytes_of_string(reply->code)));
    (void)json_object_set_new(error, "message", json_text(bytes_of_string(reply->message)));
    if (*shoal_reason_of(reply))
        (void)json_object_set_new(error, "reason",
                                  json_text(bytes_of_string(shoal_reason_of(reply))));
    if (reply->needed >= 0)
        (void)json_object_set_new(error, "needed", json_integer(reply->needed));
    if (reply->got >= 0)
        (void)json_object_set_new(error, "got", json_integer(reply->got));
    if (reply->may_apply >= 0)
        (void)json_object_set_new(error, "may_apply", json_boolean(reply->may_apply));
    if (reply->retry_after_ms >= 0)
        (void)json_object_set_new(error, "retry_after_ms", json_integer(reply->retry_after_ms));
    if (unfit.size > 0)
        (void)json_object_set_new(error, "unfit", json_text(bytes_of(unfit.data, unfit.size)));
    if (regions.cause[0])
        (void)json_object_set_new(error, "region", json_text(bytes_of_string(regions.cause)));
    if (strcmp(reply->code, "conflict") == 0)
        (void)json_object_set_new(error, "version",
                                  json_integer((json_int_t)shoal_register_of(reply).version));
    if (shoal_failed_index(reply) >= 0)
        (void)json_object_set_new(error, "index", json_integer(shoal_failed_index(reply)));
    return error;
}

json_t *json_of_reply(const struct shoal_reply *reply)
{
    json_t *json = reply->failed ? json_object() : json_of_packed(reply->result);

    if (!json_is_object(json)) {
        json_decref(json);
        json = json_object();
    }
    if (reply->failed)
        (void)json_object_set_new(json, "error", json_of_error(reply));
    /* A status already has a member `node`, with the node's name, which must stay. */
    if (!json_object_get(json, "node"))
        (void)json_object_set_new(json, "node", json_text(bytes_of_string(reply->node)));
    (void)json_object_set_new(json, "attempts", json_integer(reply->attempts));
    (void)json_object_set_new(json, "latency_us", json_integer((json_int_t)reply->latency_us));
    return json;
}

void json_print(json_t *json)
{
    (void)json_dumpf(json, stdout, JSON_COMPACT | (terminal_is(stdout) ? JSON_ENSURE_ASCII : 0));
    (void)fputc('\n', stdout);
    json_decref(json);
}

const char *json_get_string(const json_t *map, const char *key)
{
    const char *text = json_string_value(json_object_get(map, key));

    return text ? text : "";
}

json_int_t json_get_number(const json_t *map, const char *key)
{
    return json_integer_value(json_object_get(map, key));
}

bool json_get_bool(const json_t *map, const char *key)
{
    return json_is_true(json_object_get(map, key));
}

bool json_has_string(const json_t *map, const char *key, const char *text)
{
    return strcmp(json_get_string(map, key), text) == 0;
}

/* An insertion sort is enough, because these lists are short. */
json_t *json_sorted(const json_t *array, const char *key)
{
    json_t *sorted = json_array();

    JSON_EACH (element, array) {
        size_t index = element_at;

        while (index > 0 && strcmp(json_get_string(json_array_get(sorted, index - 1), key),
                                   json_get_string(element, key)) > 0)
            index--;
        (void)json_array_insert(sorted, index, element);
    }
    return sorted;
}
