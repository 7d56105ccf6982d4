package retention

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// spanEntries limits a row of system.log_positions to about 32 KiB.
const spanEntries = 16 << 10

// KeepPositions stores the Raft indexes of the changes before end that the log of a partition has, so
// that the positions of subscribers remain valid without the log.
func (r *Enforcer) KeepPositions(ctx context.Context, p log.Partition, end log.Offset) error {
	span, err := host.ReadTable(r.node, p.Table, func(v *materializer.View, _ *catalog.Table) (manifest.Span, error) {
		last, err := manifest.LastSpan(v, p)
		if err != nil || v.FeatureVersion() < feature.Safeguards {
			return nil, err
		}
		start, err := v.Start(p)
		if last != nil && last.End().Offset > start.Offset {
			return manifest.Span{last.End()}, err
		}
		return manifest.Span{start.Start}, err
	})
	if err != nil || span == nil {
		return err
	}
	for span.End().Offset < end {
		from := span.End().Offset
		records, err := r.node.Log.Read(p, from, host.ChunkBytes)
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return fmt.Errorf("read partition %d from offset %d: %w", p.ID, from, err)
		}
		if len(records) == 0 { // the state is committed before the log is readable
			clock.Sleep(ctx, time.Millisecond)
		}
		for i := range records[:min(len(records), int(end-from))] {
			if len(span) > spanEntries {
				if err := r.storeSpan(ctx, p, span); err != nil {
					return err
				}
				span = manifest.Span{span.End()}
			}
			span = span.Append(records[i].Index)
		}
	}
	return r.storeSpan(ctx, p, span)
}

func (r *Enforcer) storeSpan(ctx context.Context, p log.Partition, span manifest.Span) error {
	b, err := host.ReadTable(r.node, p.Table, func(v *materializer.View, _ *catalog.Table) (*mutation.Batch, error) {
		return manifest.AddSpan(v, p, span)
	})
	if err == nil {
		_, err = r.node.Writer.Write(ctx, b)
	}
	return err
}

// trimEvents is TrimLog for a table that evicts. Its subscribers continue in the data files.
func (r *Enforcer) trimEvents(ctx context.Context, t *catalog.Table) error {
	logs, err := host.ReadTable(r.node, t.ID, r.limitedLogs)
	ends := map[log.PartitionID]log.Offset{}
	for _, l := range logs {
		if err == nil && l.to > l.from {
			ends[l.id.ID], err = l.to, r.KeepPositions(ctx, l.id, l.to)
		}
	}
	if err != nil || len(ends) == 0 {
		return gone(err)
	}
	return r.write(ctx, t, func(v *materializer.View, t *catalog.Table) (*mutation.Batch, func(), error) {
		batches, err := r.PlanCut(ends)(v, t)
		if err != nil || len(batches[0].Mutations) == 0 {
			return nil, nil, gone(err)
		}
		return batches[0], nil, nil
	})
}
