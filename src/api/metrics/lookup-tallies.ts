// Counts the lookups of cache keys by namespace. Clients choose namespaces, so each thread has a limited number of labels.
// Further namespaces count as `others`, because an exported counter must never fall. Listings have tallies of their own, in which a new
// namespace takes the label that has been idle for longest.

import type { MetricObject } from 'prom-client';
import { type MissCause, type MissCounts, missCauses, missCounts, toMissCause } from '../../base/names/miss-cause.js';
import { otherNamespaces } from '../../names/cache-key/namespace-tally.js';
import { metric, type Value } from './counters.js';

/** Namespaces with hits that get their own counters. */
export const namespacesCountedMax = 256;
/** Any reader can cause misses in namespaces that do not exist, so those without a hit only displace each other. */
const missedNamespacesCountedMax = 64;
/** Longest namespace that gets its own counters. Longer ones share a counter. */
export const countedNamespaceCharactersMax = 256;

/** `fallback_hit` is a hit of another namespace, which this one has served. */
type Outcome = 'hit' | 'fallback_hit' | MissCause;

/** `inner` is the result of `innerNamespaceOf`. */
export type CountLookup = (namespace: string, outcome: Outcome, inner?: string) => void;

export interface Lookups {
  readonly hits: number;
  readonly misses: number;
  readonly missCauses: MissCounts;
  readonly fallbackHits: number;
}

const countNames = ['hit', 'fallback_hit', 'unusable', ...missCauses] as const;

/** `unusable` counts the hits that have turned out to be misses. A counter cannot take them back. */
type Tally = Record<(typeof countNames)[number] | 'usedAt', number>;

const newTally = (): Tally => ({ hit: 0, fallback_hit: 0, unusable: 0, usedAt: 0, ...missCounts(() => 0) });
const missesOf = (tally: Tally) => missCauses.reduce((sum, cause) => sum + tally[cause], 0);

/** Threads exchange the metrics with this prefix for listings, and no scrape shows them. */
export const listedPrefix = 'listed_';
export const innerPrefix = `${listedPrefix}inner_`;

function metricNames(prefix: string) {
  return {
    lookups: `${prefix}cairn_key_lookups_total`,
    misses: `${prefix}cairn_key_misses_total`,
    fallbackHits: `${prefix}cairn_key_fallback_hits_total`,
    unusable: `${prefix}cairn_key_unusable_hits_total`,
  };
}

/** One thread's lookups. */
export class LookupTallies {
  readonly #withHits = new Map<string, Tally>();
  readonly #withoutHits = new Map<string, Tally>();
  readonly #others = newTally();
  #lookupsCount = 0;

  constructor(private readonly prefix = '') {}

  observe(namespace: string, outcome: Outcome): void {
    const tally =
      this.#withHits.get(namespace) ?? this.#find(namespace, outcome === 'hit' || outcome === 'fallback_hit');
    tally[outcome]++;
    tally.usedAt = ++this.#lookupsCount;
  }

  observeUnusable(namespace: string): void {
    const tally = this.#withHits.get(namespace) ?? this.#withoutHits.get(namespace) ?? this.#others;
    // Another server may have counted the hit.
    if (tally.unusable < tally.hit) tally.unusable++;
  }

  /** For a namespace that has had no hit so far. */
  #find(namespace: string, isHit: boolean): Tally {
    if (namespace.length > countedNamespaceCharactersMax) return this.#others;
    const known = this.#withoutHits.get(namespace);
    if (known !== undefined && !isHit) return known;
    const [tallies, countMax] = isHit
      ? [this.#withHits, namespacesCountedMax]
      : [this.#withoutHits, missedNamespacesCountedMax];
    if (tallies.size === countMax) {
      if (this.prefix === '') return known ?? this.#others;
      const [label, idle] = [...tallies].reduce((a, b) => (a[1].usedAt < b[1].usedAt ? a : b));
      for (const name of countNames) this.#others[name] += idle[name];
      tallies.delete(label);
    }
    const tally = known ?? newTally();
    this.#withoutHits.delete(namespace);
    tallies.set(namespace, tally);
    return tally;
  }

  metrics(): MetricObject[] {
    const names = metricNames(this.prefix);
    const tallies = [...this.#withHits, ...this.#withoutHits, [otherNamespaces, this.#others] as const];
    const counter = (name: string, help: string, of: (tally: Tally) => [Value['labels'], number][]) => {
      const values = tallies.flatMap(([namespace, tally]) =>
        of(tally).flatMap(([labels, value]) => (value > 0 ? [{ labels: { namespace, ...labels }, value }] : [])),
      );
      return metric('counter', name, help, values);
    };
    return [
      counter(names.lookups, 'Cache key lookups by build tools, by namespace and outcome (hit or miss).', (tally) => [
        [{ outcome: 'hit' }, tally.hit],
        [{ outcome: 'miss' }, missesOf(tally)],
      ]),
      counter(names.misses, `Misses of cache keys, by namespace and cause (${missCauses.join(', ')}).`, (tally) =>
        missCauses.map((cause) => [{ cause }, tally[cause]]),
      ),
      counter(names.fallbackHits, 'Hits of other namespaces that this one has served as their fallback.', (tally) => [
        [{}, tally.fallback_hit],
      ]),
      counter(
        names.unusable,
        'Hits of cache entries that a restore could not use in full, by namespace. The hit rate counts them as misses.',
        (tally) => [[{}, tally.unusable]],
      ),
    ];
  }
}

/** Sums the listed lookups in the metrics of several threads, by namespace. `splitsInner` moves those of inner ones to own rows. */
export function lookupsIn(metrics: readonly MetricObject[], splitsInner = false): Map<string, Lookups> {
  const sums = talliesIn(metrics, listedPrefix);
  for (const [namespace, inner] of splitsInner ? talliesIn(metrics, innerPrefix) : []) {
    if (namespace === otherNamespaces) continue;
    const outer = sums.get(namespace.split('/', 2).join('/'));
    if (outer) for (const name of countNames) outer[name] = Math.max(0, outer[name] - inner[name]);
    sums.set(namespace, inner);
  }
  const lookups = new Map<string, Lookups>();
  for (const [namespace, tally] of sums) {
    if (countNames.every((name) => tally[name] === 0)) continue;
    lookups.set(namespace, {
      hits: tally.hit - tally.unusable,
      misses: missesOf(tally) + tally.unusable,
      missCauses: missCounts((cause) => tally[cause] + (cause === 'unknown' ? tally.unusable : 0)),
      fallbackHits: tally.fallback_hit,
    });
  }
  return lookups;
}

function talliesIn(metrics: readonly MetricObject[], prefix: string): Map<string, Tally> {
  const names = metricNames(prefix);
  const sums = new Map<string, Tally>();
  const add = (name: string, countOf: (labels: Value['labels']) => keyof Tally | undefined) => {
    for (const found of metrics.filter((each) => each.name === name)) {
      for (const { labels, value } of (found as unknown as { values: Value[] }).values) {
        const [count, sum] = [countOf(labels), sums.get(String(labels.namespace)) ?? newTally()];
        if (count !== undefined) sum[count] += value;
        sums.set(String(labels.namespace), sum);
      }
    }
  };
  add(names.lookups, ({ outcome }) => (outcome === 'hit' ? 'hit' : undefined));
  add(names.misses, ({ cause }) => toMissCause(String(cause)));
  add(names.fallbackHits, () => 'fallback_hit');
  add(names.unusable, () => 'unusable');
  return sums;
}
