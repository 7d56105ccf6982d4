import type { Column } from 'kalam-link';
import { type ReactNode, useState } from 'react';
import { constant, identifier, isNumeric, literal, shownText } from '../../text/sql';
import { Input, Select } from '../../ui/controls';
import { FormDialog } from '../../ui/overlays';

export type Filter = [column: string, operator: string, value: string];

const operators = ['=', '<>', '<', '<=', '>', '>=', 'contains', 'is null', 'is not null'];

/** Reads the filters of an address. Anybody can write a link, so only known operators are accepted. */
export function parseFilters(text = '[]'): Filter[] {
  try {
    const all: unknown[][] = JSON.parse(text);
    return all
      .map(([column, operator, value]): Filter => [String(column), String(operator), String(value)])
      .filter(([, operator]) => operators.includes(operator));
  } catch {
    return [];
  }
}

export function condition([name, operator, value]: Filter, columns: Column[]): string {
  const column = identifier(name);
  const type = columns.find((each) => each.name === name)?.type ?? '';
  if (operator.startsWith('is')) return `${column} ${operator.toUpperCase()}`;
  if (operator === 'contains') return `contains(lower(${shownText(column, type)}), lower(${literal(value)}))`;
  // The server would round a string to the scale of the column.
  if (isNumeric(type) && /^\s*-?\d*\.?\d+\s*$/.test(value)) return `${column} ${operator} ${value.trim()}`;
  return `${column} ${operator} ${constant(value, type)}`;
}

export function NewFilter({ columns, onAdd }: { columns: Column[]; onAdd: (filter: Filter) => void }): ReactNode {
  const [operator, setOperator] = useState('=');
  return (
    <FormDialog
      title="Filter rows"
      action="Apply"
      run={(form) => onAdd([form.text('column'), operator, form.text('value')])}
    >
      <div className="fields">
        <Select label="Column" name="column" options={columns.map(({ name }) => name)} />
        <Select
          label="Operator"
          options={operators}
          value={operator}
          onChange={(event) => setOperator(event.target.value)}
        />
      </div>
      {!operator.startsWith('is') && <Input label="Value" name="value" />}
    </FormDialog>
  );
}
