// The members of the metadata Raft group and their replication lag.

import { useTexts } from '../state/preferences.js';

/** The response of `api/v1/raft/status`. */
export interface RaftStatus {
  readonly node_id: string;
  readonly state: 'Leader' | 'Follower' | 'Candidate' | 'Learner';
  readonly term: number;
  readonly leader_id: string;
  readonly commit_index: number;
  readonly peers: readonly { readonly node_id: string; readonly match_index: number }[];
}

export function RaftGroup({ status }: { readonly status: RaftStatus }) {
  const texts = useTexts();
  const { node_id: own, leader_id: leader, commit_index: last, peers, term } = status;
  if (peers.length === 0) return null;
  const members = [...new Map([[own, last], ...peers.map((peer) => [peer.node_id, peer.match_index] as const)])];
  return (
    <section>
      <h2>
        {texts.cluster.group} <span class="quiet">{texts.cluster.term(term)}</span>
      </h2>
      <table class="listing" aria-label={texts.cluster.group}>
        <tbody>
          {members.sort().map(([name, match]) => (
            <tr key={name}>
              <td>{name}</td>
              <td>{name === leader && texts.cluster.leads}</td>
              <td class="quiet">{texts.cluster.behind(Math.max(0, last - match))}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
