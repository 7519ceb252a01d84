/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/query_text.h"

#include "proto/model/json_view.h"
#include "proto/wire/rpc_options.h"

enum { MEMBER_WHERE = QUERY_BOUNDS, MEMBER_MISSING, MEMBER_ORDER_BY, MEMBERS };

static const char *const member_names[MEMBERS] = {
    [QUERY_AT_LEAST] = "at_least",       [QUERY_ABOVE] = "above",
    [QUERY_AT_MOST] = "at_most",         [QUERY_BELOW] = "below",
    [QUERY_STARTS_WITH] = "starts_with", [MEMBER_WHERE] = "where",
    [MEMBER_MISSING] = "missing",        [MEMBER_ORDER_BY] = "order_by"};

static int refuse(struct rpc_refusal *why, const char *fault)
{
    return rpc_refuse(why, RPC_BAD_REQUEST, "%s", fault);
}

void query_text_fini(struct query_text *text)
{
    buffer_fini(&text->fields);
}

/* Finds the JSON text of each member. */
static int split_members(struct bytes json, struct bytes ret_members[static MEMBERS],
                         struct rpc_refusal *why)
{
    CLEANUP(buffer_fini) struct buffer room = {0};
    struct json_walk walk = {.rest = json_view_begin(json)};
    struct bytes name, value;

    while (json_walk_member(&walk, &name, &value)) {
        unsigned member = 0;

        if (!json_view_string(name, &room, &name))
            return refuse(why, "the option 'query' must be a JSON object");
        while (member < MEMBERS && !bytes_equal(name, bytes_of_string(member_names[member])))
            member++;
        if (member == MEMBERS || ret_members[member].size > 0) {
            return rpc_refuse(why, RPC_BAD_REQUEST, "the query has %s member '%s'",
                              member == MEMBERS ? "the unknown" : "more than one",
                              rpc_quote(name).text);
        }
        ret_members[member] = value;
    }
    return json_walk_has_ended(&walk, '}')
               ? 0
               : refuse(why, "the option 'query' must be a JSON object");
}

static int add_field(struct query_text *text, struct bytes json, struct rpc_refusal *why)
{
    CLEANUP(buffer_fini) struct buffer room = {0};
    struct bytes field;
    const char *fault;

    if (!json_view_string(json, &room, &field))
        return refuse(why, "a query must name each of its fields with a string");
    fault = index_fields_add(&text->fields, field);
    return fault ? rpc_refuse(why, RPC_BAD_REQUEST, "the query's field '%s' is refused: %s",
                              rpc_quote(field).text, fault)
                 : 0;
}

/* Such an integer would also match its neighbours, which round to the same double. */
static int check_exact(struct bytes json, struct rpc_refusal *why)
{
    struct json_number number;

    if (json_view_number(json, &number) && number.too_long)
        return refuse(why, "an index cannot tell integers of more than 64 bits apart; store such "
                           "ids as strings");
    return 0;
}

static const char *advice_on(enum term_tag tag, struct bytes value)
{
    if (tag == TERM_MISSING)
        return "ask for null with `missing`";
    if (json_view_is(value, '{'))
        return "name a nested field as in address.city, and a range with `order_by` and `at_least`";
    return "to search an array, give one of its elements";
}

static int read_where(struct query_text *text, struct bytes json, struct rpc_refusal *why)
{
    struct json_walk walk = {.rest = json};
    struct bytes name, value;

    while (json_walk_member(&walk, &name, &value)) {
        enum term_tag tag;

        if (add_field(text, name, why) != 0 || check_exact(value, why) != 0)
            return RPC_E_REFUSED;
        tag = term_add_scalar(&text->values[text->equalities++], value);
        if (tag == TERM_MISSING || tag == TERM_OTHER) {
            return rpc_refuse(why, RPC_BAD_REQUEST,
                              "in `where`, the field %s must equal a string in UTF-8, a finite "
                              "number, true or false; %s",
                              rpc_quote(name).text, advice_on(tag, value));
        }
    }
    if (text->equalities == 0 || !json_walk_has_ended(&walk, '}'))
        return refuse(why, "`where` must be a JSON object with at least one field");
    return 0;
}

static int read_missing(struct query_text *text, struct bytes json, struct rpc_refusal *why)
{
    const unsigned before = text->equalities;
    struct json_walk walk = {.rest = json};

    for (struct bytes name; json_walk_element(&walk, &name);) {
        if (add_field(text, name, why) != 0)
            return RPC_E_REFUSED;
        term_add_byte(&text->values[text->equalities++], TERM_MISSING);
    }
    if (text->equalities == before || !json_walk_has_ended(&walk, ']'))
        return refuse(why, "`missing` must be a JSON array with at least one field");
    return 0;
}

static int read_bound(struct query_text *text, enum query_bound bound, struct bytes json,
                      struct rpc_refusal *why)
{
    const enum term_tag tag = term_add_scalar(&text->bounds[bound], json);

    if (tag != TERM_STRING && (tag != TERM_NUMBER || bound == QUERY_STARTS_WITH)) {
        return rpc_refuse(why, RPC_BAD_REQUEST, "`%s` must be a string%s", member_names[bound],
                          bound == QUERY_STARTS_WITH ? "" : " or a number");
    }
    if (text->bounds[bound].size == TERM_SCALAR_SIZE_MAX) {
        return rpc_refuse(why, RPC_BAD_REQUEST,
                          "`%s` may have at most %d bytes, because an index sorts strings only by "
                          "their beginning",
                          member_names[bound], TERM_STRING_SIZE - 1);
    }
    for (unsigned earlier = 0; earlier < bound; earlier++)
        if (text->bounds[earlier].size > 0 && text->bounds[earlier].data[0] != tag)
            return refuse(why, "the bounds of a query must be all numbers, or all strings");
    return check_exact(json, why);
}

static int read_order(struct query_text *text, const struct bytes members[static MEMBERS],
                      struct rpc_refusal *why)
{
    const struct bytes order_by = members[MEMBER_ORDER_BY];

    for (unsigned bound = 0; bound < QUERY_BOUNDS; bound++) {
        if (members[bound].size > 0 && order_by.size == 0) {
            return rpc_refuse(why, RPC_BAD_REQUEST,
                              "`%s` limits the field of `order_by`, which this query lacks",
                              member_names[bound]);
        }
        if (members[bound].size > 0 && read_bound(text, bound, members[bound], why) != 0)
            return RPC_E_REFUSED;
    }
    return order_by.size > 0 ? add_field(text, order_by, why) : 0;
}

int query_text_read(struct bytes json, struct query_text *ret_text, struct rpc_refusal *ret_refusal)
{
    struct bytes members[MEMBERS] = {0};

    if (split_members(json, members, ret_refusal) != 0 ||
        (members[MEMBER_WHERE].size > 0 &&
         read_where(ret_text, members[MEMBER_WHERE], ret_refusal) != 0) ||
        (members[MEMBER_MISSING].size > 0 &&
         read_missing(ret_text, members[MEMBER_MISSING], ret_refusal) != 0) ||
        read_order(ret_text, members, ret_refusal) != 0)
        return RPC_E_REFUSED;
    return ret_text->fields.size > 0 ? 0
                                     : refuse(ret_refusal, "a query needs `where` or `order_by`");
}
