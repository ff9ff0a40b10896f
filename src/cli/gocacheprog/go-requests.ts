// Parses what the go command sends to a GOCACHEPROG program (`go doc cmd/go/internal/cacheprog`): one JSON object per
// line. A `put` with a body is followed by a line with a JSON string in base64, which is decoded as it arrives.

import { CairnError } from '../../base/errors.js';
import { kib } from '../../base/units.js';

/** Longest request line of the go command, without its body. */
const goRequestCharactersMax = 64 * kib;

/** Ids of actions and outputs are 64 hex digits. An output's id is the SHA-256 of its content. */
export type GoRequest = { readonly id: number } & (
  | { readonly command: 'close' }
  | { readonly command: 'get'; readonly actionId: string }
  | {
      readonly command: 'put';
      readonly actionId: string;
      readonly outputId: string;
      /** Valid until the next request is read, which skips any rest. */
      readonly body: AsyncIterable<Uint8Array>;
    }
);

/** Ends with the input. Throws `invalid_argument` for anything that the go command would not send. */
export async function* goRequests(input: AsyncIterable<Buffer>): AsyncGenerator<GoRequest> {
  const lines = new Lines(input[Symbol.asyncIterator]());
  while (await lines.next()) {
    const { ID: id, Command: command, ActionID, OutputID, BodySize } = await readObject(lines);
    if (typeof id !== 'number') throw invalid('ID must be a number');
    if (command === 'close') yield { id, command };
    else if (command === 'get') yield { id, command, actionId: hexOf(ActionID, 'ActionID') };
    else if (command === 'put') {
      if (BodySize && !(await lines.next())) throw invalid('the body is missing');
      const body = decodeBase64(lines);
      yield { id, command, actionId: hexOf(ActionID, 'ActionID'), outputId: hexOf(OutputID, 'OutputID'), body };
    } else throw invalid('Command must be get, put or close');
  }
}

/** Reads lines of any length in pieces. */
class Lines {
  #buffered = '';
  #isInLine = false;

  constructor(private readonly input: AsyncIterator<Buffer>) {}

  /** Moves to the next line that is not empty. Returns false at the end of the input. */
  async next(): Promise<boolean> {
    while ((await this.piece()) !== undefined);
    while (!this.#isInLine && (await this.#fill())) {
      this.#buffered = this.#buffered.trimStart();
      this.#isInLine = this.#buffered !== '';
    }
    return this.#isInLine;
  }

  /** Undefined at the end of the line. */
  async piece(): Promise<string | undefined> {
    this.#isInLine &&= await this.#fill();
    if (!this.#isInLine) return undefined;
    const end = this.#buffered.indexOf('\n');
    const piece = end < 0 ? this.#buffered : this.#buffered.slice(0, end);
    this.#buffered = this.#buffered.slice(piece.length);
    this.#isInLine = end < 0;
    return piece;
  }

  async #fill(): Promise<boolean> {
    if (this.#buffered === '') this.#buffered = (await this.input.next()).value?.toString('latin1') ?? '';
    return this.#buffered !== '';
  }
}

async function readObject(lines: Lines): Promise<Record<string, unknown>> {
  let text = '';
  for (let piece = await lines.piece(); piece !== undefined; piece = await lines.piece()) {
    text += piece;
    if (text.length > goRequestCharactersMax) throw invalid('the line is too long');
  }
  try {
    return { ...JSON.parse(text) };
  } catch {
    throw invalid('the line is not JSON');
  }
}

/** Decodes the rest of the current line. The output's hash reveals a damaged body. */
async function* decodeBase64(lines: Lines): AsyncGenerator<Uint8Array> {
  let rest = '';
  for (let piece = await lines.piece(); piece !== undefined; piece = await lines.piece()) {
    const text = rest + piece.replaceAll('"', '');
    const end = text.length - (text.length % 4);
    rest = text.slice(end);
    yield Buffer.from(text.slice(0, end), 'base64');
  }
}

function hexOf(base64: unknown, field: string): string {
  const bytes = typeof base64 === 'string' ? Buffer.from(base64, 'base64') : undefined;
  if (bytes?.length !== 32) throw invalid(`${field} must be 32 bytes in base64`);
  return bytes.toString('hex');
}

function invalid(reason: string): CairnError {
  return new CairnError('invalid_argument', `standard input is not a request of the go command: ${reason}`);
}
