// Results that are usually at hand, as from a cache, for paths on which a promise for each step would cost too much.

/** A function with this result may throw as well as reject. */
export type Eventual<T> = T | Promise<T>;

/** Like `Promise.then`, but calls `next` immediately if the value is at hand. */
export function andThen<T, R>(value: Eventual<T>, next: (value: T) => Eventual<R>): Eventual<R> {
  return value instanceof Promise ? value.then(next) : next(value);
}

const results = new WeakMap<Promise<unknown>, unknown>();

/** Like `Promise.resolve`, for a promise that a cache hands out many times. `atHand` returns its value. */
export function resolved<T>(value: T): Promise<T> {
  const promise = Promise.resolve(value);
  results.set(promise, value);
  return promise;
}

/** The value of a promise from `resolved`. Returns any other promise unchanged. */
export function atHand<T>(promise: Promise<T>): Eventual<T> {
  return (results.get(promise) as T | undefined) ?? promise;
}
