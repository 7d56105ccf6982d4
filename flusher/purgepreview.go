package flusher

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// previewKeys is the number of keys that a preview lists.
const previewKeys = 20

// preview adds the effects that the job of r would have to a report.
func (f *Flusher) preview(ctx context.Context, q manifest.PurgeRequest, r *purgeRecord, report manifest.PurgeReport) (manifest.PurgeReport, error) {
	return viewTable(f, r.table, func(v *materializer.View, _ *catalog.Table) (manifest.PurgeReport, error) {
		l, err := f.readLineage(ctx, v.Catalog(), r.table)
		if err != nil {
			return report, err
		}
		traces := l.traces()
		for _, d := range l.tables() {
			if !r.KeepViews && (!r.Traceable || traces[d.ID] == nil) {
				report.Truncated = append(report.Truncated, d.QualifiedName())
			} else if !r.KeepViews && slices.ContainsFunc(traces[d.ID], func(c copyPath) bool { return !hasKey(c.from, q.Table) }) {
				report.Warnings = append(report.Warnings, d.QualifiedName()+" lacks the table's key, so its rows with equal values also lose "+
					"their past versions, and AS OF will not reach before the purge; the job waits until its consumer groups have read their deletions")
			}
		}
		if q.Table.Kind == catalog.Stream {
			report.Deleted = report.Rows
		} else if !q.PastOnly {
			err = countDeleted(ctx, v, q, r.Changes, &report)
		}
		return report, err
	})
}

func countDeleted(ctx context.Context, v *materializer.View, q manifest.PurgeRequest, selected purgedOffsets, report *manifest.PurgeReport) error {
	for p := range log.PartitionID(q.Table.Partitions) {
		if selected[p].IsEmpty() {
			continue
		}
		for r, err := range v.Scan(q.Table, p, storage.Range{}) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if !selected[p].Contains(uint64(r.Version)) {
				continue
			}
			report.Deleted++
			if matches, _ := q.Match(&r.Row); matches { // an error does not prevent the deletion
				continue
			}
			report.Unmatched++
			if len(report.UnmatchedKeys) < previewKeys {
				report.UnmatchedKeys = append(report.UnmatchedKeys, row.FormatKey(q.Table.Schema(), r.Key))
			}
		}
	}
	return nil
}
