package forward

import (
	"encoding/binary"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/query/call/errorclass"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write/scratch"
)

// failure stands for an error.
type failure struct {
	Problem     problem.Error // without its cause
	Bare, Cause string
	Partial     bool // the cause is session.ErrPartlyCommitted
}

// failureOf returns nil if err is nil.
func failureOf(err error) *failure {
	if err == nil {
		return nil
	}
	p := errorclass.Problem(err)
	f := &failure{Problem: *p, Bare: p.BareMessage(), Partial: errors.Is(err, session.ErrPartlyCommitted)}
	if p.Code == problem.Internal && p.Err != nil { // for the log of the front
		f.Cause = p.Err.Error()
	}
	f.Problem.Err = nil
	return f
}

// err returns nil if f is nil.
func (f *failure) err() error {
	if f == nil {
		return nil
	}
	bare := f.Problem
	bare.Message = f.Bare
	p := bare.WithPrefix("")
	if p.Message = f.Problem.Message; f.Cause != "" {
		p.Err = errors.New(f.Cause)
	} else if f.Partial {
		p.Err = session.ErrPartlyCommitted
	}
	return p
}

// caller stands for an identity.Caller.
type caller string

func callerOf(c identity.Caller) caller { return caller(proxy.EncodeCaller(c)) }

func (c caller) decode() (identity.Caller, error) { return proxy.DecodeCaller(string(c)) }

func (r *rows) add(values []datum.Value) {
	start := len(r.Data)
	r.Data = scratch.AppendValues(append(r.Data, 0, 0, 0, 0), values)
	binary.LittleEndian.PutUint32(r.Data[start:], uint32(len(r.Data)-start-4))
}

// next removes the first row, and returns it in the memory of buffer.
func (r *rows) next(buffer []datum.Value) ([]datum.Value, error) {
	if len(r.Data) < 4 || int(binary.LittleEndian.Uint32(r.Data)) > len(r.Data)-4 {
		return nil, datum.ErrMalformed
	}
	end := 4 + int(binary.LittleEndian.Uint32(r.Data))
	row := r.Data[4:end]
	r.Data = r.Data[end:]
	return scratch.DecodeValues(buffer[:0], row)
}

// sendTo passes o to a sink, unless it is a notice.
func (o *output) sendTo(out result.Sink) (err error) {
	switch {
	case o.Begin != nil:
		return out.Begin(orEmpty(o.Begin.Columns, o.Begin.HasRows))
	case o.End != nil:
		s := o.End
		at, err := log.ParsePosition(s.Position)
		if err != nil {
			return err
		}
		return out.End(result.Summary{
			RowCount: s.RowCount, Position: at, PlanCache: s.PlanCache, Batches: s.Batches,
			Warnings: s.Warnings, Notices: s.Notices, Params: orEmpty(s.Params, s.Describes), PostgresParams: s.PostgresParams,
		})
	}
	var values []datum.Value
	for o.Rows != nil && len(o.Rows.Data) > 0 && err == nil {
		if values, err = o.Rows.next(values); err == nil {
			err = out.Row(values)
		}
	}
	return err
}

// orEmpty restores an empty slice, which gob decodes as nil.
func orEmpty[T any](s []T, present bool) []T {
	if s == nil && present {
		return []T{}
	}
	return s
}

func summaryOf(s result.Summary) *summary {
	return &summary{
		RowCount: s.RowCount, Position: s.Position.String(), PlanCache: s.PlanCache, Batches: s.Batches,
		Warnings: slices.Clone(s.Warnings), Notices: s.Notices, Params: s.Params, PostgresParams: s.PostgresParams, Describes: s.Params != nil,
	}
}
