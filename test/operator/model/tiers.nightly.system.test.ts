// The model's routes of cache keys, through one tier and through two, with outages. While the upstream is connected, every
// read has its current value. In an outage, a read has what a tier on its way has seen last, or misses.

import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { tierLimits } from '../../../src/base/limits/tier.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { startTier, startTiers, testDirectory } from '../../support/servers/tiers.js';
import { itRandom } from '../../support/simulation/it-random.js';
import type { SeededRandom } from '../../support/simulation/random.js';
import { Connection, codeOf } from './connection.js';
import { Contents, contentOf } from './contents.js';
import { entry } from './directories.js';
import type { Kind } from './kind.js';
import { bazelResult, values } from './values.js';

const stepsCount = 250;
const miss = 'a miss';

interface Key {
  readonly kind: Kind;
  readonly name: string;
  /** The fingerprint of the upstream's value. */
  current: string;
  /** For each tier, nearest to the upstream first, the values that it may serve in an outage. */
  readonly seen: Set<string>[];
}

async function runRound(random: SeededRandom, depth: number): Promise<void> {
  lowerLimits(tierLimits, { upstreamProbePauseMilliseconds: 20 });
  const { central, tier, cut, restore } = await startTiers({ central: { workers: 0 } });
  const tiers = depth === 1 ? [tier] : [tier, await startTier({ urls: [tier.url] })];
  const [directory, contents] = [await testDirectory(), new Contents(random)];
  let pathsCount = 0;
  const [upstream, ...near] = [central, ...tiers].map(({ url }) => {
    const connection = new Connection({ url, token: undefined }, () => join(directory, `${pathsCount++}`));
    onTestFinished(() => connection.close());
    return connection;
  });
  // A result has the most routes.
  const keys = [...values, entry, bazelResult].map(
    (kind, index): Key => ({ kind, name: `web/key${index}`, current: miss, seen: tiers.map(() => new Set()) }),
  );
  const pick = <T>(routes: Readonly<Record<string, T>>) => random.pick(Object.entries(routes));
  const learn = ({ seen, current }: Key, level: number) => seen.fill(new Set([current]), 0, level + 1);
  const log: string[] = [];

  async function read({ kind, name }: Key, via: Connection, [label, route] = pick(kind.reads)): Promise<string> {
    const found = await route(via, name).then(
      (files) => contentOf(files).fingerprint,
      (error: unknown) => (codeOf(error) === 'not_found' ? miss : Promise.reject(error)),
    );
    log.push(`${label} ${name} at ${near.indexOf(via)}: ${found}`);
    return found;
  }

  /** The level -1 is the upstream. */
  async function write(key: Key, level: number): Promise<void> {
    const { kind, name } = key;
    if (kind.isWriteOnce && key.current !== miss) return;
    const [[label, route], content] = [pick(kind.writes), kind.newContent(contents, undefined, random)];
    log.push(`${label} ${name} at ${level}: ${content.fingerprint}`);
    await route.send(near[level] ?? upstream!, { name, content, base: undefined, ifNew: false, ifLatest: undefined });
    key.current = content.fingerprint;
    learn(key, level);
  }

  async function remove(key: Key): Promise<void> {
    if (key.current === miss) return;
    const [label, route] = pick(key.kind.removals);
    const level = label === 'DELETE' ? random.between(-1, depth - 1) : -1;
    log.push(`${label} ${key.name} at ${level}`);
    await route(near[level] ?? upstream!, key.name);
    key.current = miss;
    learn(key, level);
  }

  let outageHitsCount = 0;
  async function outage(): Promise<void> {
    const untilWrites = async (status: number) => {
      for (const each of tiers)
        await expect
          .poll(() => each.status('/cache/probe/key', { method: 'PUT', body: '' }), { interval: 10 })
          .toBe(status);
    };
    log.push('outage');
    cut();
    await untilWrites(503);
    for (const key of keys) {
      if (random.chance(0.2)) await write(key, -1);
      for (const [level, via] of near.entries()) {
        for (const route of Object.entries(key.kind.reads)) {
          const allowed = new Set(key.seen.slice(0, level + 1).flatMap((each) => [...each]));
          const found = await read(key, via, route);
          const history = log.filter((line) => line.includes(`${key.name} `) || line === 'outage');
          expect([miss, ...allowed], history.slice(-20).join('\n')).toContain(found);
          if (found === miss) continue;
          outageHitsCount++;
          // It may have come from the farther tier.
          key.seen[level] = new Set([...key.seen[level]!, found]);
        }
      }
    }
    restore();
    await untilWrites(200);
  }

  for (let step = 1; step <= stepsCount; step++) {
    const [key, level] = [random.pick(keys), random.between(0, depth - 1)];
    if (step % 25 === 0) await outage();
    else if (random.chance(0.3)) await write(key, random.between(-1, depth - 1));
    else if (random.chance(0.25)) await remove(key);
    else {
      expect(await read(key, near[level]!), log.slice(-10).join('\n')).toBe(key.current);
      learn(key, level);
    }
  }
  expect(outageHitsCount).toBeGreaterThan(10);
}

itRandom('serves what the upstream has, or had, through one tier', 3, (random) => runRound(random, 1));
itRandom('serves what the upstream has, or had, through two tiers', 3, (random) => runRound(random, 2));
