import type { MemberChange } from '../../../src/lib/raft/config-change.js';

const typeOf = { v: 'voter', l: 'learner', r: 'remove', u: 'update' } as const;

export function changes(text: string): MemberChange[] {
  return [...text.matchAll(/([vlru])(\d+)/g)].map(([, type, id]) => ({
    type: typeOf[type as keyof typeof typeOf],
    id: Number(id),
  }));
}
