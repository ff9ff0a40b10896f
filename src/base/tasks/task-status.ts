// What a background task reports about itself.

/** `retrying`: the last run has failed. The last three states last long enough to need an operator. */
export const taskStates = ['idle', 'running', 'retrying', 'failing', 'stalled', 'behind'] as const;
export type TaskState = (typeof taskStates)[number];

/** Times are in Unix milliseconds. */
export interface TaskStatus {
  readonly name: string;
  readonly state: TaskState;
  /** Finished runs, and those of them that failed. */
  readonly runsCount: number;
  readonly failuresCount: number;
  readonly lastRun: { readonly endedAt: number; readonly milliseconds: number } | undefined;
  /** Stays after later runs succeed. The message may name paths, so it is not for clients. */
  readonly lastError: { readonly at: number; readonly error: unknown } | undefined;
  /** Undefined if the task does not count its work. */
  readonly backlog: number | undefined;
  /** See `TaskSpec`. */
  readonly hasFailureCondition: boolean;
}

/** A task in the response of `GET /api/v1/tasks`. Times are in RFC 3339. */
export interface ListedTask {
  readonly name: string;
  readonly state: TaskState;
  readonly runs: number;
  readonly failures: number;
  readonly last_run?: { readonly ended_at: string; readonly seconds: number };
  readonly last_error?: { readonly at: string; readonly code: string; readonly message: string };
  readonly backlog?: number;
}
