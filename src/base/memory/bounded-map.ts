// The map behind the in-memory caches. It evicts the least recently used entries beyond its capacity. It has no timers:
// an entry that expires carries its deadline, which the owner compares with its `Clock`.

import { LRUCache } from 'lru-cache';

/** Only `get` and `set` count as a use. */
export interface BoundedMap<Key, Value> {
  get(key: Key): Value | undefined;
  peek(key: Key): Value | undefined;
  has(key: Key): boolean;
  /** A value that exceeds the whole capacity is not kept. */
  set(key: Key, value: Value): void;
  delete(key: Key): boolean;
  clear(): void;
  /** Most recently used first. Copy the result before changing the map. */
  entries(): Iterable<[Key, Value]>;
}

/**
 * `capacity` counts entries, or the units of `sizeOf`. The capacity and all sizes must be positive integers. `dispose` gets
 * each value that leaves the map.
 */
export function boundedMap<Key extends string | number, Value extends NonNullable<unknown>>(
  capacity: number,
  sizeOf: (value: Value) => number = () => 1,
  dispose?: (value: Value) => void,
): BoundedMap<Key, Value> {
  // The option `max` would allocate all slots in advance, and most of these maps stay nearly empty.
  return new LRUCache<Key, Value>({ maxSize: capacity, sizeCalculation: sizeOf, ...(dispose && { dispose }) });
}
