// Chooses a preview type from the stored content type, or else from the file extension.

export type ContentKind = 'image' | 'audio' | 'video' | 'text' | 'markdown' | 'table' | 'pdf' | 'unknown';

const extensions: Readonly<Record<Exclude<ContentKind, 'unknown'>, string>> = {
  image: 'apng avif bmp gif ico jpeg jpg png svg webp',
  audio: 'aac flac m4a mp3 oga ogg opus wav weba',
  video: 'm4v mkv mov mp4 ogv webm',
  markdown: 'markdown md',
  table: 'csv tsv',
  pdf: 'pdf',
  text:
    'bash c cc cfg clj conf cpp cs css diff env ex fish go graphql h hpp htm html ini java jl js json jsonl jsx kt less ' +
    'lock log lua m makefile mjs nix patch php pl proto ps1 py r rb rs rst sass scala scss sh sql srt svelte swift tex toml ' +
    'ts tsx txt vtt vue xml yaml yml zig zsh',
};

const kinds = new Map(
  Object.entries(extensions).flatMap(([kind, all]) =>
    all.split(' ').map((extension) => [extension, kind as ContentKind]),
  ),
);

/** The first match wins. */
const types: readonly (readonly [RegExp, ContentKind])[] = [
  [/^image\//i, 'image'],
  [/^audio\//i, 'audio'],
  // Browsers give TypeScript files the type of an MPEG transport stream.
  [/^video\/(?!mp2t|vnd\.dlna)/i, 'video'],
  [/^application\/pdf\b/i, 'pdf'],
  [/^text\/markdown\b/i, 'markdown'],
  [/^text\/(csv|tab-separated-values)\b/i, 'table'],
];
/** The extension may say more than these, as for Markdown that was stored as `text/plain`. */
const textTypes = /^(text\/|application\/([\w.-]+\+)?(json|xml|yaml|javascript)\b)/i;

export interface Typed {
  readonly name: string;
  /** The stored content type. Only files have one. */
  readonly type?: string | undefined;
  /** The stored `Content-Encoding`. */
  readonly encoding?: string | undefined;
}

export function kindOf({ name, type = '', encoding = '' }: Typed): ContentKind {
  // The type describes such content only once it is decompressed.
  if (/\b(gzip|br|zstd|deflate)\b/i.test(encoding) || /\.(gz|br|zst|bz2|xz)$/i.test(name)) return 'unknown';
  const kind = types.find(([pattern]) => pattern.test(type))?.[1] ?? kindOfName(name);
  return kind === 'unknown' && textTypes.test(type) ? 'text' : kind;
}

function kindOfName(name: string): ContentKind {
  const [, last = ''] = /([^/]*)$/.exec(name) ?? [];
  const extension = last.slice(last.lastIndexOf('.') + 1).toLowerCase();
  return kinds.get(extension) ?? (/^(readme|license|changelog|dockerfile)$/i.test(last) ? 'text' : 'unknown');
}

/** Only SVG needs its true type. Browsers sniff the other image formats, and never render `image/png` as HTML. */
export function imageTypeOf({ name, type = '' }: Typed): string {
  const isSvg = /^image\//i.test(type) ? /^image\/svg/i.test(type) : /\.svg$/i.test(name);
  return isSvg ? 'image/svg+xml' : 'image/png';
}
