// SPDX-License-Identifier: Apache-2.0

// Package shoal is the client of Shoal, a replicated key-value store that stays available while
// nodes fail. It needs only the standard library, and nodes of release 0.15 or later.
//
//	db, err := shoal.Open("shoal://127.0.0.1:7401")
//	if err != nil { ... }
//	defer db.Close()
//	carts := db.Bucket("carts", shoal.Consistency(shoal.Quorum))
//	cart, err := carts.Get(ctx, "ann")
//
// # Kinds of keys
//
// A plain key holds bytes. If two clients write it at the same time, Shoal keeps both values as
// siblings, and the next reader merges them. [Bucket.Update] is the loop that reads, merges and
// writes. [Bucket.Get], [Bucket.Put] and [Seen] are its parts.
//
// Counters, sets and maps merge by themselves: see [Bucket.Add], [Bucket.ChangeSet],
// [Bucket.ChangeMap] and [Bucket.GetTyped].
//
// A register has exactly one value, and can be written on a condition. Use it where two clients
// must not both succeed, as for a unique name, a stock or a lock: see [Registers].
//
// # Transactions
//
// [Client.Commit] changes several registers together or not at all, and [Client.Snapshot] reads several at
// one moment. [Client.Transact] is the loop that reads, decides and commits, as for a transfer between two
// accounts. Plain keys, counters, sets and maps have no transactions.
//
// # Secondary indexes
//
// To find JSON values by their fields, declare an index with [Client.DeclareIndex], whose example shows
// a query. Then give [Where] or [OrderBy] to [Bucket.Scan] or [Registers.Scan].
//
// # Changes
//
// [Bucket.Watch] waits for the changes of one key. [Bucket.Follow] and [Registers.Follow] return all keys
// of a bucket or a prefix, and then their changes, so they can keep a copy, a cache or a registry current.
//
// # Levels and quorums
//
// Each call says how many replicas it waits for, with a [Level] or with quorums such as [W]. The
// call's own options win over those of its [Bucket], those over [Config].Consistency, and that over
// the settings of the nodes. By default a call is at [LocalQuorum] and a write waits for the disks, so
// a read sees every acknowledged write of its region, even after a power cut. [SloppyQuorum] gives
// up the first promise to stay available without a majority, and DW(0) the second for speed.
//
// # Failures
//
// The client sends each request to an owner of its key, and prefers those that are fit and quick. If
// a node fails, the client repeats the request at another one where that is safe. All attempts
// share one [Timeout], which is five seconds by default, or the deadline of the context if that is
// earlier. A canceled context ends the call within 10 ms.
//
// Check errors with [errors.Is], for example against [ErrUnavailable], and use [errors.As] with an
// [Error] for the details. A write that has failed may have been stored all the same. Its error
// then also matches [ErrMayApply].
//
// Under overload, calls wait inside the client. One whose time ends there is never sent, so its error
// does not match ErrMayApply. [Config].OnRequest gets a report of each call, for metrics and traces.
//
// # What is left out
//
// This package has none of the operators' methods, except those that declare indexes and groups. The
// tool shoal has them all.
//
// Package [shoal.invalid/shoal/shoaltest/v2] starts a cluster for your tests.
package shoal
