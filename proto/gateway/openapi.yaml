# SPDX-License-Identifier: Apache-2.0
openapi: 3.0.3
info:
  title: Shoal gateway
  version: "1"
  license: {name: Apache-2.0}
  description: >-
    The HTTP interface of `shoal gateway`. The page manual/use/http.md has examples. Every GET can also be
    sent as HEAD. A parameter, condition or JSON member that an operation does not name is refused.
    So is a ttl that looks like a Unix time, and an empty `before` without `reverse`.
servers:
  - url: http://127.0.0.1:7480
security: [{}, {token: []}, {password: []}]

paths:
  /v1/keys/{bucket}/{key}:
    parameters: &named
      - $ref: "#/components/parameters/bucket"
      - $ref: "#/components/parameters/key"
    get:
      operationId: getKey
      summary: Reads a key. A counter is shown as digits, and a set or map as MessagePack.
      parameters: &reads
        - &base64 {$ref: "#/components/parameters/base64"}
        - &timeout {$ref: "#/components/parameters/timeout_ms"}
        - &level {$ref: "#/components/parameters/consistency"}
        - &n {$ref: "#/components/parameters/n"}
        - &r {$ref: "#/components/parameters/r"}
        - &pr {$ref: "#/components/parameters/pr"}
        - &sloppy {$ref: "#/components/parameters/sloppy"}
        - &lww {$ref: "#/components/parameters/lww"}
        - &notfound {$ref: "#/components/parameters/notfound_ok"}
        - &explain {$ref: "#/components/parameters/explain"}
        - &context {$ref: "#/components/parameters/context"}
      responses:
        "200":
          description: The only value.
          headers: &contextHeaders
            Shoal-Context: &contextHeader {$ref: "#/components/headers/Context"}
            Shoal-Explain: &explainHeader {$ref: "#/components/headers/Explain"}
            Shoal-Owners: &ownersHeader {$ref: "#/components/headers/Owners"}
            Shoal-Fallbacks: &fallbacksHeader {$ref: "#/components/headers/Fallbacks"}
            Shoal-Unfit: &unfitHeader {$ref: "#/components/headers/Unfit"}
          content: &bytes {application/octet-stream: {schema: {type: string, format: binary}}}
        "300":
          description: Siblings. Merge them, and put the result with the context.
          headers: *contextHeaders
          content: &state {application/json: {schema: {$ref: "#/components/schemas/State"}}}
        "404":
          description: The key has no value.
          headers: *contextHeaders
          content: &error {application/json: {schema: {$ref: "#/components/schemas/Failure"}}}
        default: &failure {$ref: "#/components/responses/Failure"}
    put:
      operationId: putKey
      summary: Stores a value. It replaces what the context covers, or without a context all values.
      parameters: [*base64, *timeout, *level, *n, *r, *pr, *sloppy, *lww, *explain, *context,
                   &w {$ref: "#/components/parameters/w"}, &pw {$ref: "#/components/parameters/pw"},
                   &dw {$ref: "#/components/parameters/dw"}, &ttl {$ref: "#/components/parameters/ttl_ms"},
                   &returnBody {$ref: "#/components/parameters/return_body"},
                   &overwrite {$ref: "#/components/parameters/overwrite"},
                   &force {$ref: "#/components/parameters/force"},
                   &once {$ref: "#/components/parameters/idempotencyKey"}]
      requestBody: &value {required: true, content: *bytes}
      responses: &written
        "200":
          description: Done, with `return_body`.
          headers: &writtenHeaders
            Shoal-Context: *contextHeader
            Shoal-Explain: *explainHeader
            Shoal-Owners: *ownersHeader
            Shoal-Fallbacks: *fallbacksHeader
            Shoal-Unfit: *unfitHeader
            Shoal-Siblings: {description: The number of values now., required: true, schema: {type: integer}}
          content: *state
        "204": {description: Done., headers: *writtenHeaders}
        default: *failure
    delete:
      operationId: deleteKey
      summary: Deletes a key of any type, or with a context only what that covers.
      parameters: [*base64, *timeout, *level, *n, *r, *pr, *sloppy, *lww, *explain, *context, *w, *pw, *dw, *returnBody, *once]
      responses: *written

  /v1/registers/{bucket}/{key}:
    parameters: *named
    get:
      operationId: getRegister
      summary: Reads a register.
      parameters: [*base64, *timeout, &ifMatch {$ref: "#/components/parameters/ifMatch"},
                   &ifNoneMatch {$ref: "#/components/parameters/ifNoneMatch"}]
      responses:
        "200":
          description: The value.
          headers: &registerHeaders
            ETag: &etag {$ref: "#/components/headers/ETag"}
            Shoal-Expires-Ms: {description: "Unix time, if it expires.", schema: {type: integer, format: int64}}
          content: *bytes
        "304": {description: It has an ETag of `If-None-Match`., headers: *registerHeaders}
        "404": &absent {description: The register has no value., content: *error}
        "412": &unmet
          description: The condition does not hold, and nothing was changed.
          headers: *registerHeaders
          content: *error
        default: *failure
    put:
      operationId: putRegister
      summary: Stores a value. Without `ttl_ms` it never expires.
      parameters: [*base64, *timeout, *ifMatch, *ifNoneMatch, *once, *ttl, *force]
      requestBody: *value
      responses:
        "204": &stored {description: Done., headers: {ETag: *etag}}
        "412": *unmet
        default: *failure
    delete:
      operationId: deleteRegister
      summary: Removes the value.
      parameters: [*base64, *timeout, *ifMatch, *ifNoneMatch, *once]
      responses:
        "204": {description: Done.}
        "412": *unmet
        default: *failure
    post:
      operationId: addToRegister
      summary: Adds to a value of decimal digits. An absent one counts as 0, and only then gets `ttl_ms`.
      parameters: [*base64, *timeout, *ifMatch, *ifNoneMatch, *ttl,
                   {name: Idempotency-Key, in: header, required: true, schema: {type: string},
                    description: "A new UUID of version 7, or `none` to accept that a repeated request counts twice."}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [add]
              additionalProperties: false
              properties:
                add: &amount {$ref: "#/components/schemas/Amount"}
                min: *amount
                max: *amount
      responses:
        "200": {description: The sum is in `count`., headers: {ETag: *etag}, content: *state}
        "409": {description: The sum would pass `min` or `max`., headers: {ETag: *etag}, content: *error}
        "412": *unmet
        default: *failure
    patch:
      operationId: touchRegister
      summary: Sets only the expiry.
      parameters: [*base64, *timeout, *ifMatch, *ifNoneMatch, *once,
                   {name: ttl_ms, in: query, required: true, schema: &time {type: integer, format: int64, minimum: 0}}]
      responses:
        "204": *stored
        "404": *absent
        "412": *unmet
        default: *failure

  /v1/counters/{bucket}/{key}:
    parameters: *named
    get:
      operationId: getCounter
      summary: Reads a counter into `count`. An absent one is 0.
      parameters: *reads
      responses: &stateAnswers
        "200":
          description: Done.
          headers:
            Shoal-Explain: *explainHeader
            Shoal-Owners: *ownersHeader
            Shoal-Fallbacks: *fallbacksHeader
            Shoal-Unfit: *unfitHeader
          content: *state
        default: *failure
    post:
      operationId: changeCounter
      summary: Adds to a counter, and returns `count`. An increment counts again if an HTTP library repeats it.
      parameters: &changes [*base64, *timeout, *level, *n, *r, *pr, *sloppy, *explain, *context, *w, *pw, *dw, *ttl, *force, *once,
                            {$ref: "#/components/parameters/key_ttl_ms"}, {$ref: "#/components/parameters/expires_ms"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [add], additionalProperties: false, properties: {add: *amount}}
      responses: *stateAnswers

  /v1/sets/{bucket}/{key}:
    parameters: *named
    get:
      operationId: getSet
      summary: Reads a set into `elements`. An absent one is empty.
      parameters: *reads
      responses: *stateAnswers
    post:
      operationId: changeSet
      summary: Removes and then adds elements, atomically, and returns `size`.
      parameters: *changes
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                add: &texts {type: array, items: &text {$ref: "#/components/schemas/Bytes"}}
                remove: *texts
                context: {type: string}
      responses: *stateAnswers

  /v1/maps/{bucket}/{key}:
    parameters: *named
    get:
      operationId: getMap
      summary: Reads a map into `fields`. An absent one is empty.
      parameters: *reads
      responses: *stateAnswers
    post:
      operationId: changeMap
      summary: Changes fields atomically, the removes first. Returns `size`, and in `fields` the counters that it added to.
      parameters: *changes
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                set:
                  type: array
                  items: {type: object, required: [name, value], properties: {name: *text, value: *text}}
                add:
                  type: array
                  items: {type: object, required: [name, amount], properties: {name: *text, amount: *amount}}
                remove: *texts
                context: {type: string}
      responses: *stateAnswers

  /v1/locks/{bucket}/{key}:
    parameters: *named
    post:
      operationId: acquireLock
      summary: Acquires a lock, or with `lease` renews it. The lock is the register of this name, as in the libraries.
      parameters:
        - *base64
        - *timeout
        - *once
        - &lockTtl {name: ttl_ms, in: query, schema: {type: integer, minimum: 100, maximum: 86400000, default: 10000}}
        - {name: wait_ms, in: query, schema: {type: integer, minimum: 0, maximum: 60000, default: 0}}
        - {name: holder, in: query, description: Begins the register's value., schema: {type: string, maxLength: 255}}
        - name: lease
          in: query
          description: Renews the lock as PATCH does, for clients that lack that method. It excludes `wait_ms` and `holder`.
          schema: {type: string}
      responses:
        "200": &held
          description: The lock is held.
          content: {application/json: {schema: {$ref: "#/components/schemas/Lock"}}}
        "409": {description: "`locked`: another holder had it until the wait was over. `lost`: the lease is over.", content: *error}
        default: *failure
    patch:
      operationId: renewLock
      summary: Renews a lock for `ttl_ms` from now.
      parameters: [*base64, *timeout, &lease {name: lease, in: query, required: true, schema: {type: string}}, *lockTtl, *once]
      responses:
        "200": *held
        "409": &lost {description: "`lost`: the lease has expired, or was released.", content: *error}
        default: *failure
    delete:
      operationId: releaseLock
      summary: Releases a lock. It never removes another holder's.
      parameters: [*base64, *timeout, *lease, *once]
      responses:
        "204": {description: Done.}
        "409": *lost
        default: *failure

  /v1/wait/{bucket}/{key}:
    parameters: *named
    get:
      operationId: waitForChange
      summary: Answers when the key's version differs, or after `wait_ms`, with its state, `version` and `changed`.
      parameters: [*base64, *timeout, *level, *n, *r, *pr, *sloppy, *lww, *notfound,
                   &registers {$ref: "#/components/parameters/registers"},
                   {name: version, in: query, description: Of the last answer; 0 stands for absent., schema: *time},
                   {name: wait_ms, in: query, schema: {type: integer, minimum: 0, maximum: 60000, default: 30000}}]
      responses: *stateAnswers

  /v1/list/{bucket}:
    parameters: &inBucket
      - $ref: "#/components/parameters/bucket"
    get:
      operationId: listKeys
      summary: Returns a page of keys, in no useful order.
      parameters: [*base64, *timeout, *level, *r, *returnBody, *registers,
                   &prefix {name: prefix, in: query, schema: {type: string}},
                   &cursor {name: cursor, in: query, description: Of the previous page., schema: {type: string}}]
      responses: &pages
        "200":
          description: A page. It may be empty although more follow.
          content: {application/json: {schema: {$ref: "#/components/schemas/Page"}}}
        default: *failure

  /v1/scan/{bucket}:
    parameters: *inBucket
    get:
      operationId: scanKeys
      summary: Returns a page of keys in byte order, with `after` < key < `before`, or a page of a query.
      description: >-
        With `where`, `missing` or `order_by`, the scan is a query of a secondary index, and takes no `prefix`, `after`
        or `before`. An index fits if `where` and `missing` name its first fields, and `order_by` the next. Without
        one, the answer is 400 with the reason `no_index`. A cursor of another query, or a query's cursor without its
        query, gives the reason `bad_cursor`. An empty parameter of a query is refused.
      parameters: [*base64, *timeout, *level, *r, *returnBody, *registers, *prefix, *cursor,
                   {name: after, in: query, schema: {type: string}}, {name: before, in: query, schema: {type: string}},
                   {name: where, in: query, schema: {type: string},
                    description: 'A JSON object of the strings, numbers or booleans that fields must equal, such as `{"status":"open"}`.'},
                   {name: missing, in: query, description: A field that must be null or missing. It may be repeated.,
                    schema: &indexFields {type: array, minItems: 1, maxItems: 3, items: {type: string}}},
                   {name: order_by, in: query, description: The field that gives the order., schema: {type: string}},
                   {name: at_least, in: query, schema: {type: string},
                    description: &bound 'Limits the field of `order_by`. It is a JSON number or string, so `5` is not `"5"`.'},
                   {name: above, in: query, description: *bound, schema: {type: string}},
                   {name: at_most, in: query, description: *bound, schema: {type: string}},
                   {name: below, in: query, description: *bound, schema: {type: string}},
                   {name: starts_with, in: query, schema: {type: string},
                    description: "The field of `order_by` begins with this text, which is written without quotes."},
                   {name: reverse, in: query, schema: {type: boolean}},
                   {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}]
      responses: *pages

  /v1/indexes:
    get:
      operationId: listAllIndexes
      summary: Lists the secondary indexes of all buckets that the token may see.
      parameters: [*base64, *timeout]
      responses: &indexes
        "200":
          description: The indexes, in the order of their declaration.
          content: {application/json: {schema: {$ref: "#/components/schemas/Indexes"}}}
        default: *failure

  /v1/indexes/{bucket}:
    parameters: *inBucket
    get:
      operationId: listIndexes
      summary: Lists the bucket's secondary indexes.
      parameters: [*base64, *timeout]
      responses: *indexes
    put:
      operationId: declareIndex
      summary: Declares a secondary index of the bucket's keys and registers. It does not wait for the build; queries do.
      description: >-
        A new declaration needs all members, and a token with `operate` or `admin`. Repeating one needs neither.
      parameters: &ofIndex
        - *base64
        - {name: timeout_ms, in: query, description: How long to wait until the members have agreed.,
           schema: {type: integer, minimum: 1, maximum: 60000, default: 60000}}
        - {name: field, in: query, required: true, schema: *indexFields,
           description: "Given once for each field, in their order. A field is a path with dots, and `tags[]` is an array."}
      responses:
        "204": {description: The index is declared.}
        "409": {description: "Another index must be dropped first. The reason is `index_conflict`.", content: *error}
        default: *failure
    delete:
      operationId: dropIndex
      summary: Drops a secondary index. It needs all members, and a token with `operate` or `admin`.
      parameters: *ofIndex
      responses:
        "204": {description: The index is dropped.}
        "404": {description: The bucket has no such index., content: *error}
        default: *failure

  /v1/follow/{bucket}:
    parameters: *inBucket
    post:
      operationId: followChanges
      summary: Returns the keys that have changed since the cursor, or without one, begins with all keys. It writes nothing.
      description: >-
        A bucket that has only registers gives nothing without `registers`, which excludes `consistency`. With it, a
        live entry has its `version`, and an expiry comes as a delete. If a reset leaves you in doubt about a register,
        get it under /v1/registers, because /v1/keys does not see it.
      parameters: [*base64, *timeout, *level, *returnBody, *prefix, *registers,
                   {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}},
                   {name: wait_ms, in: query, schema: {type: integer, minimum: 0, maximum: 60000, default: 0}}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, properties: {cursor: {type: string, description: "Of the last answer, or `now` to skip the keys that exist."}}}
      responses:
        "200":
          description: The changes, which may be none.
          content: {application/json: {schema: {$ref: "#/components/schemas/Changes"}}}
        default: *failure

  /v1/batch/{bucket}:
    parameters: *inBucket
    post:
      operationId: batch
      summary: Gets, puts or deletes many keys or registers. Nothing is atomic, and each key may be written once.
      parameters: [*base64, *timeout, *level, *n, *r, *pr, *w, *pw, *dw, *sloppy, *lww, *notfound, *overwrite, *ttl, *registers, *once]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              minProperties: 1
              maxProperties: 1
              additionalProperties: false
              properties:
                get: &items {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/Item"}}
                put: *items
                delete: *items
      responses:
        "200":
          description: All items are done.
          headers: &countHeaders {Shoal-Owners: *ownersHeader, Shoal-Fallbacks: *fallbacksHeader}
          content: &results {application/json: {schema: {$ref: "#/components/schemas/Results"}}}
        "207": {description: "Some or all gets have failed, and their results have an `error`.", headers: *countHeaders, content: *results}
        "424":
          description: Some or all writes have failed, and their results have an `error`. The others are done.
          headers: *countHeaders
          content: *results
        default: *failure

  /v1/commit:
    post:
      operationId: commit
      summary: Changes several registers of any buckets together, or not at all.
      description: >-
        It may have 100 items with 4 MiB in all, each for another register. Later releases may allow more. An
        Idempotency-Key covers all items, in any order, and is required if one of them has `add`. A conflict has
        the `index` of the first item that fails, and the `version` of its register.
      parameters: [*timeout, *once]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [items]
              additionalProperties: false
              properties: {items: {type: array, items: {$ref: "#/components/schemas/Op"}}}
      responses:
        "204": {description: All changes are made.}
        "409": {description: "A sum would pass `min` or `max`, so nothing was changed.", content: *error}
        "412": {description: "A condition does not hold, so nothing was changed.", content: *error}
        default: *failure

  /v1/snapshot:
    post:
      operationId: snapshot
      summary: Reads several registers of any buckets at one moment. It writes nothing.
      description: It may name 100 different registers, whose values have 16 MiB in all. Later releases may allow more.
      parameters: [*timeout]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [items]
              additionalProperties: false
              properties: {items: {type: array, items: {$ref: "#/components/schemas/RegisterName"}}}
      responses:
        "200": {description: "A result for each item. An absent register has the version 0, and no value.", content: *results}
        default: *failure

  /healthz:
    get:
      operationId: health
      summary: Answers while the process runs.
      responses: &plain
        "200": {description: Done., content: {text/plain: {schema: {type: string}}}}
        default: *failure
  /readyz:
    get:
      operationId: readiness
      summary: Fails with 503 while no node answers, or the gateway stops.
      responses: *plain
  /metrics:
    get:
      operationId: metrics
      summary: Returns the metrics, for Prometheus.
      responses: *plain

components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: "A token of the nodes, if they ask for one."}
    password: {type: http, scheme: basic, description: "The same token as the password, with any user name."}

  parameters:
    bucket: {name: bucket, in: path, required: true, description: 1 to 255 bytes., schema: {type: string}}
    key: {name: key, in: path, required: true, description: "1 to 1,024 bytes.", schema: {type: string}}
    base64:
      name: base64
      in: query
      description: The bucket, the key, `prefix`, `after` and `before` are in base64url.
      schema: {type: boolean}
    timeout_ms: {name: timeout_ms, in: query, description: "By default the gateway's --timeout-ms.",
                 schema: {type: integer, minimum: 1, maximum: 60000, default: 5000}}
    consistency:
      name: consistency
      in: query
      description: >-
        Who must take part. Unless the bucket or the cluster has another default, it is `local_quorum`, a majority of
        the key's owners. `sloppy_quorum` lets other nodes stand in for owners that are down, but then reads may miss
        writes. A level may be written in any letter case, and excludes `n`, `r`, `w`, `pr` and `pw`.
      schema:
        type: string
        enum: [any, one, two, three, quorum, all, local_one, local_quorum, each_quorum, sloppy_quorum]
    "n": {name: "n", in: query, description: The base of the quorums., schema: {type: integer, minimum: 1}}
    r: {name: r, in: query, description: Replies to wait for., schema: &quorum {$ref: "#/components/schemas/Quorum"}}
    w: {name: w, in: query, description: Acknowledgements to wait for., schema: *quorum}
    pr: {name: pr, in: query, description: Replies that must come from owners., schema: *quorum}
    pw: {name: pw, in: query, description: Acknowledgements that must come from owners., schema: *quorum}
    dw:
      name: dw
      in: query
      description: >-
        The least number of copies that must be synced to disk. Above 0, as by default, every copy that the write
        waits for is synced.
      schema: *quorum
    sloppy:
      name: sloppy
      in: query
      description: >-
        Other nodes may stand in for owners, and keep hints for them. To let them make a quorum too, choose the
        consistency level `sloppy_quorum`.
      schema: {type: boolean}
    lww: {name: lww, in: query, description: The last write wins., schema: {type: boolean}}
    notfound_ok: {name: notfound_ok, in: query, description: Any node may say "not found"., schema: {type: boolean}}
    explain: {name: explain, in: query, description: List the nodes that were asked., schema: {type: boolean}}
    return_body: {name: return_body, in: query, description: Return the values., schema: {type: boolean}}
    overwrite: {name: overwrite, in: query, description: "If false, a put adds a sibling.", schema: {type: boolean}}
    force: {name: force, in: query, description: Pass the limits on sizes. Needs `admin`., schema: {type: boolean}}
    registers: {name: registers, in: query, description: Work on registers., schema: {type: boolean}}
    ttl_ms: {name: ttl_ms, in: query, description: What is written expires after this time., schema: *time}
    key_ttl_ms: {name: key_ttl_ms, in: query, description: The key expires so long after its last change., schema: *time}
    expires_ms: {name: expires_ms, in: query, description: Unix time in place of `ttl_ms`., schema: *time}
    context:
      name: Shoal-Context
      in: header
      description: >-
        From an earlier answer for this key. A write replaces what that answer stood for, and a read shows nothing
        older. With the context of a write that was left out for a later one, a write replaces nothing.
      schema: {type: string}
    idempotencyKey:
      name: Idempotency-Key
      in: header
      description: >-
        A new UUID of version 7. With it, the same request can be repeated at any gateway, and takes effect once.
        A register remembers it for a minute, or until 4,000 later writes have arrived. The value `none` gives no
        key, and accepts that a repeated request counts twice.
      schema: {type: string}
    ifMatch: {name: If-Match, in: header, description: "ETags, which may be weak, or `*` for any value.", schema: {type: string}}
    ifNoneMatch: {name: If-None-Match, in: header, description: "ETags, or `*` for absent.", schema: {type: string}}

  headers:
    Context:
      description: >-
        For the next write. A put omits it if the key has values that its client has not seen. A context of more
        than 2,560 characters is replaced by `too-large`, which no write accepts; JSON answers have all of it.
        If the gateway has left the write out for a later one, the context is read-only: it is good for a read, but
        lets a write replace nothing.
      schema: {type: string}
    Explain: {description: "With `explain`, a line for each node.", schema: {type: string}}
    Owners:
      description: The owners of the key that had answered or stored the write. For a batch, the fewest of any item.
      schema: {type: integer}
    Fallbacks:
      description: The nodes that took part in place of an owner. For a batch, the most of any item.
      schema: {type: integer}
    Unfit:
      description: Why the node that answered is unfit. It is absent if the node is fit.
      schema: {type: string}
    ETag: {description: The register's version in double quotes., schema: {type: string, pattern: '^"[1-9][0-9]*"$'}}

  responses:
    Failure:
      description: >-
        400: the request is wrong. 401: the token is missing or unknown. 403: the token does not allow it, or a web
        page has sent it. 404, 405, 415, 421, 431, 505: HTTP's own faults. 409: the key's state does not allow it.
        413: too large. 422: the time in the Idempotency-Key is too far from the present.
        501: a node is too old. 502: a node's answer is not understood. 503: not available now. Nothing was written
        if the body has `may_apply: false`, which a proxy's own 503 lacks.
        504: no answer in time, or a write has failed but may have taken effect. 507: the cluster is full.
      headers:
        Retry-After: {description: "Seconds; with 503, 504 and 507.", schema: {type: integer}}
        Shoal-Explain: *explainHeader
        Shoal-Owners: *ownersHeader
        Shoal-Fallbacks: *fallbacksHeader
        Shoal-Unfit: *unfitHeader
      content: *error

  schemas:
    Bytes:
      description: A string if the bytes are UTF-8. Requests may use either form.
      oneOf:
        - {type: string}
        - {type: object, required: [base64], additionalProperties: false, properties: {base64: {type: string}}}
    Count: {description: A signed number of 64 bits., type: string, pattern: "^-?[0-9]+$"}
    Amount:
      oneOf: [{type: integer, format: int64}, &count {$ref: "#/components/schemas/Count"}]
    Quorum:
      description: >-
        A number up to 255, `one`, `quorum` or `all`, in any letter case. `r` and `w` also take `local_one`,
        `local_quorum`, `global_quorum` and `each_quorum`.
      type: string
    Field:
      description: It has either a value or a count.
      type: object
      required: [name]
      additionalProperties: false
      properties: {name: *text, value: *text, count: *count, expires_ms: *time}
    State:
      description: What is known of a key or register. Members that do not apply are left out.
      type: object
      additionalProperties: false
      properties:
        key: *text
        values: *texts
        siblings: {type: integer}
        context: {type: string}
        count: *count
        elements: *texts
        fields: {type: array, items: {$ref: "#/components/schemas/Field"}}
        size: {type: integer}
        value: *text
        version: *time
        expires_ms: *time
        changed: {type: boolean}
        deleted: {type: boolean}
        unsettled: {type: boolean, deprecated: true, description: Only gateways before 1.0 send it.}
        cursor: {type: string, description: Only in a query. The same query with this cursor continues behind this entry.}
        partition: {type: integer, description: The number by which a reset names this key.}
        items:
          description: For a follower, if a part of the key expires, all its parts.
          type: array
          items:
            type: object
            additionalProperties: false
            properties: {element: *text, field: *text, value: *text, count: *count, expires_ms: *time}
        error: {$ref: "#/components/schemas/Failure"}
    Page:
      type: object
      required: [entries]
      additionalProperties: false
      properties:
        entries: &states {type: array, items: {$ref: "#/components/schemas/State"}}
        cursor: {type: string, description: The last page has none.}
        incomplete: {type: string, deprecated: true, description: Only gateways before 1.0 send it.}
    Indexes:
      type: object
      required: [indexes]
      additionalProperties: false
      properties:
        indexes:
          type: array
          items:
            type: object
            required: [bucket, fields]
            additionalProperties: false
            properties: {bucket: *text, fields: *indexFields}
    Changes:
      type: object
      required: [reset, reset_all, entries, caught_up, cursor]
      additionalProperties: false
      properties:
        reset: {type: array, items: {type: integer}, description: Forget the keys of these partitions first. They all come again.}
        reset_all: {type: boolean}
        reset_cause: {type: string, description: "Why a reset is about to come, such as `purge`."}
        entries: *states
        caught_up: {type: boolean}
        cursor: {type: string}
    Item:
      type: object
      required: [key]
      additionalProperties: false
      properties:
        key: *text
        value: *text
        context: {type: string}
        version: {type: integer, format: int64, description: The register must have it; 0 stands for absent.}
    RegisterName:
      type: object
      required: [bucket, key]
      additionalProperties: false
      properties: {bucket: *text, key: *text}
    Op:
      description: >-
        It has a change (`put`, `add` or `delete`), a condition (`if_match`, `if_absent` or `if_exists`), or one of
        each. `if_match` takes a version, where 0 stands for absent. `min` and `max` go with `add`, `ttl_ms` with
        `put` or `add`, and `keep_ttl` with `put`. No member may be null or false. `hot` says that many commits share
        this register, which then decides the commit and is not locked. Without it, the gateway takes the only `add`
        of a usual order for that register.
      type: object
      required: [bucket, key]
      additionalProperties: false
      properties:
        bucket: *text
        key: *text
        put: *text
        add: *amount
        delete: &flag {type: boolean, enum: [true]}
        if_match: *amount
        if_absent: *flag
        if_exists: *flag
        min: *amount
        max: *amount
        ttl_ms: *amount
        keep_ttl: *flag
        hot: *flag
    Results:
      type: object
      required: [results]
      additionalProperties: false
      properties: {results: *states}
    Lock:
      type: object
      required: [lease, fencing_token, valid_ms]
      additionalProperties: false
      properties:
        lease: {type: string, description: Names this holder when it renews or releases the lock.}
        fencing_token: {type: integer, format: int64, description: Higher than that of every earlier holder.}
        valid_ms: {type: integer, description: "The lock is held at least so long, from when the answer left."}
    Failure:
      type: object
      required: [code, message, may_apply]
      additionalProperties: false
      properties:
        code:
          type: string
          description: One of Shoal's codes, or `not_found`, `locked`, `lost`, `browser`, `unknown_host`, `unknown_path`.
        message: {type: string}
        may_apply: {type: boolean, description: The write may have taken effect.}
        reason: {type: string}
        retry_after_ms: *time
        version: *time
        index: {type: integer, description: "The item of a transaction that has caused the error, counting from 0."}
        idempotency_key: {type: string, description: Repeat the write with it.}
