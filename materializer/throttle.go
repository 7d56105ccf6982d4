package materializer

import (
	"context"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

const (
	// allowedBacklog is the number of changes that may wait for a view before its writers are slowed.
	allowedBacklog = 1_000_000
	// largestViewRatio keeps a table writable, at about a kilobyte per second, whatever its views do.
	largestViewRatio = 4
)

// WithThrottle returns a Writer like w that slows the writers of a table while its views are far
// behind, or while filesDebt reports that for the table or one of its views.
func (w *Writer) WithThrottle(m *admission.Monitor, filesDebt func(*catalog.Table) admission.Debt) *Writer {
	other := *w
	other.monitor, other.throttle = m, admission.NewThrottle(m, func(id log.TableID) admission.Debt { return w.locking.debt(id, filesDebt) })
	return &other
}

// debt returns the largest debt that writes to a table increase.
func (m *Materializer) debt(id log.TableID, filesDebt func(*catalog.Table) admission.Debt) admission.Debt {
	c := m.Catalog()
	t := c.TableByID(id)
	if t == nil {
		return admission.Debt{}
	}
	largest := admission.Debt{
		Cause: admission.Cause{Resource: admission.View, Subject: t.QualifiedName()},
		Ratio: min(float64(m.readiness.Backlog(id))/allowedBacklog, largestViewRatio),
	}
	seen := map[log.TableID]bool{id: true}
	for fed := []*catalog.Table{t}; len(fed) > 0; fed = fed[1:] {
		if d := filesDebt(fed[0]); d.Ratio > largest.Ratio {
			largest = d
		}
		for _, reader := range c.Readers(fed[0].ID) {
			if !seen[reader.ID] {
				seen[reader.ID], fed = true, append(fed, reader)
			}
		}
	}
	return largest
}

// awaitBackgroundWork delays batches that add changes to tables whose background work is far behind.
func (w *Writer) awaitBackgroundWork(ctx context.Context, batches []*mutation.Batch) error {
	if w.throttle == nil {
		return nil
	}
	var table log.TableID
	bytes := 0
	wait := func() error {
		if table < catalog.FirstUserTable {
			return nil
		}
		return w.throttle.Wait(ctx, table, bytes)
	}
	for _, b := range batches {
		for i := range b.Mutations {
			m := &b.Mutations[i]
			if len(m.Records) == 0 && (!m.Op.IsRowOp() || m.Op == mutation.Check) {
				continue
			}
			if m.Partition.Table != table {
				if err := wait(); err != nil {
					return err
				}
				table, bytes = m.Partition.Table, 0
			}
			bytes += len(m.Key) + len(m.Row) + len(m.Records) + changeOverhead
		}
	}
	return wait()
}

// changeOverhead is roughly what a change takes in the log besides its key and row, in bytes.
const changeOverhead = 16

// The work of applying a row, as the number of bytes of a topic that take equally long. The window
// adapts to the real time, so only the order of magnitude matters.
const (
	rowWork   = 100
	indexWork = 200
	viewWork  = 1000
)

// estimateWork returns log.ProposeOptions.Work for b.
func (w *Writer) estimateWork(b *mutation.Batch) (work int) {
	if w.catalog == nil {
		return 0
	}
	var table log.TableID
	each := 0
	for i := range b.Mutations {
		m := &b.Mutations[i]
		if !m.Op.IsRowOp() || m.Op == mutation.Check {
			continue
		}
		if each == 0 || m.Partition.Table != table {
			c := w.catalog()
			table, each = m.Partition.Table, rowWork+viewWork*len(c.Readers(m.Partition.Table))
			if t := c.TableByID(table); t != nil {
				each += indexWork * len(t.Indexes)
			}
		}
		work += each
	}
	return work
}
