package event

import (
	"iter"
	"slices"
	"sync/atomic"

	"kalamlog.dev/kalam/log"
)

// warnings holds the warnings of a subscription. Only current is safe for concurrent use.
type warnings struct {
	current   atomic.Pointer[[]string]
	sent      *[]string
	announced bool // Subscribed was sent
}

func textsOf(list *[]string) []string {
	if list == nil {
		return nil
	}
	return *list
}

// take returns the current warnings, and records that they are sent.
func (w *warnings) take() []string {
	w.sent, w.announced = w.current.Load(), true
	return textsOf(w.sent)
}

// SetWarnings replaces the warnings of the subscription, and reports whether they differ. It may run
// concurrently with the other methods, but not with itself.
func (b *Buffer) SetWarnings(texts []string) (changed bool) {
	if slices.Equal(textsOf(b.warnings.current.Load()), texts) {
		return false
	}
	b.warnings.current.Store(new(texts))
	return true
}

// WarningsDue reports whether the warnings have changed since the subscriber was sent them.
func (b *Buffer) WarningsDue() bool {
	return b.warnings.announced && b.warnings.current.Load() != b.warnings.sent
}

// AddWarnings adds the event with the current warnings.
func (b *Buffer) AddWarnings() {
	out := b.Batch()
	out.buf = append(appendWarnings(append(out.buf, '{'), b.warnings.take()), '}')
	out.add(Warnings, log.Position{})
}

// AddSubscribed adds the event that describes the query's columns, with the current warnings.
func (b *Buffer) AddSubscribed(id, sql, table string, columns iter.Seq2[string, string]) {
	b.Batch().addSubscribed(id, sql, table, columns, b.warnings.take())
}

// appendWarnings appends the member "warnings" of a payload.
func appendWarnings(dst []byte, texts []string) []byte {
	dst = append(dst, `"warnings":[`...)
	for i, text := range texts {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendString(dst, text)
	}
	return append(dst, ']')
}
