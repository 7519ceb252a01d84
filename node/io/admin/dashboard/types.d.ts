// SPDX-License-Identifier: Apache-2.0
// What the page reads of /dashboard.json. node/status/status.h and
// node/clients/top.h explain `status` and `top`.

type Numbers<Names extends string> = Record<Names, number>;
type Texts<Names extends string> = Record<Names, string>;
type Flags<Names extends string> = Record<Names, boolean>;

type Member = Texts<'name' | 'region' | 'zone' | 'address' | 'state' | 'version' | 'refusal' | 'node_address'>
  & Numbers<'partitions' | 'weight' | 'latency_us'>
  & Flags<'stray' | 'routed_around' | 'catching_up'>
  & {
    id: unknown;
    unfit: string[];
    repair: null | { waits_for: string | null } & Numbers<'partitions' | 'uncopied' | 'behind'
      | 'recovering' | 'behind_bytes' | 'behind_ms' | 'stalled_loops' | 'failed' | 'damaged'
      | 'incoming' | 'handover_keys' | 'left_ms' | 'copied_bytes' | 'bytes_per_s'>;
  };

type Region = Texts<'name' | 'state'> & Numbers<'copies' | 'owner_count' | 'members' | 'members_up' | 'lag_ms'>
  & Flags<'lag_known'>;

type Epoch = Texts<'stage'>
  & Numbers<'number' | 'copies' | 'copied' | 'handover_keys' | 'held_ms'>
  & Numbers<'copied_bytes' | 'left_bytes' | 'bytes_per_s' | 'left_ms'>
  & Flags<'changing' | 'needs_force'>
  & { goals: unknown[]; waits_for: (Texts<'name' | 'reason' | 'advice'> & Numbers<'for_ms'> & Flags<'full'>)[] };

type RepairCount = 'hints_delivered' | 'read_repairs' | 'records_fetched';

type Status = Texts<'node' | 'region' | 'cluster' | 'state' | 'version' | 'commit'>
  & Numbers<'uptime_ms' | 'keys' | 'bytes' | 'log_bytes' | 'memory_bytes' | 'memory_max' | 'hints_pending'>
  & {
    id: unknown;
    waiting_for: string | null;
    layout: null | Numbers<'partitions' | 'version'>;
    epoch: Epoch | null;
    purge: Numbers<'waiting' | 'purged' | 'memory_left_ms' | 'disk_left_ms'> & { waits_for: string | null };
    verdict: Texts<'title' | 'text'> & { absence: string | null };
    repairs: Numbers<RepairCount | 'hints_pending'> & { left_out: Texts<'name' | 'reason'>[] };
    advice: (Texts<'about' | 'name' | 'text' | 'command'> & Flags<'alarm' | 'in_absence'>)[];
    regions: Region[];
    members: Member[];
  };

type Interval = Numbers<'age_ms' | 'ms' | 'gets' | 'writes' | 'errors' | 'timeouts' | 'overloaded' | RepairCount
  | 'register_gets' | 'register_writes'
  | 'unavailable' | 'cpu_us' | 'moved_bytes' | 'moved_records' | `${'get' | 'write'}_p${50 | 99}_us`>;

/** What one node says of one region. */
type LinkReport = Numbers<'members_up' | 'round_trip_ms' | 'sent_bytes_per_s' | 'fetched_bytes_per_s' | 'queue_ms'
  | 'lag_ms' | 'lag_unknown'>;

/** One node's last 10 s (node/io/admin/figures.h). They are `present` if it answers, and they are not old. */
type Figures = Interval & Texts<'admin'> & Flags<'present'> & { id: unknown }
  & Numbers<'keys' | 'disk_bytes' | 'disk_free_bytes' | 'memory_bytes' | 'memory_max'>
  & Numbers<'uptime_ms' | 'layout_version' | 'indexes_building' | 'indexes_memory_full'>
  & { links: LinkReport[] };

/** The sum over all present members, for the last five minutes (node/metrics/levels.h). Registers have a row too. */
type Level = Texts<'level'>
  & Numbers<'reads' | 'writes' | 'fallback_writes' | 'sampled' | 'stale_after_one' | 'stale_after_quorum'>;

type Usage = Numbers<'gets' | 'writes' | 'mean_us' | 'max_us'>;

type Answer = Numbers<'disk_bytes' | 'disk_free_bytes'> & {
  status: Status;
  not_ready: string;
  stalled: boolean;
  cluster: Flags<'gathering'> & { levels: Level[] }
    & { figures: Figures[]; recent: Interval & Numbers<'nodes'>; history: Interval[]; day: Interval[] };
  events: (Numbers<'age_ms'> & Texts<'kind' | 'name'>)[];
  ring: (null | Texts<'owners'> & { members: { id: unknown }[] })[]; // for each loop: node/status/dashboard.c
  shows_names: boolean;
  top: Numbers<'window_ms' | 'requests'> & {
    keys: (Usage & Texts<'bucket' | 'key'> & { register?: true })[];
    clients: (Usage & Texts<'address' | 'token'>)[];
  };
};

type Tone = 'good' | 'busy' | 'warn' | 'bad';

/** From one region to another. It is `whole` if each member that reports reaches all members there. */
type Link = Numbers<'round_trip_ms' | 'bytes_per_s' | 'queue_ms' | 'lag_ms'>
  & Flags<'reported' | 'cut' | 'whole' | 'lag_known'> & { from: Region; to: Region };

/** A line of the verdict. */
type Line = [text: string | (Node | string)[], command?: string];

type Verdict = [tone: Tone | 'paused', title: string, lines: Line[]];

/** `value` gives NaN where there is none. */
type Series = Texts<'name' | 'style'> & { value: (interval: Interval) => number };
