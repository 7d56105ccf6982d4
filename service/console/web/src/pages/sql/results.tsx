import { ChartColumn, CircleCheck, Download } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import type { Cell, Result, Rows } from '../../api/reply';
import { toCSV } from '../../text/csv';
import { duration, plural } from '../../text/format';
import { isNumeric, isTemporal } from '../../text/sql';
import { Chart } from '../../ui/chart';
import { Button, type Option, Segments, Select } from '../../ui/controls';
import { Grid } from '../../ui/grid';
import { Empty } from '../../ui/status';
import { store } from '../../ui/store';

const [useDisplay, setDisplay] = store('Table');

function download(data: Rows): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([toCSV(data)], { type: 'text/csv' }));
  link.download = 'result.csv';
  link.click();
  URL.revokeObjectURL(link.href);
}

function coordinate(cell: Cell | undefined, type: string): number | null {
  if (!cell) return null;
  const value = isTemporal(type) ? Date.parse(/T[^Z]*$/.test(cell) ? `${cell}Z` : cell) / 1000 : Number(cell);
  return Number.isFinite(value) ? value : null;
}

/** Reports whether the values of a column are far enough apart for a floating-point axis. */
function isResolvable(rows: Rows['rows'], column: number, type: string): boolean {
  const values = rows.flatMap((row) => coordinate(row[column], type) ?? []);
  const [low, high] = [Math.min(...values), Math.max(...values)];
  const largest = Math.max(-low, high);
  return largest <= Number.MAX_SAFE_INTEGER && high - low > largest * 1e-11;
}

function ResultChart({ columns, rows }: Rows): ReactNode {
  const [x, setX] = useState(0);
  const [y, setY] = useState('');
  const numbered = columns.map((column, i) => ({ ...column, i }));
  const numeric = numbered.filter(({ type, i }) => isNumeric(type) && (i !== x || columns.length === 1));
  const chosen = numeric.filter(({ i }) => String(i) === y);
  const series = chosen.length > 0 ? chosen : numeric.slice(0, 6);
  const { name = '', type = '' } = columns[x] ?? {};
  const isLine = columns.length > 1 && (isTemporal(type) || isNumeric(type)) && isResolvable(rows, x, type);
  const points = rows
    .flatMap((row, i) => {
      const at = isLine ? coordinate(row[x], type) : i;
      return at === null ? [] : [{ at, row }];
    })
    .sort((a, b) => a.at - b.at);
  const option = ({ name, i }: { name: string; i: number }): Option => [String(i), name];
  const names = series.map((column) => column.name);
  return (
    <>
      <div className="toolbar">
        <Select
          label="X axis"
          options={numbered.map(option)}
          value={x}
          onChange={(event) => setX(Number(event.target.value))}
        />
        <Select
          label="Y axis"
          options={[['', numeric.length > 6 ? 'First six numeric columns' : 'Numeric columns'], ...numeric.map(option)]}
          value={y}
          onChange={(event) => setY(event.target.value)}
        />
      </div>
      {points.length < rows.length && (
        <p className="banner">The chart omits {plural(rows.length - points.length, 'row')} without a finite X value.</p>
      )}
      {series.length === 0 ? (
        <Empty icon={ChartColumn} title="A chart needs a numeric column for its Y axis" />
      ) : (
        <Chart
          label={`Chart of ${names.join(', ')} by ${name}`}
          legend={name}
          series={names}
          x={isLine ? (isTemporal(type) ? 'time' : 'number') : rows.map((row) => row[x] ?? 'NULL')}
          data={[
            points.map(({ at }) => at),
            ...series.map((column) => points.map(({ row }) => coordinate(row[column.i], column.type))),
          ]}
        />
      )}
    </>
  );
}

/** Rows as a table or a chart. The children describe them. */
export function ResultView({ data, children }: { data: Rows; children: ReactNode }): ReactNode {
  const display = useDisplay();
  return (
    <>
      <div className="toolbar">
        <Segments label="Display" options={['Table', 'Chart']} value={display} onChange={setDisplay} />
        <span className="grow muted">{children}</span>
        <Button icon={Download} aria-label="Download these rows as CSV" onClick={() => download(data)}>
          CSV
        </Button>
      </div>
      {display === 'Chart' ? <ResultChart {...data} /> : <Grid label="Result" {...data} />}
    </>
  );
}

export function Results({ results, seconds }: { results: Result[]; seconds: number }): ReactNode {
  const [index, setIndex] = useState(results.length - 1);
  const result = results[index];
  if (!result) return null;
  const summary = ({ columns, rows, row_count }: Result): string =>
    columns.length > 0 ? plural(rows.length, 'row') : row_count ? `${plural(row_count, 'row')} changed` : 'Done';
  return (
    <>
      {[...new Set(results.flatMap(({ warnings = [] }) => warnings))].map((warning) => (
        <p key={warning} className="banner">
          {warning}
        </p>
      ))}
      {results.length > 1 && (
        <div className="toolbar">
          <Select
            label="Statement"
            options={results.map((each, i): Option => [String(i), `${i + 1}: ${summary(each)}`])}
            value={index}
            onChange={(event) => setIndex(Number(event.target.value))}
          />
        </div>
      )}
      {result.truncated && (
        <p className="banner">
          Showing only the first {summary(result)}. Use <code>kalam export</code> for the complete result.
        </p>
      )}
      {result.columns.length > 0 ? (
        <ResultView key={index} data={result}>
          <span role="status">
            {summary(result)} in {duration(seconds)}
          </span>
        </ResultView>
      ) : (
        <div className="pane" role="status">
          <Empty icon={CircleCheck} title={summary(result)}>
            {duration(seconds)}
          </Empty>
        </div>
      )}
    </>
  );
}
