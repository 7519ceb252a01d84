// SPDX-License-Identifier: Apache-2.0
// Leaves `decide` without returning, and goes on to use the handle. test_libshoal.py runs it.
#include <chrono>
#include <csetjmp>
#include <shoal.h>
#include <shoal_register.h>
#include <unistd.h>

using namespace std::chrono_literals;

static std::jmp_buf outside;

static shoal_change leave(void *jumps, const shoal_register *, shoal_bytes *)
{
    if (jumps)
        std::longjmp(outside, 1);
    throw 1;
}

static int put(struct shoal *shoal, const char *key)
{
    shoal_reply reply = {};
    const int r = shoal_register_put(shoal, shoal_text("b"), shoal_text(key), shoal_text("v"),
                                     nullptr, &reply);

    shoal_reply_fini(&reply);
    return r;
}

/* Ends the program if the call returns. */
static void leave_modify(struct shoal *shoal, const shoal_modifier &modifier)
{
    shoal_reply reply = {};

    if (setjmp(outside))
        return;
    try {
        _exit(100 +
              shoal_register_modify(shoal, shoal_text("b"), shoal_text("k"), &modifier, &reply));
    } catch (int) {
    }
}

int main(int, char **arguments)
{
    shoal_config config = {};
    struct shoal *shoal;

    config.nodes = &arguments[1];
    config.node_count = 1;
    if (shoal_open(&config, &shoal))
        return 1;
    for (int jumps = 0; jumps < 2; jumps++) {
        const auto begun = std::chrono::steady_clock::now();
        const auto passed = [begun] { return std::chrono::steady_clock::now() - begun; };
        int r;

        leave_modify(shoal, {leave, jumps ? shoal : nullptr, 0, 1000});
        if (put(shoal, "other"))
            _exit(2);
        while ((r = put(shoal, "k")) == SHOAL_E_OWN_WRITE && passed() < 30s)
            usleep(10000);
        if (r)
            _exit(3);
        if (passed() < 1000ms) // The put must have been refused for the call's timeout.
            _exit(4);
    }
    _exit(0); // without a check for leaks, because leaving has caused some
}
