// SPDX-License-Identifier: Apache-2.0
import type { Client } from './index.js';

/** A temporary cluster for the tests of an application. */
export interface Throwaway {
  /** Where clients connect, as 'host:port'. */
  readonly address: string;
  /** A client of this cluster, which `stop` closes. */
  readonly client: Client;
  /**
   * Deletes the keys and the registers of all buckets. Secondary indexes stay, because an application declares them
   * only at its start. But a cluster may have only 256, so this keeps just the 64 oldest and the 64 newest.
   */
  clear(): Promise<void>;
  /** Ends the nodes, and deletes their data. */
  stop(): Promise<void>;
}

/**
 * Runs `shoald --throwaway` with these flags at a free port, and waits until it is ready. The cluster
 * ends with `stop`, or at the latest with this process.
 *
 * The variable SHOALD names the program if it is not on the PATH. With SHOALD_IMAGE, Docker runs it
 * from that image.
 */
export function throwaway(...flags: string[]): Promise<Throwaway>;
