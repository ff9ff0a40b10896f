// Compression of the parts of an upload. Each part measures the link: its time on the link is the time of the request,
// less the time that the server reports for its own work.

import { concatBytes } from '../../base/bytes.js';
import { callLimits } from '../../base/limits/call.js';
import { clientLimits } from '../../base/limits/client.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { probeHeader } from '../../base/network/envelope.js';
import { idleMilliseconds } from '../../base/node/idle-time.js';
import { mib } from '../../base/units.js';
import { frameInto } from '../../lib/zstd/compress-in-steps.js';
import { frameBytesMax } from '../../lib/zstd/frame-format.js';
import type { Link } from '../transport/link.js';
import type { HttpCall, StreamedBody } from './http-call.js';
import { PartBuffer } from './part-buffer.js';

/** Each part costs the server syncs, and on a busy machine, probes may never reach a decision. */
const probesInRowCountMax = 3;
/** A busy machine also makes a link look changed, so a session gets further probes only after this many bytes. */
const probeSpacingBytes = 64 * mib;

/**
 * Returns the function that sizes the parts of one session. Parts are short while the link is probed. Compressed parts stay
 * within what a server decompresses at any ratio.
 */
export function partSizer(link: Link): (readyBytes: number, wantedBytes?: number) => number {
  let [probesCount, sentBytes] = [0, 0];
  return (readyBytes, wantedBytes = readyBytes) => {
    if (!probesParts(link) && sentBytes >= probeSpacingBytes) [probesCount, sentBytes] = [0, 0];
    if (probesParts(link) && readyBytes > 2 * transferLimits.linkProbePartBytes && probesCount++ < probesInRowCountMax)
      return transferLimits.linkProbePartBytes;
    const bytes = link.compressesRequests ? Math.min(wantedBytes, callLimits.decodedBodyBytesFree) : wantedBytes;
    sentBytes += bytes;
    return bytes;
  };
}

const probesParts = (link: Link) => link.probesRequests && !link.hasFailedProbe;

interface PartResponse {
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

/** Sends a part of `partBytes` with `send`, compressed if the link calls for it. */
export async function sendPart<Call extends HttpCall<StreamedBody>, Response extends PartResponse>(
  link: Link,
  call: Call,
  partBytes: number,
  send: (call: Call) => Promise<Response>,
): Promise<Response> {
  const { body, headers: { 'content-length': _, ...headers } = {} } = call;
  const isProbe = !call.isWholeFile && probesParts(link) && partBytes === transferLimits.linkProbePartBytes;
  const compresses = !isProbe && link.compressesRequests && partBytes >= clientLimits.fileCompressBytesMin;
  let sentBytes = partBytes;
  async function* frames(): AsyncGenerator<Uint8Array> {
    sentBytes = 0;
    for await (const frame of framesOfBody(body!)) {
      sentBytes += frame.length;
      yield frame;
    }
  }
  const encoded = { ...headers, 'content-encoding': 'zstd' };
  let sent = isProbe ? { ...call, headers: { ...call.headers, [probeHeader]: '1' } } : call;
  if (compresses && call.isWholeFile) {
    // A body with a length costs the server less, and a plain one least.
    const whole = await joined(frames());
    if (whole.length < partBytes) sent = { ...call, headers: encoded, body: whole };
  } else if (compresses) sent = { ...call, headers: encoded, body: frames };
  const begun = idleMilliseconds();
  try {
    const response = await send(sent);
    const work = /\bwork;dur=([\d.]+)/.exec(String(response.headers['server-timing']))?.[1];
    // A proxy may drop the server's time, without which there is nothing to probe for. The time of a short part is mostly latency.
    if (work === undefined && !call.isWholeFile) link.hasFailedProbe = true;
    if (work !== undefined && partBytes >= transferLimits.linkPieceBytes) {
      link.up.transferred(sentBytes, Math.max(0, idleMilliseconds() - begun - Number(work)));
    }
    return response;
  } catch (error) {
    // The server keeps nothing of an interrupted probe.
    if (isProbe) link.hasFailedProbe = true;
    throw error;
  }
}

async function joined(frames: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  return concatBytes(await Array.fromAsync(frames, (frame) => new Uint8Array(frame)));
}

/** Each frame is valid only until the next one is requested. */
async function* framesOfBody(body: StreamedBody): AsyncGenerator<Uint8Array> {
  const contents = new PartBuffer(transferLimits.zstdFrameContentBytes);
  const target = new Uint8Array(frameBytesMax(transferLimits.zstdFrameContentBytes));
  for await (const piece of body instanceof Uint8Array ? [body] : typeof body === 'function' ? body() : body) {
    for (const content of contents.add(piece)) yield await frameInto(target, content);
  }
  const last = contents.rest();
  if (last.length > 0) yield await frameInto(target, last);
}
