package pgvalue

import "time"

// PortableStyle is a Style in a form that can be sent to another node.
type PortableStyle struct {
	Zone, Encoding          string // empty: UTC and UTF-8
	Dates, Order, Intervals uint8
	EscapeBytea             bool
}

// Portable returns s for another node.
func (s Style) Portable() PortableStyle {
	p := PortableStyle{Dates: s.dates, Order: s.order, Intervals: s.intervals, EscapeBytea: s.EscapeBytea}
	if s.Zone != nil && s.Zone != time.UTC {
		p.Zone = s.Zone.String()
	}
	if s.Encoding != nil {
		p.Encoding = s.Encoding.name
	}
	return p
}

// Style is the inverse of Style.Portable. It fails if this node does not know the time zone.
func (p PortableStyle) Style() (s Style, err error) {
	s.Notation = Notation{dates: p.Dates, order: p.Order, intervals: p.Intervals, EscapeBytea: p.EscapeBytea}
	if p.Zone != "" {
		s.Zone, err = Zone(p.Zone)
	}
	if p.Encoding != "" && err == nil {
		s.Encoding, _, err = FindEncoding(p.Encoding)
	}
	return s, err
}
