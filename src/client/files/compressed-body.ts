// Request body compression, for clients that enable it.

import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { limits } from '../../base/limits.js';
import type { SentBody } from './http-call.js';

/** Compresses the body with gzip if that makes it smaller. */
export async function compressed(sent: SentBody): Promise<SentBody> {
  if (sent.body.length < limits.fileCompressBytesMin) return sent;
  const shorter = await promisify(gzip)(sent.body, { level: 1 });
  if (shorter.length >= sent.body.length) return sent;
  return { body: shorter, headers: { ...sent.headers, 'content-encoding': 'gzip' } };
}
