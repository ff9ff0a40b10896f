// The steps of `cairn gc`. In a cluster every node finishes one before any begins the next. Nodes send each other these names.

import { errorCode } from '../base/errors.js';
import type { SavingStep, StepOptions, StepResult } from '../savings/savings-backend.js';

const savingSteps = ['check-claims', 'release-claims', 'share', 'compress'] as const satisfies SavingStep[];
const eraseSteps = ['sweep-uploads', 'finish-deletes', 'erase'] as const;
export const stepNames = [...savingSteps, ...eraseSteps];
export type Step = (typeof stepNames)[number];

export interface NodeSteps {
  runStep(step: Step, options: StepOptions): Promise<StepResult>;
}

export interface OtherNodeSteps extends NodeSteps {
  readonly nodeId: string;
  readonly isOnline: boolean;
}

export interface StepsDeps {
  readonly self: NodeSteps;
  /** The other nodes that have replicas. */
  others(): readonly OtherNodeSteps[];
}

/** Runs each step on all nodes concurrently. */
export class Steps {
  readonly obstacles = new Set<string>();
  /** The first unexpected error. A node that is unreachable or full is only an obstacle. */
  failure: string | undefined;
  readonly #others;

  constructor(
    private readonly deps: StepsDeps,
    private readonly options: StepOptions,
  ) {
    const others = deps.others();
    this.#others = others.filter(({ isOnline }) => isOnline);
    for (const { nodeId, isOnline } of others) if (!isOnline) this.obstacles.add(`${nodeId} is offline`);
  }

  /** Unless `isVital`, a node's failure is only recorded, because collecting garbage does not depend on it. */
  async run(step: Step, isVital = false): Promise<Map<NodeSteps, StepResult>> {
    const results = new Map<NodeSteps, StepResult>();
    const erases = eraseSteps.some((name) => name === step);
    const runOn = async (node: NodeSteps, nodeId?: string) => {
      const label = nodeId === undefined ? '' : `${nodeId}: `;
      try {
        const result = await node.runStep(step, this.options);
        results.set(node, result);
        if (result.obstacle !== undefined) this.obstacles.add((erases ? label : '') + result.obstacle);
      } catch (error) {
        if (isVital || this.options.signal?.aborted) throw error;
        const message = label + (error as Error).message;
        if (errorCode(error) === 'internal') this.failure ??= message;
        else this.obstacles.add(message);
      }
    };
    await Promise.all([runOn(this.deps.self), ...this.#others.map((node) => runOn(node, node.nodeId))]);
    return results;
  }
}
