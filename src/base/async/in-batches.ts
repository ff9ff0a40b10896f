// Groups the items of a stream into arrays, to process each with one call.

/** Every batch but the last has `count` items. None is empty. */
export async function* inBatches<T>(items: Iterable<T> | AsyncIterable<T>, count: number): AsyncGenerator<T[]> {
  let batch: T[] = [];
  for await (const item of items) {
    batch.push(item);
    if (batch.length < count) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}
