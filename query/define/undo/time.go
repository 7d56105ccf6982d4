package undo

import (
	"cmp"
	"math"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
)

// period is a closed range of times in microseconds.
type period struct{ since, until int64 }

func (s *Undoer) periodOf(st parse.UndropRows) (period, error) {
	const clockSkew = time.Minute
	since, err := s.timeOf(st.Since)
	until, failed := s.timeOf(st.Until)
	if err = cmp.Or(err, failed); err == nil && since > min(until, s.Now+clockSkew.Microseconds()) {
		err = problem.New(problem.InvalidValue, "SINCE is in the future or after UNTIL").WithHint("a time without an offset is in the zone %s", s.zone())
	}
	return period{since, until}, err
}

// timeOf evaluates a bound. A missing one is later than any time.
func (s *Undoer) timeOf(n expr.Node) (int64, error) {
	if n == nil {
		return math.MaxInt64, nil
	}
	var failed error
	v, err := s.Constant(expr.Rewrite(expr.Cast{X: n, Type: datum.Type{Kind: datum.TimestampTZ}}, func(n expr.Node) expr.Node {
		local, err := s.localized(n)
		failed = cmp.Or(failed, err)
		return local
	}))
	if err = cmp.Or(failed, err); err != nil || v.IsNull() {
		return 0, cmp.Or[error](err, problem.New(problem.InvalidValue, "the moment is NULL"))
	}
	return v.Int(), nil
}

var localClocks = map[string]datum.Kind{
	"localtimestamp": datum.Timestamp, "current_localtimestamp": datum.Timestamp, "current_date": datum.Date, "today": datum.Date,
}

// localized makes a constant cast or a local clock use the session's time zone instead of UTC.
func (s *Undoer) localized(n expr.Node) (expr.Node, error) {
	call, _ := n.(expr.Call)
	if kind, ok := localClocks[call.Name]; ok {
		n = expr.Cast{X: expr.Call{Name: "now"}, Type: datum.Type{Kind: kind}}
	}
	cast, ok := n.(expr.Cast)
	if !ok {
		return n, nil
	}
	v, err := s.Constant(cast.X)
	if err == nil {
		v, err = inZone(v, cast.Type.Kind, s.zone())
	}
	cast.X = expr.Literal{Value: v}
	return cast, err
}

func (s *Undoer) zone() *time.Location {
	if s.Local == nil {
		return time.UTC
	}
	return s.Local.Settings.Zone()
}

// inZone does the part of a cast that depends on the time zone.
func inZone(v datum.Value, to datum.Kind, zone *time.Location) (datum.Value, error) {
	isLocal := func(k datum.Kind) bool { return k == datum.Timestamp || k == datum.Date }
	switch from := v.Kind(); {
	case zone == time.UTC:
	case to == datum.TimestampTZ && (from == datum.Text || isLocal(from)):
		return pgvalue.ParseText(v.String(), pgvalue.Builtin(pgvalue.TimestampTZ), zone)
	case from == datum.TimestampTZ && isLocal(to):
		instant := pgvalue.Builtin(pgvalue.TimestampTZ)
		return pgvalue.ParseText(string(pgvalue.AppendText(nil, v, &instant, zone)), pgvalue.Builtin(pgvalue.Timestamp), zone)
	}
	return v, nil
}
