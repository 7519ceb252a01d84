# SPDX-License-Identifier: Apache-2.0
"""The manual's recipes for OpenTelemetry, as they are printed, with the real SDKs."""
import json
import socket

import pytest

from harness.client_rules import CLIENTS, execute
from harness.cluster import not_installed
from harness.manual import ROOT, snippet

pytestmark = pytest.mark.tracing

PAGE = 'deploy/manual/use/tracing.md'
SDKS = ROOT / 'build/tracing'
# Each program follows its recipe. It makes the same calls within a span, and prints all finished spans.
PYTHON = """
import asyncio, contextlib, json, sys
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

exporter, provider = InMemorySpanExporter(), TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(exporter))
trace.set_tracer_provider(provider)

async def read():
    async with shoal.AsyncClient(on_request=record_span) as other:
        await other.get('carts', 'secret-key')

with tracer.start_as_current_span('checkout'):
    db.put('carts', 'secret-key', 'secret-value', consistency='quorum')
    asyncio.run(read())
    with contextlib.suppress(shoal.Conflict):
        db.registers.put('names', 'secret-key', 'secret-value', if_exists=True)
    db.ping()
    with contextlib.suppress(shoal.ShoalError):
        shoal.Client(sys.argv[1], on_request=record_span, timeout_ms=200).get('carts', 'secret-key')
    record_span(shoal.Report('ping', '[::1]:7401', 0, 'ok'))
print(json.dumps([{
    'name': span.name, 'client': span.kind == trace.SpanKind.CLIENT, 'failed': not span.status.is_ok,
    'id': span.context.span_id, 'parent': span.parent and span.parent.span_id,
    'attributes': dict(span.attributes), 'start': span.start_time / 1e6, 'end': span.end_time / 1e6,
    'rest': span.to_json()} for span in exporter.get_finished_spans()]))
"""
NODE_JS = """
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';

const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();

await tracer.startActiveSpan('checkout', async (span) => {
  await db.put('carts', 'secret-key', 'secret-value', { consistency: 'quorum' });
  await db.get('carts', 'secret-key');
  await db.registers.put('names', 'secret-key', 'secret-value', { ifExists: true }).catch(() => {});
  await db.ping();
  await new Client(process.argv[2], { onRequest: recordSpan, timeoutMs: 200 }).get('carts', 'secret-key')
    .catch(() => {});
  recordSpan({ method: 'ping', node: '[::1]:7401', durationMs: 0 });
  span.end();
});
await provider.forceFlush();
const ms = ([seconds, nanoseconds]) => seconds * 1e3 + nanoseconds / 1e6;
console.log(JSON.stringify(exporter.getFinishedSpans().map((span) => ({
  name: span.name, client: span.kind === SpanKind.CLIENT, failed: span.status.code === SpanStatusCode.ERROR,
  id: span.spanContext().spanId, parent: span.parentSpanContext?.spanId, attributes: span.attributes,
  start: ms(span.startTime), end: ms(span.endTime), rest: [span.events, span.status] }))));
"""


def python(directory):
    if not (program := SDKS / 'conda/bin/python').exists():
        raise not_installed("with micromamba, tests/run tracing installs OpenTelemetry's SDK for Python")
    (directory / 'traced.py').write_text(snippet(PAGE, 'python') + PYTHON)
    return program, 'traced.py'


def node_js(directory):
    if not (sdk := SDKS / 'npm/node_modules/@opentelemetry').exists():
        raise not_installed("tests/run tracing installs OpenTelemetry's SDK from the npm registry")
    (directory / 'node_modules').mkdir()
    (directory / 'node_modules/@opentelemetry').symlink_to(sdk)
    (directory / 'node_modules/shoal-client').symlink_to(CLIENTS / 'node')
    (directory / 'traced.mjs').write_text(snippet(PAGE, 'js') + NODE_JS)
    return 'node', 'traced.mjs'


def expected(name, address=None, error=None, level=None):
    method, _, bucket = name.partition(' ')
    attributes = {
        'db.system.name': 'shoal', 'db.operation.name': method, 'db.collection.name': bucket,
        'db.response.status_code': error, 'error.type': error, 'shoal.consistency.level': level,
        **dict(zip(('server.address', 'server.port'), address or ()))}
    return name, bool(error), {key: value for key, value in attributes.items() if value}


@pytest.mark.parametrize('prepare', [python, node_js])
def test_a_recipe_makes_the_spans_of_a_database_client(cluster, prepare):
    command = prepare(cluster.directory)
    node, = cluster.start('a')
    host, port = node.address.split(':')
    with socket.socket() as refusing:
        refusing.bind((host, 0))
        said = execute(cluster.directory, *command, f'{host}:{refusing.getsockname()[1]}',
                       SHOAL_NODES=node.address, PYTHONPATH=str(CLIENTS / 'python'))
    *spans, parent = json.loads(said.splitlines()[0])
    address, unanswered = (host, int(port)), spans[4]
    assert [(span['name'], span['failed'], span['attributes']) for span in spans] == [
        expected('put carts', address, level='quorum'), expected('get carts', address),
        expected('register_put names', address, 'conflict'), expected('ping', address),
        expected('get carts', error=unanswered['attributes']['error.type']), expected('ping', ('::1', 7401))]
    assert 'secret' not in said
    for span in spans:
        assert span['client'] and span['parent'] == parent['id']
        # Node.js tells the time of day in whole milliseconds.
        assert parent['start'] - 2 <= span['start'] <= span['end'] <= parent['end'] + 2
    assert all(span['start'] < span['end'] for span in spans[:5])
