// A kind of data, with all routes that write, read and remove it. The model treats all kinds alike.

import type { SeededRandom } from '../../support/simulation/random.js';
import type { Connection } from './connection.js';
import type { Content, Contents, Files } from './contents.js';

export interface Write {
  readonly name: string;
  readonly content: Content;
  /** The name's latest content, which a delta can use. */
  readonly base: Content | undefined;
  readonly ifNew: boolean;
  /** The latest version that the caller expects. */
  readonly ifLatest: Listed | undefined;
}

export interface WriteRoute {
  readonly conditions?: readonly ('ifNew' | 'ifLatest')[];
  /** The route may skip bytes that the server has, so it does not repair their damage. */
  readonly reusesBytes?: boolean;
  /** The new version has these properties. */
  readonly marks?: { readonly isIncomplete?: true; readonly isRestored?: true };
  /** The largest content that the route stores in one step. */
  readonly bytesMax?: number;
  /** The route of a stream creates it before it appends, and may end it afterwards. */
  readonly publishes?: 'and continues' | 'and ends';
  send(via: Connection, write: Write): Promise<unknown>;
}

/** A version in the server's listing. */
export interface Listed {
  readonly number: number;
  /** The digest of its manifest or tree, in hex. */
  readonly digest: string;
  readonly fileId?: string;
}

/** Without a version, it reads the latest. */
export type ReadRoute = (via: Connection, name: string, version?: Listed) => Promise<Files>;

export interface Kind {
  readonly name: string;
  /**
   * A key has one value, which a quota may evict. A blob is in no namespace. An item is one of the blobs that a pin or a
   * repository keeps. A write to a stream appends.
   */
  readonly family: 'versions' | 'key' | 'blob' | 'item' | 'stream';
  /** For a kind whose names follow from their content. A read may then find the content of a removed name, if something else has it. */
  nameOf?(namespace: string, bytes: Buffer): string;
  /** It keeps its first content in every namespace. */
  readonly isWriteOnce?: boolean;
  newContent(contents: Contents, base: Content | undefined, random: SeededRandom): Content;
  /** A key begins with the labels that the access matrix has for the route, separated by commas. */
  readonly writes: Readonly<Record<string, WriteRoute>>;
  readonly reads: Readonly<Record<string, ReadRoute>>;
  readonly removals: Readonly<Record<string, (via: Connection, name: string) => Promise<unknown>>>;
  /** For the family `versions`: oldest first. */
  list?(via: Connection, name: string): Promise<Listed[]>;
  prune?(via: Connection, name: string, latest: Listed, last: number): Promise<unknown>;
}
