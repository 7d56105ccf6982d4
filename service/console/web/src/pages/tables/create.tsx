import { Plus, X } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { refresh } from '../../api/poll';
import { go } from '../../route';
import { fullName, identifier, literal, type Name, qualified } from '../../text/sql';
import { Code } from '../../ui/code';
import { Button, Check, IconButton, Input, Select } from '../../ui/controls';
import { execute, FormDialog } from '../../ui/overlays';

export interface NewColumn {
  name: string;
  type: string;
  /** One of the functions below, or a value. */
  default?: string;
  key?: boolean;
  required?: boolean;
}

const functions = ['now()', 'snowflake_id()', 'uuid_v7()', 'ulid()', 'current_user_id()'];
const types = [
  'TEXT',
  'BIGINT',
  'INTEGER',
  'DECIMAL(18,2)',
  'NUMERIC',
  'DOUBLE',
  'BOOLEAN',
  'TIMESTAMPTZ',
  'TIMESTAMP',
  'DATE',
  'TIME',
  'UUID',
  'JSON',
  'BLOB',
  'TEXT[]',
];
const kinds: Record<string, string> = {
  shared: 'One row for each primary key.',
  user: 'Each user has separate rows.',
  stream: 'Rows are only appended.',
  events: 'The key is a stream and a BIGINT version.',
};

export const generatedKey: NewColumn = { name: 'id', type: 'BIGINT', default: 'snowflake_id()', key: true };

export function createTable(table: Name, columns: NewColumn[], kind = 'shared'): string {
  const lines = columns.map(({ name, type, default: value, required }) => {
    const expression =
      value && (functions.includes(value.toLowerCase()) || /^'(?:[^']|'')*'$/.test(value) ? value : literal(value));
    return [identifier(name), type, required && 'NOT NULL', expression && `DEFAULT ${expression}`]
      .filter(Boolean)
      .join(' ');
  });
  const key = columns.filter((column) => column.key).map(({ name }) => identifier(name));
  if (key.length > 0) lines.push(`PRIMARY KEY (${key.join(', ')})`);
  return `CREATE TABLE ${qualified(table)} (\n  ${lines.join(',\n  ')}\n)${kind === 'shared' ? '' : ` WITH (type = ${literal(kind)})`}`;
}

export async function showTable(table: Name): Promise<void> {
  await refresh();
  go('tables', { name: fullName(table) });
}

export const defaultSchema = (schemas: string[]): string =>
  schemas.includes('default') ? 'default' : (schemas[0] ?? '');

export function NewTable({ schemas }: { schemas: string[] }): ReactNode {
  const [table, setTable] = useState({ schema: defaultSchema(schemas), name: '' });
  const [kind, setKind] = useState('shared');
  const [columns, setColumns] = useState<(NewColumn & { id: number })[]>([
    { id: 0, ...generatedKey },
    { id: 1, name: '', type: 'TEXT' },
  ]);
  const sql = createTable(
    table,
    columns.map((column) => ({ ...column, name: column.name.trim() })).filter(({ name }) => name),
    kind,
  );
  return (
    <FormDialog
      title="New table"
      shape="wide"
      action="Create"
      run={() => execute(sql, 'Table created').then(() => showTable(table))}
    >
      <div className="fields">
        <Input
          label="Name"
          required
          maxLength={63}
          onChange={(event) => setTable({ ...table, name: event.target.value.trim() })}
        />
        <Select
          label="Schema"
          options={schemas}
          value={table.schema}
          onChange={(event) => setTable({ ...table, schema: event.target.value })}
        />
        <Select
          label="Table type"
          options={Object.keys(kinds)}
          hint={kinds[kind]}
          value={kind}
          onChange={(event) => setKind(event.target.value)}
        />
      </div>
      <strong>Columns</strong>
      {columns.map((column, i) => {
        const set = (change: Partial<NewColumn>): void => setColumns(columns.with(i, { ...column, ...change }));
        return (
          <fieldset key={column.id} className="column-row" aria-label={`Column ${i + 1}`}>
            <Input
              bare
              label="Column name"
              placeholder="Name"
              autoFocus={column.id > 1}
              value={column.name}
              onChange={(event) => set({ name: event.target.value })}
            />
            <Select
              bare
              label="Type"
              options={types}
              value={column.type}
              onChange={(event) => set({ type: event.target.value })}
            />
            <Input
              bare
              label="Default"
              placeholder="No default"
              suggestions={functions}
              value={column.default ?? ''}
              onChange={(event) => set({ default: event.target.value })}
            />
            <Check label="Key" checked={Boolean(column.key)} onChange={() => set({ key: !column.key })} />
            <Check
              label="Required"
              checked={Boolean(column.key || column.required)}
              disabled={column.key}
              onChange={() => set({ required: !column.required })}
            />
            <IconButton icon={X} label="Remove the column" onClick={() => setColumns(columns.toSpliced(i, 1))} />
          </fieldset>
        );
      })}
      <div>
        <Button
          icon={Plus}
          onClick={() => setColumns([...columns, { id: (columns.at(-1)?.id ?? 0) + 1, name: '', type: 'TEXT' }])}
        >
          Add a column
        </Button>
      </div>
      <Code label="the statement">{sql}</Code>
    </FormDialog>
  );
}
