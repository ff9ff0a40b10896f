// Mutated valid requests for every route, RPC and LMOF message, against a real server with workers, accounts and all
// gateways.
//
// For any input, the server must respond or close the connection, log no internal error, lose no worker, stay under a
// memory limit, and still serve a blob. Rounds share the server, so a failure may depend on earlier rounds.

import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { AgentService } from '../../src/gen/cairn/v1/agent_service_pb.js';
import { MemberService } from '../../src/gen/cairn/v1/member_service_pb.js';
import { UploadRelayService } from '../../src/gen/cairn/v1/upload_relay_service_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { frameFlags, frameTypes, settingNames } from '../../src/lib/http2/protocol.js';
import { basic, password } from '../support/access/accounts.js';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import {
  data,
  frame,
  numbers,
  preface,
  RawHttp2,
  request as requestFrame,
  setting,
} from '../support/protocols/raw-http2.js';
import { projectRoot } from '../support/runner/project-root.js';
import { withinAMinute } from '../support/simulation/hang.js';
import { itRandom } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { mutateBytes, mutateText } from './fuzzing.js';
import { services } from './services.js';
import {
  blob,
  type Fixtures,
  httpRequest,
  httpSamples,
  lmofMessage,
  lmofRequest,
  type Request,
  rpcRequest,
  treeNode,
} from './valid-requests.js';

/** The limit on the server's resident memory, as stated in SECURITY.md. */
const memoryMebibytesMax = 768;
/** How long the fuzzer waits for a response that may never start or never end. */
const briefMilliseconds = 30;
const requestsInRound = 24;
const methods = services.flatMap((service) => service.methods);
/** Switches to a token once the server runs, because failed fuzzed logins exhaust this address's password attempts. */
const root = { authorization: basic('root') };

let directory: string;
let server: CairnServerProcess;
let port: number;
let checkedLogLength = 0;
let adminsCount = 0;
const untouched = { bytes: Buffer.from('no request names this blob'), path: '' };

async function post<T>(path: string, body: object, headers: Record<string, string> = root): Promise<T> {
  const sent = body instanceof Uint8Array ? Buffer.from(body) : JSON.stringify(body);
  const init = { method: 'POST', body: sent, headers: { 'content-type': 'application/json', ...headers } };
  const response = await fetch(server.url + path, init);
  const text = await response.text();
  expect(response.ok, `${path}: ${text}`).toBe(true);
  return JSON.parse(text) as T;
}

function addAdmin(username: string, headers = root): Promise<unknown> {
  return post('/cairn.v1.AccountService/CreateUser', { username, password, roles: ['ROLE_ADMIN'] }, headers);
}

async function createToken(username: string): Promise<string> {
  return (await post<{ accessToken: string }>('/cairn.v1.AccountService/CreateToken', { username })).accessToken;
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-fuzz-'));
  const args = ['--data', directory, '--workers', '2', '--gateway', 'all', '--durability', 'memory'];
  server = await startCairnServer([...args, '--insecure', '--cors-origin', 'http://app.example'], { ownProcess: true });
  port = Number(new URL(server.url).port);
  await addAdmin('root', {} as typeof root);
  root.authorization = `Bearer ${await createToken('root')}`;
  const { digest } = await post<{ digest: string }>('/blobs', untouched.bytes);
  untouched.path = `/blobs/${digest.replace('blake3:', '')}`;
});

afterAll(async () => {
  const exitCode = await server.stop();
  await rm(directory, { recursive: true });
  expect(exitCode).toBe(0);
});

/** Creates fixtures for a round's requests, runs the round, and checks the server. */
async function withFixtures(round: (fixtures: Fixtures) => Promise<unknown>): Promise<void> {
  type Data = { data: Record<string, string> };
  const [{ data: stored }, { data: upload }] = await Promise.all([
    post<Data>('/api/v1/files', formOf({ name: 'fuzz/file', content: blob }), { ...root, ...formHeaders }),
    post<Data>('/api/v1/uploads', { file_name: 'fuzz/upload', file_size: blob.length }),
    post('/blobs', blob),
    post('/blobs', treeNode),
  ]);
  const info = await fetch(`${server.url}/api/v1/files/${stored.file_id}/info`, { headers: root });
  const { manifest } = ((await info.json()) as Data).data;
  await round({ fileId: stored.file_id!, manifest: manifest!, uploadId: upload.upload_id! });
  await removeUploads();

  const response = await fetch(server.url + untouched.path, { headers: root });
  expect(await response.text()).toBe(untouched.bytes.toString());
  const log = server.stderr().slice(checkedLogLength);
  checkedLogLength += log.length;
  // A forced delete of the blob may overtake a download of the file that consists of it.
  const forced = `chunk c_${hashHex(digestBlob(blob).hash)} is missing`;
  const lines = log.split('\n').filter((line) => !line.includes(forced));
  const errors = lines.filter((line) => /"level":[56]0|Warning/.test(line));
  expect(errors, errors.join('\n')).toEqual([]);
  if (process.platform !== 'linux') return;
  const status = await readFile(`/proc/${server.child.pid}/status`, 'utf8');
  expect(Number(/VmHWM:\s*(\d+)/.exec(status)![1]) / 1024).toBeLessThan(memoryMebibytesMax);
}

/** The server limits their number, so a long run would otherwise fail to create more. */
async function removeUploads(): Promise<void> {
  const listed = await fetch(`${server.url}/api/v1/uploads`, { headers: root });
  const text = await listed.text();
  expect(listed.ok, text).toBe(true);
  const { data } = JSON.parse(text) as { data: { uploads: { upload_id: string }[] } };
  for (const { upload_id } of data.uploads) {
    await (await fetch(`${server.url}/api/v1/uploads/${upload_id}`, { method: 'DELETE', headers: root })).text();
  }
}

const extraHeaders = Object.entries({
  trailer: 'x',
  te: 'trailers',
  expect: '100-continue',
  upgrade: 'h2c',
  'http2-settings': 'AAMAAABk',
  range: 'bytes=0-4',
  'if-match': '"a"',
  'if-none-match': '*',
  'if-modified-since': 'Sat, 01 Jan 2000 00:00:00 GMT',
  origin: 'http://app.example',
  'access-control-request-method': 'PUT',
  'sec-fetch-site': 'cross-site',
  'access-control-request-headers': 'range',
  'x-forwarded-host': 'a',
  'x-forwarded-proto': 'https',
  via: '1.0 a',
  accept: 'text/html',
  'accept-encoding': 'gzip',
  'content-encoding': 'gzip',
  'content-type': 'text/plain',
  'grpc-timeout': '5S',
  'connect-timeout-ms': '5000',
  'grpc-accept-encoding': 'gzip',
  'cairn-copies': '1',
  'x-cairn-transport-token': 'a',
  'x-cairn-node-token': 'a',
  'x-http-method-override': 'PATCH',
  etag: 'a',
  cookie: 'a=b',
  host: 'localhost',
  traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`,
});

/** Mutates the request's method, path, headers or body. The framing stays valid. */
function mutated(random: SeededRandom, request: Request): Request {
  // Its values are random already.
  if (random.chance(0.4)) return request;
  const text = (sample: string, alphabet: string) =>
    Buffer.from(mutateText(random, [sample], alphabet).replace(/[\0\r\n]/g, '')).toString('latin1');
  const headers = { ...request.headers };
  for (let count = random.pick([0, 0, 1, 1, 3]); count > 0; count--) {
    const [name, value] = random.pick(
      random.chance(0.3) ? [...Object.entries(headers), extraHeaders[0]!] : extraHeaders,
    );
    headers[name] = random.chance(0.5) ? value : text(value, '019-=,;"*/ \ta%');
  }
  return {
    ...request,
    method: random.chance(0.1)
      ? random.pick(['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'OPTIONS', 'PATCH'])
      : request.method,
    path: random.chance(0.2) ? text(request.path, '/%.?#&=:09af-é') : request.path,
    headers,
    body: random.chance(0.15) ? mutateBytes(random, request.body) : request.body,
  };
}

/** Sends bytes on a new connection, and waits until the server closes it: for a minute, or only briefly. */
async function exchange(bytes: Uint8Array, isBrief: boolean, halfCloses = false): Promise<void> {
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  const closed = new Promise((resolve) => socket.resume().once('close', resolve));
  if (halfCloses) socket.end(bytes);
  else socket.write(bytes);
  const sent = () => JSON.stringify(Buffer.from(bytes).toString('latin1').slice(0, 2000));
  await (isBrief ? Promise.race([closed, sleep(briefMilliseconds)]) : withinAMinute(closed, sent));
  socket.destroy();
}

function overHttp1(random: SeededRandom, { method, path, headers, body, isEndless = false }: Request): Promise<void> {
  const isChunked = random.chance(0.2);
  const framing = isChunked ? { 'transfer-encoding': 'chunked' } : { 'content-length': body.length };
  const lines = Object.entries({ host: 'localhost', ...headers, ...framing, connection: 'close' });
  const version = isChunked || random.chance(0.9) ? '1.1' : '1.0';
  const head = `${method} ${path} HTTP/${version}\r\n${lines.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`;
  const chunks = body.length === 0 ? ['0\r\n\r\n'] : [`${body.length.toString(16)}\r\n`, body, '\r\n0\r\n\r\n'];
  const pieces = [head, ...(isChunked ? chunks : [body])];
  const bytes = Buffer.concat(
    pieces.map((piece) => (typeof piece === 'string' ? Buffer.from(piece, 'latin1') : piece)),
  );
  if (random.chance(0.9)) return exchange(bytes, isEndless);
  return exchange(mutateBytes(random, bytes), true);
}

async function overHttp2(
  random: SeededRandom,
  { method, path, headers, body, isEndless = false }: Request,
): Promise<void> {
  const frames = Buffer.concat([
    setting(settingNames.initialWindowSize, 2 ** 30),
    frame(frameTypes.windowUpdate, 0, 0, numbers(2 ** 30)),
    requestFrame(1, { ':method': method, ':path': path, ...headers }, 0),
    data(1, body.subarray(0, 60_000), frameFlags.endStream),
  ]);
  if (random.chance(0.1)) {
    await exchange(Buffer.concat([preface, mutateBytes(random, frames)]), true);
    return;
  }
  const client = RawHttp2.open(port, Buffer.concat([preface, frames]));
  const isOver = ({ type, flags }: RawHttp2['frames'][number]) =>
    type === frameTypes.resetStream ||
    type === frameTypes.goAway ||
    (type <= frameTypes.headers && (flags & frameFlags.endStream) !== 0);
  const ended = new Promise<void>((resolve) => {
    client.socket.on('data', () => client.frames.some(isOver) && resolve()).once('close', () => resolve());
  });
  const sent = () => JSON.stringify([method, path, headers, Buffer.from(body).toString('hex')]);
  await (isEndless ? Promise.race([ended, sleep(briefMilliseconds)]) : withinAMinute(ended, sent));
  client.socket.destroy();
}

async function send(random: SeededRandom, request: Request, authorization: string): Promise<void> {
  const sent = { ...request, headers: { ...request.headers, ...(random.chance(0.9) && { authorization }) } };
  const needsHttp2 = request.headers['content-type']?.match(/^application\/grpc($|\+)/);
  await (random.chance(needsHttp2 ? 0.95 : 0.5) ? overHttp2 : overHttp1)(random, sent);
}

/** Each round has its own admin, because its requests may revoke that admin's tokens or change its password. */
async function withAdmin(round: (token: string) => Promise<unknown>): Promise<void> {
  const username = `admin-${++adminsCount}`;
  await addAdmin(username);
  await round(await createToken(username));
  await post('/cairn.v1.AccountService/DeleteUser', { username });
}

function itSurvives(
  name: string,
  rounds: number,
  one: (random: SeededRandom, fixtures: Fixtures, token: string, turn: number) => Promise<void>,
): void {
  itRandom(name, rounds, (random) =>
    withAdmin((token) =>
      withFixtures((fixtures) => {
        // Consecutive seeds cycle through all samples. Requests overlap, so each has its own generator.
        const turns = Array.from({ length: requestsInRound }, (_, index) => random.seed * requestsInRound + index);
        return Promise.all(turns.map((turn) => one(seededRandom(random.below(2 ** 32)), fixtures, token, turn)));
      }),
    ),
  );
}

itSurvives('HTTP routes', 12, (random, fixtures, token, turn) => {
  const samples = httpSamples(fixtures);
  const request = httpRequest(random, fixtures, samples[turn % samples.length]!);
  return send(random, mutated(random, request), `Bearer ${token}`);
});

itSurvives('RPCs', 20, (random, fixtures, token, turn) => {
  const method = methods[turn % methods.length]!;
  // Valid calls of these would delete the accounts or revoke all tokens.
  const isRefused = method.name === 'CommitTxn' || method.name === 'RotateSigningKey';
  const request = rpcRequest(random, fixtures, method);
  return send(random, mutated(random, request), `Bearer ${isRefused ? 'none' : token}`);
});

itSurvives('LMOF messages', 6, (random, fixtures, token) => {
  const login = lmofMessage(1, 'AUTH', Buffer.from(JSON.stringify({ data: { token } })));
  const requests = Array.from({ length: random.between(1, 4) }, () => lmofRequest(random, fixtures));
  const bytes = Buffer.concat(requests);
  const sent = Buffer.concat([
    ...(random.chance(0.9) ? [login] : []),
    random.chance(0.2) ? mutateBytes(random, bytes) : bytes,
  ]);
  return exchange(sent, false, true);
});

it('has a sample for every route', async () => {
  const folder = join(projectRoot, 'src/api');
  const names = (await readdir(folder, { recursive: true })).filter((name) => name.endsWith('.ts'));
  const sources = await Promise.all(names.map((name) => readFile(join(folder, name), 'utf8')));
  const routes = [...sources.join('').matchAll(/\bpath: '(\/[^']*)'/g)].map(([, path]) => path);
  const sampled = httpSamples({ fileId: '', manifest: '', uploadId: '' }).map(([line]) => line.split(/[ ?]/)[1]);
  expect(routes.length).toBeGreaterThan(30);
  expect(routes.filter((route) => !sampled.includes(route))).toEqual([]);
});

it('calls every service', async () => {
  const { statuses } = await post<{ statuses: object }>('/grpc.health.v1.Health/List', {});
  // The server lists these only to nodes, and in a Raft group.
  const served = [
    ...Object.keys(statuses).filter(Boolean),
    AgentService.typeName,
    UploadRelayService.typeName,
    MemberService.typeName,
  ];
  expect(services.map(({ typeName }) => typeName).sort()).toEqual(served.sort());
});
