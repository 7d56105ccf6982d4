import type { ReactNode } from 'react';
import { useRows } from '../api/poll';
import { time } from '../text/format';
import { Card } from '../ui/layout';
import { List } from '../ui/list';
import { Loaded } from '../ui/status';

interface Wait {
  relation: string | null;
  object: string;
  mode: string;
  since: string;
  waiting: string;
  blocking: string;
}

export function LockWaits(): ReactNode {
  const waits = useRows<Wait>(
    `SELECT namespace || '.' || "table" AS relation, object, mode, since,
       concat(waiter_user, ' on node ', waiter_node) AS waiting,
       concat(blocker_user, ' on node ', blocker_node) AS blocking
     FROM system.lock_waits ORDER BY since`,
  );
  return (
    <Loaded from={waits}>
      {(rows) =>
        rows.length > 0 && (
          <Card title="Waiting for locks">
            <List
              rows={rows}
              columns={{
                Table: ({ relation }) => <strong>{relation}</strong>,
                Lock: ({ object, mode }) => `${object}, for ${mode}`,
                Waiting: ({ waiting }) => waiting,
                'Blocked by': ({ blocking }) => blocking,
                'Since (UTC)': ({ since }) => time(since),
              }}
            />
          </Card>
        )
      }
    </Loaded>
  );
}
