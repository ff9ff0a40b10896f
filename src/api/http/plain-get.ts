// The same answer as that of `small-get.ts` or `read-blob.ts`, byte for byte, to a request that Node's server has not seen.

import type { Socket } from 'node:net';
import { BufferPool } from '../../base/async/buffer-pool.js';
import type { BlobHandle } from '../../base/blob-store.js';
import { dateAt } from '../../base/clock.js';
import { hashHex } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { ByteRange } from '../../base/range.js';
import type { OtherCall } from '../common/call-log.js';
import type { PlainGet } from '../common/plain-gets.js';
import { contentRange } from './byte-ranges.js';
import type { ReadBlobDeps } from './read-blob.js';
import { blobHeaders, recorded, type SmallGetDeps } from './small-get.js';

type Deps = SmallGetDeps & Pick<ReadBlobDeps, 'store'>;

/** More than the longest head, which stands right before the bytes. */
const headRoom = 512;
const wholeBytes = headRoom + limits.fastPathCopiedBytesMax;
const wholeSpares = new BufferPool(wholeBytes * limits.fastPathPoolCountMax);
const rangeRoom = headRoom + limits.promptReadBytesMax;
const rangeSpares = new BufferPool(limits.bufferPoolBytesMax);
const encoder = new TextEncoder();
const keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${limits.idleConnectionMillisecondsMax / 1000}\r\n\r\n`;

/** Whether it was answered; if not, nothing was done. Never rejects. */
export function answerPlainGet(deps: Deps, get: PlainGet, socket: Socket): boolean | Promise<boolean> {
  if (!deps.authorizer.isOpen()) return false;
  return get.range === undefined ? answerWhole(deps, get, socket) : answerRange(deps, get, get.range, socket);
}

function answerWhole(deps: Deps, get: PlainGet, socket: Socket): boolean {
  const started = deps.clock.monotonic();
  const memory = wholeSpares.take(wholeBytes);
  const size = deps.store.readNow?.(get.hash, memory.subarray(headRoom));
  if (size === undefined) {
    wholeSpares.give(memory);
    return false;
  }
  const body = { start: headRoom, end: headRoom + size };
  send(deps, get, socket, { size, started, memory, body, spares: wholeSpares });
  return true;
}

/** Only what is read at once for anybody. If something is wrong with the blob or the range, those tell who answer instead. */
async function answerRange(deps: Deps, get: PlainGet, range: ByteRange, socket: Socket): Promise<boolean> {
  const { store, clock } = deps;
  const started = clock.monotonic();
  if (range.start >= range.end || range.end - range.start > limits.firstReadBytes) return false;
  const handle = await store.open(get.hash).catch(() => undefined);
  if (handle === undefined) return false;
  const memory = rangeSpares.take(rangeRoom);
  const body = await readInto(memory, handle, range).catch(() => undefined);
  await handle.close().catch(() => {});
  if (body === undefined) {
    rangeSpares.give(memory);
    return false;
  }
  send(deps, get, socket, { size: handle.digest.size, started, memory, body, spares: rangeSpares });
  return true;
}

/** Returns where in the memory the bytes lie, with room for a head before them. Undefined for a range that reaches beyond the blob. */
async function readInto(memory: Uint8Array, handle: BlobHandle, range: ByteRange): Promise<ByteRange | undefined> {
  if (range.end > handle.digest.size) return undefined;
  const bytes = await handle.read(range, memory.subarray(headRoom));
  const isInPlace = bytes.buffer === memory.buffer;
  if (!isInPlace) memory.set(bytes, headRoom);
  const start = isInPlace ? bytes.byteOffset - memory.byteOffset : headRoom;
  return { start, end: start + bytes.length };
}

interface Found {
  /** Of the whole blob. */
  readonly size: number;
  readonly started: number;
  /** Goes back to `spares` as soon as the system has a copy of all of it. */
  readonly memory: Uint8Array;
  readonly spares: BufferPool;
  /** Where the bytes lie in it. There is room for a head before them. */
  readonly body: ByteRange;
}

function send(deps: Deps, { hash, range }: PlainGet, socket: Socket, found: Found): void {
  const { size, started, memory, spares, body } = found;
  const length = body.end - body.start;
  const record = recorded(deps, { socket, size: length, started });
  const status = range === undefined ? '200 OK' : '206 Partial Content';
  const extra = range === undefined ? '' : `content-range: ${contentRange(range, size)}\r\n`;
  const head = encoder.encode(headOf(status, hashHex(hash), length, extra, deps.clock.now()));
  const start = body.start - head.length;
  memory.set(head, start);
  let failure: OtherCall['code'] = 'canceled';
  let cancelTimeout = () => {};
  socket.write(memory.subarray(start, body.end), (error) => {
    cancelTimeout();
    record(error ? failure : 'ok');
  });
  if (socket.writableLength === 0) spares.give(memory);
  else {
    cancelTimeout = deps.clock.after(limits.stalledBodyMillisecondsMax, () => {
      failure = 'timeout';
      socket.destroy();
    });
  }
}

function headOf(status: string, hex: string, length: number, extra: string, now: number): string {
  let head = `HTTP/1.1 ${status}\r\n`;
  for (const [name, value] of Object.entries(blobHeaders(hex, length))) head += `${name}: ${value}\r\n`;
  return `${head}${extra}Date: ${dateOf(now)}\r\n${keepAlive}`;
}

let [dateSecond, date] = [-1, ''];

/** Made anew once a second. */
function dateOf(now: number): string {
  const second = Math.floor(now / 1000);
  if (second !== dateSecond) [dateSecond, date] = [second, dateAt(now).toUTCString()];
  return date;
}
