# SPDX-License-Identifier: Apache-2.0
"""The names for type annotations that the standard library has only since Python 3.11."""
import sys

if sys.version_info >= (3, 11):
    from typing import Self, Unpack
else:
    from typing_extensions import Self, Unpack

__all__ = ['Self', 'Unpack']
