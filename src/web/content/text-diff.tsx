// A unified diff of two texts. The browser reads, verifies and compares them.

import type { StructuredPatchHunk } from 'diff';
import { useState } from 'preact/hooks';
import { Failure } from '../components/failure.js';
import { useLoaded } from '../state/loaded.js';
import { language, useTexts } from '../state/preferences.js';
import { type Content, readPrefix } from './content.js';
import { declaredEncoding, decodeText, detectEncoding } from './decode-text.js';

const textBytesMax = 4 * 2 ** 20;
/** Myers's algorithm takes time that is quadratic in the number of changed lines. */
const changedLinesMax = 5000;
const stepLines = 1000;

interface Line {
  readonly kind: 'same' | 'inserted' | 'removed' | 'gap' | 'noNewline';
  readonly text?: string;
  /** The line that this one replaces, or is replaced by. */
  other?: string | undefined;
  readonly before?: number;
  readonly after?: number;
}

interface Comparison {
  readonly lines: readonly Line[];
  readonly remark?: 'tooLarge' | 'binary' | 'tooDifferent' | 'identical' | 'encoding' | 'lineEndings' | undefined;
}

export function TextDiff({ before, after }: { readonly before: Content; readonly after: Content }) {
  const texts = useTexts();
  const [shownCount, setShownCount] = useState(stepLines);
  const { value, error, reload } = useLoaded((signal) => compare(before, after, signal), [before.path, after.path]);
  if (error) return <Failure error={error} onRetry={reload} />;
  if (value === undefined) return <p class="quiet waiting">{texts.loading}</p>;
  const { lines, remark } = value;
  if (lines.length === 0) return <p class="empty">{texts.diff[remark ?? 'identical']}</p>;
  const count = (kind: Line['kind']) => lines.filter((line) => line.kind === kind).length;
  return (
    <div class="framed">
      <p class="bar">
        <span class="added">{texts.diff.inserted(count('inserted'))}</span>
        <span class="deleted">{texts.diff.removed(count('removed'))}</span>
        {remark && <span class="quiet">{texts.diff[remark]}</span>}
      </p>
      <table class="diff" aria-label={texts.trees.changes}>
        <thead class="hidden">
          <tr>
            {texts.diff.columns.map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {lines.slice(0, shownCount).map(({ kind, text, other, before, after }, index) => (
            <tr key={index} class={kind}>
              <td>{before}</td>
              <td>{after}</td>
              <td>
                {kind === 'inserted' ? (
                  <ins>{markChange(text!, other)}</ins>
                ) : kind === 'removed' ? (
                  <del>{markChange(text!, other)}</del>
                ) : (
                  (text ?? texts.diff.noNewline)
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {lines.length > shownCount && (
        <p class="bar">
          <button type="button" onClick={() => setShownCount(2 * shownCount)}>
            {texts.more}
          </button>
        </p>
      )}
    </div>
  );
}

async function compare(before: Content, after: Content, signal: AbortSignal): Promise<Comparison> {
  if (Math.max(before.size, after.size) > textBytesMax) return { lines: [], remark: 'tooLarge' };
  const [old, current, { structuredPatch }] = await Promise.all([
    read(before, signal),
    read(after, signal),
    import('diff'),
  ]);
  if (old === undefined || current === undefined) return { lines: [], remark: 'binary' };
  const patch = structuredPatch('', '', old.text, current.text, '', '', { context: 3, maxEditLength: changedLinesMax });
  if (patch === undefined) return { lines: [], remark: 'tooDifferent' };
  const remark =
    old.encoding !== current.encoding ? 'encoding' : old.hasCrlf !== current.hasCrlf ? 'lineEndings' : undefined;
  return { lines: patch.hunks.flatMap((hunk) => pairLines([...linesOf(hunk)])), remark };
}

async function read(content: Content, signal: AbortSignal) {
  const bytes = await readPrefix(content, content.size, signal);
  const encoding = declaredEncoding(content.type) ?? detectEncoding(bytes, language.value);
  if (encoding === undefined) return undefined;
  const text = decodeText(bytes, encoding);
  return { encoding, text: text.replaceAll('\r\n', '\n'), hasCrlf: text.includes('\r\n') };
}

function* linesOf({ oldStart: before, newStart: after, lines }: StructuredPatchHunk): Generator<Line> {
  if (before > 1) yield { kind: 'gap', text: '…' };
  for (const line of lines) {
    const text = line.slice(1);
    if (line[0] === '+') yield { kind: 'inserted', text, after: after++ };
    else if (line[0] === '-') yield { kind: 'removed', text, before: before++ };
    else if (line[0] === ' ') yield { kind: 'same', text, before: before++, after: after++ };
    else yield { kind: 'noNewline' };
  }
}

/** Pairs the lines of each run of removals with those of the insertions that follow it. */
function pairLines(lines: Line[]): Line[] {
  let removed: Line[] = [];
  for (const line of lines) {
    if (line.kind === 'same') removed = [];
    if (line.kind === 'removed') removed.push(line);
    const replaced = line.kind === 'inserted' && removed.shift();
    if (replaced) [replaced.other, line.other] = [line.text, replaced.text];
  }
  return lines;
}

/** Highlights the part between the words that both lines start and end with. */
function markChange(text: string, other = '') {
  const wordsOf = (line: string) => line.match(/\w+|./gsu) ?? [];
  const [words, others] = [wordsOf(text), wordsOf(other)];
  const shorter = Math.min(words.length, others.length);
  let [head, tail] = [0, 0];
  while (head < shorter && words[head] === others[head]) head++;
  while (head + tail < shorter && words.at(-1 - tail) === others.at(-1 - tail)) tail++;
  if (head + tail === 0) return text;
  const end = words.length - tail;
  return (
    <>
      {words.slice(0, head).join('')}
      <mark>{words.slice(head, end).join('')}</mark>
      {words.slice(end).join('')}
    </>
  );
}
