// Validates responses against the server's own OpenAPI document.

import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js';
import formats from 'ajv-formats';

interface Operation {
  readonly responses: Readonly<Record<string, { readonly content?: Readonly<Record<string, object>> }>>;
}

export interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
}

/** Returns the schema violations of a JSON response to `METHOD /path`, or an empty string. */
export type CheckResponse = (method: string, path: string, status: number, body: unknown) => string;

const checkers = new Map<string, CheckResponse>();

/** Cached by document text: all servers send the same one, and compiling it takes longer than most tests. */
export function responseChecker(document: string): CheckResponse {
  const checker = checkers.get(document) ?? compileChecker(JSON.parse(document) as OpenApi);
  checkers.set(document, checker);
  return checker;
}

function compileChecker(document: OpenApi): CheckResponse {
  const ajv = new Ajv2020({ allErrors: true, strict: false });
  formats.default(ajv);
  ajv.addSchema(document, 'api');
  const compiled = new Map<string, ValidateFunction>();

  return (method, path, status, body) => {
    const template = Object.keys(document.paths).find((each) => patternOf(each).test(path.split('?')[0]!));
    const operation = document.paths[template ?? '']?.[method.toLowerCase()];
    if (template === undefined || operation === undefined)
      return status === 404 || status === 405 ? '' : 'not described';
    const outcome = status === 200 ? '200' : 'default';
    const pointer = [
      'paths',
      template,
      method.toLowerCase(),
      'responses',
      outcome,
      'content',
      'application/json',
      'schema',
    ];
    const ref = `api#/${pointer.map((part) => encodeURIComponent(part.replaceAll('~', '~0').replaceAll('/', '~1'))).join('/')}`;
    const validate = compiled.get(ref) ?? ajv.compile({ $ref: ref });
    compiled.set(ref, validate);
    return validate(body) ? '' : ajv.errorsText(validate.errors);
  };
}

/** The pattern of a path with parameters. The document must list fixed paths before those that also match them. */
function patternOf(template: string): RegExp {
  return new RegExp(`^${template.replaceAll('.', '\\.').replace(/\{\w+\}/g, '[^/]+')}$`);
}
