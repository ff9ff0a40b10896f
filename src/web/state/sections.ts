// The sections of the page, in the order in which they stand beside it.

export const sections = ['files', 'trees', 'blobs', 'store', 'cluster', 'accounts'] as const;
export type Section = (typeof sections)[number];
