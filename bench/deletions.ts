// The requests that the scenarios of garbage collection share.

import { randomBytes } from 'node:crypto';
import { hashHex } from '../src/base/digest.js';
import { digestBlob } from '../src/lib/blake3/hasher.js';
import { put } from './load.js';
import type { ServerProcess } from './processes.js';

export async function secondsFor(work: () => Promise<void>): Promise<number> {
  const start = performance.now();
  await work();
  return (performance.now() - start) / 1000;
}

export function pathOf(bytes: Uint8Array): string {
  return `/blobs/${hashHex(digestBlob(bytes).hash)}`;
}

export async function deleteBlob({ url }: ServerProcess): Promise<void> {
  const bytes = randomBytes(4096);
  await put(url + pathOf(bytes), bytes);
  await remove(url + pathOf(bytes));
}

export function deleteFile({ url }: ServerProcess, id: string): Promise<void> {
  return remove(`${url}/api/v1/files/${id}`);
}

async function remove(url: string): Promise<void> {
  const response = await fetch(url, { method: 'DELETE' });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`DELETE ${url}: ${response.status}`);
}

export async function blobCount({ url }: ServerProcess): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  return Number(/^cairn_store_blobs (\d+)/m.exec(metrics)![1]);
}
