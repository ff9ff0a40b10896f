import { describe, expect, it } from 'vitest';
import { escapeXml } from '../../../../src/base/text/escape-xml.js';
import { childrenNamed, parseXml, textOf } from '../../../../src/lib/object-store/s3/xml.js';

describe('parseXml', () => {
  it('reads elements and their text, and skips other markup', () => {
    const root = parseXml(`\n<?xml version="1.0" encoding="UTF-8"?>
      <!-- <a> --><ns:List xmlns:ns="http://a/?b>c" empty=''>
        <Item><Key>a</Key></Item><Item ><Key>b</Key ></Item><None/><None2 a = "1" />
      </ns:List> `);
    expect(root.name).toBe('List');
    expect(childrenNamed(root, 'Item').map((item) => textOf(item, 'Key'))).toEqual(['a', 'b']);
    expect([textOf(root, 'None'), textOf(root, 'None2'), textOf(root, 'Key')]).toEqual(['', '', undefined]);
  });

  it('decodes entities exactly once', () => {
    const text = 'a<b>&"c" \'d\' &amp; \u{1f600}';
    expect(parseXml(`<a>${escapeXml(text)}</a>`).text).toBe(text);
    expect(parseXml('<a>&lt;&gt;&amp;lt;&quot;&apos;&#65;&#x1F600;<![CDATA[<b>&lt;]]></a>').text).toBe(
      '<>&lt;"\'A\u{1f600}<b>&lt;',
    );
  });

  it.each([
    '',
    'text',
    '<a>',
    '<a></b>',
    '<a></a></a>',
    '<a/><b/>',
    '<a/>text',
    '<a><b></a></b>',
    '<a>&unknown;</a>',
    '<a>&constructor;</a>',
    '<a>a & b</a>',
    '<a>&#x110000;</a>',
    '<a b></a>',
    '<a><!-- </a>',
    '<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>',
    '<a>x</a',
  ])('refuses %j', (text) => {
    expect(() => parseXml(text)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
  });
});
