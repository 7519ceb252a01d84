/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that no request is begun after its deadline, and that a refused one is never begun. Each
 * request has a key of its own, so a record or a message with that key shows that it has begun. */
#include "tests/sim/overload/load.h"

void checker_note_work(struct load *load, struct bytes key)
{
    struct sent_request *request;

    if (key.size < LOAD_KEY_SIZE)
        return;
    /* The name of a register ends with its key. */
    request = load_request(load, bytes_load64(key.data + key.size - LOAD_KEY_SIZE));
    if (!request || request->begun)
        return;
    request->begun = true;
    testbed_expect(&load->bed, !request->refused, "a request is begun although it was refused");
    testbed_expect(&load->bed,
                   request->flow->no_deadlines || load->bed.heap.now_us < request->deadline_us,
                   "a request is begun %llu us after its deadline",
                   (unsigned long long)(load->bed.heap.now_us - request->deadline_us));
}

void checker_note_refusal(struct load *load, struct sent_request *request)
{
    request->refused = true;
    testbed_expect(&load->bed, !request->begun, "a request is refused although it was begun");
}
