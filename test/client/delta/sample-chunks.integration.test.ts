import { createClient } from '@connectrpc/connect';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { ChunkLists } from '../../../src/api/rpc/delta/chunk-lists.js';
import { type CairnClient, connect } from '../../../src/client/client.js';
import type { DeltaServiceClient } from '../../../src/client/delta/compare-chunks.js';
import { sampledUploadBytesMin } from '../../../src/client/delta/delta-client.js';
import { looksUnrelated } from '../../../src/client/delta/sample-chunks.js';
import { transportOver } from '../../../src/client/grpc/connect-transport.js';
import { type ClientTransport, openNodeTransport } from '../../../src/client/node-transport.js';
import type { StoredContent } from '../../../src/client/transport/delta-calls.js';
import { DeltaService } from '../../../src/gen/cairn/v1/delta_service_pb.js';
import { noise } from '../../support/content/edits.js';
import { serve, WatchedStore } from '../../support/servers/served.js';

const mib = 2 ** 20;
const stored = noise(1, 32 * mib);
const other = noise(2, stored.length);

let served: Awaited<ReturnType<typeof serve>>;
let client: CairnClient;
let transport: ClientTransport;
let service: DeltaServiceClient;
let base: StoredContent;

beforeAll(async () => {
  served = await serve(new WatchedStore());
  client = connect(served.url);
  transport = openNodeTransport(served.url);
  service = createClient(DeltaService, transportOver(transport));
  base = { kind: 'blob', hash: (await client.put(stored)).digest.hash };
});

afterAll(async () => {
  client.close();
  transport.close();
  await served.server.close();
});

/** Unrelated content, into which these ranges of the base are copied. */
function sharing(...copies: (readonly [from: number, to: number, length: number])[]): Buffer {
  const content = Buffer.from(other);
  for (const [from, to, length] of copies) stored.copy(content, to, from, from + length);
  return content;
}

const sample = (content: Buffer, via: Pick<DeltaServiceClient, 'listChunks'> = service, bases = [base]) =>
  looksUnrelated(via, content.length, { bases, open: () => content });

it.each([
  { name: 'nothing', copies: [], want: true },
  { name: 'its last eighth, at the start', copies: [[28 * mib, 777, 4 * mib]], want: false },
  { name: 'its first eighth, at the end', copies: [[12_345, 28 * mib, 4 * mib]], want: false },
  {
    name: 'an eighth in short regions',
    copies: Array.from({ length: 32 }, (_, i) => [(31 - i) * 1_000_003, i * 999_331, mib / 8] as const),
    want: false,
  },
] as const)('judges content that has $name of the base', async ({ copies, want }) => {
  expect(await sample(sharing(...copies))).toBe(want);
});

it('draws no conclusion from a missing base, or from a server that ignores the stride', async () => {
  const missing: StoredContent = { kind: 'manifest', hash: base.hash };
  expect(await sample(other, service, [base, missing])).toBe(false);
  const listChunks: DeltaServiceClient['listChunks'] = (request) => service.listChunks({ ...request, strideBytes: 0n });
  expect(await sample(other, { listChunks })).toBe(false);
});

it('skips the whole chunk list of an unrelated base in a large upload', async () => {
  const [page, samplePage] = [vi.spyOn(ChunkLists.prototype, 'page'), vi.spyOn(ChunkLists.prototype, 'sample')];
  onTestFinished(() => void vi.restoreAllMocks());
  const content = Buffer.alloc(sampledUploadBytesMin);
  const files = await client.files();
  await files.upload('file', stored);
  await files.upload('file', content);
  expect(samplePage).toHaveBeenCalled();
  samplePage.mockClear();
  await client.put(content, { like: base.hash });
  expect(samplePage).toHaveBeenCalled();
  expect(page).not.toHaveBeenCalled();
});
