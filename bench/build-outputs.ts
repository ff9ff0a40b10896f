// New blobs that compress like the outputs of a build. They are pieces of a real executable: Node's.

import { createHash, randomBytes, randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { nodeCodePath } from '../test/support/content/node-code.js';
import { type GrpcCall, grpcCall } from './grpc-load.js';
import { byteStreamWrite, type Sha256Digest, writeMessages } from './peers/remote-execution.js';

/** Bytes of data in one message of an upload, as Bazel sends them. */
const bazelPieceBytes = 16 * 1024;

export interface BuildOutput extends Sha256Digest {
  readonly data: Uint8Array;
}

let loaded: Buffer | undefined;

export function nodeExecutable(): Buffer {
  loaded ??= readFileSync(nodeCodePath());
  return loaded;
}

export function buildOutput(size: number): BuildOutput {
  const executable = nodeExecutable();
  const data = Buffer.alloc(size, executable.subarray(randomInt(Math.max(1, executable.length - size))));
  data.set(randomBytes(Math.min(size, 16)));
  return { data, size, sha256: createHash('sha256').update(data).digest('hex') };
}

export function writeCall(blob: BuildOutput, pieceBytes = bazelPieceBytes): GrpcCall {
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < blob.size; at += pieceBytes) pieces.push(blob.data.subarray(at, at + pieceBytes));
  return grpcCall(byteStreamWrite, writeMessages(blob, pieces));
}
