package setting

import (
	"cmp"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// Portable is a State in a form that can be sent to another node. It is immutable.
type Portable struct {
	Current, Kept, Before, Initial PortableValues

	Open, Started bool
	Modes         Modes
	Startup       map[string][]string
	Custom        []string
}

// PortableValues is the part of a Portable that stands for Values.
type PortableValues struct {
	Plain               Values // only its exported fields
	Isolation, Encoding string
	Style               pgvalue.PortableStyle
	Texts               map[string]string
}

// Portable returns s for another node.
func (s *State) Portable() Portable {
	return Portable{
		Current: s.portable(), Kept: s.kept.portable(), Before: s.before.portable(), Initial: s.initial.portable(),
		Open: s.open, Started: s.started, Modes: Modes{s.isolation, s.readOnly, s.deferrable},
		Startup: s.startup, Custom: slices.Sorted(maps.Keys(s.custom)),
	}
}

func (v *Values) portable() PortableValues {
	p := PortableValues{Plain: *v, Isolation: v.defaultIsolation, Encoding: v.encodingName, Style: v.Style().Portable()}
	if v.texts != nil {
		p.Texts = v.texts.byName
	}
	p.Plain.zone, p.Plain.encoding, p.Plain.texts = nil, nil, nil
	return p
}

// State is the inverse of State.Portable.
func (p *Portable) State() (State, error) {
	s := State{open: p.Open, started: p.Started, isolation: p.Modes.Isolation, readOnly: p.Modes.ReadOnly, deferrable: p.Modes.Deferrable, startup: p.Startup}
	if len(p.Custom) > 0 {
		s.custom = map[string]bool{}
	}
	for _, name := range p.Custom {
		s.custom[name] = true
	}
	err := cmp.Or(p.Current.restore(&s.Values), p.Kept.restore(&s.kept), p.Before.restore(&s.before), p.Initial.restore(&s.initial))
	return s, err
}

func (p *PortableValues) restore(v *Values) error {
	style, err := p.Style.Style()
	*v = p.Plain
	v.defaultIsolation, v.encodingName = p.Isolation, p.Encoding
	v.zone, v.encoding, v.notation = style.Zone, style.Encoding, style.Notation
	if len(p.Texts) > 0 {
		v.texts = &texts{p.Texts}
	}
	return err
}

// SetReadOnly changes the access mode of the open transaction.
func (s *State) SetReadOnly(on bool) { s.readOnly = on }
