// The root component: the sidebar and the current view, or the login form.

import type { ComponentChildren } from 'preact';
import { AccountsView } from './accounts/accounts-view.js';
import { LoginView } from './accounts/login-view.js';
import { BlobView } from './blobs/blob-view.js';
import { BlobsView } from './blobs/blobs-view.js';
import { CacheView } from './cache/cache-view.js';
import { ClusterView } from './cluster/cluster-view.js';
import { ConfirmDialog } from './components/confirm-dialog.js';
import { Failure } from './components/failure.js';
import { NoticeLine } from './components/notice-line.js';
import { Sidebar } from './components/sidebar.js';
import { savingFrame } from './content/content-url.js';
import { DocsView } from './docs/docs-view.js';
import { FileDiffView } from './files/file-diff-view.js';
import { FileView } from './files/file-view.js';
import { FolderView } from './files/folder-view.js';
import { folderAt } from './files/folders.js';
import { NamedView } from './files/named-view.js';
import { OverviewView } from './overview/overview-view.js';
import { useCell } from './state/cell.js';
import { useTexts } from './state/preferences.js';
import { type Route, route } from './state/route.js';
import { routeFor, type Section } from './state/sections.js';
import { openSession, sessionState } from './state/session.js';
import { StoreView } from './store/store-view.js';
import { ChangesView } from './trees/changes-view.js';
import { TreeDiffView } from './trees/tree-diff-view.js';
import { TreeView } from './trees/tree-view.js';
import { TreesView } from './trees/trees-view.js';
import { UploadPanel } from './uploads/upload-panel.js';

export function App() {
  const texts = useTexts();
  const state = useCell(sessionState);
  const requested = useCell(route);
  if (state.kind === 'opening') return <p class="quiet waiting">{texts.loading}</p>;
  if (state.kind === 'failed') {
    return (
      <main class="alone">
        <Failure error={state.error} onRetry={() => void openSession()} />
      </main>
    );
  }
  if (state.kind === 'closed' && requested[0] === 'docs')
    return (
      <main class="public">
        <DocsView place={requested.slice(1)} />
      </main>
    );
  if (state.kind === 'closed') return <LoginView hasEnded={state.hasEnded} />;
  const current = routeFor(state.session, requested);
  return (
    <>
      <Sidebar section={sectionOf(current)} session={state.session} />
      <main tabIndex={-1}>
        <NoticeLine />
        {viewOf(current)}
      </main>
      <UploadPanel />
      <ConfirmDialog />
      <iframe name={savingFrame} title={texts.download} hidden />
    </>
  );
}

/** Maps the first segment of a route to its sidebar section. */
const sectionsOf: Readonly<Record<string, Section>> = {
  tree: 'trees',
  trees: 'trees',
  changes: 'trees',
  blob: 'blobs',
  blobs: 'blobs',
  overview: 'overview',
  cache: 'cache',
  store: 'store',
  cluster: 'cluster',
  accounts: 'accounts',
};

function sectionOf([name = '']: Route): Section | 'docs' {
  if (name === 'docs') return name;
  return sectionsOf[name] ?? 'files';
}

function viewOf([name, ...names]: Route): ComponentChildren {
  const [first, second, ...rest] = names;
  if (name === 'file' && first !== undefined) {
    return <FileView key={first} fileId={first} version={second === undefined ? undefined : Number(second)} />;
  }
  if (name === 'file-changes' && first !== undefined && second !== undefined && rest[0] !== undefined) {
    return <FileDiffView fileId={first} from={second} to={rest[0]} />;
  }
  if (name === 'named') return <NamedView name={first ?? ''} />;
  if (name === 'docs') return <DocsView place={[first, second, ...rest].filter((each) => each !== undefined)} />;
  if (name === 'trees') return <TreesView />;
  if (name === 'tree' && first !== undefined) return <TreeView name={first} version={second} path={rest.join('/')} />;
  if (name === 'changes' && first !== undefined && second !== undefined && rest[0] !== undefined) {
    const versions = { name: first, from: second, to: rest[0] };
    return rest.length === 1 ? (
      <ChangesView {...versions} />
    ) : (
      <TreeDiffView {...versions} path={rest.slice(1).join('/')} />
    );
  }
  if (name === 'blobs') return <BlobsView />;
  if (name === 'blob' && first !== undefined) return <BlobView text={first} />;
  if (name === 'overview') return <OverviewView />;
  if (name === 'cache') return <CacheView />;
  if (name === 'store') return <StoreView />;
  if (name === 'cluster') return <ClusterView />;
  if (name === 'accounts') return <AccountsView />;
  const folder = name === 'files' ? folderAt(names) : '';
  return <FolderView key={folder} folder={folder} />;
}
