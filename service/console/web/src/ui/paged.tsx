import { type ComponentProps, type ReactNode, useState } from 'react';
import { select as run } from '../api/data';
import { problemOf } from '../api/http';
import { useData } from '../api/poll';
import type { Cell, Rows } from '../api/reply';
import { count, plural } from '../text/format';
import { Grid } from './grid';
import { Pager } from './list';
import { toast } from './overlays';
import { Loaded } from './status';

interface Props {
  /** Returns the statement that selects a page, given its LIMIT and OFFSET clauses. */
  select: (range: string) => string;
  /** The statement that counts all rows. */
  total: string;
  /** If `select` has truncated a row, returns the statement that reads all of it. */
  whole: (row: Cell[], offset: number) => string | false;
  noun: string;
  empty: ReactNode;
  grid?: (page: Rows) => Partial<ComponentProps<typeof Grid>>;
  children?: ReactNode;
}

const pageSize = 200;

/** A result of any size, of which the server sends one page at a time. */
export function Paged({ select, total, whole, noun, empty, grid, children }: Props): ReactNode {
  const query = select('');
  const [place, setPlace] = useState({ query, page: 0 });
  if (place.query !== query) setPlace({ query, page: 0 });
  const counted = useData(total).data?.rows[0]?.[0];
  const pages = Math.ceil(Number(counted ?? 0) / pageSize);
  const page = Math.max(0, Math.min(place.page, pages - 1));
  const offset = page * pageSize;
  const result = useData(select(`LIMIT ${pageSize} OFFSET ${offset}`), { keep: true });
  const shown = result.data?.rows.length ?? 0;
  async function complete(row: Cell[]): Promise<Cell[] | undefined> {
    const sql = whole(row, offset + (result.data?.rows.indexOf(row) ?? 0));
    try {
      const values = sql ? (await run(sql)).rows[0] : row;
      if (!values) toast(`The ${noun} no longer exists`);
      return values;
    } catch (error) {
      toast(`The ${noun} cannot be read`, problemOf(error).message);
      return undefined;
    }
  }
  return (
    <>
      {result.data?.truncated && (
        <p className="banner">These rows are too large for one page. Use a filter to see the others.</p>
      )}
      <div className="pane" aria-busy={result.isPlaceholderData}>
        <Loaded from={result}>
          {(data) =>
            data.rows.length === 0 ? (
              empty
            ) : (
              <Grid
                key={page}
                label={`${noun}s`}
                columns={data.columns}
                rows={data.rows}
                complete={complete}
                {...grid?.(data)}
              />
            )
          }
        </Loaded>
      </div>
      <div className="statusbar">
        <span className="grow">
          {counted &&
            `${pages > 1 ? `${count(offset + 1)}–${count(offset + shown)} of ` : ''}${plural(BigInt(counted), noun)}`}
        </span>
        {children}
        <Pager page={page} pages={pages} onChange={(page) => setPlace({ query, page })} />
      </div>
    </>
  );
}
