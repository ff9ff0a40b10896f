// A request of this server to its object store or its database, as the metrics count it. Each retry is a request.

export interface EngineRequest {
  readonly engine: 'bucket' | 'database';
  readonly operation: string;
  /** A response that an object is absent is `ok`. */
  readonly outcome: 'ok' | 'throttled' | 'error' | 'canceled';
  readonly milliseconds: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
}

export interface EngineObserver {
  readonly onEngineRequest?: ((request: EngineRequest) => void) | undefined;
}
