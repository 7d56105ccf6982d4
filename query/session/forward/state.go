package forward

import (
	"maps"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session/setting"
)

// state has the parts of a call.Local that a statement can change on any node. It is immutable.
type state struct {
	Settings  setting.Portable
	Drawn     map[string]int64
	LastDrawn string
	Channels  []string
	Unnamed   int // cursors

	HasPrepared bool // only the statements that can use Prepared have it
	Prepared    map[string]prepared
}

// prepared stands for a call.Prepared.
type prepared struct {
	SQL     string
	Params  []string
	Columns []result.Column
}

func usesPrepared(p parse.Piece) bool {
	return slices.Contains([]string{"prepare", "execute", "deallocate", "discard", "explain"}, p.FirstWord())
}

// replica keeps the state of a session equal at both ends of a link.
type replica struct {
	local *call.Local
	known *state // to the other end; nil: nothing
}

func (r *replica) current(withPrepared bool) *state {
	l := r.local
	s := &state{
		Settings: l.Settings.Portable(), Drawn: maps.Clone(l.Drawn.Values), LastDrawn: l.Drawn.Last,
		Channels: slices.Clone(l.Listener.Channels()), Unnamed: l.Cursors.Unnamed, HasPrepared: withPrepared,
	}
	if withPrepared {
		s.Prepared = map[string]prepared{}
		for name, p := range l.Prepared {
			s.Prepared[name] = prepared{p.Piece.Original(), p.Params, p.Columns}
		}
	}
	return s
}

// changes returns the state for the other end, or nil if that has it.
func (r *replica) changes(withPrepared bool) *state {
	s := r.current(withPrepared)
	if reflect.DeepEqual(s, r.known) {
		return nil
	}
	r.known = s
	return s
}

// adopt applies a result of changes. New channels receive the notifications from some offsets.
func (r *replica) adopt(s *state, from []log.Offset) error {
	if s == nil {
		return nil
	}
	l := r.local
	settings, err := s.Settings.State()
	if err == nil && s.HasPrepared {
		err = r.adoptPrepared(s.Prepared)
	}
	if err != nil {
		return err
	}
	l.Settings, l.Drawn.Values, l.Drawn.Last, l.Cursors.Unnamed = settings, s.Drawn, s.LastDrawn, s.Unnamed
	l.Listener.SetChannels(s.Channels, from)
	r.known = r.current(s.HasPrepared)
	return nil
}

func (r *replica) adoptPrepared(sent map[string]prepared) error {
	all := map[string]*call.Prepared{}
	for name, p := range sent {
		piece, err := splitOne(p.SQL, false)
		if err != nil {
			return err
		}
		all[name] = &call.Prepared{Piece: piece.WithNormalForm(), Params: p.Params, Columns: p.Columns}
	}
	r.local.Prepared = all
	return nil
}

// splitOne is the inverse of parse.Piece.Original.
func splitOne(sql string, postgres bool) (none parse.Piece, _ error) {
	split := parse.Split
	if postgres {
		split = parse.SplitVerbatim
	}
	pieces, err := split(sql)
	if err != nil {
		return none, err
	}
	if len(pieces) != 1 {
		return none, problem.New(problem.Internal, "a forwarded text has %d statements instead of one", len(pieces))
	}
	return pieces[0], nil
}
