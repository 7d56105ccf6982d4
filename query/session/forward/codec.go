package forward

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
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

// caller stands for an identity.Caller. It is JSON, which includes every exported field.
type caller string

type callerFields struct {
	identity.Caller
	SignedIn *identity.Caller // nil unless the caller has assumed a role
	Origin   identity.Origin
	KeyID    string
	Settings map[string]string
}

// checkedKey is an identity.Key that the front checks before each request.
type checkedKey string

func (k checkedKey) ID() string    { return string(k) }
func (checkedKey) Withdrawn() bool { return false }

func callerOf(c identity.Caller) caller {
	f := callerFields{Origin: c.Login.Origin(), Settings: c.Login.Settings.Values()}
	if c.Login.Key != nil {
		f.KeyID = c.Login.Key.ID()
	}
	c.Login.Key, c.Login.Settings = nil, nil
	if f.Caller = c; c.Login.Assumed() {
		f.SignedIn = new(c.SignedIn())
	}
	text, _ := json.Marshal(f) // it has only plain values
	return caller(text)
}

func (c caller) decode() (identity.Caller, error) {
	var f callerFields
	if err := json.Unmarshal([]byte(c), &f); err != nil {
		return identity.Caller{}, fmt.Errorf("decode caller: %w", err)
	}
	if f.SignedIn != nil {
		assumed := f.Login
		f.Login = f.SignedIn.As(f.Name, f.Origin).Login
		f.Login.Since, f.Login.Epoch = assumed.Since, assumed.Epoch
	}
	if f.KeyID != "" {
		f.Login.Key = checkedKey(f.KeyID)
	}
	if f.Settings != nil {
		f.Login.Settings = identity.NewSettings(f.Settings)
	}
	return f.Caller, nil
}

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
