// Differential test of the fast path against the general handler: the same random calls go to two otherwise identical
// servers. Both must return the same status, headers, messages, trailers and errors, write the same call records, and
// store the same blobs.

import { type ClientHttp2Session, connect } from 'node:http2';
import { afterAll, beforeAll, expect } from 'vitest';
import { failedLoginByNameMilliseconds } from '../../../../src/api/auth/failed-logins.js';
import type { CallRecord } from '../../../../src/api/common/call-log.js';
import { type BlobHash, hashesEqual } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import type { BlobHandle, BlobSource, WriteOptions, WriteResult } from '../../../../src/base/store/blob-store.js';
import { textKey } from '../../../../src/meta/keys.js';
import { KvState } from '../../../../src/meta/kv-state.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import { freshBlob } from '../../../conformance/wire-blobs.js';
import { basic, testAccounts } from '../../../support/access/accounts.js';
import { MemoryRowDb } from '../../../support/metadata/memory-row-db.js';
import { withinAMinute } from '../../../support/simulation/hang.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';
import { type RpcServer, startRpcServer } from '../rpc-server.js';
import { type KnownBlobs, knownKeys, type RandomCall, randomCall, unary } from './random-calls.js';
import { rawCall } from './raw-call.js';

const concurrentCalls = 12;

const known: KnownBlobs = {
  stored: [0, 1, 100, 4096, 65_536, 65_537, 300_000, 1_500_000].map((size) => freshBlob(size)),
  damaged: freshBlob(900_000),
  refused: freshBlob(100),
};

/** Reads of one blob fail halfway, and so do writes of another. */
class FailingStore extends MemoryStore {
  override async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    const handle = await super.open(hash);
    if (handle === undefined || !hashesEqual(hash, known.damaged.digest.hash)) return handle;
    return {
      ...handle,
      digest: handle.digest,
      localPath: undefined,
      close: () => handle.close(),
      read: async (range) => {
        if (range.end > 500_000) throw new CairnError('corrupt', 'a block is damaged');
        return handle.read(range);
      },
    };
  }

  override async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const result = super.write(source, options);
    if (options.expect === undefined || !hashesEqual(options.expect.hash, known.refused.digest.hash)) return result;
    await result;
    await this.delete([known.refused.digest.hash]);
    throw new CairnError('no_space', 'the disk is full');
  }
}

interface Side {
  readonly server: RpcServer;
  readonly session: ClientHttp2Session;
  readonly spentToken: string;
  /** Additional headers of a call, by the token that it presents. */
  readonly presents: Partial<Record<RandomCall['token'], string>>;
  close(): Promise<void>;
  /** Advances the clock until failed logins no longer count. */
  forgetFailures(): void;
}

async function startSide(withFastPath: boolean, kind: 'optional' | 'required' | 'accounts'): Promise<Side> {
  const store = new FailingStore();
  for (const { bytes } of [...known.stored, known.damaged]) await store.write(bytes);
  const test = await testAccounts();
  if (kind === 'accounts') for (const [name, role] of accountRoles) await test.add(name, role);
  const transportTokens = kind === 'required' ? 'required' : 'optional';
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'here');
  for (const key of knownKeys) {
    await kv.txn({
      success: [{ kind: 'put', key: textKey(key), value: new Uint8Array(key === 'file/large' ? 300_000 : 3) }],
    });
  }
  const server = await startRpcServer({
    withFastPath,
    transportTokens,
    store,
    kv,
    authorizer: test.accounts.authorizer,
  });
  // With the default of 10 MB, a session with unsent uploads refuses the headers of early responses.
  const session = connect(server.baseUrl, { maxSessionMemory: 1024 });
  const spentToken = server.deps.tokens.issue();
  server.deps.tokens.redeem(spentToken, undefined);
  const presents =
    kind === 'accounts' ? { fresh: basic('wren'), spent: basic('rob'), foreign: basic('wren', 'wrong horse') } : {};
  const close = async () => {
    await test.accounts.close();
    await kv.close();
  };
  const forgetFailures = () => test.clock.pass(concurrentCalls * failedLoginByNameMilliseconds);
  return { server, session, spentToken, presents, close, forgetFailures };
}

const accountRoles = [
  ['root', 'admin'],
  ['wren', 'writer'],
  ['rob', 'reader'],
] as const;

type Pair = readonly [fastPath: Side, general: Side];

/** Calls that the client resets use separate servers, because their progress depends on timing. */
let sides: Record<'optional' | 'required' | 'accounts' | 'reset', Pair>;

beforeAll(async () => {
  sides = {
    optional: [await startSide(true, 'optional'), await startSide(false, 'optional')],
    required: [await startSide(true, 'required'), await startSide(false, 'required')],
    accounts: [await startSide(true, 'accounts'), await startSide(false, 'accounts')],
    reset: [await startSide(true, 'optional'), await startSide(false, 'optional')],
  };
});

afterAll(async () => {
  for (const { server, session, close } of Object.values(sides).flat()) {
    session.destroy();
    await server.stop();
    await close();
  }
});

/** What the client of one server sees. */
async function seen({ server, session, spentToken, presents }: Side, call: RandomCall) {
  const tokens = { none: undefined, fresh: server.deps.tokens.issue(), spent: spentToken, foreign: 'no token' };
  const token = tokens[call.token];
  const authorization = presents[call.token];
  const headers = {
    ...call.headers,
    ...(token !== undefined && { 'x-cairn-transport-token': token }),
    ...(authorization !== undefined && { authorization }),
  };
  const response = await rawCall(server.baseUrl, session, { ...call, headers });
  if (response === undefined) return undefined;
  const isOpaque = 'content-length' in response.headers || response.headers['content-type']?.includes('web-text');
  return { ...response, body: isOpaque ? [textOf(response.body)] : readable(response.body) };
}

/** Formats envelopes as flags, length and short text, so that differences are easy to read. */
function readable(body: Buffer): string[] {
  const lines: string[] = [];
  for (let at = 0; at + 5 <= body.length;) {
    const length = body.readUInt32BE(at + 1);
    const message = body.subarray(at + 5, at + 5 + length);
    lines.push(`${body[at]} ${length} ${message.length} ${textOf(message)}`);
    at += 5 + length;
  }
  return lines;
}

function textOf(message: Buffer): string {
  return message.length < 400 ? message.toString('latin1') : `${hash(message)}`;
}

function hash(bytes: Buffer): number {
  let state = 0;
  for (const byte of bytes) state = (Math.imul(state, 31) + byte) | 0;
  return state;
}

/** Header errors of unary calls. The general handler reports them before authorization, the fast path after. */
function isRefusedInTwoOrders({ path, story }: RandomCall): boolean {
  return unary.test(path) && /compressed by nothing we know|deadline/.test(story);
}

/**
 * The general handler does not know the code of a unary call that fails before its method. It also ignores an already
 * expired deadline if the result is available synchronously, as with metadata or an in-memory store.
 */
function recordsOf({ server }: Side): string[] {
  const outcome = ({ method, code }: CallRecord) => {
    if (/^cairn\.v1\.(MetaService\/|BlobService\/(FindMissing|BatchRead)$)/.test(method)) return 'over';
    return unary.test(method) && code !== 'ok' ? 'failed' : code;
  };
  return server.calls.map((call) => `${call.protocol} ${call.method} ${outcome(call)}`).sort();
}

/** Calls without a result on both sides. They are equal, but prove nothing. */
const unseen: string[] = [];
let calls = 0;

itRandom(
  'a client cannot distinguish the fast path from the general handler',
  15,
  async (random) => {
    calls += concurrentCalls;
    // Which of several concurrent logins exceeds the limit depends on timing.
    for (const { forgetFailures } of sides.accounts) forgetFailures();
    const batch = Array.from({ length: concurrentCalls }, () => {
      const call = randomCall(random, known);
      const pair = random.chance(0.7) ? sides.optional : random.pick([sides.required, sides.accounts]);
      return { call, pair: call.then === 'reset' ? sides.reset : pair };
    });
    await Promise.all(
      batch.map(async ({ call, pair: [fastPath, general] }) => {
        const both = Promise.all([seen(fastPath, call), seen(general, call)]);
        const [got, want] = await withinAMinute(both, () => call.story);
        // Over HTTP/1.1 an early response is lost if the rest of the request meets a closed connection. That depends on
        // timing, on either side.
        const isLost = call.version === 'h1' && call.then === 'end' && (got === undefined || want === undefined);
        if (!isLost && !isRefusedInTwoOrders(call)) expect(got, call.story).toEqual(want);
        if (isLost || (call.then === 'end' && got?.ending !== 'complete')) unseen.push(call.story);
      }),
    );
  },
  async () => {
    expect(unseen.length, unseen.join('\n')).toBeLessThan(calls / 100);
    for (const [fastPath, general] of [sides.optional, sides.required, sides.accounts]) {
      // A call with an early response ends when the rest of its request has been discarded.
      await expect.poll(() => fastPath.server.calls.length).toBe(general.server.calls.length);
      expect(recordsOf(fastPath)).toEqual(recordsOf(general));
      expect(await fastPath.server.deps.store.usage()).toEqual(await general.server.deps.store.usage());
      expect(fastPath.server.errors.length).toBe(general.server.errors.length);
    }
  },
);
