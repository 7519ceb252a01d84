# SPDX-License-Identifier: Apache-2.0
"""Client of Shoal, a leaderless replicated key-value store."""
from ._async import AsyncClient
from ._bucket import AsyncBucket, Bucket, Codec, DecodedEntry, DecodedRead, DecodedWritten
from ._errors import (BadRequest, ContextExpired, Full, Overloaded, ShoalError, Timeout,
                      TooLarge, TooManySiblings, Unauthorized, Unavailable)
from ._sync import Client
from ._types import Entry, Quorum, Read, Report, Written

__all__ = ['AsyncBucket', 'AsyncClient', 'BadRequest', 'Bucket', 'Client', 'Codec', 'ContextExpired',
           'DecodedEntry', 'DecodedRead', 'DecodedWritten', 'Entry', 'Full', 'Overloaded', 'Quorum',
           'Read', 'Report', 'ShoalError', 'Timeout', 'TooLarge', 'TooManySiblings', 'Unauthorized',
           'Unavailable', 'Written']
