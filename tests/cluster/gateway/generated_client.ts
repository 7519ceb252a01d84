// SPDX-License-Identifier: Apache-2.0
// Uses the client that test_http_generated.py generates from the OpenAPI file, as api.ts.
import * as api from './api.js'

declare const process: { argv: string[] }
api.defaults.baseUrl = process.argv[2]

function same(got: unknown, wanted: unknown): void {
  if (JSON.stringify(got) !== JSON.stringify(wanted))
    throw new Error(`${JSON.stringify(got)} is not ${JSON.stringify(wanted)}`)
}

// The body of an answer that has succeeded.
async function done<T extends object>(asked: Promise<{ status: number, data: T | api.Failure }>): Promise<T> {
  const { status, data } = await asked
  if ('code' in data) throw new Error(`${status}: ${data.message}`)
  return data
}

const at = { bucket: 'shop', key: 'ann/100% ü' }
const body = new Blob(['milk'])
same((await api.putKey({ ...at, body, w: 'all' })).status, 204)
same((await api.getKey({ ...at, r: '1' })).status, 200)
same((await api.putKey({ ...at, body: new Blob([new Uint8Array([255])]), overwrite: false })).status, 204)
const seen = await done<api.State>(api.waitForChange(at))
same(seen.values, ['milk', { base64: '/w==' }])
same((await api.deleteKey({ ...at, shoalContext: seen.context })).status, 204)
same((await api.getKey(at)).status, 404)

same((await api.putRegister({ ...at, body: new Blob(['9007199254740993']), ifNoneMatch: '*' })).status, 204)
same((await api.putRegister({ ...at, body, ifNoneMatch: '*' })).status, 412)
const idempotencyKey = 'none' // This program repeats no request.
const sum = await done<api.State>(api.addToRegister({ ...at, idempotencyKey, body: { add: 2 } }))
same(sum.count, '9007199254740995')
same((await api.getRegister({ ...at, ifNoneMatch: `"${sum.version}"` })).status, 304)
same((await api.touchRegister({ ...at, ttlMs: 600000 })).status, 204)
same((await api.deleteRegister({ ...at, ifMatch: '*' })).status, 204)

const [counter, set, map] = ['counter', 'set', 'map'].map(key => ({ bucket: 'types', key }))
await done(api.changeCounter({ ...counter, body: { add: '-3' } }))
await done(api.changeSet({ ...set, body: { add: ['b', 'a'] } }))
await done(api.changeMap({ ...map, body: { set: [{ name: 'city', value: 'Oslo' }] } }))
same((await done<api.State>(api.getCounter(counter))).count, '-3')
same((await done<api.State>(api.getSet(set))).elements, ['a', 'b'])
same((await done<api.State>(api.getMap(map))).fields, [{ name: 'city', value: 'Oslo' }])

await done(api.batch({ bucket: 'feed', body: { put: ['1', '2', '3'].map(key => ({ key, value: key })) } }))
const page = await done<api.Page>(api.scanKeys({ bucket: 'feed', limit: 2 }))
same((await done<api.Page>(api.scanKeys({ bucket: 'feed', cursor: page.cursor }))).entries, [{ key: '3' }])
same((await done<api.Page>(api.listKeys({ bucket: 'feed', prefix: '2' }))).entries, [{ key: '2' }])

const jam = { bucket: 'stock', key: 'jam' }
same((await api.commit({ body: { items: [{ ...jam, put: '1', if_absent: true }] } })).status, 204)
same((await api.commit({ idempotencyKey, body: { items: [{ ...jam, add: -2, min: 0 }] } })).status, 409)
same((await done<api.Results>(api.snapshot({ body: { items: [jam] } }))).results[0].value, '1')

const index = { bucket: 'tickets', field: ['status', 'tags[]'] }
same((await api.declareIndex(index)).status, 204)
await done(api.batch({ bucket: 'tickets', body: { put: [{ key: 't', value: '{"status": "open"}' }] } }))
const found = await done<api.Page>(api.scanKeys({ bucket: 'tickets', where: '{"status": "open"}', missing: ['tags'] }))
same(found.entries.map(entry => entry.key), ['t'])
for (const listed of [api.listAllIndexes({}), api.listIndexes(index)])
  same((await done<api.Indexes>(listed)).indexes, [{ bucket: 'tickets', fields: index.field }])
same((await api.dropIndex(index)).status, 204)

const { lease } = await done<api.Lock>(api.acquireLock({ ...at, ttlMs: 600000 }))
same((await api.acquireLock(at)).status, 409)
await done(api.renewLock({ ...at, lease, ttlMs: 600000 }))
same((await api.releaseLock({ ...at, lease })).status, 204)

same((await api.followChanges({ bucket: 'feed', body: {} })).status, 200)
for (const probe of [api.health, api.readiness, api.metrics]) same((await probe()).status, 200)
console.log('done')
