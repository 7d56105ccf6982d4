package cli

import (
	"context"
	"log/slog"
	"strings"
)

// libraryLog receives what libraries write to the standard log. It omits the bytes that follow a complete HTTP
// reply, because the receiver of a webhook can repeat the secrets of the request in them.
type libraryLog struct{ slog.Handler }

// Handle implements slog.Handler.
func (l libraryLog) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "Unsolicited response received on idle HTTP channel") {
		return nil
	}
	return l.Handler.Handle(ctx, r)
}
