// Downloads one file version, resuming after each interruption. All responses must have the same ETag.

import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import type { FileCheck } from './checked-download.js';
import type { Download } from './download.js';
import { bodyFailure } from './read-body.js';
import { isWhole } from './requested-range.js';

/** A response body. The caller must consume or destroy it. */
export interface DownloadBody extends AsyncIterable<Uint8Array> {
  destroy(): void;
}

export interface OpenedDownload {
  readonly body: DownloadBody;
  readonly tag: string | undefined;
}

export interface ResumedDownload {
  readonly size: number;
  /** `size` is only an upper bound, as for a range. The download then ends with the first complete response. */
  readonly mayBeShorter?: boolean;
  readonly signal: AbortSignal | undefined;
  /** Opens the content from `start`. With `tag`, the ETag must match. Retries until it gets a response. */
  open(start: number, tag: string | undefined): Promise<OpenedDownload>;
}

/** Fails like `open`, with `unavailable` after repeated responses without data, and with `corrupt` on excess bytes. */
export async function* resumedDownload({
  size,
  mayBeShorter,
  signal,
  open,
}: ResumedDownload): AsyncGenerator<Uint8Array> {
  let tag: string | undefined;
  let stalls = 0;
  let at = 0;
  do {
    const begun = at;
    const opened = await open(at, tag);
    tag ??= opened.tag;
    try {
      for await (const piece of opened.body) {
        at += piece.length;
        if (at > size) throw new CairnError('corrupt', `the file has ${size} bytes, and the server sent more`);
        yield piece;
      }
      if (mayBeShorter || at === size) return;
      if (at === begun) throw new CairnError('unavailable', `the response has no data at offset ${at}`);
    } catch (cause) {
      const error = bodyFailure(cause, signal);
      stalls = at === begun ? stalls + 1 : 0;
      if (error.code !== 'unavailable' || stalls >= clientLimits.fileStalledAttemptsCountMax) throw error;
    } finally {
      opened.body.destroy();
    }
  } while (at < size);
}

/** Like `resumedDownload`, from a response that is already open. `destroy` closes whichever response is current. */
function resumedFrom(
  first: OpenedDownload,
  { open, ...download }: ResumedDownload,
): { readonly pieces: AsyncGenerator<Uint8Array>; destroy(): void } {
  const unread = [first];
  let [current, isDestroyed] = [first, false];
  return {
    pieces: resumedDownload({
      async open(start, tag) {
        if (!isDestroyed) current = unread.pop() ?? (await open(start, tag));
        if (!isDestroyed) return current;
        current.body.destroy();
        throw new CairnError('canceled', 'the download was closed');
      },
      ...download,
    }),
    destroy() {
      isDestroyed = true;
      current.body.destroy();
    },
  };
}

interface RangeRequest {
  readonly start?: number | undefined;
  readonly length?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What the clients for Node and browsers do differently. */
export interface DownloadSteps {
  request(path: string, options: RangeRequest, tag: string | undefined): Promise<OpenedDownload>;
  /** Called for a whole file. `response` replaces the first one. */
  openWhole(): Promise<FileCheck & Pick<ResumedDownload, 'size' | 'mayBeShorter'> & { response?: OpenedDownload }>;
}

/** Continues a download from its first response, and closes that on a failure. Only a whole file is verified. */
export async function continueDownload(
  first: OpenedDownload & { readonly path: string },
  { start = 0, length, signal }: RangeRequest,
  { request, openWhole }: DownloadSteps,
): Promise<Download> {
  const { path } = first;
  const isRange = !isWhole({ start, length });
  const open = (at: number, tag: string | undefined) => {
    // The next response might belong to other content.
    if (isRange && tag === undefined)
      throw new CairnError('unavailable', 'the response was interrupted, and has no ETag');
    return request(path, { start: start + at, length: length && length - at, signal }, tag);
  };
  if (isRange) {
    const size = length ?? Number.POSITIVE_INFINITY;
    return { content: {}, ...resumedFrom(first, { size, mayBeShorter: true, signal, open }) };
  }
  try {
    const { content, check, response = first, ...extent } = await openWhole();
    const { pieces, destroy } = resumedFrom(response, { signal, open, ...extent });
    return { content, path, pieces: check(pieces), destroy };
  } catch (error) {
    first.body.destroy();
    throw error;
  }
}
