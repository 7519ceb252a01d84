# SPDX-License-Identifier: Apache-2.0
"""Client of Shoal, a leaderless replicated key-value store."""
from ._async import AsyncClient
from ._errors import (BadRequest, ContextExpired, Full, Overloaded, ShoalError, Timeout,
                      TooLarge, TooManySiblings, Unauthorized, Unavailable)
from ._sync import Client
from ._types import Entry, Quorum, Read, Written

__all__ = ['AsyncClient', 'BadRequest', 'Client', 'ContextExpired', 'Entry', 'Full', 'Overloaded',
           'Quorum', 'Read', 'ShoalError', 'Timeout', 'TooLarge', 'TooManySiblings', 'Unauthorized',
           'Unavailable', 'Written']
