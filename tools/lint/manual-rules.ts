// The rules for Markdown files.

import { dirname, join, normalize } from 'node:path';
import { exists, files, type Rules, readProjectFile } from './rules.js';

const markdown = files.filter((path) => path.endsWith('.md'));

export const manualRules: Rules = {
  'relative links in Markdown resolve': () => markdown.flatMap(deadLinks),
};

function deadLinks(path: string): string[] {
  const prose = readProjectFile(path)
    .replace(/^```[\s\S]*?^```/gm, '')
    .replace(/`[^`\n]*`/g, '');
  return [...prose.matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, target]) => target!)
    .filter((target) => !/^[a-z]+:/.test(target))
    .filter((target) => !leadsSomewhere(path, target))
    .map((target) => `${path}: ${target}`);
}

function leadsSomewhere(from: string, target: string): boolean {
  const [file, anchor] = target.split('#') as [string, string | undefined];
  const path = file === '' ? from : normalize(join(dirname(from), file));
  if (!exists(path)) return false;
  return anchor === undefined || anchorsOf(readProjectFile(path)).includes(anchor);
}

/** Anchors as code hosts make them: lower case, punctuation dropped, spaces to hyphens. */
function anchorsOf(text: string): string[] {
  return [...text.matchAll(/^#+ +(.*)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}
