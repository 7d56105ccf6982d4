package purge

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// previewKeys is the number of keys that a preview lists.
const previewKeys = 20

// preview adds the effects that the job of r would have to a report.
func (pg *Purger) preview(ctx context.Context, q manifest.PurgeRequest, r *record, report manifest.PurgeReport) (manifest.PurgeReport, error) {
	return host.ReadTable(pg.node, r.table, func(v *materializer.View, _ *catalog.Table) (manifest.PurgeReport, error) {
		l, err := pg.readLineage(ctx, v.Catalog(), r.table)
		if err != nil {
			return report, err
		}
		traces := l.traces()
		for _, d := range l.tables() {
			if !r.KeepViews && (!r.Traceable || traces[d.ID] == nil) {
				report.Truncated = append(report.Truncated, d)
			} else if !r.KeepViews && slices.ContainsFunc(traces[d.ID], func(c copyPath) bool { return !hasKey(c.from, q.Table) }) {
				report.Keyless = append(report.Keyless, d)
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
		for r, err := range v.Versions(q.Table, p) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if !selected[p].Contains(uint64(r.Version)) {
				continue
			}
			report.Deleted++
			if r.Raw == nil { // an evicted event has one version, which has matched
				continue
			}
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

// keyChange is an insertion or a deletion. An UPDATE of the primary key is stored as one of each with
// the same timestamp, and so is a transaction that replaces a row by an unrelated one.
type keyChange struct {
	op        row.ChangeOp
	timestamp int64
}

// counterpart returns the other half of the UPDATE that may have caused c.
func counterpart(c *row.Change) keyChange {
	if c.Op == row.Inserted {
		return keyChange{row.Deleted, c.Timestamp}
	}
	return keyChange{row.Inserted, c.Timestamp}
}

// warnOfOtherKeys returns a warning if one of the wanted changes exists and is not selected.
func (pg *Purger) warnOfOtherKeys(ctx context.Context, t *catalog.Table, selected purgedOffsets, wanted map[keyChange]bool) ([]string, error) {
	if len(wanted) == 0 {
		return nil, nil
	}
	found := map[int64]bool{}
	err := pg.scanPartitions(ctx, t, func(scan *changeScan, p log.PartitionID) error {
		return scan.each(ctx, p, 0, func(c *row.Change) error {
			if wanted[keyChange{c.Op, c.Timestamp}] && !selected[p].Contains(uint64(c.Offset)) {
				found[c.Timestamp] = true
			}
			return nil
		})
	})
	if err != nil || len(found) == 0 {
		return nil, err
	}
	const maxTimes = 100
	var times []string
	for _, at := range slices.Sorted(maps.Keys(found)) {
		times = append(times, time.UnixMicro(at).UTC().Format("'2006-01-02 15:04:05.000000-07'"))
	}
	when := "IN (" + strings.Join(times, ", ") + ")"
	if len(times) > maxTimes {
		when = "BETWEEN " + times[0] + " AND " + times[len(times)-1]
	}
	return []string{fmt.Sprintf("an UPDATE may have changed the primary key of a purged row, and versions with another key are not purged; "+
		"to find such keys, run: SELECT * FROM CHANGES(%q.%q) WHERE _op <> 'update' AND _timestamp %s", t.Namespace, t.Name, when)}, nil
}

// warnOfCurrentRows returns warnings about values that stay in the current rows of t.
func warnOfCurrentRows(t *catalog.Table, matching uint64, upgraded bool) (warnings []string) {
	if matching > 0 {
		warnings = append(warnings, fmt.Sprintf("current versions are kept, and the condition matches %d of them; "+
			"to erase their values, update or delete the rows and run the statement again", matching))
	}
	if !upgraded && t.Kind != catalog.Stream && len(outdatedSchemas(t)) > 0 {
		warnings = append(warnings, "the remaining rows may keep the values of dropped columns; purge the table again after all nodes are upgraded")
	}
	return warnings
}

// lastDeletion returns the offset of the last selected deletion, or -1 if there is none. It returns
// math.MaxInt64 if the purge has yet to delete a row.
func (s *selection) lastDeletion() int64 {
	existing, last := s.rows, int64(-1)
	for at, c := range s.counterparts {
		if c.op == row.Inserted {
			existing, last = existing-1, max(last, int64(at))
		}
	}
	if existing > 0 && !s.pastOnly {
		return math.MaxInt64
	}
	return last
}
