// Every kind of long call against every way to lose a right. The servers run concurrently, because each waits for two rechecks.

import { join } from 'node:path';
import { Code } from '@connectrpc/connect';
import { it, vi } from 'vitest';
import { permissionOfMethod } from '../../src/api/rpc/call/method-rules.js';
import { FileService } from '../../src/gen/cairn/v1/file_service_pb.js';
import { MemberService } from '../../src/gen/cairn/v1/member_service_pb.js';
import { RetentionService } from '../../src/gen/cairn/v1/retention_service_pb.js';
import { ContentAddressableStorage } from '../../src/gen/zako/v1/cas/cas_pb.js';
import { LongCalls, storeLargeContent } from '../support/long-calls.js';
import { methods, ruleOf } from '../support/permission-table.js';
import { suiteDirectory } from '../support/suite-directory.js';
import { everything, startTeams, type TeamCaller, type Teams } from '../support/teams.js';

const directory = suiteDirectory('revoked-calls');
const patiently = { timeout: 120_000, interval: 200 };
/** A single server has no MemberService. */
const adminMethods = methods.filter(
  (method) => method.parent !== MemberService && !['public', 'node'].includes(permissionOfMethod(ruleOf(method))),
);

/** Resolves when the main thread and the worker have each rechecked their calls. */
async function nextRecheck(teams: Teams): Promise<void> {
  const accounts = await teams.root.client.accounts();
  const { token, id } = await accounts.createToken({});
  const calls = new LongCalls(teams.as(token));
  for (const line of ['POST /blobs', `POST /streams/${id}`]) await calls.upload(line);
  await accounts.revokeToken(undefined, id);
  await vi.waitUntil(async () => (await calls.open()).length === 0, patiently).finally(() => calls.close());
}

it.concurrent.for([
  { workers: 0, fastPath: true },
  { workers: 1, fastPath: true },
  { workers: 1, fastPath: false },
])(
  'ends the calls that have lost their right, and no others, with %o',
  async (settings, { expect, onTestFinished }) => {
    const teams = await startTeams(join(directory, Object.values(settings).join('-')), settings);
    onTestFinished(() => teams.close());
    const callsOf = (caller: TeamCaller) => {
      const calls = new LongCalls(caller);
      onTestFinished(() => calls.close());
      return calls;
    };
    const [accounts, access] = [await teams.root.client.accounts(), await teams.root.client.access()];
    const fileId = await storeLargeContent(teams.root);
    // With `open`, every caller keeps some right to read.
    for (const namespace of ['web', 'open']) await access.setNamespace({ namespace, isPublic: true });
    const leaked = await accounts.createToken({});
    const grants = ['web', 'other'].map((namespace) => ({ namespace, operations: everything }));

    const valid = callsOf(teams.root);
    const revoked = callsOf(teams.as(leaked.token));
    const narrowed = callsOf(await teams.add('ann', [], grants));
    const anonymous = callsOf(teams.as(undefined));
    await anonymous.readNames(fileId);
    for (const calls of [valid, revoked, narrowed]) {
      await calls.readNames(fileId);
      await calls.readLinksAndEvents();
    }
    for (const calls of [valid, revoked]) {
      await calls.useBlobs();
      await Promise.all(adminMethods.map((method) => calls.beginRequest(method)));
    }
    // These come last, because a silent LMOF upload times out after a minute.
    for (const [index, calls] of [revoked, narrowed, valid].entries()) await calls.writeNames(`web/new-${index}`);
    const shortLived = await teams.scoped({ web: ['read', 'write'] }, 8);
    const [expired, endless] = [callsOf(shortLived), callsOf(shortLived)];
    await Promise.all([
      expired.downloadBlob(),
      expired.downloadNames(),
      expired.beginRequest(FileService.method.writeFile),
      expired.beginRequest(FileService.method.uploadFilePart),
      endless.beginRequest(ContentAddressableStorage.method.negotiateBlobs),
      endless.beginRequest(RetentionService.method.holdParts),
    ]);

    await accounts.revokeToken(undefined, leaked.id);
    await accounts.setGrant('ann', { namespace: 'web', operations: [] });
    await access.setNamespace({ namespace: 'web', isPublic: false });
    await nextRecheck(teams);
    // The first recheck has now finished for all callers.
    await nextRecheck(teams);
    // Perhaps only the second has seen the expiry.
    await vi.waitUntil(async () => (await endless.open()).length === 0, patiently);

    expect.soft(await valid.open()).toEqual(valid.kinds);
    expect.soft(await expired.served()).toEqual(expired.kinds);
    for (const [name, calls] of Object.entries({ revoked, narrowed, anonymous }))
      expect.soft(await calls.served(), name).toEqual([]);
    for (const [calls, code] of [
      [revoked, Code.Unauthenticated],
      [endless, Code.Unauthenticated],
      [narrowed, Code.PermissionDenied],
    ] as const)
      expect.soft([...calls.statuses].filter(([, status]) => status !== `${code} unavailable`)).toEqual([]);
  },
);
