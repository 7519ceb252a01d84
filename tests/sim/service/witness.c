/* SPDX-License-Identifier: Apache-2.0
 *
 * Switches the control of overload off, for the witness. The linker sends the nodes' calls of these
 * functions here (--wrap), so that also reaches a node which is started again. */
#include "node/overload/window.h"
#include "proto/client/lib/client.h"
#include "tests/sim/service/service.h"

static bool windows_are_open;

void witness_open_windows(struct run *run)
{
    windows_are_open = true;
    for (unsigned i = 0; i < TESTBED_CLIENTS_MAX; i++) {
        if (run->libraries[i])
            library_turn(run->libraries[i]).client->unpaced = true;
    }
}

bool real_sees_queue(const struct env *env,
                     enum window_track track) __asm__("__real_window_sees_queue");
bool open_sees_queue(const struct env *env,
                     enum window_track track) __asm__("__wrap_window_sees_queue");

bool open_sees_queue(const struct env *env, enum window_track track)
{
    return !windows_are_open && real_sees_queue(env, track);
}

bool real_make_room(struct window *window, const struct env *env,
                    enum window_track track) __asm__("__real_window_make_room");
bool open_make_room(struct window *window, const struct env *env,
                    enum window_track track) __asm__("__wrap_window_make_room");

bool open_make_room(struct window *window, const struct env *env, enum window_track track)
{
    return windows_are_open || real_make_room(window, env, track);
}
