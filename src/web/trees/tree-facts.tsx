// The properties of a tree, and of one of its files.

import { anyPath, exclusionsOf } from '../../base/names/tree-omissions.js';
import { formatHash } from '../../client/browser.js';
import type { NamedTree } from '../../client/services/named-tree-client.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import { DigestText } from '../components/digest.js';
import { Fact, Facts } from '../components/facts.js';
import { Time } from '../components/time.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';

export function TreeFacts({ named }: { readonly named: NamedTree }) {
  const texts = useTexts();
  const format = useFormat();
  const { omissions = { patterns: [], paths: [], incomplete: false } } = named;
  const { patterns, paths } = exclusionsOf(omissions);
  const excluded = [...patterns, ...paths];
  return (
    <Facts>
      <Fact name={texts.size}>{format.bytes(named.fileBytes)}</Fact>
      <Fact name={texts.trees.entries}>{format.number(named.itemCount)}</Fact>
      <Fact name={texts.trees.from}>{named.host}</Fact>
      <Fact name={texts.trees.excluded}>{abridge(excluded)}</Fact>
      <Fact name={texts.trees.incomplete}>
        {omissions.incomplete ? abridge(omissions.paths.map((path) => (path === anyPath ? '…' : path))) : undefined}
      </Fact>
      <Fact name={texts.trees.changedWhileRead}>{abridge(omissions.changedPaths ?? [])}</Fact>
      <Fact name={texts.digest}>
        <DigestText digest={formatHash(named.tree)} />
      </Fact>
    </Facts>
  );
}

const listedCountMax = 5;

function abridge(texts: readonly string[]): string | undefined {
  if (texts.length === 0) return undefined;
  return (texts.length > listedCountMax ? [...texts.slice(0, listedCountMax), '…'] : texts).join(', ');
}

export function FileFacts({ named, file }: { readonly named: NamedTree; readonly file: FileItem }) {
  const texts = useTexts();
  const format = useFormat();
  return (
    <Facts>
      <Fact name={texts.size}>{format.bytes(file.digest.size)}</Fact>
      <Fact name={texts.version}>{format.number(named.version)}</Fact>
      <Fact name={texts.stored}>
        <Time at={named.storedAt} />
      </Fact>
      <Fact name={texts.modified}>{file.modifiedAt === undefined ? undefined : <Time at={file.modifiedAt} />}</Fact>
      <Fact name="BLAKE3">
        <DigestText digest={formatHash(file.digest.hash)} />
      </Fact>
    </Facts>
  );
}
