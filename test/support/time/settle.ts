// Lets work in memory run as far as it can. It counts turns of the event loop, so a slow machine gets as far as a fast one.

export async function settle(): Promise<void> {
  for (let turn = 0; turn < 50; turn++) await new Promise(setImmediate);
}
