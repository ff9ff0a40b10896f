// Maps the outcome of a Raft proposal to a metadata result or error.

import { CairnError } from '../../base/errors.js';
import type { ProposalOutcome } from '../../lib/raft/driver-deps.js';
import type { ProposalRefusal } from '../../lib/raft/raft-core.js';
import type { KvOutcome } from '../apply-entries.js';

/** Settles a promise with the outcome. `unavailable`: the proposal is not in the log. `timeout`: its outcome is unknown. */
export function settled(
  resolve: (outcome: KvOutcome) => void,
  reject: (error: CairnError) => void,
): (outcome: ProposalOutcome<KvOutcome>) => void {
  return (outcome) => {
    if (outcome.kind === 'applied') resolve(outcome.result);
    else if (outcome.kind === 'superseded') reject(noLeader());
    else if (outcome.kind === 'unknown') reject(new CairnError('timeout', 'the Raft group did not respond in time'));
    else reject(refusalError(outcome.reason));
  };
}

function refusalError(reason: ProposalRefusal | 'stopped'): CairnError {
  switch (reason) {
    case 'not_leader':
    case 'transferring':
    case 'stopped':
      return noLeader();
    case 'overloaded':
      return new CairnError('overloaded', 'too many Raft proposals are pending');
    case 'too_large':
      return new CairnError('too_large', 'the transaction is too large for the log');
    case 'version':
      return new CairnError('failed_precondition', 'not all nodes support this yet');
    case 'config_pending':
      return new CairnError('conflict', 'another membership change is in progress');
    case 'config_invalid':
      return new CairnError('invalid_argument', 'invalid membership change');
  }
}

export function noLeader(): CairnError {
  const subject = { kind: 'leader', id: '' } as const;
  return new CairnError('unavailable', 'no leader of the group can be reached', { subject });
}
