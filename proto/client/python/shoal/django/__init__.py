# SPDX-License-Identifier: Apache-2.0
"""Django's cache and sessions on registers (proto/client/FRAMEWORKS.md). Only this package needs Django."""
