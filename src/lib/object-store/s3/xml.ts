// Parses the XML subset of S3 responses: elements and text. Skips attributes, comments and processing instructions.
// Rejects DTDs, and with them custom entities.

import { CairnError } from '../../../base/errors.js';

export interface XmlElement {
  /** Without the prefix of a namespace. */
  readonly name: string;
  /** All text directly inside. */
  readonly text: string;
  readonly children: readonly XmlElement[];
}

interface OpenElement {
  readonly name: string;
  text: string;
  readonly children: XmlElement[];
}

const word = '[\\w:.-]+';
const attributes = `(?:\\s+${word}\\s*=\\s*(?:"[^"<]*"|'[^'<]*'))*\\s*`;
const tokens = new RegExp(
  [
    '<\\?[^]*?\\?>|<!--[^]*?-->',
    '<!\\[CDATA\\[(?<data>[^]*?)\\]\\]>',
    `</(?<closed>${word})\\s*>`,
    `<(?<opened>${word})${attributes}(?<empty>/?)>`,
    '(?<text>[^<]+)',
  ].join('|'),
  'gy',
);

const entities = new Map([
  ['lt', '<'],
  ['gt', '>'],
  ['amp', '&'],
  ['quot', '"'],
  ['apos', "'"],
]);

/** Returns the root element. Fails with `invalid_argument` unless the text is well-formed XML of this subset. */
export function parseXml(document: string): XmlElement {
  const root: OpenElement = { name: '', text: '', children: [] };
  const open = [root];
  let end = 0;
  for (const { 0: token, index, groups } of document.matchAll(tokens)) {
    end = index + token.length;
    const { data, closed, opened, empty, text } = groups!;
    const inner = open.at(-1)!;
    if (opened !== undefined) {
      const element = { name: withoutPrefix(opened), text: '', children: [] };
      inner.children.push(element);
      if (empty === '') open.push(element);
    } else if (closed !== undefined) {
      if (open.length === 1 || withoutPrefix(closed) !== inner.name)
        throw malformed(`unexpected closing tag </${closed}>`);
      open.pop();
    } else if (data !== undefined) {
      inner.text += data;
    } else if (text !== undefined) {
      inner.text += decodeEntities(text);
    }
  }
  const [element, ...others] = root.children;
  if (end !== document.length || open.length > 1 || element === undefined || others.length > 0 || root.text.trim()) {
    throw malformed('expected exactly one complete root element');
  }
  return element;
}

export function childrenNamed(element: XmlElement, name: string): readonly XmlElement[] {
  return element.children.filter((child) => child.name === name);
}

/** The text of the first child with this name; undefined where there is none. */
export function textOf(element: XmlElement, name: string): string | undefined {
  return element.children.find((child) => child.name === name)?.text;
}

export function encodeXml(text: string): string {
  return text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

function decodeEntities(text: string): string {
  if (!text.includes('&')) return text;
  return text.replace(/&(?:#x([\da-f]{1,6});|#(\d{1,7});|(\w+);|)/gi, (_, hex, decimal, name) => {
    const character = name === undefined ? characterAt(Number(decimal ?? `0x${hex}`)) : entities.get(name);
    if (character === undefined) throw malformed('unknown entity');
    return character;
  });
}

function characterAt(point: number): string | undefined {
  return point <= 0x10ffff ? String.fromCodePoint(point) : undefined;
}

function withoutPrefix(name: string): string {
  return name.slice(name.indexOf(':') + 1);
}

function malformed(reason: string): CairnError {
  return new CairnError('invalid_argument', `invalid XML from S3: ${reason}`);
}
