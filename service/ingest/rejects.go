package ingest

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/rejection/survey"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// Rejects is a table that receives the invalid rows of an input, each with its reason, so that the
// other rows can be written.
type Rejects struct {
	drafter *rowjson.Drafter
	target  string // the table for which the rows were intended
	before  int64  // number of rows in the file before this input
}

// NewRejects returns a Rejects that stores in t the invalid rows of an input for target. firstRow
// is the number, from 1, of the input's first row in the file that it is part of. caller, now and
// ids are as for rowjson.NewDrafter.
func NewRejects(t, target *catalog.Table, caller identity.Caller, now int64, ids *drafting.IDs, firstRow int64) *Rejects {
	r := &Rejects{
		drafter: rowjson.NewDrafter(t, caller, now, ids, rowjson.Insert, rowjson.AnyRow()),
		target:  target.QualifiedName(),
		before:  firstRow - 1,
	}
	r.drafter.Read(&tabular.Options{Lenient: true})
	return r
}

// mutation returns the mutation that stores the text of invalid row number n.
func (r *Rejects) mutation(n int64, text []byte, reason *problem.Error) (mutation.Mutation, error) {
	message := reason.BareMessage() // the number has its own column
	if reason.Hint != "" {
		message += " (" + reason.Hint + ")"
	}
	record := []byte(`{"row":` + strconv.FormatInt(r.before+n, 10))
	for _, m := range []struct{ name, value string }{{"source", r.target}, {"reason", message}, {"text", strings.ToValidUTF8(string(text), "\ufffd")}} {
		record = jsontext.AppendString(append(record, `,"`+m.name+`":`...), []byte(m.value))
	}
	m, _, err := r.drafter.Draft(append(record, '}'))
	return m, err
}

// nextRow returns the next row of the input. If the row cannot be read and there is a rejects
// table, it returns the text of the row and sets readErr.
func (in *Loader) nextRow() ([]byte, error) {
	raw, err := in.Rows.Next()
	in.readErr = nil
	if err == nil || in.Rejects == nil || problem.As(err) == nil {
		return raw, err
	}
	text, ok := in.Rows.Rejected()
	if !ok {
		return nil, err
	}
	in.readErr = problem.As(err)
	return text, nil
}

// reject adds an invalid row to the chunk as a row of the rejects table.
func (in *Loader) reject(c *chunk, raw []byte, reason *problem.Error) error {
	m, err := in.Rejects.mutation(in.Rows.Rows(), raw, reason)
	if err != nil {
		return err
	}
	c.rejected[len(c.batch.Mutations)] = true
	in.add(c, m, false, len(raw))
	return nil
}

// commit writes a chunk. If there is a rejects table, rows that conflict with the stored data are
// diverted to it, and the write is retried.
func (in *Loader) commit(ctx context.Context, c *chunk) (materializer.WriteReceipt, error) {
	for {
		receipt, err := in.Write(ctx, c.batch)
		if err == nil || in.Rejects == nil {
			return receipt, err
		}
		for _, fault := range survey.Faults(ctx, err) {
			if !in.rejectRefused(c, fault) {
				return receipt, fault
			}
		}
	}
}

// rejectRefused diverts the refused row to the rejects table and reports whether it did. An
// exceeded budget applies to the whole chunk, so it is not attributed to a row.
func (in *Loader) rejectRefused(c *chunk, refused error) bool {
	reason := problem.As(refused)
	var r *rejection.Refusal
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
