package postgres

import (
	"slices"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/subscribe/event"
)

// liveWarnings sends the warnings of a live query as notices.
type liveWarnings struct {
	conn *conn
	sent []string // those that still apply
}

// update reports the warnings that a Subscribed or Warnings event adds or withdraws.
func (w *liveWarnings) update(e *event.Event) {
	var current []string
	for _, text := range gjson.GetBytes(e.Data, "warnings").Array() {
		current = append(current, text.Str)
	}
	for _, text := range w.sent {
		if !slices.Contains(current, text) {
			w.conn.inform("this warning no longer applies: " + text)
		}
	}
	for _, text := range current {
		if !slices.Contains(w.sent, text) {
			w.conn.notice(text)
		}
	}
	w.sent = current
}
