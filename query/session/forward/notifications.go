package forward

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/session/notify"
)

// notifications implements notify.Source.
type notifications struct{ router *Router }

func (n notifications) Missing() log.GroupSet { return n.router.missing() }

func (n notifications) Fetch(ctx context.Context, q notify.Query) (*notify.Batch, error) {
	x, err := n.router.askAny(ctx, log.GroupSet(0).With(q.Group), request{Op: opNotifications, Notifications: q})
	if err != nil {
		return nil, err
	}
	return x.reply.Notifications, nil
}

// askAny sends a request without a session to the other nodes that serve some groups, until one succeeds.
func (r *Router) askAny(ctx context.Context, groups log.GroupSet, q request) (*exchange, error) {
	nodes, err := r.o.Placement.NodesWith(groups)
	if err != nil {
		return nil, err
	}
	err = log.Elsewhere(groups)
	for _, node := range nodes {
		if node == r.o.Log.Node() || ctx.Err() != nil || problem.Is(err, problem.Trimmed) {
			continue
		}
		x := new(exchange)
		if x.remote, err = r.open(ctx, node, &call.Call{Local: new(call.Local)}, nil, 0); err == nil {
			err = x.run(ctx, new(q))
		}
		if err == nil {
			return x, nil
		}
	}
	return nil, err
}
