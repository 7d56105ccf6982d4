package postgres

import (
	"bytes"
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// leadingTexts has the number of strings with which each kind of message begins.
var leadingTexts = [256]uint8{'Q': 1, 'P': 2, 'B': 2, 'D': 1, 'E': 1, 'C': 1}

// decodeTexts converts the names and the SQL in a client's message to UTF-8.
func decodeTexts(e *pgvalue.Encoding, kind byte, body []byte) ([]byte, error) {
	if e == nil {
		return body, nil
	}
	end := 0
	for range leadingTexts[kind] {
		end += bytes.IndexByte(body[end:], 0) + 1
	}
	texts, err := e.Decode(body[:end])
	return slices.Concat(texts, body[end:]), err
}

// sendText sends a message that consists only of strings, in the client's encoding.
func (c *conn) sendText(m pgproto3.BackendMessage) {
	start := len(c.out)
	if c.send(m); c.session != nil && len(c.out) > start {
		b, _ := c.session.Style().Encoding.Encode(c.out, start+headerBytes) // an error must reach the client
		c.out = c.out[:start]
		c.finishMessage(b)
	}
}
