// The TypeScript, Python and Go clients run the steps of `sdk/cases.json` against faulty servers, and must get the same
// results.

import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { startTeams, type Teams } from '../support/access/teams.js';
import { useAuthority } from '../support/network/certificates.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { type FaultyServer, startFaultyServer } from './faulty-server.js';
import { asyncPython, ownClient, programClients } from './program-clients.js';
import { installed } from './toolchains.js';
import { type Case, type Content, contentOf, type Step, shown } from './typescript-cases.js';

interface SharedStep extends Step {
  /** The expected result: content, a literal value, or an error code. */
  readonly gives?: Content | readonly (Content | number)[];
  readonly sees?: unknown;
  readonly fails?: number;
}

interface SharedCase extends Omit<Case, 'addresses'> {
  readonly name: string;
  /** The kind of server at each address. Defaults to one healthy server. */
  readonly servers?: readonly string[];
  /** The operations of the client's token, by namespace. Such a case gets a server of its own, with accounts. */
  readonly grants?: Readonly<Record<string, readonly string[]>>;
  /** The settings of that server's namespaces. */
  readonly namespaces?: Readonly<Record<string, { readonly quotaBytes?: number; readonly isWriteOnce?: boolean }>>;
  readonly steps: readonly SharedStep[];
  /** What an admin then reads, by path. */
  readonly leaves?: Readonly<Record<string, Content>>;
}

const directory = suiteDirectory('sdk-cases');
const authority = useAuthority();
const cases = JSON.parse(readProjectFile('sdk/cases.json')) as readonly SharedCase[];

const expected = cases.map(({ name, steps, leaves = {} }) => ({
  name,
  saw: steps.map(wanted),
  left: Object.values(leaves).map((content) => shown(contentOf(content))),
}));

function wanted({ gives, sees, fails }: SharedStep): unknown {
  if (fails !== undefined) return { error: fails };
  const show = (content: Content | number) => (typeof content === 'number' ? content : shown(contentOf(content)));
  if (gives === undefined) return sees ?? null;
  return Array.isArray(gives) ? gives.map(show) : show(gives as Content);
}

/** Runs all cases with one client against its own server. */
async function seenBy(client: (cases: readonly Case[]) => Promise<readonly unknown[][]>) {
  const { url, server } = await serve(new MemoryStore());
  const faulty: FaultyServer[] = [];
  const given: Case[] = [];
  const withAccounts = new Map<string, Teams>();
  for (const { name, servers = ['right'], grants, namespaces = {}, options, steps } of cases) {
    const teams = grants && (await startTeams(await mkdtemp(join(directory, 'data-')), { workers: 3 }));
    if (teams) withAccounts.set(name, teams);
    for (const [namespace, settings] of Object.entries(namespaces))
      await (await teams!.root.client.access()).setNamespace({ namespace, ...settings });
    const own = await Promise.all(servers.map((kind) => startFaultyServer(kind, teams?.url ?? url, authority.server)));
    faulty.push(...own);
    const asked = steps.map(({ gives, sees, fails, ...step }) => step);
    const addresses = own.map(({ address }) => address);
    const token = (await teams?.scoped(grants!))?.token;
    given.push({ addresses, options: { ...options, token, ca: authority.ca }, steps: asked });
  }
  try {
    const seen = await client(given);
    return await Promise.all(
      cases.map(async ({ name, leaves = {} }, i) => {
        const read = async (path: string) => shown(Buffer.from(`${await withAccounts.get(name)!.root.get(path)}`));
        return { name, saw: seen[i], left: await Promise.all(Object.keys(leaves).map(read)) };
      }),
    );
  } finally {
    for (const each of faulty) each.close();
    for (const teams of withAccounts.values()) await teams.close();
    await server.close();
  }
}

for (const { language, needs, prepare } of [ownClient, ...programClients, asyncPython]) {
  describeWith(language, needs, installed(needs), () => {
    it('gets the expected result of every shared case', async () => {
      expect(await seenBy(await prepare('cases'))).toEqual(expected);
    });
  });
}
