package query

import (
	"context"

	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/query/session"
)

// Positions returns the Waiter that converts a client's at_least to a Request.AtLeast.
func (e *Engine) Positions() *atleast.Waiter { return e.positions }

// reachSetting waits for the position in kalam.at_least before a statement, and so before the snapshot
// that it may take. A value that was reached has no further effect, so a pooled connection remains
// usable after its subscription was dropped. The statements that can reset the value never wait.
func (e *Engine) reachSetting(ctx context.Context, c *call.Call, b *session.Block, piece parse.Piece) error {
	token := c.Local.Settings.AtLeast()
	if token == "" || token == c.Local.Reached {
		return nil
	}
	if classify.IsSessionCommand(piece) || b != nil && (b.Status() == Failed || parse.TransactionWord(piece) != "") {
		return nil
	}
	c, err := e.sqlSessions.WithRole(c, piece)
	if err != nil {
		return err
	}
	ctx, c, cancel := session.WithSettings(ctx, c)
	defer cancel()
	if _, err := e.positions.Reach(ctx, c.Caller, token); err != nil {
		return call.AsProblem(ctx, err)
	}
	c.Local.Reached = token
	return nil
}
