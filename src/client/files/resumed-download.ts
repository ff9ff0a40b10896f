// Downloads one file version, resuming after each interruption. All responses must have the same ETag.

import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import type { DownloadBody } from './adaptive-body.js';
import { bodyFailure } from './read-body.js';

export interface OpenedDownload {
  readonly body: DownloadBody;
  readonly tag: string | undefined;
}

export interface ResumedDownload {
  readonly size: number;
  readonly signal: AbortSignal | undefined;
  /** Opens the content from `start`. With `tag`, the ETag must match. Retries until it gets a response. */
  open(start: number, tag: string | undefined): Promise<OpenedDownload>;
}

/** Fails like `open`, with `unavailable` after repeated responses without data, and with `corrupt` on excess bytes. */
export async function* resumedDownload({ size, signal, open }: ResumedDownload): AsyncGenerator<Uint8Array> {
  let tag: string | undefined;
  let stalls = 0;
  for (let at = 0; at < size; ) {
    const begun = at;
    const opened = await open(at, tag);
    tag ??= opened.tag;
    try {
      for await (const piece of opened.body) {
        at += piece.length;
        if (at > size) throw new CairnError('corrupt', `the file has ${size} bytes, and the server sent more`);
        yield piece;
      }
      if (at === begun) throw new CairnError('unavailable', `the response has no data at offset ${at}`);
    } catch (cause) {
      const error = bodyFailure(cause, signal);
      stalls = at === begun ? stalls + 1 : 0;
      if (error.code !== 'unavailable' || stalls >= clientLimits.fileStalledAttemptsCountMax) throw error;
    } finally {
      opened.body.destroy();
    }
  }
}
