// Opens the file of `--audit-log`.

import { appendFile } from 'node:fs/promises';
import { AuditLog } from '../../api/audit/audit-log.js';
import { CairnError } from '../../base/errors.js';
import type { Runtime } from '../config/runtime.js';

/** Throws `failed_precondition` if the file cannot be written, so that a server never runs unaudited from its start. */
export async function openAuditLog(path: string, { clock, logger }: Runtime): Promise<AuditLog> {
  const append = (text: string) => appendFile(path, text, { mode: 0o600 });
  await append('').catch((cause: Error) => {
    throw new CairnError('failed_precondition', `the audit log cannot be written: ${cause.message}`, { cause });
  });
  return new AuditLog({ append, clock, logger });
}
