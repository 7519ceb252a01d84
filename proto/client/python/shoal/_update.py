# SPDX-License-Identifier: Apache-2.0
"""The rules of `update`, shared by both clients."""
import random
from collections.abc import Iterator, Mapping

from ._errors import ShoalError
from ._options import check_options, split_options
from ._types import Written
from ._typing import Self

_ROUNDS = 8


class Update:
    """Surrounds the rounds of get, merge and put. Each round sets `done`."""
    done: Written

    def __init__(self, options: Mapping[str, object]) -> None:
        self.read, self.write = split_options(check_options('update', options))
        self._stored = False

    def pauses(self) -> Iterator[float]:
        """Seconds to wait before each round: random, so that writers fall out of step."""
        for number in range(_ROUNDS):
            yield random.uniform(0, 0.002 * (2 ** number - 1))
            self._stored = True
            if self.done.siblings <= 1:
                return

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        if isinstance(error, ShoalError) and self._stored:
            error.may_apply = True
