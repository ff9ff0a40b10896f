// The release check of file clients, whose port may serve no RPC. The OpenAPI document needs no rights, and tiers serve it.

import { errorCode } from '../../base/errors.js';
import { checkRelease } from '../release-check.js';
import { type FileCalls, getCall } from './http-call.js';
import { parseJson } from './read-body.js';

/** See `checkRelease`. */
export function requireCurrentServer(calls: FileCalls, signal: AbortSignal | undefined): Promise<void> {
  return checkRelease(calls, () => releaseOf(calls), signal);
}

async function releaseOf(calls: FileCalls): Promise<string | undefined> {
  try {
    const response = await calls.whole(getCall('/api/v1/openapi.json'));
    return parseJson(response, (json) => (json as { info: { version: string } }).info.version);
  } catch (error) {
    if (errorCode(error) !== 'not_found') throw error;
    return undefined;
  }
}
