// Reads the XML that S3's answers are made of: elements and text. Attributes, comments and instructions are skipped; definitions
// of types, and with them entities of a document's own, are refused.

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

/** The root of a document. Fails with `invalid_argument` when the text is no well-formed XML of this kind. */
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
      if (open.length === 1 || withoutPrefix(closed) !== inner.name) throw malformed(`</${closed}> closes nothing`);
      open.pop();
    } else if (data !== undefined) {
      inner.text += data;
    } else if (text !== undefined) {
      inner.text += decodeEntities(text);
    }
  }
  const [element, ...others] = root.children;
  if (end !== document.length || open.length > 1 || element === undefined || others.length > 0 || root.text.trim()) {
    throw malformed('there is not one element, whole and alone');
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
    if (character === undefined) throw malformed('an entity is unknown');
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
  return new CairnError('invalid_argument', `not XML as S3 writes it: ${reason}`);
}
