// Proves that this server has the same bucket as the others on its metadata. A copy of a bucket has the same store id and the
// same objects, so only a new object proves anything. The proof needs no connection between the servers.
//   - Challenge: a starting server stores an object, and lists it in the metadata as dead. A running server deletes it, and
//     then its row. If the object outlives the row, the buckets differ.
//   - Marker: if no server responds, the starting one stores a marker object, and names it in the metadata. Every change is
//     conditional on that row, so a server that was only paused must find the marker in its own bucket before it continues.

import { SingleFlight } from '../../../base/async/single-flight.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { type Random, uniqueName } from '../../../base/random.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { keyText, prefixRange, present, textKey, unchanged } from '../../../meta/keys.js';
import type { Compare, KeyValue, KvStore } from '../../../meta/kv.js';
import { readRows } from '../../../meta/within-ranges.js';
import type { StoreReport } from '../../cas/store-report.js';
import {
  beatPrefix,
  challengeKey,
  decodeSession,
  keptKey,
  markerKey,
  nameAfter,
  parseCommitLogKey,
  rosterKey,
  sessionsPrefix,
} from '../format/commit-log-rows.js';
import { logFolder } from '../format/log-names.js';
import { readLog } from './follow-log.js';
import { readInlineObject } from './inline-objects.js';

/** Left in a bucket that has failed the proof. */
const refusedObject = 'probes/refused';
/** Some object stores keep no empty objects. */
const content = [textKey('\n')];
/** A deleted object reappears if a retried request arrives late, so one failed challenge proves no difference. */
const bucketChallengesCountMax = 2;
const bucketChallengePollMilliseconds = 50;
/** How long a server waits for a session with its own name, which is almost certainly its crashed predecessor. */
const bucketPredecessorWaitMilliseconds = 500;

const moveAdvice =
  'check --store; to move to another bucket, stop all servers, copy the objects, and start the servers';

export interface BucketProofDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly objects: ObjectStore;
  readonly nodeName: string;
  readonly isGuest?: boolean | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly report: StoreReport;
}

export class BucketProof {
  /** The object store, but it stores nothing before the proof. */
  readonly objects: ObjectStore;
  /** Called when the `mismatch` is found. The current session sets it. */
  onMismatch: (error: CairnError) => void = () => {};
  /** This server's session, which cannot respond to its own challenge. The current session sets it. */
  session: string | undefined;
  /** The last marker row that this server has accepted. */
  #marker: KeyValue | undefined;
  #isProven = false;
  #mismatch: CairnError | undefined;
  #isResponseDue = false;
  #isResponding = false;
  readonly #proving = new SingleFlight<void>();
  readonly #following = new SingleFlight<void>();

  constructor(private readonly deps: BucketProofDeps) {
    const { objects } = deps;
    const afterProof = (put: () => Promise<void>) => (this.#isProven ? put() : this.#prove().then(put));
    this.objects = {
      put: (...request) => afterProof(() => objects.put(...request)),
      putLarge: (...request) => afterProof(() => objects.putLarge(...request)),
      get: (...request) => objects.get(...request),
      list: (prefix) => objects.list(prefix),
      delete: (names) => objects.delete(names),
      deleteUnfinished: (...request) => objects.deleteUnfinished(...request),
      close: () => objects.close(),
    };
  }

  /** Why this server must not use its bucket, as an `unavailable` error. It is final, because a later copy could bring the marker. */
  get mismatch(): CairnError | undefined {
    return this.#mismatch;
  }

  /** Until then, an object that this server's bucket lacks may be intact in the bucket of the others. */
  get isProven(): boolean {
    return this.#isProven;
  }

  /** Holds until another server names a new marker. */
  get isMarkerUnchanged(): Compare {
    return unchanged(markerKey, this.#marker);
  }

  /** To be called before each session. A bucket that refuses writes still serves reads, so its proof waits for the first write. */
  async open(): Promise<void> {
    await this.followMarker();
    if (this.#isProven) return;
    await this.#prove().catch((err: unknown) => {
      if (this.#mismatch !== undefined) throw this.#mismatch;
      this.deps.report('warn', 'cannot prove yet that the servers share this bucket; the next write retries', { err });
    });
  }

  /** Accepts the current marker if this server's bucket has it. Otherwise fails with the `mismatch`. */
  followMarker(): Promise<void> {
    return this.#following.run('', () => this.#followMarker());
  }

  async #followMarker(): Promise<void> {
    const { kv, objects } = this.deps;
    if (this.#mismatch !== undefined) throw this.#mismatch;
    const marker = await kv.get(markerKey);
    if (marker?.revision === this.#marker?.revision) return;
    if (marker === undefined || marker.version <= (this.#marker?.version ?? 0)) {
      // Restored metadata names a marker that has been deleted since.
      this.#isProven = false;
    } else if (this.#isProven && (await objects.get(keyText(marker.value))) === undefined) {
      // The next marker may have replaced it just now.
      if ((await kv.get(markerKey))?.revision !== marker.revision) return this.#followMarker();
      await this.#refuse(`another server has started on this metadata with a different bucket: ${moveAdvice}`);
    }
    this.#marker = marker;
  }

  /** Follows the marker, and responds to the challenges of starting servers. Retries until the signal aborts. Never rejects. */
  async respond(signal: AbortSignal): Promise<void> {
    this.#isResponseDue = true;
    if (this.#isResponding) return;
    this.#isResponding = true;
    while (this.#isResponseDue && !signal.aborted) {
      this.#isResponseDue = false;
      // The health checks report a bucket or metadata that fails.
      await this.#respond().catch(() => {
        this.#isResponseDue = true;
        return sleep(this.deps.clock, bucketLimits.bucketRetryMilliseconds.most, signal);
      });
    }
    this.#isResponding = false;
  }

  async #respond(): Promise<void> {
    const { kv, objects } = this.deps;
    // A call that is in flight may have read an earlier marker.
    await this.#following.inFlight('');
    await this.followMarker();
    if (!this.#isProven) return;
    const { items } = await kv.range({ start: keptKey(0), end: keptKey(1) });
    const undeleted: unknown[] = [];
    for (const item of items) {
      const name = keyText(item.value);
      try {
        await objects.delete([name]);
      } catch (error) {
        // A server that may not delete still responds to a challenge from a different bucket.
        if ((await objects.get(name)) !== undefined) {
          undeleted.push(error);
          continue;
        }
      }
      await kv.txn({ compares: [this.isMarkerUnchanged], success: [{ kind: 'delete', range: { start: item.key } }] });
    }
    if (undeleted.length > 0) throw undeleted[0];
  }

  #prove(): Promise<void> {
    return this.#proving.run('', () => this.#proveOnce());
  }

  async #proveOnce(): Promise<void> {
    for (let failures = 0; !this.#isProven;) {
      await this.followMarker();
      const [marker, roster] = [this.#marker, await this.deps.kv.get(rosterKey)];
      const outcome = await this.#challenge();
      if (outcome === 'no response') {
        await this.#replaceMarker(marker, roster);
      } else if (outcome === 'same bucket') {
        this.#isProven = this.#marker === marker;
      } else if (++failures === bucketChallengesCountMax) {
        await this.#refuse(`the running servers with this metadata use a different bucket: ${moveAdvice}`);
      }
    }
  }

  async #challenge(): Promise<'same bucket' | 'different bucket' | 'no response'> {
    const { kv, objects, random } = this.deps;
    const items = await readRows(kv, prefixRange(textKey(sessionsPrefix)));
    const sessions = items.filter(
      ({ key, value }) => decodeSession(value).state === 'ready' && nameAfter(sessionsPrefix, key) !== this.session,
    );
    if (sessions.length === 0) return 'no response';
    const id = uniqueName(random).slice(0, 16);
    const [name, key] = [`probes/challenge-${id}`, keptKey(0, `-${id}`)];
    await objects.put(name, content);
    await kv.txn({
      success: [
        { kind: 'put', key, value: textKey(name) },
        { kind: 'put', key: challengeKey, value: textKey(name) },
      ],
    });
    await this.#awaitResponse(key, sessions);
    const withdrawn = await kv.txn({ compares: [present(key)], success: [{ kind: 'delete', range: { start: key } }] });
    if (!withdrawn.succeeded && (await objects.get(name)) === undefined) return 'same bucket';
    await objects.delete([name]).catch(() => {});
    return withdrawn.succeeded ? 'no response' : 'different bucket';
  }

  /** Waits until the row is gone. Gives up sooner if none of the sessions sends heartbeats. */
  async #awaitResponse(key: Uint8Array, sessions: readonly KeyValue[]): Promise<void> {
    const { kv, clock, nodeName, isGuest } = this.deps;
    const names = sessions.map((session) => nameAfter(sessionsPrefix, session.key));
    const readBeats = async () =>
      (await readRows(kv, prefixRange(textKey(beatPrefix)))).filter((beat) =>
        names.includes(nameAfter(beatPrefix, beat.key)),
      );
    const lastBeat = Math.max(0, ...(await readBeats()).map(({ revision }) => revision));
    const began = clock.monotonic();
    const isAnsweredWithin = async (milliseconds: number) => {
      while ((await kv.get(key)) !== undefined) {
        if (clock.monotonic() - began >= milliseconds) return false;
        await sleep(clock, bucketChallengePollMilliseconds);
      }
      return true;
    };
    const arePredecessors = !isGuest && sessions.every(({ value }) => decodeSession(value).node === nodeName);
    const silence = arePredecessors ? bucketPredecessorWaitMilliseconds : 2 * bucketLimits.bucketHeartbeatMilliseconds;
    if (await isAnsweredWithin(silence)) return;
    const isAlive = (await readBeats()).some(({ revision }) => revision > lastBeat);
    if (isAlive) await isAnsweredWithin(bucketLimits.bucketProbeResponseMilliseconds);
  }

  /** Does nothing if another server has named a marker, or has become ready, since those rows were read. */
  async #replaceMarker(before: KeyValue | undefined, roster: KeyValue | undefined): Promise<void> {
    const { kv, objects, random } = this.deps;
    const wasRefused = (await objects.get(refusedObject)) !== undefined;
    // A supervisor restarts a refused server until the others happen to be down.
    if (wasRefused && (await this.#lacksObjects())) {
      await this.#refuse(
        `this bucket lacks objects that servers with this metadata have stored in a different one: ${moveAdvice}; ` +
          `if the other bucket is lost, delete the object ${refusedObject} from this one`,
      );
    }
    const name = `probes/marker-${uniqueName(random).slice(0, 16)}`;
    await objects.put(name, content);
    const row = { key: markerKey, value: textKey(name) };
    const { succeeded, revision } = await kv.txn({
      compares: [unchanged(markerKey, before), unchanged(rosterKey, roster)],
      success: [{ kind: 'put', ...row }],
    });
    if (succeeded) {
      this.#marker = { createRevision: revision, ...before, ...row, revision, version: 1 + (before?.version ?? 0) };
      this.#isProven = true;
    }
    const replaced = [...(before ? [keyText(before.value)] : []), ...(wasRefused ? [refusedObject] : [])];
    const obsolete = succeeded ? replaced : [name];
    if (obsolete.length > 0) await objects.delete(obsolete).catch(() => {});
  }

  async #lacksObjects(): Promise<boolean> {
    const { kv, objects } = this.deps;
    const keys = (await readLog(kv)).items.map(({ key }) => parseCommitLogKey(key));
    const lacking = new Set(keys.flatMap((key) => (key?.kind === 'object' ? [key.name] : [])));
    for await (const { name } of objects.list(logFolder)) lacking.delete(name);
    for (const name of lacking) if ((await readInlineObject(kv, name)) === undefined) return true;
    return false;
  }

  async #refuse(message: string): Promise<never> {
    this.#isProven = false;
    this.#mismatch = new CairnError('unavailable', message);
    this.onMismatch(this.#mismatch);
    await this.deps.objects.put(refusedObject, content).catch(() => {});
    throw this.#mismatch;
  }
}
