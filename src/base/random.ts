// All code takes randomness from this interface, so that tests and simulations can replay it.

export interface Random {
  /** Returns `count` unpredictable bytes. */
  bytes(count: number): Uint8Array;
}

/** Buffered random bytes, each handed out once. A call to the system costs about the same for few bytes as for many. */
let supply = new Uint8Array(0);
const supplyBytes = 4096;

export const systemRandom: Random = {
  bytes(count) {
    if (count > supply.length) {
      supply = globalThis.crypto.getRandomValues(new Uint8Array(Math.max(count, supplyBytes)));
    }
    const taken = supply.slice(0, count);
    supply = supply.fill(0, 0, count).subarray(count);
    return taken;
  },
};

/** Returns a random identifier of 32 hex digits. */
export function uniqueName(random: Random): string {
  return random.bytes(16).toHex();
}
