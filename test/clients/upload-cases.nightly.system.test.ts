// Holds each client to sdk/upload-cases.json: what a caller relies on, whichever route its upload takes.

import { appendFileSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { kib, mib } from '../../src/base/units.js';
import { connect, FileClient } from '../../src/client/client.js';
import { password } from '../support/access/accounts.js';
import { noise } from '../support/content/edits.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { type Fault, startRecordingProxy } from './recording-proxy.js';
import { installed } from './toolchains.js';
import { asyncPythonClient, fsspecClient, type Target, type Transfer, transferClients } from './transfer-clients.js';

type Texts = Readonly<Record<string, string>>;

interface Route {
  readonly sizeKib: number;
  /** The server has this much of the beginning, as the latest version of the name or under another name. */
  readonly storedKib?: number;
  readonly storedAs?: 'base' | 'other';
  /** Occurs in the method and path of the requests that carry the content. */
  readonly sends: string;
}

interface Cells {
  readonly outcomes?: Texts;
  readonly notApplicable?: Texts;
}

interface ClientCells {
  /** After `digest_mismatch`, it uploads the file again, as it is then. */
  readonly repeatsAfterMismatch?: boolean;
  /** It warns if it has stored a file that has changed since. */
  readonly warnsIfChanged?: boolean;
  readonly notApplicable?: Texts;
}

const table = JSON.parse(readFileSync(join(projectRoot, 'sdk/upload-cases.json'), 'utf8')) as {
  readonly routes: Readonly<Record<string, Route>>;
  readonly concerns: Readonly<Record<string, Cells & { readonly like?: string }>>;
  readonly clients: Readonly<Record<string, ClientCells>>;
};

function cellsOf(concern: string): Required<Cells> {
  const { like, outcomes, notApplicable } = table.concerns[concern]!;
  const inherited = like === undefined ? undefined : cellsOf(like);
  return {
    outcomes: { ...inherited?.outcomes, ...outcomes },
    notApplicable: { ...inherited?.notApplicable, ...notApplicable },
  };
}

const directory = suiteDirectory('upload-cases');
const path = join(directory, 'local');
const name = 'team/file';
const timeoutMilliseconds = 2000;
/** A delta repeats the step in which it was interrupted. */
const repeatedBytesMax = mib + 64 * kib;
const rival = Buffer.from('rival');
let seed = 0;

/** A server with what the route needs, and a local file for it. */
async function startTrial(transfer: Transfer, routeName: string) {
  const route = table.routes[routeName]!;
  const { server, url } = await serve(new MemoryStore());
  const [anonymous, admin] = [connect(url), connect(url, { user: 'admin', password })];
  const files = new FileClient({ addresses: [url], user: 'admin', password, delta: false });
  onTestFinished(() => {
    for (const client of [anonymous, admin, files]) client.close();
    return server.close();
  });
  await (await anonymous.accounts()).addAccount({ name: 'admin', password, roles: ['admin'] });
  const tokenFor = async (...operations: ('read' | 'write')[]) =>
    (await (await admin.accounts()).createToken({ operations })).token;
  const token = await tokenFor('read', 'write');
  const bytes = noise(++seed, route.sizeKib * kib);
  const stored = bytes.subarray(0, (route.storedKib ?? 0) * kib);
  if (route.storedAs) await files.upload(route.storedAs === 'base' ? name : 'other', stored);
  writeFileSync(path, bytes);
  /** The latest version that is not the client's. */
  let earlier = route.storedAs === 'base' ? { version: 1, content: stored } : undefined;
  const isContent = (line: string) => line.includes(route.sends);

  /** Uploads, and judges by what the server has afterwards. A failure must leave the name as it was. */
  async function put(target: Target): Promise<string> {
    const failure = await transfer({ token, ...target }, [routeName === 'batch' ? 'batch' : 'put', name, path]).then(
      () => undefined,
      (error: Error) => error.message,
    );
    const version = (await files.find(name))?.version;
    const latest = version === undefined ? undefined : Buffer.from(await files.download(name));
    const hasWarned = failure !== undefined && version !== earlier?.version && /changed while/.test(failure);
    if (failure !== undefined && !hasWarned) {
      const code =
        /\b(digest_mismatch|already_exists|failed_precondition|no_space|storage|unavailable|timeout)(?=: |")/.exec(
          failure,
        )?.[0];
      return version === earlier?.version ? (code ?? failure) : `stored, but reported as ${failure}`;
    }
    if (version !== (earlier?.version ?? 0) + 1) return `reported as stored, with version ${version}`;
    if (latest!.equals(bytes)) return hasWarned ? 'stored, with a warning' : 'stored';
    return latest!.equals(readFileSync(path)) ? 'stored again' : 'stored with wrong content';
  }

  /** `put` through a proxy that applies the fault to the first request that `isDue`. No session may be left. */
  async function putWith(fault: Fault, options: Partial<Target> = {}, isDue = isContent): Promise<string> {
    const faults = [fault];
    const proxy = await startRecordingProxy(url, (line) => isDue(line) && (faults.pop() ?? false));
    const outcome = await put({ url: proxy.url, ...options });
    // A client may learn of the quota before it sends anything.
    if (faults.length > 0 && outcome !== 'no_space') return `${outcome}, on another route`;
    return (await files.listUploadSessions()).length === 0 ? outcome : `${outcome}, and a session is left`;
  }

  return {
    url,
    route,
    files,
    bytes,
    newBytes: bytes.length - stored.length,
    put,
    putWith,
    isContent,
    asWriter: async () => ({ token: await tokenFor('write') }),
    async storeOther(content: Buffer): Promise<void> {
      earlier = { version: (await files.upload(name, content)).version, content };
    },
    async leaveQuota(freeBytes: number): Promise<void> {
      const quotaBytes = (earlier?.content.length ?? 0) + freeBytes;
      await (await admin.access()).setNamespace({ namespace: 'team', quotaBytes });
    },
    /** Changes the file when the client has read some of it, and cannot have checked it for the last time. */
    putChanging(change: (size: number) => void, options: Partial<Target> = {}, loses?: 'response'): Promise<string> {
      const before = async () => change(bytes.length);
      let listsCount = 0;
      const isDue = (line: string) => {
        if (routeName === 'small delta') return line.endsWith('/ListChunks') && ++listsCount === 2;
        return route.storedAs ? line === 'POST /api/v1/uploads' : isContent(line);
      };
      return putWith({ before, ...(loses && { loses }) }, options, isDue);
    },
  };
}

type Trial = Awaited<ReturnType<typeof startTrial>>;

const grow = () => appendFileSync(path, 'more');
const truncate = (size: number) => truncateSync(path, size / 2);

/** Changes both ends, so a client that does not notice stores a mixture. */
function overwrite(): void {
  const bytes = readFileSync(path);
  bytes.write('changed');
  bytes.write('changed', bytes.length - 7);
  writeFileSync(path, bytes, { flag: 'r+' });
}

async function cuttingProxy(url: string) {
  const proxy = await startCuttingProxy(url);
  onTestFinished(() => proxy.close());
  return proxy;
}

/** Each returns the outcome. */
const scenarios: Readonly<Record<string, (trial: Trial) => Promise<string>>> = {
  async 'the connection breaks'(trial) {
    const isResumable = trial.newBytes > mib;
    let [keptBytes, missingBytes, brokenAt] = [0, 0, -1];
    const received = async () => (await trial.files.listUploadSessions())[0]?.uploadedSize ?? 0;
    const fault: Fault = {
      loses: 'half of the request',
      before: async () => {
        keptBytes = await received();
      },
      // A client that asks for the offset before the server has saved it would send a part in vain.
      meanwhile: async () => {
        if (isResumable) await vi.waitUntil(async () => (await received()) > keptBytes, { timeout: 60_000 });
        missingBytes = trial.bytes.length - (await received());
      },
    };
    const proxy = await startRecordingProxy(trial.url, (line, index, headers) => {
      const isLong = !isResumable || Number(headers['content-length'] ?? Infinity) > mib;
      if (brokenAt >= 0 || !trial.isContent(line) || !isLong) return false;
      brokenAt = index;
      return fault;
    });
    const outcome = await trial.put({ url: proxy.url });
    expect(brokenAt).toBeGreaterThanOrEqual(0);
    if (outcome !== 'stored' || !isResumable) return outcome;
    const later = proxy.requests.slice(brokenAt + 1).filter(({ line }) => trial.isContent(line));
    const sentBytes = later.reduce((sum, { bodyBytes = 0 }) => sum + bodyBytes, 0);
    return later.length > 0 && sentBytes < missingBytes + repeatedBytesMax ? 'continued' : outcome;
  },
  async 'a new process repeats the upload'(trial) {
    const [first, second] = [await cuttingProxy(trial.url), await cuttingProxy(trial.url)];
    first.stallAfterBytesToServer = 0.8 * trial.newBytes;
    const interrupted = trial.put({ url: first.url });
    await expect.poll(() => first.bytesToServer).toBeGreaterThan(0.75 * trial.newBytes);
    first.refuses = true;
    first.cutAll();
    expect(await interrupted).toBe('unavailable');
    const received = async () => (await trial.files.listUploadSessions())[0]?.uploadedSize;
    await expect.poll(received).toBeGreaterThan(trial.bytes.length - 0.9 * trial.newBytes);
    const missingBytes = trial.bytes.length - (await received())!;
    const outcome = await trial.put({ url: second.url });
    return outcome === 'stored' && second.bytesToServer < missingBytes + repeatedBytesMax ? 'continued' : outcome;
  },
  async progress({ putWith, bytes, newBytes }) {
    const reports: number[] = [];
    expect(await putWith({}, { onProgress: (done) => reports.push(done) })).toBe('stored');
    expect(reports).toEqual(reports.toSorted((a, b) => a - b));
    expect(reports.at(-1)).toBe(bytes.length);
    const hasSteps = reports.some((done) => done > bytes.length - newBytes && done < bytes.length);
    return hasSteps && newBytes > mib ? 'reported in steps' : 'reported';
  },
  'the file grows': (trial) => trial.putChanging(grow),
  'the file is overwritten': (trial) => trial.putChanging(overwrite),
  'the file is truncated': (trial) => trial.putChanging(truncate),
  'the file of a caller that may only write grows': async (trial) => trial.putChanging(grow, await trial.asWriter()),
  'the file of a caller that may only write is overwritten': async (trial) =>
    trial.putChanging(overwrite, await trial.asWriter()),
  'the file of a caller that may only write is truncated': async (trial) =>
    trial.putChanging(truncate, await trial.asWriter()),
  'the file of a caller that may only write is overwritten, and a response is lost': async (trial) =>
    trial.putChanging(overwrite, await trial.asWriter(), 'response'),
  'a proxy damages the bytes of a caller that may only write': async (trial) =>
    trial.putWith({ damages: true }, await trial.asWriter()),
  'the server responds later than the timeout': (trial) =>
    trial.putWith({ meanwhile: () => sleep(2.5 * timeoutMilliseconds) }, { timeoutMilliseconds }),
  'the name must be new, and a rival takes it': (trial) =>
    trial.putWith({ before: () => trial.storeOther(rival) }, { ifExists: 'fail' }),
  async 'the content must match, and a rival replaces it'(trial) {
    if (trial.route.storedAs !== 'base') await trial.storeOther(Buffer.from('first'));
    const ifMatch = (await trial.files.info(name)).manifest!;
    // Content that could be a delta is sent whole, because a delta carries no such condition.
    const isDue = (line: string) => line.startsWith('PUT') || trial.isContent(line);
    return trial.putWith({ before: () => trial.storeOther(rival) }, { ifMatch }, isDue);
  },
  async 'the content fills the quota'(trial) {
    await trial.leaveQuota(trial.bytes.length + 64 * kib);
    return trial.putWith({});
  },
  async 'the content exceeds the quota'(trial) {
    await trial.leaveQuota(trial.bytes.length - 1);
    return trial.putWith({});
  },
};

function expectedOf({ warnsIfChanged, repeatsAfterMismatch }: ClientCells, concern: string, outcome: string): string {
  const hasChanged = concern.startsWith('the file');
  if (repeatsAfterMismatch && outcome === 'digest_mismatch') return hasChanged ? 'stored again' : 'stored';
  return warnsIfChanged && hasChanged && outcome === 'stored' ? 'stored, with a warning' : outcome;
}

const clients = [...transferClients, asyncPythonClient, fsspecClient];

it('has one cell for each route and concern, and an entry for each client', () => {
  const routes = Object.keys(table.routes);
  expect(Object.keys(table.concerns)).toEqual(Object.keys(scenarios));
  for (const concern of Object.keys(table.concerns)) {
    const { outcomes, notApplicable } = cellsOf(concern);
    expect([...Object.keys(outcomes), ...Object.keys(notApplicable)].sort(), concern).toEqual(routes.toSorted());
  }
  expect(Object.keys(table.clients)).toEqual(clients.map(({ client }) => client));
});

for (const { client, needs, prepare } of clients) {
  const own = table.clients[client]!;
  const { notApplicable = {} } = own;

  describeWith(client, needs, installed(needs), () => {
    let transfer: Transfer;

    beforeAll(async () => {
      transfer = await prepare();
    });

    for (const concern of Object.keys(table.concerns)) {
      if (Object.keys(notApplicable).some((beginning) => concern.startsWith(beginning))) continue;
      const cells = Object.entries(cellsOf(concern).outcomes).filter(([route]) => !(route in notApplicable));

      describe(concern, () => {
        it.each(cells)('%s: %s', async (route, outcome) => {
          const seen = await scenarios[concern]!(await startTrial(transfer, route));
          expect(seen).toBe(expectedOf(own, concern, outcome));
        });
      });
    }

    if ('batch' in notApplicable) return;

    it('stops waiting for a batch when the server fails a liveness probe', async () => {
      const trial = await startTrial(transfer, 'batch');
      const never = () => new Promise<never>(() => {});
      const proxy = await startRecordingProxy(trial.url, (line) =>
        trial.isContent(line) ? { before: never } : { refusal: 502 },
      );
      expect(await trial.put({ url: proxy.url, timeoutMilliseconds })).toBe('timeout');
      expect(proxy.requests.map(({ line }) => line)).toEqual([trial.route.sends, 'GET /livez']);
    });
  });
}
