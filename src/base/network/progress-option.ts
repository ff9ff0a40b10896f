// A client that names this option in its `Connection` header gets `102 Processing` from a tier, while its upload moves to the
// upstream. Many clients and proxies would take that for the final response, and a proxy passes no such option on.

export const progressOption = 'cairn-progress';
