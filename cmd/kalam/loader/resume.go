package loader

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/api/rowjson"
)

// appends reports whether writing a row twice would store it twice or be refused.
func (j *job) appends() bool {
	if j.mode != rowjson.Upsert {
		return j.mode == rowjson.Insert
	}
	key := j.table.names(func(c tableColumn) bool { return c.key })
	return len(key) == 0 || !j.shaped() && slices.ContainsFunc(key, func(name string) bool {
		return !slices.ContainsFunc(j.fields, func(f field) bool { return f.name == name })
	})
}

// resume finds out which rows earlier runs have written or set aside, and begins the journal.
func (j *job) resume(ctx context.Context) {
	j.presence = &presence{server: &j.Server, table: j.table}
	j.seed = xxhash.Sum64String(fmt.Sprint(j.written.Shape)) // other paths make other rows of the same file
	for i := range j.hashes {
		j.hashes[i] ^= j.seed
	}
	path, _ := filepath.Abs(j.path)
	dir := filepath.Join(j.StateDir, digest(j.table.identity))
	j.journal = newJournal(dir, choice(j.path != "-", path), j.hashes)
	j.known = make([]bool, len(j.hashes))
	if j.Again || !j.appends() && j.mode != rowjson.Delete {
		j.journal.Salt = rand.Text()
		j.journal.path = filepath.Join(dir, j.journal.Salt)
	}
	if !j.appends() {
		return
	}
	expireJournals(j.StateDir, j.Now().Add(-journalAge))
	if !j.Again {
		j.journal = j.journal.earlier(j.hashes)
		j.recall(ctx)
	}
	if err := j.journal.begin(); err != nil {
		j.journal.file = nil
		j.warnOfJournal(err.Error())
	}
}

func (j *job) warnOfJournal(cause string) {
	fmt.Fprintf(j.Out, "note: the loaded rows are not recorded (%s), so only an unchanged file can be loaded again without duplicates\n", cause)
}

// recall forgets the rows of the journal that have been deleted, and finds the others in the file.
func (j *job) recall(ctx context.Context) {
	entries := j.journal.entries
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(lowest(a.Offsets), lowest(b.Offsets)) })
	j.setAside = make(map[uint64]int)
	var changed int64
	deleted := false
	for i := range entries {
		e := &entries[i]
		if j.rejects != nil && e.Rejects == j.rejects.identity {
			for _, hash := range e.Rejected {
				j.setAside[hash]++
			}
		}
		if len(e.Runs) == 0 {
			continue
		}
		if fate := j.presence.of(ctx, e.Offsets, e.rows(), ""); fate.deleted {
			e.Runs, e.Offsets, deleted = nil, nil, true
		} else {
			changed += max(e.rows()-fate.present, 0)
		}
	}
	j.journal.entries = slices.DeleteFunc(entries, func(e entry) bool { return len(e.Runs)+len(e.Rejected) == 0 })
	if deleted {
		j.journal.Generation++
	}
	m := j.journal.match(j.hashes)
	j.known = m.known
	if changed > 0 {
		fmt.Fprintf(j.Out, "note: changed or deleted in the table since an earlier run, and not restored: %s\n", rowsOf(changed))
	}
	if m.count < m.recorded {
		fmt.Fprintf(j.Out, "note: written by an earlier run and left in the table, but no longer in the file: %s\n", rowsOf(int64(m.recorded-m.count)))
	}
}

// stands reports whether the effect of a write that the server remembers is still in the table.
func (j *job) stands(ctx context.Context, reply *written) bool {
	if j.mode == rowjson.Delete {
		return !j.presence.of(ctx, reply.Offsets, reply.RowCount, reply.Position).later
	}
	return reply.RowCount > 0 && !j.presence.of(ctx, reply.Offsets, reply.RowCount, reply.Position).deleted
}
