package queue

import (
	"cmp"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// jobsPerTask is the number of jobs that one task reschedules.
const jobsPerTask = 1000

// unscheduled returns the key of the first job that may be scheduled for an earlier number of
// attempts, or nil if there is none.
func (s schedule) unscheduled(t *catalog.Table) []byte {
	raw := s.Get([]byte{keyScan})
	switch revision, n := binary.Varint(raw); {
	case revision < t.Derived.Queue.Revision:
		return []byte{}
	case n < len(raw):
		return raw[n:]
	}
	return nil
}

// reschedule parks or releases the next jobs after a change of attempts. It writes no rows, because
// that would end their leases.
func (f *feature) reschedule(t *catalog.Table) error {
	s := f.schedule(t)
	from := s.unscheduled(t)
	if from == nil {
		return s.Err()
	}
	rows, progress := f.step.Rows(t, 0), binary.AppendVarint(nil, t.Derived.Queue.Revision)
	for jobs, size := 0, 0; from != nil && jobs < jobsPerTask && size < maxTakenBytes; {
		const pageSize = 16
		page := rows.Scan(from, nil, pageSize)
		from = nil
		for _, e := range page {
			if err := s.renew(t, e); err != nil {
				return err
			}
			from, jobs, size = append(slices.Clip(e.Key), 0), jobs+1, size+len(e.Value)
		}
	}
	s.Set([]byte{keyScan}, append(progress, from...))
	return cmp.Or(rows.Err(), s.Err())
}

// renew schedules a stored job again.
func (s schedule) renew(t *catalog.Table, e storage.Entry) error {
	stored, _, err := row.DecodeStored(e.Value)
	if err != nil {
		return err
	}
	j, err := jobOf(t, e.Key, stored.Raw)
	if err == nil {
		s.change(j, j)
	}
	return err
}

// IsRescheduling reports whether a change of attempts has yet to reach some jobs of t in the state r.
// Each task for t continues that work.
func IsRescheduling(r storage.Reader, t *catalog.Table) (bool, error) {
	s := schedule{apply.NewOrdered(r, statekey.Feature(t.ID, 0))}
	return s.unscheduled(t) != nil, s.Err()
}
