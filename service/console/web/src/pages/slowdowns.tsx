import type { ReactNode } from 'react';
import { useRows } from '../api/poll';
import { count, duration } from '../text/format';
import { Card } from '../ui/layout';
import { List } from '../ui/list';

interface Slowdown {
  reason: string;
  waiting: number;
  seconds: number;
  refused: number;
  user: string | null;
}

/** What this node slows because of overload. It shows nothing otherwise. */
export function Slowdowns(): ReactNode {
  const rows = useRows<Slowdown>(
    `SELECT reason, waiting, delay_ms / 1000::DOUBLE AS seconds, refused, "user"
     FROM system.slowdowns ORDER BY delay_ms DESC`,
  ).data;
  if (!rows?.length) return null;
  return (
    <Card title="Requests are being slowed">
      <List
        rows={rows}
        numeric={['Waiting', 'Longest wait', 'Refused']}
        columns={{
          Reason: (row) => row.reason,
          Waiting: (row) => count(row.waiting),
          'Longest wait': (row) => duration(row.seconds),
          Refused: (row) => count(row.refused),
          'Busiest user': (row) => row.user,
        }}
      />
    </Card>
  );
}
