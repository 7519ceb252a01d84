# SPDX-License-Identifier: Apache-2.0
"""Runs the lines of clients/client_mistakes.txt and client_methods.txt. Go and C get a program that is made
of their lines.

Each function run_* takes cases, which are dicts with a line's `code` and the values of its names. For each it
returns 'ok' or the error's code, the error's message, and the warnings. A ? follows the code if the call may
apply. A library's call that warns is made twice, to show that it warns only once."""
import asyncio
import contextlib
import functools
import inspect
import json
import re
import shlex
import string
import struct
import types
import warnings
import xmlrpc.client
from collections.abc import Iterator
from datetime import timedelta

from harness import go_client
from harness.c_programs import CC, FLAGS, run_program
from harness.client_rules import CLIENTS
from harness.client_tables import HERE
from harness.cluster import REQUEST_TIMEOUT_MS, shoal as tool, wait_until
from harness.gateway import Gateway
from harness.python_client import shoal


class WithBucket:
    """Gives the calls of a client the form of a handle's."""

    def __init__(self, target, bucket):
        self.target, self.bucket = target, bucket

    def __getattr__(self, name):
        member = getattr(self.target, name)
        if name == 'registers':
            return WithBucket(member, self.bucket)
        return functools.partial(member, self.bucket)


async def _attempt(code, names):
    try:
        result = eval(code, names)
        result = result[-1] if isinstance(result, tuple) else result  # the others prepare the call
        if inspect.iscoroutine(result):
            await result
        elif hasattr(result, '__aiter__'):
            [each async for each in result]
        elif isinstance(result, Iterator):
            list(result)
    except (TypeError, ValueError) as error:
        return 'refused', str(error)
    except shoal.ShoalError as error:
        return error.code + '?' * error.may_apply, error.message
    return 'ok', ''


async def _python_case(case, names):
    names |= {**case, 'STALE': bytes(case['STALE']), 'FRESH': bytes(case['FRESH']), 'shoal': shoal,
              'struct': struct, 'types': types, 'timedelta': timedelta, 'xmlrpc': xmlrpc, 'op': shoal.op,
              'Repr': types.SimpleNamespace(dumps=repr, loads=repr)}
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter('ignore')
        warnings.simplefilter('default', RuntimeWarning)
        outcome = await _attempt(case['code'], names)
        if warned:
            await _attempt(case['code'], names)
    return *outcome, [str(each.message) for each in warned]


def run_python(cluster, node, cases, awaited=False, handle=False):
    async def run_all(other):
        async with shoal.AsyncClient(node.address) if awaited else contextlib.nullcontext(other) as db:
            bucket = db.bucket if handle else functools.partial(WithBucket, db)
            return [await _python_case(case, {'db': db, 'other': other, 'b': bucket(case['B']),
                                              'NODE': node.address}) for case in cases]

    with shoal.Client(node.address) as other:
        return asyncio.run(run_all(other))


def run_node_js(cluster, node, cases, kind='client'):
    return json.loads(run_program('node', HERE / 'node_mistake_rows.mjs', node.address, REQUEST_TIMEOUT_MS,
                                  kind, stdin=json.dumps(cases)).stdout)


GO = '''package main

import (
    "context"
    "encoding/json"
    "errors"
    "log"
    "math"
    "os"
    "strings"
    "time"

    . "shoal.invalid/shoal"
)

var (
    ctx          = context.Background()
    db           *Client
    b            *Bucket
    g            *Registers
    B            string
    STALE, FRESH CausalContext
    NOW          time.Duration
    NaN          = math.NaN()
)

func open(query string) (*Client, error) { return Open("shoal://" + os.Args[1] + query) }

func failure[T any](_ T, err error) error { return err }

func plan(ops ...Op) func([]Register) ([]Op, error) {
    return func([]Register) ([]Op, error) { return ops, nil }
}

func foreign() *Registers {
    other, _ := open("")
    return other.Registers(B)
}

func drain[T any](it *Iterator[T]) error {
    for it.Next() {
    }
    return it.Err()
}

func main() {
    var cases []struct {
        B            string
        STALE, FRESH []byte
        NOW          time.Duration
    }
    var outcomes [][]any
    json.NewDecoder(os.Stdin).Decode(&cases)
    for i, call := range []func() error{$calls} {
        var logged strings.Builder
        log.SetOutput(&logged)
        B, STALE, FRESH, NOW = cases[i].B, cases[i].STALE, cases[i].FRESH, cases[i].NOW*time.Millisecond
        db, _ = open("?timeout_ms=" + os.Args[2])
        b, g = db.Bucket(B), db.Registers(B)
        failed := &Error{Code: "ok"}
        if err := call(); err != nil && !errors.As(err, &failed) {
            if !strings.Contains(err.Error(), "URL") { // Only the errors of Open have no code.
                panic(err)
            }
            failed = &Error{Code: "refused", Message: err.Error()}
        }
        if logged.Len() > 0 {
            call()
        }
        warnings := strings.Split(logged.String(), "\\n")
        code := failed.Code + map[bool]string{true: "?"}[failed.MayApply]
        outcomes = append(outcomes, []any{code, failed.Message, warnings[:len(warnings)-1]})
        db.Close()
    }
    json.NewEncoder(os.Stdout).Encode(outcomes)
}
'''


def run_go(cluster, node, cases):
    folder = cluster.directory / 'go'
    folder.mkdir()
    (folder / 'go.mod').write_text(
        'module mistakes\ngo 1.19\nrequire shoal.invalid/shoal v0.0.0\n'
        f'replace shoal.invalid/shoal => "{go_client.PACKAGE}"\n')
    calls = ', '.join(f'func() error {{ return failure({case["code"]}) }}' for case in cases)
    (folder / 'main.go').write_text(string.Template(GO).substitute(calls=calls))
    program = go_client.build(folder, 'go_mistakes', 'build')
    return json.loads(run_program(program, node.address, REQUEST_TIMEOUT_MS, stdin=json.dumps(cases)).stdout)


C = '''#include <shoal.h>
#include <shoal_batch.h>
#include <shoal_follow.h>
#include <shoal_index.h>
#include <shoal_register.h>
#include <shoal_scan.h>
#include <shoal_transaction.h>
#include <shoal_types.h>
#include <stdio.h>

static struct shoal *shoal;
static struct shoal_bytes B, STALE;
static uint64_t OLD, NOW;
static struct shoal_reply reply, replies[2];

#define K shoal_text("k")
#define A shoal_text("a/1")
#define NIL shoal_text("\\xc0") /* in MessagePack */
#define KEYS (struct shoal_keys){(struct shoal_bytes[]){K, shoal_text("l")}, 2}
#define PAIRS (struct shoal_pairs){(struct shoal_pair[]){{K, K}, {shoal_text("l"), K}}, 2}
#define OPTIONS (struct shoal_options){.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = $timeout_ms}
#define EMPTY_CONTEXT \\
    (struct shoal_options){.set = SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_CONTEXT, .timeout_ms = $timeout_ms}
#define REGISTER_OPTIONS (struct shoal_register_options){.timeout_ms = $timeout_ms}
#define MODIFIER (struct shoal_modifier){.decide = store_k, .timeout_ms = $timeout_ms}
#define OPS(...) (struct shoal_op[]){__VA_ARGS__}
#define COMMIT(...) commit(OPS(__VA_ARGS__), sizeof(OPS(__VA_ARGS__)) / sizeof(struct shoal_op))

/* A drop goes on to its last page. */
static int call(struct shoal_request request)
{
    struct shoal_page page;
    int r;

    request.options.set |= SHOAL_OPTION_TIMEOUT_MS;
    request.options.timeout_ms = $timeout_ms;
    while ((r = shoal_call(shoal, &request, &reply)) == 0 && shoal_page_open(&reply, &page) &&
           page.cursor_size > 0) {
        request.value = shoal_view(page.cursor, page.cursor_size);
        shoal_reply_fini(&reply);
    }
    return r;
}

static int drop(struct shoal_bytes prefix, uint32_t set)
{
    return call((struct shoal_request){SHOAL_DROP, B, prefix, .options = {.set = set}});
}

static int delete_with(struct shoal_bytes context, uint32_t set)
{
    return call((struct shoal_request){SHOAL_DELETE, B, shoal_text("a/1"),
                                       .options = {.set = set, .context = context}});
}

static int put_with_ttl(uint64_t ttl_ms)
{
    return call((struct shoal_request){SHOAL_PUT, B, shoal_text("c"),
                                       .options = {.set = SHOAL_OPTION_TTL_MS, .ttl_ms = ttl_ms}});
}

/* Adds or removes the element K of a set. It fails unless the set has one element afterwards. */
static int edit(enum shoal_action action, struct shoal_options options)
{
    const struct shoal_edit one = {action, K};
    const struct shoal_change_request request = {SHOAL_TYPE_SET, B, K, 0, &one, 1, options};
    struct shoal_typed changed;

    shoal_reply_fini(&reply);
    return shoal_change_call(shoal, &request, &reply) || !shoal_typed_open(&reply, &changed) ||
           changed.size != 1;
}

static int put_register(struct shoal_register_options options)
{
    return shoal_register_put(shoal, B, shoal_text("a/1"), shoal_text("v"), &options, &reply);
}

static int query(const char *text, const char *string)
{
    const struct shoal_bytes view = shoal_text(string);
    const struct shoal_query_request request = {sizeof(request), B, shoal_text(text), &view, string != NULL};

    return shoal_query_call(shoal, &request, &reply);
}

static enum shoal_change store_k(void *context, const struct shoal_register *old, struct shoal_bytes *value)
{
    (void)context, (void)old;
    *value = K;
    return SHOAL_CHANGE_PUT;
}

static int change_index(enum shoal_method method)
{
    const struct shoal_bytes field = shoal_text("f");
    const struct shoal_index_request request = {sizeof(request), method, B, &field, 1, $timeout_ms};

    return shoal_index_call(shoal, &request, NULL, &reply);
}

static int commit(const struct shoal_op *ops, size_t count)
{
    const struct shoal_commit_request request = {sizeof(request), ops, count, sizeof(*ops), $timeout_ms};

    return shoal_commit_call(shoal, &request, &reply);
}

static int snapshot(struct shoal_bytes first, struct shoal_bytes second)
{
    const struct shoal_name names[] = {{B, first}, {B, second}};
    const struct shoal_snapshot_request request = {sizeof(request), names, 2, sizeof(*names), $timeout_ms};

    return shoal_snapshot_call(shoal, &request, &reply);
}

/* The outcome of a call for two keys is that of the first. */
static int first_of(int outcome)
{
    reply = replies[0];
    shoal_reply_fini(&replies[1]);
    return outcome;
}

static void report(int outcome)
{
    printf("%s%s\\n", outcome > 0 ? "refused" : outcome < 0 ? "errno" : reply.failed ? reply.code : "ok",
           outcome == 0 && reply.failed && reply.may_apply == 1 ? "?" : "");
    shoal_reply_fini(&reply);
}

int main(int argc, const char **argv)
{
    if (shoal_open(&(struct shoal_config){.nodes = argv + 1, .node_count = argc - 1}, &shoal))
        return 1;
    $calls
    shoal_close(shoal);
    return 0;
}
'''


def run_c(cluster, node, cases):
    """libshoal refuses with a number, so its outcomes have no message."""
    def statements(B, STALE, OLD, NOW, code, **_):
        escaped = ''.join(f'\\{byte:o}' for byte in STALE)
        return (f'B = shoal_text("{B}"), STALE = shoal_view("{escaped}", {len(STALE)}), OLD = {OLD}, '
                f'NOW = {NOW}; report({code});\n')

    source, libraries = cluster.directory / 'mistakes.c', go_client.BUILD / 'proto/client'
    source.write_text(string.Template(C).substitute(calls=''.join(statements(**case) for case in cases),
                                                    timeout_ms=REQUEST_TIMEOUT_MS))
    run_program(*CC, *FLAGS, f'-I{CLIENTS}', source, '-o', source.with_suffix(''), f'-L{libraries}',
                f'-Wl,-rpath,{libraries}', '-lshoal')
    done = run_program(source.with_suffix(''), node.address)
    return [(code, None, done.stderr.splitlines()) for code in done.stdout.split()]


def run_http(cluster, node, cases):
    """A line has the method, the path below /v1/, and perhaps a JSON body or a header."""
    gateway = Gateway(cluster, [node]).start(ready=not hasattr(node, 'is_silent'))
    wait_until('the gateway listens', lambda: gateway.dial().close() is None)
    http = gateway.http()
    for case in cases:
        method, target, rest = (string.Template(case['code']).substitute(case) + ' ').split(' ', 2)
        body = json.loads(rest) if rest.startswith('{') else None
        headers = dict([rest.strip().split(':')]) if rest and body is None else {}
        if body and target.startswith(('commit', 'registers/')):  # so that an add gets past its own check
            headers['Idempotency_Key'] = 'none'
        answer = http(None, method, f'/v1/{target}', body, **headers)
        error = answer.json if answer.status >= 400 else {'code': 'ok', 'message': ''}
        if answer.status in (207, 424):
            error = next(each['error'] for each in answer.json['results'] if 'error' in each)
        yield error['code'] + '?' * error.get('may_apply', False), error['message'], []


def run_tool(cluster, node, cases):
    """A line may begin with a variable, and end with <<< and its standard input."""
    for case in cases:
        command, _, stdin = string.Template(case['code']).substitute(case).partition('<<<')
        words = shlex.split(command)
        variables = dict([words.pop(0).split('=')]) if '=' in words[0] else {}
        done = tool(*words, variables={'SHOAL_NODES': node.address, **variables}, stdin=stdin)
        doubt = '?' if re.search('may be stored|may still take effect', done.stderr) else ''
        code = {0: 'ok', 1: 1, 4: 'conflict'}.get(done.returncode, 'refused' + doubt)
        yield (code, done.stderr, [line for line in done.stderr.splitlines() if 'warning' in line])
