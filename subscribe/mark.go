package subscribe

import (
	"bytes"
	"math/rand/v2"
	"slices"

	"kalamlog.dev/kalam/log"
)

// mark identifies one generation of a named query whose client acknowledges events. A generation
// lasts from the query's creation or a reset until the next reset. The mark is stored with the
// query, and forms the last six digits of the tags that the subscriber receives. Zero means no
// mark. Positions carry marks only outside this package.
type mark uint32

const (
	markRange = 1_000_000
	// voidMark belongs to no generation.
	voidMark mark = markRange - 1
)

// newMark returns a random mark, so that the queries of different users have different marks.
func newMark() mark { return mark(rand.Uint32()).next() } //nolint:gosec // a mark grants nothing

// next returns the mark of the generation after m.
func (m mark) next() mark { return m%(voidMark-1) + 1 }

// cutMark returns p without its mark, and the mark.
func cutMark(p log.Position) (log.Position, mark) {
	m := p.Tag() % markRange
	return p.WithTag(p.Tag() - m), mark(m)
}

// on returns p with the mark m, if p is a position of a query.
func (m mark) on(p log.Position) log.Position {
	if p.Tag() <= voidTag {
		return p
	}
	return p.WithTag(p.Tag() + log.Tag(m))
}

// onDelivery returns a copy of d in which all positions have a mark, or d if m is zero.
func (m mark) onDelivery(d *Delivery) *Delivery {
	if m == 0 {
		return d
	}
	events := slices.Clone(d.Events)
	for i := len(events) - 1; i >= 0; i-- {
		e := &events[i]
		e.Cursor = m.on(e.Cursor)
		if e.Type == Ready || e.Type == Progress || e.Type == Reset {
			e.Data = m.onPayload(e.Data)
		}
		if e.Type == Reset {
			m = voidMark // for the events before it
		}
	}
	return &Delivery{Events: events}
}

// onPayload adds the mark to the position in the last member of a JSON object.
func (m mark) onPayload(data []byte) []byte {
	end := len(data) - len(`"}`)
	start := bytes.LastIndexByte(data[:end], '"') + 1
	p, err := log.ParsePosition(string(data[start:end]))
	if err != nil {
		panic("subscribe: an event does not end with its position: " + err.Error())
	}
	return slices.Concat(data[:start], []byte(m.on(p).String()), data[end:])
}

// mark returns the mark of the positions that s delivers.
func (s *Subscription) mark() mark {
	if s.request.Ack != AckClient {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.mark
}

// prepareMarks removes the mark from q's start position, and assigns q a mark if it needs one.
func (q *Request) prepareMarks() {
	if q.From != nil {
		from, _ := cutMark(*q.From)
		q.From = &from
	}
	if q.Ack == AckClient && q.mark == 0 {
		q.mark = newMark()
	}
}
