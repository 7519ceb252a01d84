# SPDX-License-Identifier: Apache-2.0
"""Random commands get the same answers from the gateway as from Valkey, or from Debian's Redis."""
from harness.redis_comparison import compare


def test_random_commands_get_the_answers_of_the_original(cluster):
    compare(cluster, 300)
