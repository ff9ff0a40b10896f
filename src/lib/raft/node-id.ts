// A node id is a positive integer. It must never be reused, not even by the same node with an empty disk, because other
// nodes rely on the votes and acknowledgements given under it.

export type NodeId = number;

/** The id that means "no node" (`None` in etcd). */
export const noNode: NodeId = 0;
