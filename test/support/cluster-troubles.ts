// What can happen to one server of a cluster while the others go on.

import { type Host, losePackets } from './own-network.js';
import type { RaftProcesses } from './raft-processes.js';
import type { SmallDisk } from './small-disk.js';

export interface TroubleDeps {
  readonly group: RaftProcesses;
  /** Those that the servers run on; empty when they all run here, where connections cannot be cut. */
  readonly hosts: readonly Host[];
  /** Those that can be filled, by the names of their servers. */
  readonly disks: ReadonlyMap<string, SmallDisk>;
  /** Resolves when all blobs have their copies. */
  settled(): Promise<void>;
}

export interface Trouble {
  readonly what: string;
  /** The only server that it can happen to. */
  readonly only?: string;
  /** Begins it, and answers how to end it. */
  begin(name: string): Promise<() => unknown>;
}

export function clusterTroubles({ group, hosts, disks, settled }: TroubleDeps): readonly Trouble[] {
  const cut = (what: string, ways: { readonly from: boolean; readonly to: boolean }): Trouble => ({
    what,
    async begin(name) {
      const host = hosts[group.names.indexOf(name)]!;
      const ends = hosts.flatMap((other) => [
        ...(ways.from && other !== host ? [losePackets(host, other)] : []),
        ...(ways.to && other !== host ? [losePackets(other, host)] : []),
      ]);
      return () => {
        for (const end of ends) end();
      };
    },
  });
  const cuts = [
    cut('is cut off from the others', { from: true, to: true }),
    cut('hears nothing from the others', { from: false, to: true }),
    cut('is not heard by the others', { from: true, to: false }),
  ];
  return [
    {
      what: 'is killed',
      async begin(name) {
        await group.kill(name);
        return () => group.start(name);
      },
    },
    ...(hosts.length > 0 ? cuts : []),
    {
      what: 'is stopped',
      async begin(name) {
        await group.kill(name, 'SIGTERM');
        return () => group.start(name);
      },
    },
    {
      what: 'hangs',
      async begin(name) {
        group.signal(name, 'SIGSTOP');
        return () => group.signal(name, 'SIGCONT');
      },
    },
    ...[...disks].map(([only, disk]) => ({
      what: 'has a full disk',
      only,
      async begin() {
        await disk.fill();
        return () => disk.makeSpace();
      },
    })),
    {
      what: 'loses its disk',
      async begin(name) {
        // One copy less is what a cluster stands, and not two.
        await settled();
        await group.kill(name);
        return async () => {
          await group.startEmpty(name);
          await settled();
        };
      },
    },
  ];
}
