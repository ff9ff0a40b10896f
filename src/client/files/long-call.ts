// Calls of the file API whose work may outlast the idle timeout. The server then keeps the response alive, and reports a
// failure in the body.

import { CairnError } from '../../base/errors.js';
import { codeOfName } from '../transport/error-codes.js';
import { remoteError } from '../transport/remote-error.js';
import type { FileCalls, HttpCall } from './http-call.js';
import { bodyFailure } from './read-body.js';

/** When the client wants the keep-alives of a slow call to begin. */
const keepAliveAfterSeconds = 2;

interface LateFailure {
  readonly failure?: { readonly code: string; readonly reason?: string; readonly message: string };
}

/** Like `FileCalls.data`. */
export async function longCall<T>(calls: Pick<FileCalls, 'data'>, call: HttpCall): Promise<T> {
  const path = `${call.path}${call.path.includes('?') ? '&' : '?'}keep_alive_after=${keepAliveAfterSeconds}`;
  const data = await calls.data<T & LateFailure>({ ...call, path }).catch((error: unknown) => {
    throw error instanceof CairnError ? error : bodyFailure(error, call.signal);
  });
  const { failure } = data;
  if (failure !== undefined) throw remoteError(codeOfName(failure.code), failure.message, failure.reason);
  return data;
}
