// Writes the XML documents of S3's responses.

import { formatTime } from '../../base/clock.js';
import { escapeXml } from '../../base/text/escape-xml.js';
import type { HttpResponse, ResponseHeaders } from '../http/response.js';

export const xmlHeaders: ResponseHeaders = {
  'content-type': 'application/xml',
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
};

export const xmlDeclaration = '<?xml version="1.0" encoding="UTF-8"?>\n';

/** Empty for an undefined value. */
export function element(name: string, value: string | number | boolean | undefined): string {
  return value === undefined ? '' : `<${name}>${typeof value === 'string' ? escapeXml(value) : value}</${name}>`;
}

/** In whole seconds. */
export function timeElement(name: string, time: number): string {
  return `<${name}>${formatTime(time).slice(0, -1)}.000Z</${name}>`;
}

/** `content` is XML. Errors have no namespace. */
export function xmlDocument(
  root: string,
  content: string,
  attributes = ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"',
): Uint8Array {
  return Buffer.from(`${xmlDeclaration}<${root}${attributes}>${content}</${root}>`);
}

export function xmlResponse(root: string, content: string): HttpResponse {
  return { status: 200, headers: xmlHeaders, body: xmlDocument(root, content) };
}
