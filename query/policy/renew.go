package policy

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// renew updates the sets of an older Bound, up to the first whose result differs, because the later
// subqueries may depend on it. It reports whether all results are unchanged. After an error it
// reports false; binding the policies then repeats the error and names the policy.
func (b *binding) renew(old *Bound) (same bool) {
	for _, s := range old.Sets {
		ends, err := b.ends(s.Table)
		if err != nil {
			return false
		}
		same := true
		if !slices.Equal(ends, s.ends) {
			q := *s.read
			if !b.update(&q, s.ends, ends) {
				return false
			}
			same = q.found.same(&s.read.found) && (!q.scalar || q.first != nil || q.found.rows <= 1)
			s.read, s.ends = &q, ends
		}
		b.known = append(b.known, s)
		if !same {
			return false
		}
	}
	return true
}

// update moves the result of q to the view. It reports false if q must be planned again.
func (b *binding) update(q *subquery, from, to []log.Offset) bool {
	switch {
	case q.lookup != nil:
		return false
	case q.shared != nil && q.keyed && b.looksUp: // a lookup is better than a scan or a long list
		return b.follow(q, from, to) && q.found.size <= maxEager
	case q.shared != nil:
		return b.readShared(q, to) == nil
	case !q.path.Limited() && len(q.programs) > 0 && b.follow(q, from, to):
		return q.looked <= maxEager
	}
	done, err := b.scanFew(q)
	return done && err == nil
}

// maxFollowed is the number of changes that are read instead of a table's rows, unless the result
// has more rows.
const maxFollowed = 10_000

// follow moves the result of q between two positions of its table, in either direction. If it
// reports false, the result is invalid.
func (b *binding) follow(q *subquery, from, to []log.Offset) bool {
	if len(from) != len(to) {
		return false
	}
	changes := 0
	for i := range to {
		changes += int(max(from[i], to[i]) - min(from[i], to[i]))
	}
	// The state has a change before the log shows it.
	if changes > max(maxFollowed, q.found.rows) || b.log.Wait(b.ctx, b.view.Position()) != nil {
		return false
	}
	q.found.fork()
	for i := range to {
		sign := 1
		if to[i] < from[i] {
			sign = -1
		}
		apply := func(c row.Change) bool { return q.change(c.Old, -sign) && q.change(c.New, sign) }
		if !b.eachChange(log.Partition{Table: q.of.ID, ID: log.PartitionID(i)}, min(from[i], to[i]), max(from[i], to[i]), apply) {
			return false
		}
	}
	return q.found.isValid()
}

// eachChange calls apply for the changes of a partition between two offsets. It reports whether the
// log has all of them and apply has accepted each.
func (e *shared) eachChange(p log.Partition, from, to log.Offset, apply func(row.Change) bool) bool {
	const readBytes = 64 << 10
	for from < to {
		records, err := e.log.Read(p, from, readBytes)
		if err != nil || len(records) == 0 {
			return false
		}
		for _, r := range records {
			if r.Offset == to {
				return true
			}
			if r.Offset != from {
				return false
			}
			from++
			change, err := row.DecodeChange(r)
			if err != nil || !apply(change) {
				return false
			}
		}
	}
	return true
}

// change adds or removes an encoded row, nil for none. It reports whether that succeeded.
func (q *subquery) change(raw []byte, rows int) bool {
	if raw == nil {
		return true
	}
	row, err := q.of.DecodeRow(raw)
	return err == nil && !row.HasUnknown() && q.take(&row, rows) == nil
}
