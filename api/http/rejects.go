package http

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/rowjson"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/tabular"
	"kalamlog.dev/kalam/materializer"
)

// rejects is the table that takes the bad rows of a body, each with its reason, so that the others
// are written.
type rejects struct {
	drafter *rowjson.Drafter
	target  string // the table that the rows were for
	before  int64  // rows of the file before those of the body
}

// rejectsOf opens the table that a request names for its bad rows, nil if it names none.
func (s *Server) rejectsOf(ctx context.Context, caller identity.Caller, name, firstRow string, target *materializer.Table) (*rejects, error) {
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
	r := &rejects{drafter: rowjson.NewDrafter(t, caller, clock.Micros(s.clock), s.ids, rowjson.Insert, rowjson.AnyRow()), target: target.QualifiedName(), before: first - 1}
	r.drafter.Read(&tabular.Options{Lenient: true})
	return r, nil
}

// mutation stores the text of a bad row.
func (r *rejects) mutation(row int64, text []byte, reason *problem.Error) (materializer.Mutation, error) {
	said := strings.TrimPrefix(reason.Message, tabular.RowPrefix(row)) // the number has its own column
	if reason.Hint != "" {
		said += " (" + reason.Hint + ")"
	}
	record := []byte(`{"row":` + strconv.FormatInt(r.before+row, 10))
	for _, m := range []struct{ name, value string }{{"source", r.target}, {"reason", said}, {"text", strings.ToValidUTF8(string(text), "\ufffd")}} {
		record = jsontext.AppendString(append(record, `,"`+m.name+`":`...), []byte(m.value))
	}
	m, _, err := r.drafter.Draft(append(record, '}'))
	return m, err
}

// nextRow returns the next row of the body. If it cannot be read and bad rows are set aside, it is
// the text of that row, and in.unread says why.
func (in *ingest) nextRow() ([]byte, error) {
	row, err := in.rows.Next()
	in.unread = nil
	if err == nil || in.rejects == nil || problem.As(err) == nil {
		return row, err
	}
	text, ok := in.rows.Rejected()
	if !ok {
		return nil, err
	}
	in.unread = problem.As(err)
	return text, nil
}

// setAside puts a bad row into the chunk as one of the table of rejects.
func (in *ingest) setAside(c *chunk, row []byte, reason *problem.Error) error {
	m, err := in.rejects.mutation(in.rows.Rows(), row, reason)
	if err != nil {
		return err
	}
	c.aside[len(c.batch.Mutations)] = true
	in.add(c, m, false, len(row))
	return nil
}

// commit writes a chunk. Rows that are refused because of what the table holds are set aside, one
// after the other, if the request says so.
func (in *ingest) commit(ctx context.Context, c *chunk) (materializer.WriteReceipt, error) {
	for {
		receipt, err := in.write(ctx, c.batch)
		if err == nil || in.rejects == nil || !in.setRefusedAside(c, err) {
			return receipt, err
		}
	}
}

// setRefusedAside moves the refused row to the rejects. An exceeded budget is that of the whole
// chunk, so no row is to blame for it.
func (in *ingest) setRefusedAside(c *chunk, refused error) bool {
	reason := problem.As(refused)
	var r *materializer.Refusal
	if reason == nil || reason.Code == problem.TooExpensive || !errors.As(refused, &r) || r.Mutation >= len(c.texts) || c.aside[r.Mutation] {
		return false
	}
	m, err := in.rejects.mutation(c.first+int64(r.Mutation), c.texts[r.Mutation], reason)
	if err != nil {
		return false
	}
	c.batch.Mutations[r.Mutation], c.aside[r.Mutation] = m, true
	return true
}
