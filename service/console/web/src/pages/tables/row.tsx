import { Trash2 } from 'lucide-react';
import { type ReactNode, useId, useState } from 'react';
import { type Kind, owner, type Relation, type TableColumn } from '../../api/catalog';
import { encodeRow, select, writeRows } from '../../api/data';
import { problemOf, Refusal } from '../../api/http';
import { refresh } from '../../api/poll';
import type { Cell } from '../../api/reply';
import { type Me, may, useMe } from '../../api/session';
import { applyEdit, withLineFeeds } from '../../text/lines';
import { hasKey, isNested, isText, qualified } from '../../text/sql';
import { Button, Check, Segments } from '../../ui/controls';
import { type Fields, Form } from '../../ui/form';
import { Values } from '../../ui/grid';
import { confirm, Dialog, FormDialog, toast, useClose } from '../../ui/overlays';
import type { TableProps } from './browse';
import { History } from './history';

const writes: Partial<Record<Kind, string[]>> = {
  table: ['INSERT', 'UPDATE', 'DELETE'],
  'user table': ['INSERT', 'UPDATE', 'DELETE'],
  'event table': ['INSERT', 'DELETE'],
  stream: ['INSERT'],
};

export const allowedWrites = (me: Me, table: Relation): string[] =>
  (writes[table.kind] ?? []).filter((privilege) => may(me, privilege, table));

/** The field of one column. A value of undefined stands for the default. */
function ValueField({
  column,
  value,
  readOnly,
  onChange,
}: {
  column: TableColumn;
  value: Cell | undefined;
  readOnly?: boolean;
  onChange: (value: Cell) => void;
}): ReactNode {
  const id = useId();
  const { name, type, key, nullable } = column;
  const placeholder = value === null ? 'NULL' : value === undefined ? (column.default ?? (nullable ? 'NULL' : '')) : '';
  return (
    <div className="field value">
      <div className="row">
        <label htmlFor={id}>{name}</label>
        <small className="grow">
          {type.toLowerCase()}
          {type === 'BLOB' && ' in base64'}
          {type.endsWith('[]') && ' as JSON'}
          {key > 0 && ', primary key'}
        </small>
        {nullable && !readOnly && (
          <Check
            label="NULL"
            aria-label={`${name} is NULL`}
            checked={value === null}
            onChange={() => onChange(value === null ? '' : null)}
          />
        )}
      </div>
      {type === 'BOOLEAN' && !readOnly ? (
        <select id={id} value={value ?? ''} onChange={(event) => onChange(event.target.value)}>
          <option value="" disabled>
            {placeholder}
          </option>
          <option>true</option>
          <option>false</option>
        </select>
      ) : (
        <textarea
          id={id}
          rows={isNested(type) || /[\r\n]/.test(value ?? '') ? 4 : 1}
          spellCheck={false}
          readOnly={readOnly}
          value={withLineFeeds(value ?? '')}
          placeholder={placeholder}
          onChange={(event) => onChange(applyEdit(value ?? '', event.target.value))}
          onKeyDown={(event) => {
            if (
              event.key !== 'Enter' ||
              event.shiftKey ||
              event.nativeEvent.isComposing ||
              (isNested(type) && !event.ctrlKey && !event.metaKey)
            )
              return;
            event.preventDefault();
            event.currentTarget.form?.requestSubmit();
          }}
        />
      )}
    </div>
  );
}

/** Only text and bytes have an empty value. In other columns, an empty field means no value. */
const isBlank = ({ type }: TableColumn, value: Cell): boolean => value === '' && !isText(type) && type !== 'BLOB';

/** Omits the owner if that is the default. Only users who see all rows may send one. */
const withoutSelf = (me: Me, values: [TableColumn, Cell][]): [TableColumn, Cell][] =>
  values.filter(([{ name }, value]) => name !== owner.name || (value !== '' && value !== me.user));

export function InsertRow({ table, columns }: TableProps): ReactNode {
  const me = useMe();
  const [values, setValues] = useState(new Map<TableColumn, Cell>());
  async function insert({ idempotencyKey }: Fields): Promise<void> {
    const given = [...values].filter((entry) => !isBlank(...entry));
    const row = encodeRow(withoutSelf(me, given));
    toast('Row inserted', ...(await writeRows(table, 'insert', [row], { idempotencyKey })));
  }
  return (
    <FormDialog title={`New row in ${table.name}`} shape="drawer" action="Insert" run={insert}>
      {columns.map((column) => (
        <ValueField
          key={column.name}
          column={column}
          value={values.get(column)}
          onChange={(value) => setValues(new Map(values).set(column, value))}
        />
      ))}
    </FormDialog>
  );
}

const conflict = {
  message: 'The row has changed since you opened it, so nothing was written.',
  hint: 'Open the row again to see its current values.',
};

interface RowProps extends TableProps {
  row: Cell[];
  /** The version of a current row. A row without one cannot be changed. */
  version?: string;
  /** The time at which that version was written. */
  written?: Cell;
  hasHistory: boolean;
}

export function RowDialog({ table, columns, row, version, written, hasHistory }: RowProps): ReactNode {
  const me = useMe();
  const close = useClose();
  const [tab, setTab] = useState('Values');
  const original = new Map(columns.map((column, i) => [column, row[i] ?? null]));
  const [values, setValues] = useState(original);
  const key = [...original].filter(([column]) => column.key);
  const allowed = version && key.length > 0 ? allowedWrites(me, table) : [];

  async function write(
    mode: 'patch' | 'delete',
    changes: [TableColumn, Cell][],
    { idempotencyKey }: Fields,
  ): Promise<void> {
    try {
      // Versions start again in a table that is dropped and recreated.
      const [now] = (await select(`SELECT _offset, _timestamp FROM ${qualified(table)} WHERE ${hasKey(key)}`)).rows;
      if (now && now[0] === version && now[1] !== written) throw new Refusal(conflict);
      const encoded = encodeRow([...withoutSelf(me, key), ...changes], version);
      toast(
        mode === 'patch' ? 'Row saved' : 'Row deleted',
        ...(await writeRows(table, mode, [encoded], { idempotencyKey })),
      );
    } catch (error) {
      throw problemOf(error).code === 'version_conflict' ? new Refusal(conflict) : error;
    } finally {
      await refresh();
    }
    close();
  }

  function save(form: Fields): unknown {
    const changes = [...values].filter(([column, value]) => value !== original.get(column));
    return changes.length === 0
      ? close()
      : write(
          'patch',
          changes.map(([column, value]) => [column, isBlank(column, value) ? null : value]),
          form,
        );
  }

  const keyText = key.map(([, value]) => value).join(', ');
  const remove = allowed.includes('DELETE') && (
    <Button
      icon={Trash2}
      onClick={() =>
        confirm({
          title: 'Delete the row?',
          text: `The row ${keyText} is deleted from ${table.name}.`,
          action: 'Delete',
          run: (form) => write('delete', [], form),
        })
      }
    >
      Delete
    </Button>
  );
  return (
    <Dialog title={`Row ${keyText.slice(0, 80)} of ${table.name}`} shape="drawer">
      {hasHistory && (
        <div className="toolbar">
          <Segments label="Section" options={['Values', 'History']} value={tab} onChange={setTab} />
        </div>
      )}
      {tab === 'History' ? (
        <History table={table} columns={columns} rowKey={key} />
      ) : allowed.includes('UPDATE') ? (
        <Form action="Save" run={save} onCancel={close} extra={remove}>
          {columns.map((column) => (
            <ValueField
              key={column.name}
              column={column}
              value={values.get(column)}
              readOnly={column.key > 0}
              onChange={(value) => setValues(new Map(values).set(column, value))}
            />
          ))}
        </Form>
      ) : (
        <>
          <div className="pane">
            <Values columns={columns} row={row} />
          </div>
          {remove && <div className="footer">{remove}</div>}
        </>
      )}
    </Dialog>
  );
}
