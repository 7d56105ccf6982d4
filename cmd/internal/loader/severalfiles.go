package loader

import (
	"cmp"
	"context"
	"os"
	"strings"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Files loads several files. Different paths are different files, even if they have the same rows.
// It stops at the first error; the rows written until then stay.
func (l *Loader) Files(ctx context.Context, paths []string) error {
	l.several = len(paths) > 1
	l.findTexts(ctx, paths)
	for _, path := range paths {
		if err := l.File(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

// findTexts notes the columns of new tables that one of several files needs as TEXT. It passes over
// pipes, which can be read only once, and errors, which the load reports.
func (l *Loader) findTexts(ctx context.Context, paths []string) {
	l.texts = map[columnKey]bool{}
	seen := map[string]bool{}
	for _, path := range paths {
		table := cmp.Or(l.Table, tableName(path))
		if info, err := os.Stat(path); seen[table] && err == nil && info.Mode().IsRegular() {
			(&job{Loader: l, path: path}).noteTexts(ctx)
		}
		seen[table] = true
	}
}

func (j *job) noteTexts(ctx context.Context) {
	if j.parseOptions() != nil || j.findTable(ctx) != nil || j.table != nil {
		return
	}
	f, err := openFile(j.path, nil)
	if err != nil {
		return
	}
	defer f.close()
	if f.examine(&j.Options, &j.notes) != nil {
		return
	}
	if _, err := j.study(ctx, f); err != nil {
		return
	}
	for _, each := range j.fields {
		if c := each.column; each.typ.Kind == datum.Text && (c.filled > 0 || c.declared.Kind == datum.Text && c.values > 0) {
			j.texts[j.keyOf(&each)] = true
		}
	}
}

// columnKey identifies a column across the files of a command. column is in lower case.
type columnKey struct{ schema, table, column string }

func (j *job) keyOf(f *field) columnKey {
	return columnKey{j.namespace, j.name, strings.ToLower(f.name)}
}

// isTaken reports whether another file of the command has used the journal with a salt.
func (j *job) isTaken(salt string) bool {
	by, taken := j.taken[j.table.identity+salt]
	if !taken {
		return false
	}
	own, _ := os.Stat(j.path)
	return !os.SameFile(by, own)
}

// take reserves the job's journal for its file.
func (j *job) take() {
	if j.taken == nil {
		j.taken = map[string]os.FileInfo{}
	}
	j.taken[j.table.identity+j.journal.Salt], _ = os.Stat(j.path)
}

// earlierColumn is what an earlier file of the command has decided about a column.
type earlierColumn struct {
	plain bool // it has numbers that do not look like codes
	comma bool // its numbers have a decimal comma
}

// checkEarlierFiles refuses values that would change because an earlier file of the command has
// decided on their column, and notes what this file decides.
func (j *job) checkEarlierFiles() error {
	if j.earlier == nil {
		j.earlier = map[columnKey]earlierColumn{}
	}
	for i := range j.fields {
		f := &j.fields[i]
		key, s := j.keyOf(f), &f.column.numbers
		before, codes := j.earlier[key], s.zeros || s.coded
		switch {
		case !isNumeric(f.typ.Kind):
			continue
		case before.plain && codes && !j.hasGivenType(f):
			return invalid("column %q seems to have codes such as 007, but it is a %s and an earlier file has none", f.name, f.typ).
				WithHint("drop the table and add --type %s=TEXT, or add --type %[1]s=%s to load them as numbers", f.name, f.typ)
		case before.comma && f.decimal == tabular.Point && s.dots && s.proven() == "":
			return ambiguousNumber(s.example)
		}
		j.earlier[key] = earlierColumn{
			plain: before.plain || !codes,
			comma: before.comma || f.decimal == tabular.Comma && s.commas,
		}
	}
	return nil
}

// hasGivenType reports whether --type names a field.
func (j *job) hasGivenType(f *field) bool {
	for name := range j.Types {
		if named, _ := j.fieldNamed(name); named == f {
			return true
		}
	}
	return false
}

// yieldsToText reports whether a column gets another type than TEXT, and its values would be the same
// as texts. Those of a BLOB would be Base64.
func (c *column) yieldsToText() bool {
	if k := c.declared.Kind; k != datum.Null {
		return k != datum.Text && k != datum.Blob && k != datum.List && k != datum.JSON
	}
	return c.filled > 0 && (c.numeric() || c.dated() || c.plainType().Kind != datum.Text)
}
