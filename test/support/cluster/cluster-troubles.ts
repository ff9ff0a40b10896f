// Faults to inject into one server of a cluster while the others keep running.

import type { SmallDisk } from '../disk/small-disk.js';
import { type Host, losePackets } from '../network/own-network.js';
import type { RaftProcesses } from './raft-processes.js';

export interface TroubleDeps {
  readonly group: RaftProcesses;
  /** The servers' hosts. Empty if all run on this one, where the network cannot be partitioned. */
  readonly hosts: readonly Host[];
  /** Disks that can be filled, by server name. */
  readonly disks: ReadonlyMap<string, SmallDisk>;
}

export interface Trouble {
  readonly what: string;
  /** Restricts the fault to this server. */
  readonly only?: string;
  /** Injects the fault and returns a function that heals it. */
  begin(name: string): Promise<() => unknown>;
}

export function clusterTroubles({ group, hosts, disks }: TroubleDeps): readonly Trouble[] {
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
        // The cluster tolerates the loss of one replica, not two.
        await group.settled();
        await group.kill(name);
        return async () => {
          await group.startEmpty(name);
          await group.settled();
        };
      },
    },
  ];
}
