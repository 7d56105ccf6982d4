package derived

import (
	"math"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/view/viewplan"
)

// keepFinalRows makes a view compute only its open rows again. why tells why it cannot keep its state.
func (d *derivation) keepFinalRows(status *matview.Status, loss *problem.Error, why error) error {
	at, passed := status.Watermark.Time()
	old, next := d.oldClosing(), d.planned.Closing
	if !passed || old == nil || next == nil || next.Column < 0 || next.Column != old.Column || next.Lag != old.Lag {
		return unforced(d.old, "%s: %s", loss.Message, why)
	}
	cut := catalog.Cut{Column: next.Column, Before: at - next.Lag}
	if earlier := d.old.Derived.Active.Cut; earlier != nil {
		cut.Before = max(cut.Before, earlier.Before)
	}
	if err := d.checkRecent(at-next.Reach, loss); err != nil {
		return err
	}
	d.warnings = append(d.warnings, "final rows keep their values, and new columns are NULL in them; open ones are computed again")
	return dataflow.CutAt(&d.generation, cut, next.Leaves)
}

// oldClosing plans the active query again. It returns nil if that is not possible.
func (d *derivation) oldClosing() *viewplan.Closing {
	planned, _ := d.restate(d.catalog, ddl.WithNext(d.old, nil)).planStored(d.Catalog(d.Materializer))
	return planned.Closing
}

// checkRecent returns an error unless the new sources have all events that have arrived since a time.
func (d *derivation) checkRecent(since int64, loss *problem.Error) error {
	v, err := d.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, s := range d.generation.Sources {
		t := d.catalog.TableByID(s.Table)
		if last, err := d.lastExpired(v, t); err != nil {
			return err
		} else if last >= since {
			return unforced(d.old, "%s: its open windows may need expired rows of %s; give that a longer ttl, and retry later", loss.Message, t.QualifiedName())
		}
	}
	return nil
}

// lastExpired returns a time after which none of the expired rows of t has arrived.
func (d *derivation) lastExpired(v *materializer.View, t *catalog.Table) (int64, error) {
	if all := t.Derived.Generations(); all != nil && all[0].TTL > 0 {
		return d.Now - time.Duration(all[0].TTL).Microseconds(), nil
	}
	last := int64(math.MinInt64)
	files, err := manifest.Files(v, t.ID)
	if err != nil {
		return 0, err
	}
	for id := range log.PartitionID(t.Partitions) {
		p := log.Partition{Table: t.ID, ID: id}
		if start, err := v.Start(p); err != nil {
			return 0, err
		} else if start.Expired > 0 {
			last = max(last, d.writtenBy(p, start.Expired, files))
		}
	}
	return last, nil
}

// writtenBy returns a time at which all changes before an offset had been written.
func (d *derivation) writtenBy(p log.Partition, end log.Offset, files []manifest.File) int64 {
	at := d.Now
	if records, _ := d.Log.Read(p, max(end, d.Log.Start(p)), 1); len(records) > 0 { // it only improves the estimate
		at = records[0].Timestamp
	}
	for i := range files {
		if files[i].Offsets[p.ID].Last >= end {
			at = min(at, files[i].Created)
		}
	}
	return at
}
