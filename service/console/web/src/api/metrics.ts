import type { UseQueryResult } from '@tanstack/react-query';
import { checked, send } from './http';
import { usePoll } from './poll';

export type Sample = Record<
  'at' | 'writes' | 'events' | 'commits' | 'commitSeconds' | 'viewLag' | 'subscriptions',
  number
>;

/** The rates since the previous sample, which are null after a restart or a pause. */
export type Rates = Record<'writes' | 'events' | 'latency', number | null>;

function parse(text: string): Sample {
  const values = (name: string): number[] =>
    [...text.matchAll(new RegExp(`^kalam_${name} (\\S+)$`, 'gm'))].map((match) => Number(match[1]));
  const sum = (name: string): number => values(`${name}(?:{.*})?`).reduce((a, b) => a + b, 0);
  return {
    at: Date.now() / 1000,
    writes: sum('materializer_changes_total'),
    events: sum('subscribe_events_total{type="(?:insert|update|delete)"}'),
    commits: sum('log_commit_seconds_count'),
    commitSeconds: sum('log_commit_seconds_sum'),
    viewLag: Math.max(0, ...values('view_lag_seconds{.*}')),
    subscriptions: sum('subscribe_active'),
  };
}

let previous: Sample | undefined;

/** Samples the metrics of the node that serves the console. */
export function useMetrics(): UseQueryResult<{ sample: Sample; rates: Rates }> {
  async function load(signal: AbortSignal): Promise<{ sample: Sample; rates: Rates }> {
    const sample = parse(await (await checked(await send('/metrics', { signal }))).text());
    const before = previous;
    previous = sample;
    const ratio = (a: keyof Sample, b: keyof Sample): number | null =>
      before && sample.at - before.at < 60 && sample[a] >= before[a] && sample[b] > before[b]
        ? (sample[a] - before[a]) / (sample[b] - before[b])
        : null;
    return {
      sample,
      rates: {
        writes: ratio('writes', 'at'),
        events: ratio('events', 'at'),
        latency: ratio('commitSeconds', 'commits'),
      },
    };
  }
  return usePoll('metrics', load, { every: 1000 });
}
