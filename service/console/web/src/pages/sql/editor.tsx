import {
  acceptCompletion,
  autocompletion,
  type Completion,
  type CompletionSource,
  closeCompletion,
} from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { PostgreSQL, SQLDialect, sql } from '@codemirror/lang-sql';
import { bracketMatching, syntaxHighlighting, syntaxTree } from '@codemirror/language';
import { setDiagnostics } from '@codemirror/lint';
import { Compartment, type Extension } from '@codemirror/state';
import { EditorView, keymap, lineNumbers, placeholder } from '@codemirror/view';
import { classHighlighter } from '@lezer/highlight';
import { type ReactNode, type RefObject, useEffect, useEffectEvent, useRef } from 'react';
import { useRows } from '../../api/poll';
import { identifier } from '../../text/sql';

// PostgreSQL's own list would highlight and suggest hundreds of words such as "name" and "id".
const keywords =
  `add all alter analyze and any as asc asof begin between by cascade case cast check column commit conflict constraint
  create cross decode default delete desc describe distinct do drop else end except exclude execute exists explain filter flush for from full
  grant group having if ilike in index inner insert intersect interval into is join key kill lateral left like limit matched materialized merge not
  nothing nulls of offset on or order outer over partition pivot policy primary qualify queue recursive rename replace returning revoke right role rollback
  schema select set show table tables take then to token topic truncate union unique update user using values view when where window with`.split(
    /\s+/,
  );

const dialect = SQLDialect.define({
  ...PostgreSQL.spec,
  keywords: keywords.join(' '),
  types:
    'bigint blob boolean date decimal double int integer json numeric real smallint text time timestamp timestamptz uuid varchar',
  builtin:
    'avg coalesce count current_user_id date_trunc jwt length lower max min now round snowflake_id sum time_bucket upper uuid_v7',
});

type Described = Record<'table_schema' | 'table_name' | 'column_name' | 'data_type', string>;

function completion(label: string, detail: string): Completion {
  return {
    label,
    detail,
    boost: 1,
    apply: /^[a-z_][a-z\d_]*$/.test(label) && !keywords.includes(label) ? label : identifier(label),
  };
}

function language(columns: Described[]): Extension {
  const schema: Record<
    string,
    { self: Completion; children: Record<string, { self: Completion; children: Completion[] }> }
  > = Object.create(null);
  for (const { table_schema, table_name, column_name, data_type } of columns) {
    const key = table_name.replaceAll('.', '\\.');
    schema[table_schema] ??= { self: completion(table_schema, 'schema'), children: Object.create(null) };
    const tables = schema[table_schema].children;
    tables[key] ??= { self: completion(table_name, 'table'), children: [] };
    tables[key].children.push(completion(column_name, data_type.toLowerCase()));
  }
  // The library completes only qualified columns. This adds those of every table that the text mentions.
  const unqualified: CompletionSource = (context) => {
    const word = context.matchBefore(/[\w.]+/);
    if (
      !word ||
      word.text.includes('.') ||
      /String|Comment|Quoted|Number/.test(syntaxTree(context.state).resolveInner(context.pos, -1).name)
    )
      return null;
    const words = new Set(context.state.doc.toString().match(/"[^"]*"|\w+/g));
    const mentioned = columns.filter(({ table_name }) => words.has(table_name) || words.has(identifier(table_name)));
    return {
      from: word.from,
      options: mentioned.map((column) => completion(column.column_name, column.data_type.toLowerCase())),
      validFor: /^\w*$/,
    };
  };
  return [
    sql({ dialect, schema, defaultSchema: 'default', upperCaseKeywords: true }),
    dialect.language.data.of({ autocomplete: unqualified }),
  ];
}

/** Underlines the word at an index, or removes the mark. */
export function markError(view: EditorView, error?: { index: number; message: string }): void {
  const { state } = view;
  if (!error) {
    view.dispatch(setDiagnostics(state, []));
    return;
  }
  const from = Math.max(0, Math.min(error.index, state.doc.length - 1));
  const to = Math.max(state.wordAt(from)?.to ?? 0, from + 1);
  view.dispatch(setDiagnostics(state, [{ from, to, severity: 'error', message: error.message }]), {
    effects: EditorView.scrollIntoView(from),
  });
}

// When typing replaces coloured text, Chromium adds a style attribute, which the CSP forbids.
const typeOverSelection = EditorView.domEventHandlers({
  beforeinput({ inputType, data }, view) {
    if (inputType !== 'insertText' || data === null || view.state.selection.main.empty) return false;
    view.dispatch(view.state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true });
    return true;
  },
});

const languageSlot = new Compartment();

export function Editor({
  view,
  initial,
  onRun,
  onChange,
}: {
  view: RefObject<EditorView | null>;
  initial: string;
  onRun: () => void;
  onChange: (text: string) => void;
}): ReactNode {
  const box = useRef<HTMLDivElement>(null);
  const run = useEffectEvent((editor: EditorView) => {
    closeCompletion(editor);
    onRun();
    return true;
  });
  const changed = useEffectEvent(onChange);
  useEffect(() => {
    const editor = new EditorView({
      parent: box.current ?? undefined,
      doc: initial,
      selection: { anchor: initial.length },
      extensions: [
        EditorView.cspNonce.of(document.querySelector<HTMLElement>('meta[name=csp-nonce]')?.nonce ?? ''),
        EditorView.contentAttributes.of({ 'aria-label': 'SQL', tabindex: '0' }),
        EditorView.lineWrapping,
        EditorView.updateListener.of((update) => update.docChanged && changed(update.state.doc.toString())),
        keymap.of([
          { key: 'Mod-Enter', run: (editor) => run(editor) },
          { key: 'Tab', run: acceptCompletion },
          ...defaultKeymap,
          ...historyKeymap,
        ]),
        typeOverSelection,
        lineNumbers(),
        history(),
        bracketMatching(),
        autocompletion({ icons: false }),
        syntaxHighlighting(classHighlighter),
        placeholder('SHOW TABLES'),
        languageSlot.of(language([])),
      ],
    });
    view.current = editor;
    editor.focus();
    return () => editor.destroy();
  }, [view, initial]);

  const { data } = useRows<Described>(
    'SELECT table_schema, table_name, column_name, data_type FROM information_schema.columns',
    { every: 60_000 },
  );
  useEffect(() => data && view.current?.dispatch({ effects: languageSlot.reconfigure(language(data)) }), [view, data]);
  return <div className="editor" ref={box} />;
}
