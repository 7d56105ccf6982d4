import { type ReactNode, useEffect, useMemo, useState } from 'react';
import { encodeRow, select, writeRows } from '../../api/data';
import { problemOf, Refusal } from '../../api/http';
import { encodings } from '../../file/encoding';
import { asText, type Inferred, infer, isUnique, type Spelling, sqlName, unusedName } from '../../file/infer';
import { type Layout, readSheet, separators } from '../../file/sheet';
import { bytes, count, plural } from '../../text/format';
import { type Name, qualified } from '../../text/sql';
import { Input, type Option, Select } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { CellText } from '../../ui/grid';
import { Scroll } from '../../ui/layout';
import { Dialog, FormDialog, toast } from '../../ui/overlays';
import { Failure, Loading } from '../../ui/status';
import { createTable, defaultSchema, generatedKey, showTable } from './create';

const maxBytes = 32_000_000;
const batchLength = 500_000;

/** Creates a table with the rows of a file. If this fails or is cancelled, the table is dropped. */
async function upload(
  table: Name,
  columns: Inferred[],
  key: string,
  signal: AbortSignal,
  progress: (rows: number) => void,
): Promise<string[]> {
  const added = key
    ? []
    : [
        {
          ...generatedKey,
          name: unusedName(
            'id',
            columns.map(({ name }) => name),
          ),
        },
      ];
  await select(createTable(table, [...added, ...columns.map((column) => ({ ...column, key: column.name === key }))]));
  const total = columns[0]?.cells.length ?? 0;
  const warnings: string[] = [];
  try {
    for (let next = 0; next < total; progress(next)) {
      const batch: string[] = [];
      for (let length = 0; next < total && length < batchLength; next++) {
        const row = encodeRow(columns.map((column) => [column, column.cells[next] ?? null]));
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

function Preview({ name, content, schemas }: { name: string; content: Uint8Array; schemas: string[] }): ReactNode {
  const [options, setOptions] = useState<Layout & Spelling>({});
  const [textual, setTextual] = useState<string[]>([]);
  const [written, setWritten] = useState<number>();
  const [control] = useState(() => new AbortController());
  useEffect(() => () => control.abort(), [control]);
  const {
    sheet,
    inferred = [],
    keys = [],
    error,
  } = useMemo(() => {
    try {
      const sheet = readSheet(content, options);
      const inferred = infer(sheet, options);
      return { sheet, inferred, keys: inferred.filter(isUnique).map((column) => column.name) };
    } catch (error) {
      return { error };
    }
  }, [content, options]);
  const columns = inferred.map((column) => (textual.includes(column.name) ? asText(column) : column));
  const total = sheet?.rows.length ?? 0;

  async function run(form: Fields): Promise<void> {
    if (error) throw new Error('Correct the file or the options first.');
    const table = { schema: form.text('schema'), name: form.text('name').trim() };
    const warnings = await upload(table, columns, form.text('key'), control.signal, setWritten).finally(() =>
      setWritten(undefined),
    );
    toast(`Imported ${plural(total, 'row')}`, ...warnings);
    await showTable(table);
  }

  const choice = (label: string, option: keyof typeof options, values: Option[]): ReactNode => (
    <Select
      label={label}
      options={[['', 'Detect'], ...values]}
      value={options[option] ?? ''}
      onChange={(event) => setOptions({ ...options, [option]: event.target.value })}
    />
  );
  return (
    <FormDialog
      title={`Import ${name}`}
      shape="wide"
      action="Import"
      run={run}
      extra={
        written ? (
          <>
            <progress aria-label="Imported rows" value={written} max={total} /> {count(written)}
          </>
        ) : (
          sheet && `${plural(total, 'row')}, ${plural(columns.length, 'column')}`
        )
      }
    >
      <div className="fields">
        <Input label="Name" name="name" defaultValue={sqlName(name.replace(/\.\w+$/, ''))} required maxLength={63} />
        <Select label="Schema" name="schema" options={schemas} defaultValue={defaultSchema(schemas)} />
        <Select
          key={keys.join()}
          label="Primary key"
          name="key"
          options={[['', 'Add a generated ID'], ...keys]}
          defaultValue={keys.includes('id') ? 'id' : ''}
        />
      </div>
      <div className="fields">
        {choice('Encoding', 'encoding', encodings)}
        {!sheet?.isJSON && (
          <>
            {choice('Separator', 'separator', separators)}
            {choice('Header', 'header', [
              ['0', 'None'],
              ...Array.from({ length: 10 }, (_, i): Option => [`${i + 1}`, `Row ${i + 1}`]),
            ])}
            {choice('Numbers', 'decimal', [
              ['.', '1,234.5'],
              [',', '1.234,5'],
            ])}
          </>
        )}
        {choice('Dates', 'dates', [
          ['dmy', 'Day first'],
          ['mdy', 'Month first'],
        ])}
      </div>
      <Failure error={error} />
      {[
        ...(sheet?.notes ?? []),
        ...columns.flatMap((column) => (column.note ? `${column.name}: ${column.note}` : [])),
      ].map((note) => (
        <p key={note} className="notice">
          {note}
        </p>
      ))}
      {sheet && (
        <Scroll className="list preview">
          <table aria-label="Preview">
            <thead>
              <tr>
                {inferred.map(({ name, type }, i) => (
                  <th key={name}>
                    <Select
                      label={name}
                      options={[...new Set([type, 'TEXT'])]}
                      value={columns[i]?.type}
                      onChange={(event) =>
                        setTextual(
                          event.target.value === type ? textual.filter((other) => other !== name) : [...textual, name],
                        )
                      }
                    />
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {[0, 1, 2, 3, 4].slice(0, total).map((row) => (
                <tr key={row}>
                  {columns.map(({ name, cells }) => (
                    <td key={name}>
                      <CellText cell={cells[row]} />
                    </td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </Scroll>
      )}
    </FormDialog>
  );
}

export function Import({ schemas, dropped }: { schemas: string[]; dropped?: File }): ReactNode {
  const [file, setFile] = useState(dropped);
  const [read, setRead] = useState<{ content?: Uint8Array; error?: unknown }>({});
  useEffect(() => {
    if (file && file.size > maxBytes)
      setRead({
        error: `The file has ${bytes(file.size)}, and the console imports up to ${bytes(maxBytes)}. Use kalam load.`,
      });
    else
      file?.arrayBuffer().then(
        (buffer) => setRead({ content: new Uint8Array(buffer) }),
        (error) => setRead({ error }),
      );
  }, [file]);
  if (file && read.content) return <Preview name={file.name} content={read.content} schemas={schemas} />;
  return (
    <Dialog title="Import a file">
      <div className="stack padded">
        {file && !read.error ? (
          <Loading />
        ) : (
          <Input
            label="File"
            type="file"
            hint="Choose or drop a CSV, TSV, JSON or NDJSON file. You see a preview before the table is created."
            onChange={(event) => setFile(event.target.files?.[0])}
          />
        )}
        <Failure error={read.error} />
      </div>
    </Dialog>
  );
}
