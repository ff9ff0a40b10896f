// Short ways to write the operations of a history.

import type { HistoryOperation, RegisterOperation, RegisterValue } from './linearizability.js';

export const read = (value: RegisterValue): RegisterOperation => ({ kind: 'read', value });
export const write = (value: RegisterValue): RegisterOperation => ({ kind: 'write', value });
export const cas = (from: RegisterValue, to: RegisterValue, swapped?: boolean): RegisterOperation => {
  return { kind: 'cas', from, to, swapped };
};
export const during = (
  called: number,
  returned: number | undefined,
  operation: RegisterOperation,
): HistoryOperation => {
  return { operation, called, returned };
};
