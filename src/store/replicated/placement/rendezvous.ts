// Weighted rendezvous hashing: for each group of blobs every node draws a number, and the lowest is chosen. A node of twice the weight
// is chosen twice as often, what is drawn for one group says nothing about others, and all machines draw the same.

/** What `draw` needs of a node's name. */
export function nameSeed(nodeId: string): number {
  let seed = 0x811c9dc5;
  for (let i = 0; i < nodeId.length; i++) seed = Math.imul(seed ^ nodeId.charCodeAt(i), 0x01000193);
  return mixed(seed);
}

/** Above 0. The draws of several nodes are exponentially distributed, with their weights as rates. */
export function draw(seed: number, group: number, weight: number): number {
  const hash = mixed(seed ^ Math.imul(group + 1, 0x9e3779b1)) >>> 0;
  return -Math.log((hash + 0.5) / 2 ** 32) / weight;
}

/** Every bit of the result depends on every bit given: the last step of MurmurHash3. */
function mixed(bits: number): number {
  let hash = bits ^ (bits >>> 16);
  hash = Math.imul(hash, 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
