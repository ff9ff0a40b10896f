// The health model. Each component of a deployment reports the conditions that are not ok; a component with none is ok.
// Every view of health (`cairn status`, /healthz, metrics, the web UI) derives from these conditions and adds no
// judgment of its own.

export const healthParts = [
  'server',
  'disk',
  'cache',
  'metadata',
  'bucket',
  'upstream',
  'nodes',
  'replicas',
  'scrub',
  'gc',
] as const;
export type HealthPart = (typeof healthParts)[number];

/**
 * From best to worst. `degraded`: requests succeed, but with less redundancy or headroom than intended. `unknown`: the server has
 * no current knowledge. `failing`: some requests fail.
 */
export const healthStates = ['ok', 'degraded', 'unknown', 'failing'] as const;
export type HealthState = (typeof healthStates)[number];

export interface Condition {
  readonly part: HealthPart;
  /** A stable name for programs. docs/reference/conditions.md lists them all. */
  readonly code: string;
  readonly state: Exclude<HealthState, 'ok'>;
  /** The cause, as one clause. */
  readonly message: string;
  /** The suggested remedy, with commands in backticks. */
  readonly advice: string;
  /** The node that the condition is about; undefined if it is about the whole deployment. */
  readonly node?: string | undefined;
  /** The node refuses all writes, so it is not ready, and /healthz gives `code` as the reason. */
  readonly refusesWrites?: boolean | undefined;
}

/** An address of another node that a node does not reach. */
export interface BrokenLink {
  readonly to: string;
  readonly address: string;
  /** Whether it is that node's Raft port. */
  readonly isPeerPort: boolean;
}

export interface HealthReport {
  /** The worst state of any component. */
  readonly state: HealthState;
  /** The state of each component that this deployment has. */
  readonly parts: Readonly<Partial<Record<HealthPart, HealthState>>>;
  /** Sorted by state, worst first. */
  readonly conditions: readonly Condition[];
}

export function healthReport(parts: Iterable<HealthPart>, conditions: readonly Condition[]): HealthReport {
  const rank = ({ state }: Condition) => healthStates.indexOf(state);
  const sorted = [...conditions].sort((a, b) => rank(b) - rank(a));
  const present = new Set([...parts, ...sorted.map(({ part }) => part)]);
  const stateOf = (part: HealthPart) => sorted.find((condition) => condition.part === part)?.state ?? 'ok';
  return {
    state: sorted[0]?.state ?? 'ok',
    parts: Object.fromEntries(healthParts.filter((part) => present.has(part)).map((part) => [part, stateOf(part)])),
    conditions: sorted,
  };
}
