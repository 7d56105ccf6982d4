package access

import "slices"

// maxSeen is the number of keys after which a distinct remembers only those that no test recognizes.
const maxSeen = 1024

// distinct finds the rows that several paths lead to, when one path is read after the other.
type distinct struct {
	paths    []*Path
	seen     map[string]bool
	contains []func(*Row) bool // of each path; nil before maxSeen
	row      *Row              // their argument, so that the caller's stays on the stack
}

// isFirst reports whether no earlier path has led to a row of the path with an index.
func (d *distinct) isFirst(path int, r *Row) bool {
	if d.seen[string(r.Key)] {
		return false
	}
	if d.contains != nil {
		*d.row = *r
		if i := slices.IndexFunc(d.contains[:path+1], func(f func(*Row) bool) bool { return f != nil && f(d.row) }); i >= 0 {
			return i == path
		}
	}
	d.seen[string(r.Key)] = true
	if len(d.seen) == maxSeen && !slices.ContainsFunc(d.paths, func(p *Path) bool { return p.Covering }) {
		d.row = new(Row)
		for _, p := range d.paths {
			d.contains = append(d.contains, p.Contains())
		}
	}
	return true
}
