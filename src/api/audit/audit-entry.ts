// What the audit log records, and how a finished call becomes an entry.

import { CairnError } from '../../base/errors.js';
import type { AuditMark, CallObserver } from '../common/call-log.js';

export interface AuditEntry extends AuditMark {
  readonly address: string;
  readonly method: string;
  /** `ok`, or an error code. */
  readonly outcome: string;
}

export type RecordAudit = (entry: AuditEntry) => void;

/** Undefined unless the error refuses the caller. */
export function refusalMark(error: unknown, details: AuditMark['details'] = {}): AuditMark | undefined {
  if (!(error instanceof CairnError)) return undefined;
  if (!['unauthenticated', 'permission_denied'].includes(error.code) && error.reason !== 'write_once') return undefined;
  const account = error.subject?.kind === 'account' ? error.subject.id : undefined;
  return { event: 'refused', account, details: { ...details, reason: error.message } };
}

export function auditObserver(record: RecordAudit): CallObserver {
  return ({ audit, account, peer, method, code }) => {
    if (audit === undefined) return;
    const address = peer.replace(/^\[|\]?:\d+$/g, '');
    record({ ...audit, account: account || audit.account, address, method, outcome: code });
  };
}
