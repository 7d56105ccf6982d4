package matview

import (
	"encoding/binary"
	"fmt"
	"math"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
)

// Span is a range of log entries in which a view has published one result, or a large transaction has
// written a table. The table is whole before the entry From and after the entry To, but nowhere in
// between. Its spans do not share entries.
type Span struct {
	From, To     log.Index
	Began, Ended int64 // the times of these entries
}

// never is the index and the time of an entry that does not exist yet.
const never = math.MaxInt64

// NoSpan returns a span that begins after any entry.
func NoSpan() Span { return Span{never, never, never, never} }

// Append appends the stored form of s.
func (s Span) Append(dst []byte) []byte {
	return appendNumbers(dst, int64(s.From), int64(s.To), s.Began, s.Ended)
}

// DecodeSpan is the inverse of Span.Append.
func DecodeSpan(d *codec.Decoder) Span {
	return Span{From: log.Index(d.Varint()), To: log.Index(d.Varint()), Began: d.Varint(), Ended: d.Varint()}
}

// Exists reports whether the span has begun.
func (s Span) Exists() bool { return s.From != never }

// IsOpen reports whether the span has not ended.
func (s Span) IsOpen() bool { return s.To == never }

// keptSpans is the number of spans that a view keeps.
const keptSpans = 1 << 16

// Spans is the list of a view's spans, which are numbered from 1.
type Spans struct{ Store *apply.Ordered }

// lastSpanKey holds the number of the last span.
var lastSpanKey = []byte{'n'}

func spanKey(number uint64) []byte { return binary.BigEndian.AppendUint64([]byte{'s'}, number) }

func (l Spans) last() uint64 {
	number, _ := binary.Uvarint(l.Store.Get(lastSpanKey))
	return number
}

func (l Spans) read(number uint64) (Span, error) {
	d := codec.Decoder{Src: l.Store.Get(spanKey(number))}
	if d.Src == nil { // it precedes all that are kept
		return Span{}, l.Store.Err()
	}
	s := DecodeSpan(&d)
	if d.Bad {
		return s, fmt.Errorf("span of a materialized view: %w", row.ErrDamaged)
	}
	return s, nil
}

// First returns the first span for which matches is true, which it must then be for all later ones.
// If there is none, the result begins after any entry.
func (l Spans) First(matches func(Span) bool) (Span, error) {
	found, high := NoSpan(), l.last()
	for low, i := high-min(high, keptSpans), high; low < high; i = (low + high + 1) / 2 {
		switch s, err := l.read(i); {
		case err != nil:
			return s, err
		case matches(s):
			found, high = s, i-1
		default:
			low = i
		}
	}
	return found, l.Store.Err()
}

// record notes whether the view is torn after a batch of an entry.
func (l Spans) record(entry log.EntryMeta, torn bool) error {
	number := l.last()
	s, err := l.read(number)
	switch {
	case err != nil || torn == s.IsOpen():
		return err
	case !torn:
		s.To, s.Ended = entry.Index, entry.Timestamp
	case s.To == entry.Index: // no position lies between the two results
		s.To, s.Ended = never, never
	default:
		s, number = Span{entry.Index, never, entry.Timestamp, never}, number+1
		l.Store.Set(lastSpanKey, binary.AppendUvarint(nil, number))
		if number > keptSpans {
			l.Store.Set(spanKey(number-keptSpans), nil)
		}
	}
	l.Store.Set(spanKey(number), s.Append(nil))
	return nil
}

// Whole reports whether the table holds one complete result of this generation.
func (s *Status) Whole() bool { return s.Serves() && !s.Torn() }

// recordSpan opens or closes a span. If the generation stops or is replaced within one, the first
// result of its successor closes it.
func (u *update) recordSpan(wasWhole bool) error {
	s, step := &u.status, u.feature.step
	if closes := s.Whole() && !wasWhole; !u.view.Derived.Spans || s.Role == Waiting || !s.Torn() && !closes {
		return nil
	}
	return Spans{step.Ordered(statekey.Feature(u.view.ID, 0))}.record(step.Entry(), s.Torn())
}
