// The tracing interface. Code reports what a call waits for, whether or not tracing is on; `lib/trace/` implements it.

export interface Tracer {
  /** Starts a child span of the current call, to a remote `server` if given. Undefined for background work. */
  begin(name: string, server?: string): Span | undefined;
}

export interface Span {
  /** Trace context headers for the outgoing request, which make the remote spans children of this one. */
  readonly headers: Readonly<Record<string, string>>;
  /** Ends the span, with the error if it failed. Later calls are ignored. */
  end(error?: unknown): void;
}

/** Wraps a function so that each call is recorded as a span. */
export function traced<Args extends unknown[], Result>(
  tracer: Tracer,
  name: string,
  call: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  return async (...args) => {
    const span = tracer.begin(name);
    try {
      const result = await call(...args);
      span?.end();
      return result;
    } catch (error) {
      span?.end(error);
      throw error;
    }
  };
}
