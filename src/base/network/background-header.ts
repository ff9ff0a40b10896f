// The request header with which a backup or another housekeeping client notifies a cache that its calls are no use of a
// blob. Its value is `1`.

export const backgroundHeader = 'cairn-background';
