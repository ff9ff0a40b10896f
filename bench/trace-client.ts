// Makes Bazel's calls for the lookups of a trace. After a hit it downloads the outputs. After a miss it uploads those that
// the server lacks, and then the result.

import { BinaryReader } from '@bufbuild/protobuf/wire';
import { writeCall } from './build-outputs.js';
import type { TracedAction, TracedOutput } from './build-trace.js';
import { type GrpcConnection, GrpcFailure, grpcCall } from './grpc-load.js';
import * as api from './peers/remote-execution.js';

const notFound = 5;
const envelopeBytes = 5;

export type Caller = Pick<GrpcConnection, 'call'>;

export class WrongBytes extends Error {}

export class TraceClient {
  lookups = 0;
  hits = 0;
  /** Hits whose outputs were gone before their download. */
  lostHits = 0;
  uploadedBytes = 0;
  /** The time from each miss until its result was stored. */
  readonly storeMilliseconds: number[] = [];
  /** The errors of the stores that the server refused. */
  readonly refusals: string[] = [];

  /** `messageBytes` is the data in one message of an upload. The default is Bazel's. */
  constructor(
    private readonly messageBytes?: number,
    private readonly instance = '',
  ) {}

  /** Throws if a download is wrong, if a read fails, or if the connection closes. */
  async lookUp(connection: Caller, action: TracedAction): Promise<void> {
    const isHit = await isFound(
      call(connection, api.getActionResult, api.getActionResultMessage(action.digest, this.instance)),
    );
    this.lookups++;
    if (!isHit) return this.#store(connection, action);
    if (await isFound(Promise.all(action.outputs.map((output) => download(connection, output))))) this.hits++;
    else this.lostHits++;
  }

  async #store(connection: Caller, { digest, outputs }: TracedAction): Promise<void> {
    const start = performance.now();
    try {
      const response = await call(connection, api.findMissingBlobs, api.findMissingMessage(outputs));
      const missing = outputs.filter(({ sha256 }) => response.includes(sha256));
      await Promise.all(
        missing.map((output) => connection.call(writeCall({ ...output, data: output.content() }, this.messageBytes))),
      );
      await call(connection, api.updateActionResult, api.actionResultMessage(digest, outputs, this.instance));
      for (const { size } of missing) this.uploadedBytes += size;
      this.storeMilliseconds.push(performance.now() - start);
    } catch (error) {
      if (!(error instanceof GrpcFailure)) throw error;
      this.refusals.push(error.message);
    }
  }
}

async function download(connection: Caller, output: TracedOutput): Promise<void> {
  let rest = await call(connection, api.byteStreamRead, api.readMessage(output));
  let expected = output.content();
  while (rest.length > 0) {
    const end = envelopeBytes + rest.readUInt32BE(1);
    // A `ReadResponse` has one field.
    const reader = new BinaryReader(rest.subarray(envelopeBytes, end));
    reader.tag();
    const data = reader.bytes();
    if (!expected.subarray(0, data.length).equals(data)) throw new WrongBytes(`${output.sha256} has other bytes`);
    [rest, expected] = [rest.subarray(end), expected.subarray(data.length)];
  }
  if (expected.length > 0) throw new WrongBytes(`${output.sha256} lacks ${expected.length} bytes`);
}

async function call(connection: Caller, path: string, message: Uint8Array): Promise<Buffer> {
  const body: Buffer[] = [];
  await connection.call(grpcCall(path, [message]), body);
  return Buffer.concat(body);
}

async function isFound(calling: Promise<unknown>): Promise<boolean> {
  try {
    await calling;
    return true;
  } catch (error) {
    if (error instanceof GrpcFailure && error.status === notFound) return false;
    throw error;
  }
}
