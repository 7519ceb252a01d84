# SPDX-License-Identifier: Apache-2.0
"""Requests for more than one present value: batches of keys, sorted ranges, and changes."""
