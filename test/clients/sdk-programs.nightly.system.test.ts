// Runs each example program of the LumeoFS document against a fresh server at the address in the example. A network
// namespace keeps that port free.

import { spawnSync } from 'node:child_process';
import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { readLumeoDocument } from '../support/protocols/lumeo-document.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeShared, describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { goAdditions } from './go-additions.js';
import { clientsDirectory, installed, pythonCommand, pythonProgram, run } from './toolchains.js';

/** Arguments of `unshare`. Root needs no user namespace. */
const network = ['-n', '-rn'].find((flags) => spawnSync('unshare', [flags, 'ip', 'link', 'show']).status === 0);
const document = 'contracts/lumeofs-api.md';
let directory: string;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-programs-'));
});
afterAll(() => rm(directory, { recursive: true }));

/** The programs of a language, in the order of the document. */
function programs(path: string, language: string): string[] {
  const { blocks } = readLumeoDocument(path);
  return [2, 5, 6].flatMap(blocks).flatMap((block) => (block.language === language ? [block.text] : []));
}

/** All examples of a language's guide and reference, as one program. */
function examplesOf(language: string): string {
  const pages = ['guides', 'reference'].map((section) => readProjectFile(`docs/${section}/${language}.md`)).join('');
  const examples = pages.matchAll(new RegExp(`^\`\`\`${language}\\n([\\s\\S]*?)^\`\`\`$`, 'gm'));
  return [...examples].map(([, code]) => code).join('');
}

/** Returns what the program has printed. */
async function runWithServer(...command: readonly string[]): Promise<string> {
  const script = join(clientsDirectory, 'with-server.sh');
  return (await run('unshare', [network!, 'bash', script, ...command])).stdout;
}

describeWith('Python', `${pythonCommand} and unshare`, installed(pythonCommand) && network, () => {
  let python: string;
  beforeAll(async () => {
    python = await pythonProgram();
  });

  describeShared('the LumeoFS document', document, (path) => {
    it.each(
      [
        { name: 'the first steps', says: '文件内容: Hello LumeoFS\n' },
        { name: 'the whole example', says: '文件删除成功\n' },
        { name: 'the asynchronous example', says: '上传完成: [' },
        { name: 'the example with a context manager', says: 'Test content\n' },
      ].map((program, i) => ({ ...program, i })),
    )('runs $name unmodified', async ({ i, says }) => {
      const program = join(directory, `${i}.py`);
      await writeFile(program, programs(path, 'python')[i]!);
      expect(await runWithServer(python, program)).toContain(says);
    });

    it('has no further programs', () => expect(programs(path, 'python').length).toBe(4));
  });

  it('runs the examples of the manual', async () => {
    const program = join(directory, 'page.py');
    await writeFile(program, examplesOf('python'));
    expect(await runWithServer(python, program)).toMatch(
      /^b'Cairn'\nb'first draft'\n\['index.html']\nnot_found\n\[\(42,\)]\n2 b'tors'\n13 bytes\nf_\w+\n$/,
    );
  });
});

describeWith('Go', 'go and unshare', installed('go') && network, () => {
  const sdk = join(projectRoot, 'sdk/go');

  /** Compiles a program that uses the client. */
  async function compiled(name: string, program: string, ...flags: string[]): Promise<string> {
    const folder = join(directory, name);
    await mkdir(folder);
    const module = 'github.com/lumeofs/lumeofs-go-sdk';
    const lines = ['module program', 'go 1.27', `require ${module} v0.0.0`, `replace ${module} => ${sdk}`];
    await writeFile(join(folder, 'go.mod'), lines.join('\n'));
    await writeFile(join(folder, 'main.go'), program);
    if (flags.includes('-mod=mod')) await copyFile(join(sdk, 'go.sum'), join(folder, 'go.sum'));
    await run('go', ['build', '-C', folder, ...flags, '-o', 'program', '.']);
    return join(folder, 'program');
  }

  describeShared('the LumeoFS document', document, (path) => {
    it.each(goAdditions.map((addition, i) => ({ ...addition, i })))(
      'runs $name with only the missing code added',
      async ({ i, imports, functions, says }) => {
        const printed = programs(path, 'go')[i]!.replace(/^package main\n/, '');
        const program = await compiled(`program-${i}`, `package main\n${imports}\n${printed}\n${functions}`);
        expect(await runWithServer(program)).toContain(says);
      },
    );

    it('has no further programs', () => expect(programs(path, 'go').length).toBe(goAdditions.length));
  });

  it('runs the examples of the manual', async () => {
    const program = `package main
      import ("context"; "fmt"; "io"; "os"; "strings"; "github.com/lumeofs/lumeofs-go-sdk/cairn")
      func check(err error) { if err != nil { panic(err) } }
      func main() { ctx := context.Background(); ${examplesOf('go')} }`;
    const said = await runWithServer(await compiled('page', program, '-mod=mod'));
    expect(said).toMatch(/^Cairn\nf_\w+: first draft\nnot_found\nfirst draft\nthere is no f_0\n$/);
  });
});
