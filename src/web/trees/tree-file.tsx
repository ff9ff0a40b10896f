// Details of one file in a tree.

import { formatHash } from '../../client/browser.js';
import type { NamedTree } from '../../client/services/named-tree-client.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import { DigestText } from '../components/digest.js';
import { Fact, Facts } from '../components/facts.js';
import { Time } from '../components/time.js';
import { blobContent } from '../content/content.js';
import { saveContent } from '../content/content-url.js';
import { Viewer } from '../content/viewer.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export interface TreeFileProps {
  readonly named: NamedTree;
  readonly path: string;
  readonly file: FileItem;
}

export function TreeFile({ named, path, file }: TreeFileProps) {
  const texts = useTexts();
  const format = useFormat();
  const session = useSession();
  const content = blobContent(session, file.digest, path);
  return (
    <div>
      <Viewer content={content} />
      <Facts>
        <Fact name={texts.size}>{format.bytes(content.size)}</Fact>
        <Fact name={texts.version}>{format.number(named.version)}</Fact>
        <Fact name={texts.stored}>
          <Time at={named.storedAt} />
        </Fact>
        <Fact name={texts.modified}>{file.modifiedAt === undefined ? undefined : <Time at={file.modifiedAt} />}</Fact>
        <Fact name={texts.digest}>
          <DigestText digest={formatHash(file.digest.hash)} />
        </Fact>
      </Facts>
      <button type="button" class="primary" onClick={() => attempt(() => saveContent(session, content))}>
        {texts.download}
      </button>
    </div>
  );
}
