# SPDX-License-Identifier: Apache-2.0
"""A client's zone and default level, given in each way, and what clients tell about an unfit node."""
import json
import types

import pytest

from harness.client_rules import CLIENTS, behind_proxies, execute
from harness.cluster import shoal as tool, wait_until
from harness.gateway import Gateway
from harness.node_client import NodeClient
from harness.python_client import shoal

pytestmark = pytest.mark.quick

SCRIPT = f"import {{ Client }} from '{CLIENTS}/node/lib/client.js';"


def sent(proxies, call, *arguments, **options):
    """The options of the requests that the call leads to. A batch may have them at its keys."""
    for proxy in proxies:
        proxy.requests.clear()
    result = call(*arguments, **options)
    if isinstance(result, types.GeneratorType):
        list(result)
    found = [params[-1] if isinstance(params[-1], dict) else params[1][0][-1]
             for proxy in proxies for method, params in proxy.requests
             if method not in ('hello', 'ping', 'layout')]
    assert found
    return found


def levels(*arguments, **options):
    return {each.get('consistency') for each in sent(*arguments, **options)}


def node_js(cluster, text, **variables):
    return execute(cluster.directory, 'node', '--input-type=module', '-e', SCRIPT + text, **variables)


@pytest.mark.parametrize('connect', [shoal.Client, NodeClient])
def test_the_level_of_a_client_holds_for_all_calls_that_have_no_other(cluster, connect):
    proxies = behind_proxies(cluster)
    with connect(proxies[0].address, consistency='ALL', timeout_ms=30000) as db:
        for call, *arguments in [
                (db.put, 'k', 'v'), (db.get, 'k'), (db.add, 'n', 1), (db.read, 'n'), (db.get_many, ['k']),
                (db.put_many, [['l', 'v']]), (db.list,), (db.delete, 'k'), (db.drop,)]:
            assert levels(proxies, call, 'b', *arguments) == {'all'}, arguments
        assert levels(proxies, db.get, 'b', 'k', consistency='one') == {'one'}
        assert levels(proxies, db.registers.put, 'b', 'k', 'v') == {None}
        both = sent(proxies, db.put, 'b', 'k', 'v', overwrite=True, w=1)
        read, write = sorted(both, key=lambda it: 'w' in it)
        assert (read['consistency'], write['w'], write['pw']) == ('all', 1, 1)
        assert db.ping()


def test_the_url_and_the_variables_give_a_level_and_a_zone(cluster, monkeypatch):
    proxies = behind_proxies(cluster)
    address, url = proxies[0].address, f'shoal://{proxies[0].address}?consistency=two&zone=nowhere'
    variables = {'SHOAL_CLIENT_CONSISTENCY': 'All\r', 'SHOAL_CLIENT_ZONE': 'elsewhere',
                 'SHOAL_NODES': address}
    proxies[0].node.call('put', 'b', 'k', 'v', {'w': 3})
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    for db, level, zone in [(shoal.Client(), 'all', 'elsewhere'),
                            (shoal.Client.from_url(url), 'two', 'nowhere'),
                            (shoal.Client.from_url(url, consistency='one', zone='a'), 'one', 'a')]:
        with db:
            assert levels(proxies, db.get, 'b', 'k') == {level} and db._cluster.zone == zone
    for client, level, zone in [('new Client(null, ', 'all', 'elsewhere'),
                                (f'Client.fromUrl("{url}", ', 'two', 'nowhere')]:
        said = []
        text = f'await {client}{{ logger: console }}).get("b", "k")'
        assert levels(proxies, lambda: said.append(node_js(cluster, text, **variables))) == {level}
        assert f"no node is in the zone '{zone}'" in said[0]
    for words, level in [('get b k', 'all'), ('counter add b n', 'all'), ('get b k --consistency one', 'one'),
                         ('get b k --r 1', None), ('register get b k', None), ('export b', None)]:
        assert levels(proxies, tool, *words.split(), variables=variables) == {level}, words

    assert 'no meaning' in tool('status', '--zone', 'a').stderr


def test_the_tool_prefers_its_zone(cluster):
    nodes = cluster.add_group('abc', loops=1)
    for node in nodes:
        node.settings['zone'] = node.name
        node.start()
    for near in nodes:
        def reaches(*flags, **variables):
            said = tool('get-many', 'b', 'k', '--node', nodes[0].address, '--json', *flags,
                        variables=variables)
            return near.address in said.stdout

        wait_until('the flag holds', lambda: reaches('--zone', near.name))
        wait_until('the variable holds', lambda: reaches(SHOAL_CLIENT_ZONE=near.name))


def test_programs_learn_that_an_unfit_node_has_served_them(cluster):
    proxies = behind_proxies(cluster)
    address = proxies[0].address
    proxies[0].node.call('put', 'b', 'k', 'v')
    proxies[0].edit = lambda result: result.update(unfit='cut_off')
    for command in 'health', 'status':  # an operator reaches the node that was named
        proxies[0].requests.clear()
        tool(command, '--node', address)
        assert len(proxies[0].requests) > 1 and not any(proxy.requests for proxy in proxies[1:])

    for proxy in proxies:
        proxy.edit = proxies[0].edit
    reports = []
    with shoal.Client(address, on_request=reports.append) as db:
        assert db.get('b', 'k').values == [b'v'] and reports[0].unfit == 'cut_off'
    text = f'await new Client("{address}", {{ onRequest: (it) => console.log(it.unfit) }}).get("b", "k")'
    assert node_js(cluster, text) == 'cut_off\n'
    assert 'unfit cut_off' in tool('get', 'b', 'k', '--verbose', '--node', address).stderr
    assert json.loads(tool('get', 'b', 'k', '--json', '--node', address).stdout)['unfit'] == 'cut_off'
    assert json.loads(tool('get-many', 'b', 'k', '--json', '--node', address).stdout)['unfit'] == 'cut_off'
    http = Gateway(cluster, proxies, '--zone', 'a').start().http()
    assert http(200, 'GET', '/v1/keys/b/k').headers['Shoal-Unfit'] == 'cut_off'
