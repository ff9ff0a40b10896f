// Identifies what references a blob, in parts from which each language builds its own phrase.

const quote = JSON.stringify;

/** proto/cairn/v1/root_label.proto lists the parts that each kind has. */
export interface RootLabel<Kind = keyof typeof englishPhrases> {
  readonly kind: Kind;
  readonly name?: string;
  readonly version?: string | undefined;
  readonly item?: string | undefined;
}

export type RootPhrase = (label: RootLabel<string>) => string;

const englishPhrases = {
  file: ({ name, version }) => `version ${version} of the file ${quote(name)}`,
  numbered_file: ({ name, version }) => `version ${version} of the numbered file ${name}`,
  tree: ({ name, version, item }) =>
    `${item === undefined ? '' : `${quote(item)} of `}the tree ${quote(`${name}@${version}`)}`,
  upload: ({ name, item }) => `${item === undefined ? 'an upload' : `the upload ${item}`} of ${quote(name)}`,
  pin: ({ name }) => `the pin ${quote(name)}`,
  stream: ({ name }) => `the stream ${quote(name)}`,
  live_stream: () => 'a live stream',
  reference: ({ name, item }) => `the reference ${quote(item)} in ${quote(name)}`,
  lfs_object: ({ name, item }) => `the git-lfs object ${item} of ${quote(name)}`,
  chunked_blob: ({ name }) => `the chunked blob ${name}`,
  old_alias: () => 'a SHA-256 alias of Cairn 0.2.0, which may name a git-lfs object',
} satisfies Record<string, RootPhrase>;

export function formatRootLabel(label: RootLabel): string {
  return englishPhrases[label.kind](label);
}
