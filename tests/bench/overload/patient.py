#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Patient work on a slow cluster: a bulk load, an import, a restore and a deep Redis pipeline.

Each fills the queues for seconds, and must succeed without a single request that fails at a node.
Run it with SHOALD and SHOAL of another release to compare the times. Exits with 1 if any fails."""
import os
import pathlib
import re
import subprocess
import sys
import time
from collections.abc import Callable

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'compare'))
from compare import servers_of_its_own  # noqa: E402
from harness.admin import give_admin_port, metrics  # noqa: E402
from harness.cluster import SHOAL, Node  # noqa: E402
from harness.redis_port import add_gateway  # noqa: E402
from harness.regions import delaying, found  # noqa: E402

KEYS, VALUE_SIZE = 3000, 1000
LINK_BYTES_PER_S, LINK_QUEUE_MS, LINK_DELAY_MS = 400_000, 200, 20


def failures(nodes: list[Node]) -> int:
    return int(sum(count for node in nodes for series, count in metrics(node).items()
                   if series.startswith('shoal_requests_total') and 'code="ok"' not in series))


def measure(name: str, nodes: list[Node], work: Callable[[], bool]) -> bool:
    before, begun = failures(nodes), time.monotonic()
    succeeded = work()
    seconds, failed = time.monotonic() - begun, failures(nodes) - before
    print(f'| {name} | {"done" if succeeded else "FAILED"} | {seconds:.1f} s | {failed} |', flush=True)
    return succeeded and failed == 0


def main() -> int:
    def tool(*words: object) -> bool:
        return subprocess.run([SHOAL, *map(str, words), '--node', nodes[0].address],
                              stdout=subprocess.DEVNULL).returncode == 0

    def pipeline() -> bool:
        commands = [['set', key, value] for key, value in enumerate(values)]
        return bool(gateway.connect().pipeline(*commands) == ['OK'] * KEYS)

    values = [os.urandom(VALUE_SIZE // 2).hex() for _ in range(KEYS)]
    with servers_of_its_own() as cluster, delaying(cluster, LINK_DELAY_MS) as wan:
        nodes = [give_admin_port(wan.add('default', name, site=name, loops=1)) for name in 'abc']
        found([nodes])
        gateway = add_gateway(cluster, nodes).start()
        rows, export, backups = (cluster.directory / name for name in ('rows.csv', 'export', 'backups'))
        rows.write_text('id,text\n' + ''.join(f'{key},{value}\n' for key, value in enumerate(values)))
        assert tool('load', 'source', rows, '--key', 'id') and tool('backup', backups)
        exported = subprocess.check_output([SHOAL, 'export', '--node', nodes[0].address], text=True)
        export.write_text(re.sub(r',"check":"?\w+"?', '', exported).replace('"source"', '"imported"'))
        wan.limit(LINK_BYTES_PER_S, LINK_QUEUE_MS)
        print('| Work | Outcome | Time | Failed requests |\n|---|---|---|---|')
        return not all([
            measure('load', nodes, lambda: tool('load', 'loaded', rows, '--key', 'id')),
            measure('import', nodes, lambda: tool('import', export)),
            measure('restore', nodes, lambda: tool('restore', backups, '--bucket', 'source', '--as', 'new')),
            measure('Redis pipeline', nodes, pipeline)])


if __name__ == '__main__':
    sys.exit(main())
