package pgdriver

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// processor runs one statement in PostgreSQL's dialect.
type processor struct {
	driver *Driver
	*call.Call
	terms write.Terms
	// volatile is set if the translation contains a value that context does not cover.
	volatile  bool
	inlined   []string // the parts of the session whose values it contains
	constants []constantParam
	warnings  []string
	number    int64 // write.Interactive.Number, outside a transaction

	variables pgsql.Variables // while a statement of a routine is translated
	converted bool            // the parameters have their types
}

func (p *processor) run(ctx context.Context, piece parse.Piece, out result.Sink) error {
	if err := cmp.Or(p.CatchUp.Wait(ctx), p.driver.Policies.Confirm(&p.Caller)); err != nil {
		return err
	}
	if s := p.session(); s != nil {
		s.Publish() // the sink may need the settings of an earlier statement
		s.Record(piece, clock.Micros(p.driver.Clock))
	}
	if task, ok := ctx.Value(taskKey{}).(Task); ok {
		return task.run(ctx, p, piece, out)
	}
	if command, err := sessionCommand(piece); err != nil {
		return err
	} else if command != nil {
		return p.runCommand(ctx, command, out)
	}
	if done, err := p.defineObject(ctx, piece, out); done {
		return err
	}
	if piece.FirstWord() == "do" {
		return p.runDo(ctx, piece, out)
	}
	if !p.FiltersRows() {
		if err := checkExport(piece.Text(), p.view(p.visibleCatalog())); err != nil {
			return err
		}
	}
	st, err := p.translate(piece)
	if err == nil {
		st, err = p.fitArrays(piece, st)
	}
	if err = cmp.Or(p.checkInlined(piece), err); err != nil {
		return err
	}
	if piece.FirstWord() == "alter" {
		return p.alterGrowing(ctx, piece, st, out)
	}
	return p.execute(ctx, piece, st, out)
}

func (p *processor) execute(ctx context.Context, piece parse.Piece, st *translation, out result.Sink) (err error) {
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
	if st.Write != nil || len(st.Steps) > 0 {
		defer p.rescaling(ctx)(&err)
	}
	if st.Temporary {
		if err := p.createTemporarySchema(ctx); err != nil {
			return err
		}
	}
	c := *p.Call
	c.Host, c.Translated, c.Built, c.Unscaled, c.Chars = p.host, true, st.built, st.Unscaled, st.Chars
	c.Unlogged, c.Enclosed = st.Unlogged, false
	if c.Aliases = st.Aliases; len(c.Aliases) > 0 {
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
	if err := session.CheckWritable(c, st.piece); err != nil {
		return err
	}
	err := st.ExplainRefusal(st.ExplainCounts(p.disclose(p.driver.Execute(ctx, c, st.piece, p.terms, out)), c.Params))
	if q := problem.As(err); q != nil && q.Reason == problem.UnexpectedToken && strings.HasPrefix(q.Subject, pgfunc.LambdaItem.Text) {
		return problem.New(problem.Unsupported, "this subquery or operation on the elements of an array is supported only in a query").Because(err)
	}
	if q := problem.As(err); q != nil && q.Position > 0 && st.Analyzed {
		return q.At(0).Because(err)
	}
	return st.piece.WithOriginalPosition(err)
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
