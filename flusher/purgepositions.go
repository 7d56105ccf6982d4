package flusher

import (
	"context"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// spanEntries limits a row of system.log_positions to about 32 KiB.
const spanEntries = 16 << 10

// keepPositions stores the Raft indexes of the changes before end that the log of a partition has, so
// that the positions of subscribers remain valid without the log.
func (p *purge) keepPositions(ctx context.Context, part log.Partition, end log.Offset) error {
	span, err := viewTable(p.Flusher, part.Table, func(v *materializer.View, _ *catalog.Table) (manifest.Span, error) {
		last, err := manifest.LastSpan(v, part)
		if err != nil || v.FeatureVersion() < feature.Safeguards {
			return nil, err
		}
		start, err := v.Start(part)
		if last != nil && last.End().Offset > start.Offset {
			return manifest.Span{last.End()}, err
		}
		return manifest.Span{start.Start}, err
	})
	if err != nil || span == nil {
		return err
	}
	store := func() error {
		return p.writePlanned(ctx, part.Table, func(v *materializer.View, _ *catalog.Table) ([]*mutation.Batch, error) {
			b, err := manifest.AddSpan(v, part, span)
			return []*mutation.Batch{b}, err
		})
	}
	err = p.eachInLog(ctx, part, span.End().Offset, end, func(c *row.Change) (err error) {
		if len(span) > spanEntries {
			err = store()
			span = manifest.Span{span.End()}
		}
		span = span.Append(c.Index)
		return err
	})
	if err != nil {
		return err
	}
	return store()
}
