package admin

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/returning"
)

// Purge starts a purge and answers with the ID of its job.
func (e *Engine) Purge(ctx context.Context, st call.Statement, once write.Once, x parse.Purge) (none result.Table, sum result.Summary, err error) {
	q, warnings, err := e.purgeRequest(ctx, st, x)
	if err == nil {
		err = e.Materializer.AwaitLarge(ctx, q.Table.ID)
	}
	if err != nil {
		return none, sum, err
	}
	jobs, err := e.flusher()
	if err != nil {
		return none, sum, err
	}
	dropped := watchMatches(st, x, &q)
	before := e.Materializer.Catalog()
	var receipt materializer.WriteReceipt
	q.Commit = func(ms []mutation.Mutation) (err error) {
		receipt, err = e.commitPurge(ctx, st, once, q, ms, dropped)
		return err
	}
	report, err := jobs.Purge(ctx, q)
	if err == nil && receipt.Replayed {
		report.Job, err = e.replayedPurge(receipt.Applied[0])
	}
	sum.Warnings = slices.Concat(warnings, dropped.warnings(before), report.Warnings)
	return JobResult(report.Job), sum, err
}

// ExplainPurge runs the search of a purge, and describes what its job would erase.
func (e *Engine) ExplainPurge(ctx context.Context, st call.Statement, x parse.Purge, out *read.Explanation) error {
	q, warnings, err := e.purgeRequest(ctx, st, x)
	if err != nil {
		return err
	}
	jobs, err := e.flusher()
	if err != nil {
		return err
	}
	dropped := watchMatches(st, x, &q)
	report, err := jobs.Purge(ctx, q)
	if err != nil {
		return err
	}
	out.Add("rows", "%d", report.Rows)
	out.Add("changes", "%d", report.Changes)
	out.Add("current rows deleted", "%d", report.Deleted)
	if report.Unmatched > 0 {
		out.Add("no longer matching", "%d, such as %s", report.Unmatched, strings.Join(report.UnmatchedKeys, ", "))
	}
	k := authorize.For(e.Materializer.Catalog(), st.Caller)
	for _, name := range k.VisibleNames(report.Truncated) {
		out.Add("loses all history", "%s", name)
	}
	for _, text := range slices.Concat(warnings, dropped.warnings(e.Materializer.Catalog()), report.Warnings) {
		out.Add("warning", "%s", text)
	}
	for _, name := range k.VisibleNames(report.Keyless) {
		out.Add("warning", "%s lacks the table's key, so its rows with equal values also lose their past versions, and AS OF will not "+
			"reach before the purge; the job waits until its consumer groups have read their deletions", name)
	}
	return nil
}

// purgeRequest checks that the caller can run a purge, and compiles its condition.
func (e *Engine) purgeRequest(ctx context.Context, st call.Statement, x parse.Purge) (q manifest.PurgeRequest, warnings []string, err error) {
	c := e.Materializer.Catalog()
	t, err := st.Table(c, x.Table, identity.Own)
	if err == nil {
		_, _, err = st.Writable(c, x.Table, identity.Select|identity.Delete)
	}
	if err == nil {
		err = e.Materializer.CheckErasable()
	}
	if err != nil {
		return q, nil, err
	}
	if x.History && t.Kind == catalog.Stream && t.Topic == nil {
		return q, nil, problem.New(problem.Unsupported, "%s is a stream: its rows have no past versions", t.QualifiedName()).
			WithHint("PURGE FROM erases the rows themselves")
	}
	q = manifest.PurgeRequest{Table: t, PastOnly: x.History, Converted: t.Schema().ConvertedIn(x.Where)}
	if q.Match, err = purgeCondition(st, t, x.Where); err != nil {
		return q, nil, err
	}
	if t.Kind == catalog.User && !st.Caller.SeesAllUsers() {
		warnings = []string{t.QualifiedName() + " is a user table: only your own rows are purged"}
	}
	warnings = append(warnings, caseWarnings(t.Schema().Fields(), x.Where)...)
	for _, topic := range c.Topics().DeadLetterTopicsOf(t) {
		warnings = append(warnings, "the dead-letter topic "+topic.Name+" is not purged, and may have records of these rows; "+
			"to erase it, drop it and run PURGE FROM "+t.QualifiedName()+" WHERE false")
	}
	if x.History {
		return q, warnings, nil
	}
	if len(c.CascadesTo(t.ID)) > 0 {
		warnings = append(warnings, "rows that foreign keys delete or change keep their history; "+
			"after this job, erase it with PURGE HISTORY FROM their tables, which keeps current rows")
	}
	return q, warnings, e.checkUnreferenced(ctx, st, t, q.Match)
}

// caseWarnings names the citext columns that a condition compares as they are. Kalam's dialect takes them
// for text, so the purge can miss rows that the same condition finds in PostgreSQL's.
func caseWarnings(fields []datum.Field, where expr.Node) (warnings []string) {
	unfolded := expr.ColumnsIn(expr.Rewrite(where, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Call); ok && (c.Name == "lower" || c.Name == "upper") {
			return expr.Literal{}
		}
		return n
	}))
	for _, f := range fields {
		if f.Type.IgnoresCase() && slices.ContainsFunc(unfolded, func(name string) bool { return strings.EqualFold(name, f.Name) }) {
			warnings = append(warnings, "PURGE does not ignore the case of the citext column "+f.Name+"; to match all spellings, compare lower("+f.Name+")")
		}
	}
	return warnings
}

// checkUnreferenced returns the error with which foreign keys would refuse to delete the matching rows.
func (e *Engine) checkUnreferenced(ctx context.Context, st call.Statement, t *catalog.Table, match func(datum.Row) (bool, error)) error {
	v, err := e.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if len(v.Catalog().Referrers(t.ID)) == 0 {
		return nil
	}
	var b mutation.Batch
	for p := range log.PartitionID(t.Partitions) {
		for r, err := range v.Scan(t, p, storage.Range{}) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if matches, _ := match(&r.Row); matches { // the purge reports an error
				b.Mutations = append(b.Mutations, mutation.Mutation{
					Op: mutation.Remove, Partition: log.Partition{Table: t.ID, ID: p}, Key: bytes.Clone(r.Key), Version: mutation.AnyVersion, Miss: mutation.Skip,
				})
			}
		}
	}
	preview := e.Materializer.NewPreview(st.Now)
	preview.Commits = true
	if err := preview.Add(&b); !problem.Is(err, problem.NotAtomic) { // the purge takes several batches
		return rejection.WithDetail(v.Catalog(), st.Caller, err)
	}
	return nil
}

// commitPurge writes the job with an entry of the audit log, which omits the condition.
func (e *Engine) commitPurge(
	ctx context.Context, st call.Statement, once write.Once, q manifest.PurgeRequest, job []mutation.Mutation, dropped *droppedCopies,
) (receipt materializer.WriteReceipt, err error) {
	action := "PURGE FROM"
	if q.PastOnly {
		action = "PURGE HISTORY FROM"
	}
	entry := audit.By(&st.Caller, action, q.Table.QualifiedName())
	entry.At, entry.Node = st.Now, uint64(e.Log.Node())
	audited, err := entry.Mutation(e.Materializer.Catalog())
	if err != nil {
		return receipt, err
	}
	b := once.Batch(st.Call)
	c := e.Materializer.Catalog()
	erased := func(t *catalog.Table) bool { return dropped.includes(c, t) }
	if b.Mutations, err = ddl.Edit(c).Add(append(job, audited), nil).ClearDropped(erased).Result(); err != nil {
		return receipt, err
	}
	if receipt, err = e.Writer.Write(ctx, &b); err == nil {
		once.Note(receipt)
	}
	return receipt, err
}

// replayedPurge returns the job that an earlier request has inserted into system.purges.
func (e *Engine) replayedPurge(inserted mutation.Applied) (string, error) {
	c, err := new(returning.ChangeReader).Read(e.Log, inserted, false)
	if err != nil {
		return "", err
	}
	r, err := e.Materializer.Catalog().TableByID(catalog.SystemPurges).DecodeRow(c.New)
	if err != nil {
		return "", err
	}
	return r.Column(0).Str(), nil
}

// purgeCondition compiles where. It is never evaluated on rows that the caller cannot see.
func purgeCondition(st call.Statement, t *catalog.Table, where expr.Node) (func(datum.Row) (bool, error), error) {
	where, err := st.Fix(st.Widen(where, t.Fields()))
	if err != nil {
		return nil, err
	}
	filter, err := expr.CompileWhere(where, t.Fields())
	if err == nil {
		err = filter.Misread()
	}
	return func(r datum.Row) (bool, error) {
		if t.Kind == catalog.User && !st.Caller.SeesAllUsers() && r.Column(t.Schema().Key[0]).Str() != st.Caller.RowOwner() {
			return false, nil
		}
		return filter.Match(r)
	}, st.Locate(err)
}
