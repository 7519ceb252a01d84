#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# The last step of `ninja install`. Programs find a new library in /usr/local/lib only after ldconfig.
if [ -z "${DESTDIR-}" ] && [ "$(id -u)" -eq 0 ]; then
    PATH=$PATH:/sbin ldconfig
fi
