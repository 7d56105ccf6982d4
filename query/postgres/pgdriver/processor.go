package pgdriver

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// processor runs one statement in PostgreSQL's dialect.
type processor struct {
	driver *Driver
	*call.Call
	terms write.Terms
	names *catalog.Catalog // the catalog just before the translation; see call.Call.Names
	long  *extent.Set      // likewise; see call.Call.Long
	// volatile is set if the translation contains a value that its scope does not determine.
	volatile  bool
	inlined   []string // the parts of the session whose values it contains
	constants []constantParam
	warnings  []string
	number    int64 // write.Interactive.Number, outside a transaction

	variables pgsql.Variables // while a statement of a routine is translated
	converted bool            // the parameters have their types
}

// run runs a statement, which is that of s unless that is nil.
func (p *processor) run(ctx context.Context, piece parse.Piece, s *Prepared, out result.Sink) error {
	if ctx, a := p.assume(ctx, piece); a != nil {
		ctx, done := p.Drawn.CollectPremises(ctx)
		defer done()
		return explainAssumed(ctx, a, p.runCaughtUp(ctx, piece, s, verifyingSink{out, func() error { return a.Verify(ctx) }}))
	}
	if p.mayDescribeAtOnce(ctx) && p.runCaughtUp(ctx, piece, s, out) == nil { // an error needs the barrier
		return nil
	}
	if err := p.AwaitFresh(ctx, piece); err != nil {
		return err
	}
	return p.runCaughtUp(ctx, piece, s, out)
}

// runCaughtUp is run after the barrier, or under an assumption that replaces it.
func (p *processor) runCaughtUp(ctx context.Context, piece parse.Piece, s *Prepared, out result.Sink) error {
	if err := p.driver.Policies.Confirm(&p.Caller); err != nil {
		return err
	}
	if own := p.session(); own != nil {
		own.Publish() // the sink may need the settings of an earlier statement
		own.Record(piece, clock.Micros(p.driver.Clock))
	}
	if task, ok := ctx.Value(taskKey{}).(Task); ok {
		return task.run(ctx, p, piece, out)
	}
	var err error
	p.names, p.long = p.Catalog(p.driver.Materializer), p.driver.Materializer.Extents().Long()
	st := p.recall(s)
	if st == nil {
		if done, err := p.runUtility(ctx, piece, out); done {
			return err
		}
		st, err = p.prepare(piece, s)
	}
	if err == nil {
		st, err = p.fitArrays(piece, st)
	}
	if err = cmp.Or(p.checkInlined(piece), err); err != nil {
		return err
	}
	return p.execute(ctx, piece, st, out)
}

// runUtility runs a statement if it is one of those that have no translation.
func (p *processor) runUtility(ctx context.Context, piece parse.Piece, out result.Sink) (done bool, _ error) {
	command, err := sessionCommand(piece)
	switch {
	case err != nil:
		return true, err
	case command != nil:
		return true, p.runCommand(ctx, command, out)
	case piece.FirstWord() == "do":
		return true, p.runDo(ctx, piece, out)
	}
	return p.defineObject(ctx, piece, out)
}

func (p *processor) prepare(piece parse.Piece, s *Prepared) (*translation, error) {
	if !p.FiltersRows() {
		if err := checkExport(piece.Text(), p.view(p.visibleCatalog())); err != nil {
			return nil, err
		}
	}
	return p.translate(piece, s)
}

// require returns an error if the statement is to run, and needs a transaction that it lacks.
func (p *processor) require(needs write.Needs) error {
	if p.Describe {
		return nil
	}
	return p.terms.Check(needs)
}

func (p *processor) execute(ctx context.Context, piece parse.Piece, st *translation, out result.Sink) (err error) {
	if err := p.require(st.needs); err != nil {
		return err
	}
	if st.Calls { // these may have effects before a batch is proposed
		if err := materializer.AssumptionOf(ctx).Verify(ctx); err != nil {
			return err
		}
	}
	if st.HasLike && !p.Describe {
		return p.createLike(ctx, piece, out)
	}
	if st.Procedure != nil {
		return p.runProcedure(ctx, piece, st, out)
	}
	sink := &postgresSink{Sink: out, statement: st, describes: p.Describe}
	if st.SQL == "" || p.Describe && st.Analyzed && (st.Columns != nil || piece.FirstWord() != "explain") {
		return result.Table{}.Send(sink, result.Summary{Position: p.driver.Log.Position()})
	}
	if st.Temporary {
		if err := p.createTemporarySchema(ctx); err != nil {
			return err
		}
	}
	c := *p.Call
	c.Host, c.Translated, c.Enclosed, c.Translation = p.host, true, false, st.extra
	c.Names = nil // a definition changes the catalog itself
	if st.Query != nil || st.Write != nil {
		c.Names, c.Long = p.names, p.long
	}
	if len(c.Aliases) > 0 {
		if err := p.driver.Writer.Require(ctx, feature.Routines, "a column of this type"); err != nil {
			return err
		}
	}
	if st.Analyzed {
		c.Defaults = p.localDefaults()
	}
	if c.Postgres = false; !p.Describe {
		if c.Params, err = p.params(st); err != nil {
			return err
		}
	}
	if !st.Analyzed { // Kalam's own statements use the first schema of search_path
		first, _ := p.view(p.Catalog(p.driver.Materializer)).Target("")
		c.Namespace = cmp.Or(first, c.Namespace)
	}
	if st.DropAtCommit != "" && !p.Describe {
		return p.createUntilCommit(ctx, &c, st, sink)
	}
	if st.PlanAsJSON {
		return p.runWithCalls(ctx, &c, st, &jsonPlan{Sink: sink, plan: map[string]string{}})
	}
	return p.runWithCalls(ctx, &c, st, sink)
}

func (p *processor) runTranslated(ctx context.Context, c *call.Call, st *translation, out result.Sink) error {
	if err := session.CheckWritable(c, st.native.Piece); err != nil {
		return err
	}
	err := st.ExplainRefusal(st.ExplainCounts(p.disclose(p.driver.Engine.Execute(ctx, c, st.native, p.terms, out)), c.Params))
	if IsMissingName(err) && c.NamesMayDiffer(c.Catalog(p.driver.Materializer)) {
		return restart.ErrCatalogChanged
	}
	if q := problem.As(err); q != nil && q.Position > 0 && st.Analyzed {
		return q.At(0).Because(err)
	}
	return st.native.Piece.WithOriginalPosition(err)
}

// IsMissingName reports whether a statement itself, and not one of its routines, lacks a table or a column.
func IsMissingName(err error) bool {
	p := problem.As(err)
	return p != nil && p.Context == "" && (p.Code == problem.UnknownTable || p.Code == problem.UnknownColumn)
}

// disclose releases the values of a row that was refused before it reached the log.
func (p *processor) disclose(err error) error {
	if err == nil {
		return nil
	}
	return rejection.Disclose(p.Catalog(p.driver.Materializer), p.Caller, err)
}

// params converts the parameters that do not have their types yet, as those of HTTP.
func (p *processor) params(st *translation) (values []datum.Value, err error) {
	if len(p.Params) < len(st.Params) {
		return nil, problem.New(problem.BadRequest, "not every parameter has a value: the statement takes %d, the request gives %d", len(st.Params), len(p.Params))
	}
	if p.converted {
		return p.Params, nil
	}
	values = slices.Clone(p.Params)
	for i, t := range st.Params {
		if values[i].Kind() == datum.JSON && (t.IsComposite() || t.IsArray() && t.Element().IsComposite()) {
			values[i], err = pgeval.FromJSON(p.style(), t, values[i].Str())
		} else {
			values[i], err = p.style().Convert(values[i], t)
		}
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// constantParam returns a parameter for a translation that contains its value. A description has none.
func (p *processor) constantParam(number int) datum.Value {
	if p.variables != nil {
		p.volatile = true
		return p.variables.Value(number)
	}
	if number > len(p.Params) {
		p.volatile = true
		return datum.Value{}
	}
	p.constants = append(p.constants, constantParam{number, p.Params[number-1].Clone()})
	return p.Params[number-1]
}
