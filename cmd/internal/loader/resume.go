package loader

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// appends reports whether writing a row twice would store it twice or be refused.
func (j *job) appends() bool {
	if j.mode != rowjson.Upsert {
		return j.mode == rowjson.Insert
	}
	return !j.hasKey()
}

// hasKey reports whether the file provides the table's primary key.
func (j *job) hasKey() bool {
	key := j.table.names(func(c tableColumn) bool { return c.key })
	missing := func(name string) bool {
		return !slices.ContainsFunc(j.fields, func(f field) bool { return f.name == name })
	}
	return len(key) > 0 && (j.shaped() || !slices.ContainsFunc(key, missing))
}

// resume finds out which rows earlier runs have written or set aside, and begins the journal. It
// refuses the load if that cannot be told, or if leaving these rows out would ignore the options.
func (j *job) resume(ctx context.Context) error {
	j.presence = &presence{server: &j.Server, table: j.table}
	section := j.source.section()
	path, _ := filepath.Abs(j.path)
	partition := strings.Join(partitionFolder.FindAllString(filepath.ToSlash(path), -1), "")
	j.seed = xxhash.Sum64String(fmt.Sprint(j.written.Shape) + section + partition) // these make other rows of the same file
	for i := range j.hashes {
		j.hashes[i] ^= j.seed
		j.ascii[i] ^= j.seed
	}
	dir := filepath.Join(j.StateDir, digest(j.table.identity))
	j.journal = newJournal(dir, choice(j.path != "-", path+"#"+section), j.hashes)
	for j.isTaken(j.journal.Salt) { // equal files get a sequence of salts, which is the same on any machine
		j.journal.setSalt(digest(j.journal.Salt))
	}
	defer j.take()
	j.known = make([]bool, len(j.hashes))
	if j.Again || !j.appends() && j.mode != rowjson.Delete {
		j.journal.setSalt(rand.Text())
	}
	if !j.appends() {
		return nil
	}
	checksum, err := j.source.checksum()
	if err != nil {
		return err
	}
	j.journal.Content, j.journal.Dialect = checksum^j.seed, fmt.Sprintf("%s/%d/%s", j.Encoding, j.written.Separator, j.written.Quote)
	if j.journal.Encoding, j.journal.ascii = j.source.encoding, j.ascii; len(j.ascii) > 0 {
		j.journal.ASCII = j.ascii[len(j.ascii)-1]
	}
	expireJournals(j.StateDir, j.Now().Add(-journalAge))
	if !j.Again {
		if err := j.follow(ctx); err != nil {
			return err
		}
	}
	j.journal.Reading, j.journal.User, j.journal.Likenesses = j.interpretation(), j.table.user, nil
	if err := j.likenesses(j.journal.Reading.Columns, likenessRows, func(_ int, likeness uint64) {
		j.journal.Likenesses = append(j.journal.Likenesses, likeness)
	}); err != nil {
		return err
	}
	if err := j.journal.begin(); err != nil {
		j.journal.file = nil
		j.warnOfJournal(err.Error())
	}
	return nil
}

const startOver = "empty the table and run the command again, or add --again to write all rows in addition"

// follow continues the journal of an earlier run for the file, if there is one.
func (j *job) follow(ctx context.Context) error {
	earlier := j.journal.earlier(j.hashes, j.isTaken)
	if earlier == nil {
		return j.checkPrevious(ctx)
	}
	if end := strings.LastIndexByte(earlier.File, '#'); end > 0 && earlier.File != j.journal.File {
		fmt.Fprintf(j.Out, "note: the file continues the load of %s, whose rows it has; --again loads it whole\n", earlier.File[:end])
	}
	unfinished, rowsBefore := earlier.unfinished(), earlier.Rows
	reread := j.journal.rereads(&earlier.journalHeader, earlier.match(j.hashes))
	converted := j.journal.converts(&earlier.journalHeader)
	earlier.Content, earlier.Dialect = j.journal.Content, j.journal.Dialect
	earlier.Encoding, earlier.ASCII = j.journal.Encoding, j.journal.ASCII
	earlier.File, earlier.Rows, earlier.Head = j.journal.File, j.journal.Rows, j.journal.Head
	j.journal = earlier
	unseen := j.recall(ctx)
	m := j.journal.match(j.hashes)
	if m.lost != nil {
		return errInterrupted(m.lost)
	}
	if reread && m.count < m.recorded {
		return invalid("an earlier run wrote %s of this file that these options read differently or leave out", rowsOf(int64(m.recorded-m.count))).
			WithHint("%s", replaceRows)
	}
	if converted && m.count < m.recorded {
		return invalid("an earlier run read this file in another encoding, and wrote %s with other characters", rowsOf(int64(m.recorded-m.count))).
			WithHint("%s", replaceRows)
	}
	if unfinished && m.count < m.recorded && len(j.hashes)-m.count > rowsBefore-m.recorded {
		return invalid("of the rows that an unfinished load wrote, the file has changed %s, which would be stored twice", grouped(int64(m.recorded-m.count))).
			WithHint("%s", startOver)
	}
	if len(m.pending) > 0 && earlier.User != j.table.user {
		return invalid("an interrupted run of another user may have written rows that this user cannot recognize").
			WithHint("finish that load as that user; or %s", startOver)
	}
	j.known, j.pending = m.known, m.pending
	if err := j.checkInterpretation(); err != nil {
		return err
	}
	for at, e := range m.pending {
		clear(j.known[at : at+int(e.rows())])
	}
	if unseen > 0 && !slices.Contains(j.known, false) {
		return invalid("an earlier run wrote all rows, but this user cannot see %s of them: they are deleted or hidden", grouped(unseen)).
			WithHint("--again writes all rows once more")
	}
	if unseen > 0 {
		fmt.Fprintf(j.Out, "note: written by an earlier run and not written again, although this user cannot see them in the table: %s\n", rowsOf(unseen))
	}
	if m.count < m.recorded {
		fmt.Fprintf(j.Out, "note: written by an earlier run and left in the table, but no longer in the file: %s\n", rowsOf(int64(m.recorded-m.count)))
	}
	return nil
}

// errInterrupted says that a pending request cannot be repeated as it was.
func errInterrupted(e *entry) error {
	first := int64(e.Runs[0].First)
	return invalid("an interrupted run may have written rows %d to %d, and these rows or the options have changed since", first+1, first+e.rows()).
		WithHint("finish that load with the file and the options as they were; or %s", startOver)
}

// checkPrevious looks for a load of which this file may be a version, although its rows differ.
func (j *job) checkPrevious(ctx context.Context) error {
	previous := j.journal.previous()
	if previous == nil || j.isTaken(previous.Salt) {
		return nil
	}
	var left int64
	for _, e := range previous.entries {
		if !e.Pending && len(e.Runs) > 0 {
			left += j.presence.of(ctx, e.Offsets, e.rows(), "").present
		}
	}
	if left == 0 {
		return nil
	}
	samePath, m := j.journal.samePath(&previous.journalHeader), previous.match(j.hashes)
	rewritten, err := j.rewrites(previous, m.known)
	switch {
	case err != nil:
		return err
	case samePath && previous.unfinished() && (!j.several || m.count > 0): // else another file may have its rows
		return invalid("an unfinished load from this path wrote %s, but the file has changed too much to tell which they are", rowsOf(left)).
			WithHint("%s", startOver)
	case !samePath && previous.Rows == 1 && m.count == 1:
		fmt.Fprintln(j.Out, "note: the file is loaded whole, as a new one, although the only row of an earlier file is among its rows")
	case rewritten || m.sameFile(true):
		return invalid("an earlier run wrote %s that this file seems to have in another form or order, or with other columns", rowsOf(left)).
			WithHint("%s", startOver)
	default:
		fmt.Fprintf(j.Out, "note: the file is loaded whole, as a new one; the table keeps %s of %s\n",
			rowsOf(left), cmp.Or(choice(samePath, "an earlier file at this path"), "an unfinished load of another file"))
	}
	return nil
}

func (j *job) warnOfJournal(cause string) {
	fmt.Fprintf(j.Out, "note: the loaded rows are not recorded (%s), so only an unchanged file can be loaded again without duplicates\n", cause)
}

// recall forgets the rows of the journal that have been deleted. It returns how many of the others the
// user cannot see.
func (j *job) recall(ctx context.Context) (unseen int64) {
	entries := j.journal.entries
	if pending := func(e entry) bool { return e.Pending }; slices.ContainsFunc(entries, pending) && j.presence.empty(ctx) {
		entries = slices.DeleteFunc(entries, pending)
	}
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
		if len(e.Runs) == 0 || e.Pending {
			continue
		}
		if fate := j.presence.of(ctx, e.Offsets, e.rows(), ""); fate.deleted {
			e.Runs, e.Offsets, deleted = nil, nil, true
		} else {
			changed += max(e.rows()-fate.present, 0)
			unseen += choice(fate.unseen, e.rows())
		}
	}
	j.journal.entries = slices.DeleteFunc(entries, func(e entry) bool { return len(e.Runs)+len(e.Rejected) == 0 })
	if deleted {
		j.journal.Generation++
	}
	if changed > 0 {
		fmt.Fprintf(j.Out, "note: changed or deleted in the table since an earlier run, and not restored: %s\n", rowsOf(changed))
	}
	return unseen
}

// stands reports whether the effect of a write that the server remembers is still in the table.
func (j *job) stands(ctx context.Context, reply *written) bool {
	if j.mode == rowjson.Delete {
		return !j.presence.of(ctx, reply.Offsets, reply.RowCount, reply.Position).later
	}
	return reply.RowCount > 0 && !j.presence.of(ctx, reply.Offsets, reply.RowCount, reply.Position).deleted
}
