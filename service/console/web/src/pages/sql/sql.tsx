import type { EditorView } from '@codemirror/view';
import { History, Play, Square, SquareTerminal } from 'lucide-react';
import { type ReactNode, useEffect, useRef, useState } from 'react';
import { runScript } from '../../api/data';
import { problemOf, Refusal } from '../../api/http';
import { refresh } from '../../api/poll';
import type { Reply } from '../../api/reply';
import { useMe } from '../../api/session';
import { useRoute } from '../../route';
import { errorIndex, isDestructive, statements } from '../../text/statements';
import { Button, Check } from '../../ui/controls';
import { Header } from '../../ui/layout';
import { List } from '../../ui/list';
import { confirm, Dialog, open, useClose } from '../../ui/overlays';
import { Empty, Failure, Loading } from '../../ui/status';
import { loadDrafts, saveDrafts } from './drafts';
import { Editor, markError } from './editor';
import { LiveResult } from './liveresult';
import { Results } from './results';

interface Outcome extends Reply {
  seconds: number;
  /** The query to follow, if the Live switch was on. */
  live?: string;
  /** The line and column of the error. */
  place?: string;
}

const isSelect = (sql: string): boolean =>
  /^(SELECT|FROM)$/.test(
    statements(sql)
      .map(({ words }) => words[0])
      .join(),
  );

async function attempt(sql: string, live: boolean, signal: AbortSignal): Promise<Reply> {
  if (live && !isSelect(sql))
    return {
      results: [],
      error: { message: 'Only a single SELECT can be live.', hint: 'Select one query, or turn Live off.' },
    };
  try {
    return await runScript(sql, { signal });
  } catch (error) {
    const message = signal.aborted ? 'Cancelled.' : problemOf(error).message;
    return {
      results: [],
      error: { message, hint: isSelect(sql) ? undefined : 'Some statements may have taken effect.' },
    };
  }
}

function Recent({ onChoose }: { onChoose: (sql: string) => void }): ReactNode {
  const close = useClose();
  return (
    <Dialog title="Recent queries" shape="drawer">
      <List
        rows={loadDrafts(useMe()).recent.map((sql) => ({ sql }))}
        columns={{ Query: ({ sql }) => <code>{sql.slice(0, 400)}</code> }}
        empty={<Empty icon={History} title="No queries yet" />}
        actions={({ sql }) => (
          <Button
            onClick={() => {
              onChoose(sql);
              close();
            }}
          >
            Use
          </Button>
        )}
      />
    </Dialog>
  );
}

export default function SQL(): ReactNode {
  const me = useMe();
  const linked = useRoute().params.sql;
  // A link only fills the editor. The previous draft remains among the recent queries.
  const [initial] = useState(() => {
    const { text, recent } = loadDrafts(me);
    if (linked) saveDrafts(me, { text: linked, recent: text ? [text, ...recent] : recent });
    return (linked ?? text).replaceAll('\r\n', '\n');
  });
  useEffect(() => history.replaceState(null, '', '#/sql'), []);
  const view = useRef<EditorView>(null);
  const [live, setLive] = useState(false);
  const [running, setRunning] = useState<AbortController>();
  const [outcome, setOutcome] = useState<Outcome>();
  useEffect(() => () => running?.abort(), [running]);

  async function start(editor: EditorView, from: number, sql: string, follow: boolean): Promise<void> {
    const { doc } = editor.state;
    const [control, began] = [new AbortController(), performance.now()];
    setRunning(control);
    markError(editor);
    saveDrafts(me, { recent: [sql, ...loadDrafts(me).recent] });
    const { results, error } = await attempt(sql, follow, control.signal);
    let place: string | undefined;
    if (error?.position || error?.statement) {
      const index = from + errorIndex(sql, error.statement ?? 1, error.position ?? 1);
      place = `Line ${doc.lineAt(index).number}, column ${[...doc.sliceString(doc.lineAt(index).from, index)].length + 1}`;
      if (editor.state.doc === doc) markError(editor, { index, message: error.message });
    }
    setOutcome({
      results,
      error,
      place,
      seconds: (performance.now() - began) / 1000,
      live: follow && !error ? sql : undefined,
    });
    setRunning(undefined);
    if (!isSelect(sql)) void refresh();
  }

  function run(follow = live): void {
    const editor = view.current;
    if (!editor || running) return;
    const { selection, doc } = editor.state;
    const { from, to } = selection.main.empty ? { from: 0, to: doc.length } : selection.main;
    const sql = doc.sliceString(from, to);
    const go = (): void => void start(editor, from, sql, follow);
    if (!follow && isDestructive(sql))
      confirm({
        title: 'Run a destructive statement?',
        text: 'The script drops something, or changes all rows of a table.',
        action: 'Run',
        run: go,
      });
    else if (statements(sql).length > 0) go();
  }

  function toggle(): void {
    setLive(!live);
    if (!live) run(true);
  }

  const replace = (insert: string): void =>
    view.current?.dispatch({ changes: { from: 0, to: view.current.state.doc.length, insert } });
  const first = outcome?.results[0];
  return (
    <>
      <Header title="SQL editor">
        <Check role="switch" aria-checked={live} label="Live" checked={live} onChange={() => running || toggle()} />
        <Button icon={History} onClick={() => open(<Recent onChoose={replace} />)}>
          Recent
        </Button>
        {running ? (
          <Button icon={Square} onClick={() => running.abort()}>
            Cancel
          </Button>
        ) : (
          <Button icon={Play} className="primary" onClick={() => run()}>
            Run
          </Button>
        )}
      </Header>
      <Editor view={view} initial={initial} onRun={run} onChange={(text) => saveDrafts(me, { text })} />
      {running ? (
        <Loading />
      ) : outcome ? (
        <>
          {outcome.error && (
            <div className="padded">
              <Failure error={new Refusal(outcome.error)}>{outcome.place}</Failure>
            </div>
          )}
          {outcome.live && first ? (
            <LiveResult sql={outcome.live} initial={first} paused={!live} />
          ) : (
            <Results results={outcome.results} seconds={outcome.seconds} />
          )}
        </>
      ) : (
        <Empty icon={SquareTerminal} title="Run a query to see its result">
          Ctrl+Enter or ⌘+Enter runs the selected text, or all of it. Turn on Live to follow a query as its rows change.
        </Empty>
      )}
    </>
  );
}
