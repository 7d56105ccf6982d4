import { useQuery } from '@tanstack/react-query';
import { type ReactNode, useEffect, useId, useState } from 'react';
import { select, writeRows } from '../../api/data';
import { type FileTable, readFile } from '../../api/file';
import { problemOf, Refusal } from '../../api/http';
import { cellOf } from '../../api/reply';
import { bytes, count, plural } from '../../text/format';
import { members } from '../../text/json';
import { type Name, qualified } from '../../text/sql';
import { Input, type Option, Select } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { CellText } from '../../ui/grid';
import { Scroll } from '../../ui/layout';
import { Dialog, FormDialog, toast } from '../../ui/overlays';
import { Failure } from '../../ui/status';
import { createTable, defaultSchema, generatedKey, showTable } from './create';

const maxBytes = 32_000_000;
/** Limits the memory that a compressed file takes. */
const maxCells = 16_000_000;
const batchLength = 500_000;

/** The options of `kalam load`. Their labels are the names of its flags, to which the notes refer. */
const choices: Record<string, Option[]> = {
  Format: ['csv', 'tsv', 'json', 'ndjson'],
  Separator: ['comma', 'semicolon', 'tab', 'pipe'],
  Quote: ['double', 'single', 'none'],
  Spaces: ['keep', 'skip'],
  Header: ['true', 'false'],
  'All lines': ['true'],
  Decimal: [
    ['point', '1,234.5'],
    ['comma', '1.234,5'],
  ],
  Dates: [
    ['dmy', 'Day first'],
    ['mdy', 'Month first'],
    ['ymd', 'Year first'],
  ],
};
const inputs: Record<string, string[]> = {
  Encoding: ['utf-8', 'windows-1250', 'windows-1251', 'windows-1252', 'shift_jis', 'gb18030', 'big5', 'euc-kr'],
  Skip: [],
  Null: ['NA', 'N/A', 'NULL'],
  Sheet: [],
  Rows: [],
};
const types = ['TEXT', 'BIGINT', 'DECIMAL(18,2)', 'DOUBLE', 'BOOLEAN', 'DATE', 'TIMESTAMP', 'TIMESTAMPTZ', 'JSON'];

/** Creates a table with the rows of a file. If this fails or is cancelled, the table is dropped. */
async function upload(
  table: Name,
  { columns, rows }: FileTable,
  key: string,
  signal: AbortSignal,
  progress: (rows: number) => void,
): Promise<string[]> {
  let name = 'row_id';
  while (columns.some((column) => column.name.toLowerCase() === name)) name += '_';
  const added = key ? [] : [{ ...generatedKey, name }];
  await select(createTable(table, [...added, ...columns.map((column) => ({ ...column, key: column.name === key }))]));
  const total = rows.length;
  const warnings: string[] = [];
  try {
    for (let next = 0; next < total; progress(next)) {
      const batch: string[] = [];
      for (let length = 0; next < total && length < batchLength; next++) {
        const row = rows[next] ?? '';
        length += row.length;
        batch.push(row);
      }
      warnings.push(...(await writeRows(table, 'insert', batch, { signal })));
    }
    return warnings.slice(0, 3);
  } catch (error) {
    const hint = await select(`DROP TABLE ${qualified(table)}`).then(
      () => 'Nothing was imported.',
      () => `The table ${table.name} is incomplete. Drop it before you try again.`,
    );
    if (signal.aborted) toast(hint);
    throw new Refusal({ message: problemOf(error).message, hint });
  }
}

function Sample({
  read,
  options,
  onType,
}: {
  read: FileTable;
  options: Record<string, string>;
  onType: (column: string, type: string) => void;
}): ReactNode {
  const rows = read.rows.map(members);
  return (
    <Scroll className="list preview">
      <table aria-label="Preview">
        <thead>
          <tr>
            {read.columns.map(({ name, type }) => (
              <th key={name}>
                <Select
                  label={name}
                  options={
                    options[`type.${name}`]
                      ? [['', 'Detect'], ...types]
                      : [['', type], ...types.filter((other) => other !== type)]
                  }
                  value={options[`type.${name}`] ?? ''}
                  onChange={(event) => onType(name, event.target.value)}
                />
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {[...rows.keys()].map((row) => (
            <tr key={row}>
              {read.columns.map(({ name, type }) => (
                <td key={name}>
                  <CellText cell={cellOf(rows[row]?.get(name) ?? 'null', type)} />
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </Scroll>
  );
}

function Preview({ file, schemas }: { file: File; schemas: string[] }): ReactNode {
  const [options, setOptions] = useState<Record<string, string>>({});
  const [written, setWritten] = useState<number>();
  const [control] = useState(() => new AbortController());
  useEffect(() => () => control.abort(), [control]);
  const { data, error, isFetching } = useQuery({
    queryKey: [useId(), options],
    queryFn: ({ signal }) => readFile(file, { ...options, limit: '5' }, signal),
    staleTime: 'static',
  });
  // The last preview remains after an error, so that the type that caused it can be changed.
  const [read, setRead] = useState(data);
  if (data && data !== read) setRead(data);

  async function run(form: Fields): Promise<void> {
    if (error || !read) throw new Error('Correct the file or the options first.');
    if (read.row_count * read.columns.length > maxCells)
      throw new Error(`The console imports up to ${count(maxCells)} values. Use kalam load.`);
    const table = { schema: form.text('schema'), name: form.text('name').trim() };
    const whole = await readFile(file, options, control.signal);
    const warnings = await upload(table, whole, form.text('key'), control.signal, setWritten).finally(() =>
      setWritten(undefined),
    );
    toast(`Imported ${plural(whole.rows.length, 'row')}`, ...warnings);
    await showTable(table);
  }

  function set(label: string, value: string): void {
    const option = label.toLowerCase().replace(' ', '_');
    if (value === (options[option] ?? '')) return;
    const keepsColumns = ['decimal', 'dates', 'null'].includes(option);
    const kept = Object.entries(options).filter(([name]) => keepsColumns || !name.startsWith('type.'));
    setOptions({ ...Object.fromEntries(kept), [option]: value });
  }

  const names = read?.columns.map(({ name }) => name) ?? [];
  const summary = read && `${plural(read.row_count, 'row')}, ${plural(names.length, 'column')} (${read.format})`;
  return (
    <FormDialog
      title={`Import ${file.name}`}
      shape="wide"
      action="Import"
      run={run}
      extra={
        written ? (
          <>
            <progress aria-label="Imported rows" value={written} max={read?.row_count} /> {count(written)}
          </>
        ) : isFetching ? (
          'Reading the file…'
        ) : (
          summary
        )
      }
    >
      <div className="fields">
        <Input label="Name" name="name" defaultValue={read?.table} required maxLength={63} />
        <Select label="Schema" name="schema" options={schemas} defaultValue={defaultSchema(schemas)} />
        <Select
          key={names.join()}
          label="Primary key"
          name="key"
          options={[['', 'Add a generated ID'], ...names]}
          defaultValue={read?.key[0]}
        />
      </div>
      <div className="fields options">
        {Object.entries(choices).map(([label, values]) => (
          <Select
            key={label}
            label={label}
            options={[['', 'Detect'], ...values]}
            onChange={(event) => set(label, event.target.value)}
          />
        ))}
        {Object.entries(inputs).map(([label, values]) => (
          <Input
            key={label}
            label={label}
            suggestions={values.length > 0 ? values : undefined}
            onBlur={(event) => set(label, event.target.value)}
            onKeyDown={(event) => {
              if (event.key !== 'Enter') return;
              event.preventDefault();
              set(label, event.currentTarget.value);
            }}
          />
        ))}
      </div>
      <Failure error={error} />
      {data?.notes.map((note) => (
        <p key={note} className="notice">
          {note}
        </p>
      ))}
      {read && (
        <Sample
          read={read}
          options={options}
          onType={(column, type) => setOptions({ ...options, [`type.${column}`]: type })}
        />
      )}
    </FormDialog>
  );
}

export function Import({ schemas, dropped }: { schemas: string[]; dropped?: File }): ReactNode {
  const [file, setFile] = useState(dropped);
  if (file && file.size <= maxBytes) return <Preview file={file} schemas={schemas} />;
  return (
    <Dialog title="Import a file">
      <div className="stack padded">
        <Input
          label="File"
          type="file"
          hint="Choose or drop a CSV, TSV, JSON, xlsx, Parquet or Arrow file. You see a preview before the table is created."
          onChange={(event) => setFile(event.target.files?.[0])}
        />
        <Failure
          error={
            file &&
            `The file has ${bytes(file.size)}, and the console imports up to ${bytes(maxBytes)}. Use kalam load.`
          }
        />
      </div>
    </Dialog>
  );
}
