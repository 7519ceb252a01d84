# SPDX-License-Identifier: Apache-2.0
"""Django's cache and sessions on registers (manual/use/frameworks.md). Only this package needs Django."""
