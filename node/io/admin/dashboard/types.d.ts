// SPDX-License-Identifier: Apache-2.0
// What the page reads of /dashboard.json. node/status/status.h and
// node/clients/top.h explain `status` and `top`.

type Numbers<Names extends string> = Record<Names, number>;
type Texts<Names extends string> = Record<Names, string>;
type Flags<Names extends string> = Record<Names, boolean>;

type Member = Texts<'name' | 'zone' | 'address' | 'state' | 'version' | 'refusal'>
  & Numbers<'partitions' | 'latency_us'>
  & Flags<'stray' | 'routed_around' | 'catching_up' | 'clock_differs'>
  & {
    id: unknown;
    differs: string[];
    repair: null | { waits_for: string | null } & Numbers<'partitions' | 'uncopied' | 'behind'
      | 'recovering' | 'behind_bytes' | 'behind_ms' | 'fetched' | 'stalled_loops'>;
  };

type Epoch = Texts<'stage'>
  & Numbers<'number' | 'copies' | 'copied' | 'handover_keys' | 'held_ms'>
  & Flags<'changing' | 'needs_force'>
  & { waits_for: (Texts<'name' | 'reason' | 'advice'> & { full?: boolean })[] };

type Status = Texts<'node' | 'cluster' | 'state' | 'version' | 'commit'>
  & Numbers<'uptime_ms' | 'keys' | 'bytes' | 'log_bytes' | 'memory_bytes' | 'memory_max' | 'hints_pending'>
  & Numbers<'unreadable_keys' | 'corrupt_bytes' | 'partitions_degraded' | 'partitions_below_quorum'>
  & Flags<'alone' | 'disk_full' | 'insecure'>
  & {
    id: unknown;
    tokens_error: string | null;
    layout: null | Numbers<'partitions' | 'n_max'> & Flags<'zones_shared'>;
    epoch: Epoch | null;
    purge: Numbers<'waiting' | 'purged'> & { waits_for: string | null };
    members: Member[];
  };

type Interval = Numbers<'age_ms' | 'ms' | 'gets' | 'writes' | 'errors' | 'timeouts' | 'overloaded'
  | `${'get' | 'write'}_p${50 | 99}_us`>;

type Usage = Numbers<'gets' | 'writes' | 'mean_us' | 'max_us'>;

type Answer = Numbers<'disk_bytes' | 'disk_free_bytes'> & {
  status: Status;
  not_ready: string;
  history: Interval[];
  shows_names: boolean;
  top: Numbers<'window_ms' | 'requests'> & {
    keys: (Usage & Texts<'bucket' | 'key'> & { register?: true })[];
    clients: (Usage & Texts<'address' | 'token'>)[];
  };
};

type Tone = 'good' | 'warn' | 'bad';

/** `value` gives NaN where there is none. */
type Series = Texts<'name' | 'style'> & { value: (interval: Interval) => number };
