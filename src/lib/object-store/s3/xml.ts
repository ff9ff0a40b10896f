// Reduces the XML of S3 responses to elements and text. The parser ignores DTDs, and rejects custom entities.

import { XmlElement as ParsedElement, parseXml as parse, XmlText } from '@rgrove/parse-xml';
import { CairnError } from '../../../base/errors.js';

export interface XmlElement {
  /** Without the prefix of a namespace. */
  readonly name: string;
  /** All text directly inside. */
  readonly text: string;
  readonly children: readonly XmlElement[];
}

/** Returns the root element. Fails with `invalid_argument` unless the text is well-formed XML. */
export function parseXml(document: string): XmlElement {
  try {
    // A server that is still working may send spaces before the XML declaration.
    // The parser would normalize the line breaks too, but in quadratic time.
    return simplify(parse(document.trimStart().replace(/\r\n?/g, '\n')).root!);
  } catch {
    // The parser's error quotes the document, which may echo credentials.
    throw new CairnError('invalid_argument', 'invalid XML from S3');
  }
}

function simplify({ name, children }: ParsedElement): XmlElement {
  return {
    name: name.slice(name.indexOf(':') + 1),
    text: children.map((child) => (child instanceof XmlText ? child.text : '')).join(''),
    children: children.filter((child) => child instanceof ParsedElement).map(simplify),
  };
}

export function childrenNamed(element: XmlElement, name: string): readonly XmlElement[] {
  return element.children.filter((child) => child.name === name);
}

/** The text of the first child with this name; undefined where there is none. */
export function textOf(element: XmlElement, name: string): string | undefined {
  return element.children.find((child) => child.name === name)?.text;
}
