package pgdriver

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/write"
)

// Relabel makes the readers of a column follow renamed labels in x, whose caller must be root.
func (d *Driver) Relabel(ctx context.Context, c *call.Call, x *write.Interactive, l *rebind.Label) error {
	root := &processor{driver: d, Call: &call.Call{
		Caller: identity.Root, Now: c.Now, CatchUp: c.CatchUp, Types: c.Types, Local: c.Local, Definitions: x, Translated: true, Namespace: c.Namespace,
	}}
	root.Caller.Login.Temporary, root.Host = c.Caller.Login.Temporary, root.host
	return d.Definitions.Rebind(ctx, d.Definitions.Begin(call.Statement{Call: root.Call}, write.Once{}), x.Catalog(), rebind.Change{Label: l})
}
