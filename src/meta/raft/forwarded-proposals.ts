// Proposals that travel on the streams of Raft messages: the command on the follower's stream, and the outcome on the
// leader's. They share requests with each other and with those messages. If either stream ends, the outcome is unknown.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import type { Forwarded } from './exchange-codec.js';

export interface ForwardedProposalsDeps {
  readonly clock: Pick<Clock, 'after'>;
  readonly random: Random;
  /** Returns false if the item will never be sent. */
  send(to: NodeId, item: Forwarded): boolean;
  /** Resolves with the encoded outcome, and never rejects. */
  serve(command: Uint8Array): Promise<Uint8Array>;
}

export class ForwardedProposals {
  /** For each peer with an open stream: the proposals that wait for it, by id. */
  readonly #waiting = new Map<NodeId, Map<number, PromiseWithResolvers<Uint8Array>>>();
  /** Starts at random, because an outcome may be meant for an earlier process of this node. */
  #nextId: number;

  constructor(private readonly deps: ForwardedProposalsDeps) {
    this.#nextId = Buffer.from(deps.random.bytes(6)).readUIntBE(0, 6);
  }

  /** Resolves with the encoded outcome. Returns undefined, with nothing sent, unless both streams are open. */
  propose(
    leader: NodeId,
    command: Uint8Array,
    { signal, timeoutMs }: { signal: AbortSignal; timeoutMs: number },
  ): Promise<Uint8Array> | undefined {
    const waiting = this.#waiting.get(leader);
    const id = this.#nextId++;
    if (waiting === undefined || !this.deps.send(leader, { type: 'proposal', id, bytes: command })) return undefined;
    const outcome = Promise.withResolvers<Uint8Array>();
    waiting.set(id, outcome);
    signal.addEventListener('abort', () => outcome.reject(signal.reason));
    const cancel = this.deps.clock.after(timeoutMs, () =>
      outcome.reject(new CairnError('timeout', 'the leader did not respond in time')),
    );
    return outcome.promise.finally(() => {
      cancel();
      waiting.delete(id);
    });
  }

  receive(from: NodeId, { type, id, bytes }: Forwarded): void {
    if (type === 'result') this.#waiting.get(from)?.get(id)?.resolve(bytes);
    else void this.deps.serve(bytes).then((outcome) => this.deps.send(from, { type: 'result', id, bytes: outcome }));
  }

  /** Call this for each new stream from a peer, and the returned function at its end. */
  opened(from: NodeId): () => void {
    const close = () => {
      this.fail(from);
      this.#waiting.delete(from);
    };
    close();
    const waiting = new Map();
    this.#waiting.set(from, waiting);
    return () => {
      if (this.#waiting.get(from) === waiting) close();
    };
  }

  /** Call this when the stream to a peer has ended. */
  fail(peer: NodeId): void {
    for (const { reject } of this.#waiting.get(peer)?.values() ?? []) {
      reject(new CairnError('unavailable', 'the connection to the leader broke before it responded'));
    }
  }
}
