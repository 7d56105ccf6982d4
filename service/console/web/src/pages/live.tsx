import { Radio } from 'lucide-react';
import type { ReactNode } from 'react';
import { useRows } from '../api/poll';
import { count, time } from '../text/format';
import { literal } from '../text/sql';
import { Button } from '../ui/controls';
import { Header, Scroll } from '../ui/layout';
import { List } from '../ui/list';
import { confirm, execute } from '../ui/overlays';
import { Badge, Empty, Loaded } from '../ui/status';

interface LiveQuery {
  id: string;
  table: string;
  owner: string;
  named: boolean;
  connected: boolean;
  behind: bigint | null;
  sql: string | null;
  created: string | null;
}

const limit = 5000;
const sql = `SELECT s.*, q.sql, q.created FROM system.subscriptions s LEFT JOIN system.live_queries q ON q.id = s.id AND q.owner = s.owner
  ORDER BY s.named DESC, q.created DESC, s.id LIMIT ${limit}`;

function end({ id, table, owner, named }: LiveQuery): void {
  confirm({
    title: 'End the live query?',
    text: `${owner} receives no further changes of ${table}.${named ? ` The stored position of "${id}" is deleted.` : ''}`,
    action: 'End',
    run: () => execute(`KILL LIVE QUERY ${literal(id)}`, 'Live query ended'),
  });
}

export default function LiveQueries(): ReactNode {
  const queries = useRows<LiveQuery>(sql);
  return (
    <>
      <Header
        title="Live queries"
        note={
          queries.data?.length === limit
            ? `The first ${count(limit)}`
            : 'Open subscriptions, and named ones that can resume'
        }
      />
      <Scroll>
        <div className="card">
          <Loaded from={queries}>
            {(rows) => (
              <List
                rows={rows}
                numeric={['Changes behind']}
                columns={{
                  Query: (q) => <code>{q.sql ?? q.table}</code>,
                  Name: (q) => (q.named ? q.id : '–'),
                  User: (q) => q.owner,
                  State: (q) => <Badge>{q.connected ? 'connected' : 'disconnected'}</Badge>,
                  'Created (UTC)': (q) => time(q.created),
                  'Changes behind': (q) => (q.behind === null ? '–' : count(q.behind)),
                }}
                actions={(q) => <Button onClick={() => end(q)}>End</Button>}
                empty={
                  <Empty icon={Radio} title="No live queries">
                    The Code tab of a table shows how to subscribe to it.
                  </Empty>
                }
              />
            )}
          </Loaded>
        </div>
      </Scroll>
    </>
  );
}
