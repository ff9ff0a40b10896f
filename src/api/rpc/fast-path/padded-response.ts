// Shows the client of a tier that a unary call makes progress, although its response needs the upstream's. The response
// begins as a message of the greatest possible length. Unknown fields, which every protobuf parser skips, precede and follow
// the real ones: an empty one for each report of progress, and one that fills the rest.

import { CairnError } from '../../../base/errors.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import type { FastPathCall } from './call.js';

/** Field 15, with a length. The response messages reserve that number. */
const paddingTag = (15 << 3) | 2;
const report = Uint8Array.of(paddingTag, 0);
/** Reports in one response. They last an hour. */
const reportsCountMax = 3600;
const envelopeHeadBytes = 5;
/** The tag of the last field, and its length as a varint of four bytes. */
const fillerHeadBytes = 5;

/** `responding` resolves to an envelope whose message has at most `bytesMax`. Returns what is left to send. */
export async function respondWithProgress(
  { watchUpstream }: Pick<BlobDeps, 'watchUpstream'>,
  call: FastPathCall,
  bytesMax: () => number,
  responding: Promise<Uint8Array>,
): Promise<readonly Uint8Array[]> {
  if (watchUpstream === undefined || !call.canSendParts) return [await responding];
  let reportsCount = 0;
  let freeBytes = 0;
  let sending = Promise.resolve();
  const send = (...parts: Uint8Array[]) => {
    sending = sending.then(() => call.sendParts(parts));
    return sending;
  };
  const stop = watchUpstream(() => {
    if (reportsCount === reportsCountMax) return;
    if (reportsCount++ === 0) {
      freeBytes = bytesMax() + reportsCountMax * report.length + fillerHeadBytes;
      void send(envelopeHead(freeBytes));
    }
    freeBytes -= report.length;
    void send(report);
  });
  try {
    const envelope = await responding.finally(stop);
    if (reportsCount === 0) return [envelope];
    const message = envelope.subarray(envelopeHeadBytes);
    if (message.length + fillerHeadBytes > freeBytes) throw new CairnError('internal', 'the response is too long');
    freeBytes -= message.length;
    void send(message);
    return [];
  } finally {
    // The status of a failure also needs a whole message before it.
    if (reportsCount > 0) await send(filler(freeBytes));
  }
}

function envelopeHead(messageBytes: number): Uint8Array {
  const head = new Uint8Array(envelopeHeadBytes);
  new DataView(head.buffer).setUint32(1, messageBytes);
  return head;
}

function filler(bytes: number): Uint8Array {
  const field = new Uint8Array(bytes);
  const length = bytes - fillerHeadBytes;
  field.set([paddingTag, ...[0, 7, 14].map((shift) => 0x80 | ((length >> shift) & 0x7f)), length >> 21]);
  return field;
}
