package loader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"time"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// Options say what is to be loaded, and where.
type Options struct {
	Table    string            // schema.table; "": named after the file
	Format   tabular.Format    // "": detected
	Lines    bool              // each JSON object is a row, even if it is the only one
	Encoding string            // "": detected
	Sheet    string            // of a workbook; "": the first
	Skip     *int64            // lines above the header; nil: detected
	AllLines bool              // only empty lines, and titles with another number of cells, are skipped
	Query    url.Values        // how the rows are written, by the names of tabular.List
	Mode     string            // insert, upsert, patch or delete; "": insert
	Key      []string          // columns of the primary key of a new table; none: detected
	Types    map[string]string // types of columns of a new table, instead of the detected ones
	Stream   bool              // a new table is a stream
	Rejects  string            // the table that takes bad rows; "": the first one ends the load
	Again    bool              // write rows that were loaded before once more
	DryRun   bool              // only show what would be done
}

func (o *Options) skip() int64 {
	if o.Skip == nil {
		return 0
	}
	return *o.Skip
}

// Loader loads the files of one command, and remembers them. It is not safe for concurrent use.
type Loader struct {
	Server
	Options
	StateDir string // holds the journals of loads
	Stdin    io.Reader
	Out      io.Writer // what was done
	Script   io.Writer // the statements of a dry run
	Progress io.Writer // a terminal, or nil
	Now      func() time.Time

	several bool                        // the command has more than one file
	earlier map[columnKey]earlierColumn // what the loaded files have decided
	texts   map[columnKey]bool          // a later file needs the column as TEXT
	taken   map[string]os.FileInfo      // by table and salt: the file that has used a journal
}

// job is the load of one file.
type job struct {
	*Loader
	path            string
	began           time.Time
	mode            rowjson.Mode
	written         tabular.Options // what the user says about the rows
	namespace, name string
	notes           notes

	source *source
	hashes []uint64 // of the rows
	ascii  []uint64 // as in survey
	fault  error    // of the first row that cannot be read
	fields []field

	table      *table // nil until it exists
	created    bool
	rejects    *table // nil: the first bad row ends the load
	parameters url.Values

	seed     uint64 // is mixed into hashes
	journal  *journal
	presence *presence
	known    []bool         // by row: an earlier run has written it
	pending  map[int]*entry // by first row: requests of an earlier run that are repeated as they were
	setAside map[uint64]int // by hash: how many such rows earlier runs have put into rejects
}

// File loads one file, "-" for standard input.
func (l *Loader) File(ctx context.Context, path string) error {
	j := &job{Loader: l, path: path, began: l.Now()}
	if err := j.parseOptions(); err != nil {
		return explain(err)
	}
	f, err := openUntil(ctx, path, l.Stdin)
	if err == nil {
		defer f.close()
		err = j.prepare(ctx, f)
	}
	if err == nil && !l.DryRun {
		err = j.run(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, explain(err))
	}
	return nil
}

func (j *job) parseOptions() (err error) {
	j.namespace, j.name = "default", tableName(j.path) // unless --table names another
	for option, values := range j.Query {
		for _, v := range values {
			if err := j.written.Set(option, v); err != nil {
				return err
			}
		}
	}
	j.mode, err = rowjson.ParseMode(j.Mode)
	return err
}

// prepare reads the whole file, prints what it has decided, and creates the tables that are missing.
func (j *job) prepare(ctx context.Context, f *file) (err error) {
	if err := f.examine(&j.Options, &j.notes); err != nil {
		return err
	}
	if err := j.findTable(ctx); err != nil {
		return err
	}
	if j.table == nil && (j.mode == rowjson.Patch || j.mode == rowjson.Delete) {
		return fmt.Errorf("there is no table %s.%s", j.namespace, j.name)
	}
	unstudied := *j
	found, err := j.study(ctx, f)
	if err == nil && j.mustKeepSpaces(ctx) {
		*j = unstudied
		j.written.Spaces = tabular.KeepSpaces
		j.notes.add("%s", optionsAsFlags.Replace(tabular.KeptSpacesNote))
		found, err = j.study(ctx, f)
	}
	if found == nil {
		return err
	}
	fmt.Fprintf(j.Out, "%s: %s\n", j.path, j.source)
	for _, note := range j.notes {
		fmt.Fprintln(j.Out, "note:", note)
	}
	if err == nil {
		err = j.checkEarlierFiles()
	}
	if err != nil || j.table != nil {
		return err
	}
	return j.create(ctx, found)
}

// findTable resolves the name of the table, and describes the table if it exists.
func (j *job) findTable(ctx context.Context) (err error) {
	if j.Table != "" {
		if j.namespace, j.name, err = j.resolve(ctx, j.Table, "default"); err != nil {
			return err
		}
	}
	j.table, err = j.describe(ctx, j.namespace, j.name)
	return err
}

// study reads the whole file and plans its columns. It returns a survey if the file can be read,
// even if it is refused.
func (j *job) study(ctx context.Context, f *file) (*survey, error) {
	j.source = &source{file: f, options: &j.Options, written: &j.written, table: j.table}
	j.source.strict = j.Rejects != "" || j.mode != rowjson.Insert // NULL would overwrite stored values
	if j.Sheet != "" && f.format != formatXLSX {
		j.notes.add("--sheet is ignored, because the file is not a workbook")
	}
	found, err := j.source.survey(ctx)
	if err != nil {
		return nil, err
	}
	j.hashes, j.ascii, j.fault, j.notes = found.hashes, found.ascii, found.fault, append(j.notes, found.notes...)
	p := problem.As(j.fault)
	switch {
	case p != nil && len(found.columns) == 0:
		return found, p
	case p != nil && j.Rejects == "":
		return found, p.WithHint("%s", p.Hint+choice(p.Hint != "", "; ")+"--rejects TABLE sets such rows aside")
	}
	return found, j.plan(found)
}

func (j *job) create(ctx context.Context, found *survey) error {
	d, err := j.define(found)
	if err != nil {
		return err
	}
	if j.DryRun {
		_, err := fmt.Fprintln(j.Script, d.String()+";")
		return err
	}
	fmt.Fprintln(j.Out, d.String()+";")
	j.table, err = j.createTable(ctx, j.namespace, j.name, d.String())
	j.created = err == nil
	return err
}

// createTable runs the statement that creates a table, and creates its schema if that is missing.
func (j *job) createTable(ctx context.Context, namespace, table, statement string) (*table, error) {
	_, err := j.sql(ctx, statement)
	if refused, ok := errors.AsType[*refusal](err); ok && refused.code == string(problem.UnknownNamespace) {
		if _, err = j.sql(ctx, "CREATE SCHEMA IF NOT EXISTS "+name(namespace)); err == nil {
			_, err = j.sql(ctx, statement)
		}
	}
	if err != nil {
		return nil, err
	}
	t, err := j.describe(ctx, namespace, table)
	if t == nil && err == nil {
		err = fmt.Errorf("the table %s.%s has been dropped, or this user has no rights on it", namespace, table)
	}
	return t, err
}

func (j *job) openRejects(ctx context.Context) (err error) {
	if j.Rejects == "" {
		return nil
	}
	namespace, table, err := j.resolve(ctx, j.Rejects, j.namespace)
	if err != nil {
		return err
	}
	if namespace == j.namespace && table == j.name {
		return errors.New("--rejects names the table that is being loaded")
	}
	if j.rejects, err = j.describe(ctx, namespace, table); j.rejects == nil && err == nil {
		j.rejects, err = j.createTable(ctx, namespace, table, fmt.Sprintf(
			"CREATE TABLE IF NOT EXISTS %s.%s (source TEXT, row BIGINT, reason TEXT, text TEXT) WITH (type = 'stream')", name(namespace), name(table)))
	}
	return err
}

// run sends the rows and reports what became of them.
func (j *job) run(ctx context.Context) error {
	var total sum
	err := j.openRejects(ctx)
	if err == nil {
		j.parameters = j.query()
		err = j.resume(ctx)
	}
	if err == nil {
		p := &progress{out: j.Progress, now: j.Now, name: j.name, size: j.source.size, began: j.Now()}
		total, err = j.send(ctx, p)
		p.clear()
		if err := j.journal.end(); err != nil {
			j.warnOfJournal(err.Error())
		}
		j.report(ctx, total)
	}
	if err != nil && j.created && total.written == 0 {
		j.dropIfEmpty(ctx)
	}
	return err
}

// dropIfEmpty removes the table that a failed load has created, so that a corrected file gets its own.
func (j *job) dropIfEmpty(ctx context.Context) {
	if rows, err := j.sql(ctx, fmt.Sprintf("SELECT 1 FROM %s LIMIT 1", j.table)); err != nil || len(rows) > 0 {
		return
	}
	if _, err := j.sql(ctx, fmt.Sprintf("DROP TABLE %s", j.table)); err == nil {
		fmt.Fprintf(j.Out, "the new table %s is dropped, because no row was written\n", j.name)
	}
}

func (j *job) report(ctx context.Context, total sum) {
	took, rows := max(j.Now().Sub(j.began), time.Millisecond), total.written+total.known
	fmt.Fprintf(j.Out, "%s: %s in %s, %s/s\n", j.name, rowsOf(rows), took.Round(10*time.Millisecond), grouped(int64(float64(rows)/took.Seconds())))
	if total.known > 0 {
		fmt.Fprintf(j.Out, "%s of them were there from an earlier run, and were not written twice; --again does that\n", grouped(total.known))
	}
	if total.rejected == 0 {
		return
	}
	fmt.Fprintf(j.Out, "%s left out: SELECT row, reason, text FROM %s.%s\n", rowsOf(total.rejected), j.rejects.namespace, j.rejects.name)
	last, _ := j.sql(ctx, fmt.Sprintf( // a user who may write the table may not be allowed to read it
		`SELECT row, reason FROM (SELECT row, reason, _timestamp AS at FROM %s WHERE source = $1 ORDER BY at DESC, row LIMIT %d) ORDER BY row`,
		j.rejects, min(total.rejected, 5)), j.namespace+"."+j.name)
	for _, row := range last {
		fmt.Fprintf(j.Out, "  row %s: %s\n", row[0], row[1])
	}
}

func rowsOf(n int64) string {
	if n == 1 {
		return "1 row"
	}
	return grouped(n) + " rows"
}
