// Weighted rendezvous hashing. For each partition every node draws a pseudo-random number, and the lowest wins. A node
// with twice the weight wins twice as often. The draws are independent between partitions, and identical on all
// machines.

export function nameSeed(nodeId: string): number {
  let seed = 0x811c9dc5;
  for (let i = 0; i < nodeId.length; i++) seed = Math.imul(seed ^ nodeId.charCodeAt(i), 0x01000193);
  return mixed(seed);
}

/** Positive, and exponentially distributed with the weight as its rate. */
export function draw(seed: number, partition: number, weight: number): number {
  const hash = mixed(seed ^ Math.imul(partition + 1, 0x9e3779b1)) >>> 0;
  return -Math.log((hash + 0.5) / 2 ** 32) / weight;
}

/** The finalizer of MurmurHash3: every output bit depends on every input bit. */
function mixed(bits: number): number {
  let hash = bits ^ (bits >>> 16);
  hash = Math.imul(hash, 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
