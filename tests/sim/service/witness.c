/* SPDX-License-Identifier: Apache-2.0
 *
 * Switches the control of overload off, for the witness. The linker sends the nodes' calls of
 * window_make_room here (--wrap), so that also reaches a node which is started again. */
#include "node/requests/overload.h"
#include "tests/sim/service/service.h"

static bool windows_are_open;

void witness_open_windows(bool open)
{
    windows_are_open = open;
}

bool witness_has_open_windows(void)
{
    return windows_are_open;
}

bool real_make_room(struct window *window, uint64_t now_us) __asm__("__real_window_make_room");
bool open_make_room(struct window *window, uint64_t now_us) __asm__("__wrap_window_make_room");

bool open_make_room(struct window *window, uint64_t now_us)
{
    return windows_are_open || real_make_room(window, now_us);
}
