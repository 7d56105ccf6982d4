// Package groupcall adds types and a barrier to the calls of log.Placement.
package groupcall

import (
	"context"
	"encoding/json"
	"fmt"

	"kalamlog.dev/kalam/log"
)

// Name identifies a repeatable call with the request Q and the answer A, which are sent as JSON.
type Name[Q, A any] string

// Handle makes this node answer the call. Before it runs answer, the node applies all that the first group
// and the called group have acknowledged.
func (n Name[Q, A]) Handle(p *log.Placement, answer func(context.Context, log.GroupID, Q) (A, error)) {
	p.Handle(string(n), func(ctx context.Context, g log.GroupID, request []byte) ([]byte, error) {
		var q Q
		if err := json.Unmarshal(request, &q); err != nil {
			return nil, fmt.Errorf("decode the call %q: %w", n, err)
		}
		if _, err := p.Ends(ctx, log.CatalogGroup.With(g)); err != nil {
			return nil, err
		}
		a, err := answer(ctx, g, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	})
}

// Call returns the answer of a node that serves g; see log.Placement.Call.
func (n Name[Q, A]) Call(ctx context.Context, p *log.Placement, g log.GroupID, q Q) (a A, _ error) {
	request, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	reply, err := p.Call(ctx, g, string(n), request)
	if err == nil {
		err = json.Unmarshal(reply, &a)
	}
	return a, err
}

// None is the request or the answer of a call that has none.
type None struct{}
