package cluster

import (
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// finishTimeout bounds the steps of a change of the members that follow its checks.
const finishTimeout = 30 * time.Second

// finishing returns the context of those steps. A client that disconnects does not interrupt them.
func finishing(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
}

// unfinished explains an error that has interrupted a change of the members; nil stays nil. done
// is a format that says what has happened to node.
func unfinished(err error, done string, node log.NodeID) error {
	if err == nil {
		return nil
	}
	p := problem.As(leaderless(err))
	cause := p.BareMessage() // only the last step has written nothing
	hint := "repeat the command to complete it"
	if p.Code == problem.DiskFull {
		hint = "free disk space, then " + hint
	}
	return problem.New(p.Code, "%s: %s", fmt.Sprintf(done, node), cause).WithHint("%s", hint).Because(err)
}

// unfinishedRemoval is unfinished for a change that removes the replica of node.
func unfinishedRemoval(err error, done string, node log.NodeID) error {
	p := problem.As(unfinished(err, done, node))
	if p == nil {
		return nil
	}
	return p.WithHint("%s, with --url of a node that remains; keep the data directory of node %d, and restart it if the others have no majority", p.Hint, node)
}
