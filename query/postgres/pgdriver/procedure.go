package pgdriver

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/write"
)

// runDo runs a DO statement.
func (p *processor) runDo(ctx context.Context, piece parse.Piece, out result.Sink) error {
	tree, err := pgsql.Parse(piece.Text())
	if err != nil {
		return err
	}
	args, options := tree.GetDoStmt().GetArgs(), map[string]string{}
	for _, n := range args {
		options[n.GetDefElem().Defname] = n.GetDefElem().Arg.GetString_().GetSval()
	}
	switch language := cmp.Or(options["language"], "plpgsql"); {
	case len(options) < len(args):
		err = problem.New(problem.SyntaxError, "conflicting or redundant options")
	case language != "plpgsql":
		err = problem.New(problem.Unsupported, "DO does not support the language %q", language).WithHint("use plpgsql")
	default:
		err = p.require(write.Needs{Transaction: true})
	}
	if err == nil && !p.Describe {
		err = p.driver.Do(ctx, p.Call, options["as"])
	}
	if err != nil {
		return err
	}
	p.session().Publish()
	return result.Table{}.Send(out, result.Summary{Position: p.driver.Log.Position()})
}

// runProcedure runs a CALL statement.
func (p *processor) runProcedure(ctx context.Context, piece parse.Piece, st *translation, out result.Sink) (err error) {
	shown := *st
	shown.columns = postgresColumns(st.Procedure.Columns)
	t := result.Table{Columns: shown.columns}
	if !p.Describe {
		if t.Rows, err = p.callProcedure(ctx, piece, st); err != nil {
			return err
		}
	}
	p.session().Publish()
	return t.Send(&postgresSink{Sink: out, statement: &shown, describes: p.Describe}, result.Summary{Position: p.driver.Log.Position()})
}

// callProcedure returns the row of the output parameters, if there are any.
func (p *processor) callProcedure(ctx context.Context, piece parse.Piece, st *translation) (rows [][]datum.Value, _ error) {
	inputs, c, columns := *st, p.Call, st.Procedure.Columns
	inputs.Statement = new(*st.Statement)
	inputs.Procedure = nil
	var args []call.Typed
	err := p.execute(ctx, piece, &inputs, result.Rows(func(values []datum.Value) error {
		for i, v := range values {
			args = append(args, call.Typed{Type: st.Columns[i].Type, Value: v.Clone()})
		}
		return nil
	}))
	if err != nil {
		return nil, err
	}
	err = c.Routines.Invoke(ctx, c, st.Procedure.Routine, args, columns, func(values []datum.Value) (err error) {
		if len(columns) > 0 {
			rows = [][]datum.Value{slices.Clone(values)}
		}
		for i := 0; i < len(columns) && c.Frame == nil && err == nil; i++ {
			rows[0][i], err = p.style().Restyle(values[i], columns[i].Type)
		}
		return err
	})
	return rows, err
}
