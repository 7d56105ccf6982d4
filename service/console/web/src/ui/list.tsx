// biome-ignore-all lint/suspicious/noArrayIndexKey: rows have no state of their own
import { ChevronLeft, ChevronRight, ChevronsLeft, ChevronsRight } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { count } from '../text/format';
import { IconButton, Input } from './controls';
import { Scroll } from './layout';

/** Moves between pages, which count from 0. */
export function Pager({
  page,
  pages,
  onChange,
}: {
  page: number;
  pages: number;
  onChange: (page: number) => void;
}): ReactNode {
  if (pages <= 1 && page === 0) return null;
  const last = Math.max(pages - 1, 0);
  const move = (to: number): void => onChange(Math.max(0, Math.min(last, Math.trunc(to) || 0)));
  return (
    <div className="pager">
      <IconButton icon={ChevronsLeft} label="First page" aria-disabled={page === 0} onClick={() => move(0)} />
      <IconButton icon={ChevronLeft} label="Previous page" aria-disabled={page === 0} onClick={() => move(page - 1)} />
      <Input
        key={page}
        bare
        label="Page"
        inputMode="numeric"
        defaultValue={page + 1}
        onKeyDown={(event) => event.key === 'Enter' && move(Number(event.currentTarget.value) - 1)}
      />
      of {count(last + 1)}
      <IconButton icon={ChevronRight} label="Next page" aria-disabled={page >= last} onClick={() => move(page + 1)} />
      <IconButton icon={ChevronsRight} label="Last page" aria-disabled={page >= last} onClick={() => move(last)} />
    </div>
  );
}

interface Props<R> {
  rows: R[];
  /** The content of each column, by its heading. */
  columns: Record<string, (row: R) => ReactNode>;
  /** The headings of the columns that are aligned to the right. */
  numeric?: string[];
  actions?: (row: R) => ReactNode;
  empty?: ReactNode;
}

const pageSize = 50;

/** A table of objects such as users or jobs. A long one gets a search field and pages. */
export function List<R extends object>({ rows, columns, numeric = [], actions, empty }: Props<R>): ReactNode {
  const [search, setSearch] = useState('');
  const [wanted, setPage] = useState(0);
  if (rows.length === 0) return empty;
  const found = search
    ? rows.filter((row) => Object.values(row).join(' ').toLowerCase().includes(search.toLowerCase()))
    : rows;
  const pages = Math.ceil(found.length / pageSize);
  const page = Math.max(0, Math.min(wanted, pages - 1));
  const align = (heading: string): string | undefined => (numeric.includes(heading) ? 'number' : undefined);
  return (
    <>
      {(rows.length > 15 || search) && (
        <div className="toolbar">
          <Input
            bare
            label="Search"
            placeholder="Search"
            type="search"
            value={search}
            onChange={(event) => setSearch(event.target.value)}
          />
          <span className="grow muted">
            {count(found.length)} of {count(rows.length)}
          </span>
          <Pager page={page} pages={pages} onChange={setPage} />
        </div>
      )}
      <Scroll className="list">
        <table>
          <thead>
            <tr>
              {Object.keys(columns).map((heading) => (
                <th key={heading} className={align(heading)}>
                  {heading}
                </th>
              ))}
              {actions && (
                <th>
                  <span className="unseen">Actions</span>
                </th>
              )}
            </tr>
          </thead>
          <tbody>
            {found.slice(page * pageSize, (page + 1) * pageSize).map((row, i) => (
              <tr key={i}>
                {Object.entries(columns).map(([heading, content]) => (
                  <td key={heading} data-label={heading} className={align(heading)}>
                    {content(row)}
                  </td>
                ))}
                {actions && <td className="actions">{actions(row)}</td>}
              </tr>
            ))}
          </tbody>
        </table>
      </Scroll>
    </>
  );
}
