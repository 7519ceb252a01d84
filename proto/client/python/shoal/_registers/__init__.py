# SPDX-License-Identifier: Apache-2.0
"""Registers, and the locks that are made of them."""
