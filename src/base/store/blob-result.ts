// The result of one blob in a batch, where a refusal is a value, so that the other blobs are not affected.

import { CairnError } from '../errors.js';
import type { WriteResult } from './blob-store.js';

export type BlobResult = WriteResult | CairnError;

/** The result of a batch of one blob. Throws its refusal. */
export function onlyResult([result]: readonly BlobResult[]): WriteResult {
  if (result instanceof CairnError) throw result;
  return result!;
}

/** Any other error means a bug, and is thrown again. */
export function asRefusal(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  throw error;
}
