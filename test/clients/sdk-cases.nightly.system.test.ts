// The TypeScript, Python and Go clients run the steps of `sdk/cases.json` against faulty servers, and must get the same
// results.

import { expect, it } from 'vitest';
import { useAuthority } from '../support/certificates.js';
import { MemoryStore } from '../support/memory-store.js';
import { serve } from '../support/served.js';
import { describeWith } from '../support/shared.js';
import { readProjectFile } from '../support/source-tree.js';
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
  readonly steps: readonly SharedStep[];
}

const authority = useAuthority();
const cases = JSON.parse(readProjectFile('sdk/cases.json')) as readonly SharedCase[];

const expected = cases.map(({ name, steps }) => ({ name, saw: steps.map(wanted) }));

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
  for (const { servers = ['right'], options, steps } of cases) {
    const own = await Promise.all(servers.map((kind) => startFaultyServer(kind, url, authority.server)));
    faulty.push(...own);
    const asked = steps.map(({ gives, sees, fails, ...step }) => step);
    const addresses = own.map(({ address }) => address);
    given.push({ addresses, options: { ...options, ca: authority.ca }, steps: asked });
  }
  try {
    return (await client(given)).map((saw, i) => ({ name: cases[i]!.name, saw }));
  } finally {
    for (const each of faulty) each.close();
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
