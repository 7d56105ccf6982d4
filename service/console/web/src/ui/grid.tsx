// biome-ignore-all lint/suspicious/noArrayIndexKey: the columns of a result can have the same name
import { defaultRangeExtractor, useVirtualizer } from '@tanstack/react-virtual';
import type { Column } from 'kalam-link';
import { ArrowDown, ArrowUp, KeyRound } from 'lucide-react';
import { type KeyboardEvent, type ReactNode, useLayoutEffect, useRef, useState } from 'react';
import type { Cell, Rows } from '../api/reply';
import { pretty } from '../text/json';
import { withMarks } from '../text/lines';
import { isNested, isNumeric, maxCellLength } from '../text/sql';
import { Code } from './code';
import { Dialog, open } from './overlays';

export interface Sort {
  column: string;
  descending: boolean;
}

interface Props extends Rows {
  label: string;
  columns: (Column & { key?: number })[];
  sort?: Sort;
  onSort?: (column: string) => void;
  /** Called for a click or the Enter key. By default, a dialog shows the complete values. */
  onOpen?: (row: Cell[]) => void;
  /** Returns the complete values of a row that is opened, or nothing if they cannot be read. */
  complete?: (row: Cell[]) => Promise<Cell[] | undefined>;
}

const rowHeight = 34;

export function CellText({ cell }: { cell: Cell | undefined }): ReactNode {
  if (cell === null || cell === undefined) return <span className="null">NULL</span>;
  return withMarks(cell.length > maxCellLength ? `${cell.slice(0, maxCellLength)}…` : cell);
}

/** The complete values of a row. */
export function Values({ columns, row }: { columns: Column[]; row: Cell[] }): ReactNode {
  return (
    <div className="stack scroll padded">
      {columns.map(({ name, type }, i) => {
        const cell = row[i] ?? null;
        return (
          <div key={i} className="field">
            <span>
              <strong>{name}</strong> <small>{type}</small>
            </span>
            {cell === null ? (
              <CellText cell={cell} />
            ) : (
              <Code label={name}>{!type || isNested(type) ? pretty(cell) : cell}</Code>
            )}
          </div>
        );
      })}
    </div>
  );
}

/** A table that renders only its visible rows. The arrow keys move the focus between them. */
export function Grid({ label, columns, rows, sort, onSort, onOpen, complete }: Props): ReactNode {
  const scroller = useRef<HTMLDivElement>(null);
  const [wanted, setActive] = useState(0);
  const active = Math.min(wanted, rows.length - 1);
  const virtual = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => rowHeight,
    overscan: 8,
    // The active row is always rendered, so that it keeps the focus.
    rangeExtractor: (range) => [...new Set([...defaultRangeExtractor(range), active])].sort((a, b) => a - b),
  });
  useLayoutEffect(() => {
    if (!scroller.current?.matches(':focus, :has(tbody:focus-within)')) return;
    scroller.current.querySelector<HTMLElement>(`tbody [aria-rowindex="${wanted + 2}"]`)?.focus();
  }, [wanted]);

  const showValues =
    onOpen ??
    ((row: Cell[]) =>
      open(
        <Dialog title="Details" shape="drawer">
          <Values columns={columns} row={row} />
        </Dialog>,
      ));
  async function show(row: Cell[]): Promise<void> {
    const values = complete ? await complete(row) : row;
    if (values) showValues(values);
  }
  function press(event: KeyboardEvent, row: Cell[]): void {
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: 15, PageUp: -15, Home: -Infinity, End: Infinity, Enter: 0 }[
      event.key
    ];
    if (step === undefined) return;
    event.preventDefault();
    const next = Math.max(0, Math.min(rows.length - 1, active + step));
    if (step === 0) void show(row);
    else if (next !== active) {
      scroller.current?.focus(); // the current row may be removed from the document
      setActive(next);
    }
  }

  const sample = [...rows.slice(0, 100), ...rows.slice(-20)];
  const widths = columns.map(({ name, type, key }, i) => {
    const heading = name.length + type.length * 0.85 + (key ? 6 : 3.5);
    return (
      28 + 7.6 * Math.min(columns.length > 6 ? 48 : 72, Math.max(heading, ...sample.map((row) => row[i]?.length ?? 4)))
    );
  });
  const style = (i: number) => ({ width: Math.ceil(widths[i] ?? 0) });
  return (
    <div className="grid" ref={scroller} tabIndex={-1}>
      <table aria-label={label} aria-rowcount={rows.length + 1}>
        <thead>
          <tr aria-rowindex={1}>
            {columns.map(({ name, type, key }, i) => {
              const order = sort?.column === name ? (sort.descending ? 'descending' : 'ascending') : undefined;
              const heading = (
                <>
                  {key ? <KeyRound /> : null}
                  <span className="clip">{name}</span> <small>{type.toLowerCase()}</small>
                  {order && (sort?.descending ? <ArrowDown /> : <ArrowUp />)}
                </>
              );
              return (
                <th key={i} style={style(i)} aria-sort={order}>
                  {onSort ? (
                    <button type="button" onClick={() => onSort(name)}>
                      {heading}
                    </button>
                  ) : (
                    <div>{heading}</div>
                  )}
                </th>
              );
            })}
          </tr>
        </thead>
        <tbody style={{ height: rows.length * rowHeight }}>
          {virtual.getVirtualItems().map(({ index, start }) => {
            const row = rows[index] ?? [];
            return (
              <tr
                key={index}
                aria-rowindex={index + 2}
                style={{ top: start }}
                tabIndex={index === active ? 0 : -1}
                onFocus={() => setActive(index)}
                onKeyDown={(event) => press(event, row)}
                onClick={(event) =>
                  (getSelection()?.isCollapsed || !getSelection()?.containsNode(event.currentTarget, true)) && show(row)
                }
              >
                {columns.map(({ type }, i) => (
                  <td key={i} style={style(i)} className={isNumeric(type) ? 'number' : undefined}>
                    <CellText cell={row[i]} />
                  </td>
                ))}
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}
