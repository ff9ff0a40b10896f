// The caller that wrote a cache key or a version, and its stored form (docs/reference/formats.md, "Writers").

export interface Writer {
  /** The account's name, or `oidc:` and the subject. */
  readonly account: string;
  /** `password`, `certificate`, or a kind and an ID, as in `token:5f0c…`. It is no secret. */
  readonly credential: string;
  /** The CI run that an OIDC token names. Empty for other callers. */
  readonly run: string;
  /** The client of a tier, as `account` reported it. Any account can report one. */
  readonly caller?: Writer;
}

/** A list, because property names would double the bytes that a writer adds to each key. */
export function encodeWriter(writer: Writer | undefined): string[] | undefined {
  if (writer === undefined) return undefined;
  const { account, credential, run, caller } = writer;
  if (caller !== undefined) return [account, credential, run, caller.account, caller.credential, caller.run];
  return run === '' ? [account, credential] : [account, credential, run];
}

/** Returns undefined for anything but a stored writer. */
export function decodeWriter(stored: unknown): Writer | undefined {
  if (!Array.isArray(stored) || stored.length < 2 || stored.some((text) => typeof text !== 'string')) return undefined;
  const writer = { account: stored[0], credential: stored[1], run: stored[2] ?? '' };
  return stored.length < 5 ? writer : { ...writer, caller: decodeWriter(stored.slice(3, 6))! };
}

/** Whether both have presented the same credential. The tokens of one account may belong to different users. */
export function isSameWriter(a: Writer | undefined, b: Writer | undefined): boolean {
  return a !== undefined && a.account === b?.account && a.credential === b.credential;
}

/** For spreading into a message or a result. It copies only the fields of a writer. */
export function writerProperty(from: WriterFields | undefined): { writer?: Writer } {
  if (from === undefined) return {};
  const copy = ({ account, credential, run }: WriterFields) => ({ account, credential, run });
  return { writer: { ...copy(from), ...(from.caller && { caller: copy(from.caller) }) } };
}

/** A writer, or its message. */
export interface WriterFields extends Omit<Writer, 'caller'> {
  readonly caller?: WriterFields | undefined;
}

export function describeWriter({ account, credential, run, caller }: Writer): string {
  return [account, credential, run && `run ${run}`, caller && `for ${describeWriter(caller)}`]
    .filter(Boolean)
    .join(' ');
}
