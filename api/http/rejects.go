package http

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/ingest/rowjson"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/tabular"
	"kalamlog.dev/kalam/materializer"
)

// Rejects is a table that receives the invalid rows of an input, each with its reason, so that the
// other rows can be written.
type Rejects struct {
	drafter *rowjson.Drafter
	target  string // the table for which the rows were intended
	before  int64  // number of rows in the file before this input
}

// rejectsOf opens the rejects table that a request names. It returns nil if the request names none.
func (s *Server) rejectsOf(ctx context.Context, caller identity.Caller, name, firstRow string, target *materializer.Table) (*Rejects, error) {
	if name == "" {
		return nil, nil //nolint:nilnil // most requests have none
	}
	first, err := strconv.ParseInt(cmp.Or(firstRow, "1"), 10, 64)
	if err != nil || first < 1 || first > 1<<62 {
		return nil, problem.New(problem.BadRequest, "%s is the number of a row, from 1", firstRowOption)
	}
	namespace, table, ok := strings.Cut(name, ".")
	if !ok {
		namespace, table = target.Namespace, name
	}
	t, err := s.engine.Table(ctx, identity.Insert, namespace, table)
	if problem.Is(err, problem.UnknownTable) {
		return nil, problem.As(err).WithHint("CREATE TABLE %s.%s (source TEXT, row BIGINT, reason TEXT, text TEXT) WITH (type = 'stream')", namespace, table)
	}
	if err != nil {
		return nil, err
	}
	r := &Rejects{drafter: rowjson.NewDrafter(t, caller, clock.Micros(s.clock), s.ids, rowjson.Insert, rowjson.AnyRow()), target: target.QualifiedName(), before: first - 1}
	r.drafter.Read(&tabular.Options{Lenient: true})
	return r, nil
}

// mutation returns the mutation that stores the text of invalid row number n.
func (r *Rejects) mutation(row int64, text []byte, reason *problem.Error) (materializer.Mutation, error) {
	message := strings.TrimPrefix(reason.Message, tabular.RowPrefix(row)) // the number has its own column
	if reason.Hint != "" {
		message += " (" + reason.Hint + ")"
	}
	record := []byte(`{"row":` + strconv.FormatInt(r.before+row, 10))
	for _, m := range []struct{ name, value string }{{"source", r.target}, {"reason", message}, {"text", strings.ToValidUTF8(string(text), "\ufffd")}} {
		record = jsontext.AppendString(append(record, `,"`+m.name+`":`...), []byte(m.value))
	}
	m, _, err := r.drafter.Draft(append(record, '}'))
	return m, err
}

// nextRow returns the next row of the input. If the row cannot be read and there is a rejects
// table, it returns the text of the row and sets readErr.
func (in *Loader) nextRow() ([]byte, error) {
	row, err := in.Rows.Next()
	in.readErr = nil
	if err == nil || in.Rejects == nil || problem.As(err) == nil {
		return row, err
	}
	text, ok := in.Rows.Rejected()
	if !ok {
		return nil, err
	}
	in.readErr = problem.As(err)
	return text, nil
}

// reject adds an invalid row to the chunk as a row of the rejects table.
func (in *Loader) reject(c *chunk, row []byte, reason *problem.Error) error {
	m, err := in.Rejects.mutation(in.Rows.Rows(), row, reason)
	if err != nil {
		return err
	}
	c.rejected[len(c.batch.Mutations)] = true
	in.add(c, m, false, len(row))
	return nil
}

// commit writes a chunk. If there is a rejects table, rows that conflict with the stored data are
// diverted to it one at a time, and the write is retried.
func (in *Loader) commit(ctx context.Context, c *chunk) (materializer.WriteReceipt, error) {
	for {
		receipt, err := in.Write(ctx, c.batch)
		if err == nil || in.Rejects == nil || !in.rejectRefused(c, err) {
			return receipt, err
		}
	}
}

// rejectRefused diverts the refused row to the rejects table and reports whether it did. An
// exceeded budget applies to the whole chunk, so it is not attributed to a row.
func (in *Loader) rejectRefused(c *chunk, refused error) bool {
	reason := problem.As(refused)
	var r *materializer.Refusal
	if reason == nil || reason.Code == problem.TooExpensive || !errors.As(refused, &r) || r.Mutation >= len(c.texts) || c.rejected[r.Mutation] {
		return false
	}
	m, err := in.Rejects.mutation(c.first+int64(r.Mutation), c.texts[r.Mutation], reason)
	if err != nil {
		return false
	}
	c.batch.Mutations[r.Mutation], c.rejected[r.Mutation] = m, true
	return true
}
