// Fuzzes the S3 XML parser. It must read any spelling of a valid document. It rejects a mutated one cleanly, or returns
// a result that round-trips.

import { expect } from 'vitest';
import { escapeXml } from '../../src/base/text/escape-xml.js';
import { parseXml, type XmlElement } from '../../src/lib/object-store/s3/xml.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { mutateText, tryDecode } from './fuzzing.js';

function randomElement(random: SeededRandom, depth: number): XmlElement {
  const children = Array.from({ length: depth > 0 ? random.below(4) : 0 }, () => randomElement(random, depth - 1));
  const given = children.length > 0 ? '' : mutateText(random, ['log/0001', ']]>', '&amp;'], '<>&"\'é ;#');
  // XML cannot represent NUL or half of a surrogate pair.
  const text = given.replace(/[\0\p{Cs}]/gu, '');
  return { name: random.pick(['Key', 'Contents', 'ETag', 'a.b-c']), text, children };
}

function written(random: SeededRandom, { name, text, children }: XmlElement): string {
  const tag = random.pick(['', '', 's3:']) + name;
  const attributes = random.pick(['', '', ' xmlns="http://example.com/doc/"', "\n a = '>' b=\"'\" "]);
  const spellings = [escapeXml(text), text.replaceAll('&', '&amp;').replaceAll('<', '&#x3C;').replaceAll('>', '&gt;')];
  if (!text.includes(']]>')) spellings.push(`<![CDATA[${text}]]>`);
  const inner = random.pick(spellings) + children.map((child) => written(random, child)).join('');
  if (inner === '' && random.chance(0.5)) return `<${tag}${attributes}/>`;
  return `<${tag}${attributes}>${random.pick(['', '', '<!-- <a> -->'])}${inner}</${tag}>`;
}

itRandom('a document', 300, (random) => {
  const root = randomElement(random, 3);
  expect(parseXml(`<?xml version="1.0" encoding="UTF-8"?>\n${written(random, root)}\n`)).toEqual(root);
});

itRandom('a damaged document', 1000, (random) => {
  const samples = [written(random, randomElement(random, 2)), '<!DOCTYPE a [<!ENTITY b "c">]>', '&#1114112;'];
  const document = mutateText(random, [samples[0]!, ...samples], '<>/&;#x"= !-[]?a');
  const root = tryDecode(() => parseXml(document), 'invalid_argument');
  if (root === undefined) return;
  const plain = ({ name, text, children }: XmlElement): string =>
    `<p:${name}>${escapeXml(text)}${children.map(plain).join('')}</p:${name}>`;
  expect(parseXml(plain(root))).toEqual(root);
});
