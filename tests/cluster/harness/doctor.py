# SPDX-License-Identifier: Apache-2.0
"""What `shoal doctor`, `shoal buckets` and the status say about the set-up."""
import base64
import json

from harness.cluster import shoal, wait_until


def doctor(*flags):
    """Its exit code, and its checks by name."""
    done = shoal('doctor', '--json', *flags)
    assert done.stdout.startswith('{"checks"'), done
    return done.returncode, {check['name']: check for check in json.loads(done.stdout)['checks']}


def check_at(node, name):
    """One node's own result."""
    return next(check for check in node.status()['checks'] if check['name'] == name)


def wait_check(node, name, result, words=''):
    def has_it():
        check = check_at(node, name)
        assert check['result'] != result or words in check['text'] or result == 'unseen', check
        return check['result'] == result and words in check['text']
    wait_until(f'{name} at {node.name} is {result}, with "{words}"', has_it)


def advice_on(node, name):
    return [each for each in node.status()['advice'] if each['about'] == name]


def buckets(node, *flags):
    """The output of `shoal buckets`, which has none until a node has figures."""
    return wait_until('it has figures', lambda: shoal('buckets', '--node', node.address, *flags).stdout)


def marks(node, *flags):
    """The marks of `shoal buckets` by bucket. The key None stands for any other bucket."""
    told = json.loads(buckets(node, '--json', *flags))
    return {None: told['default_marks'],
            **{base64.b64decode(row['bucket']).decode(): row['marks'] for row in told['buckets']}}
