package faults

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

// suspects are nodes that are running with damaged data, because neither startup nor kalam verify
// detected the damage. Such a node may read the damaged data at any time. It must then exit with a
// message that names the file, and it is replaced.
type suspects map[*cluster.Node]string

func (s suspects) add(n *cluster.Node, what string) { s[n] = what }

// replace replaces the suspects that have exited with empty nodes. A single node has no peer to
// copy data from and is not replaced.
func (s suspects) replace(ctx context.Context, c *cluster.Cluster, r *Result) (replaced bool, err error) {
	if len(c.Nodes()) == 1 {
		return false, nil
	}
	var errs []error
	for n, what := range s {
		if n.Running() {
			continue
		}
		delete(s, n)
		r.damageFound(n.ID, what, n.Output())
		errs = append(errs, c.Replace(ctx, n))
		replaced = true
	}
	return replaced, errors.Join(errs...)
}

// damageFound checks the error message of a node that has exited.
func (r *Result) damageFound(node int, what, output string) {
	if !namesDamage(output, what) {
		r.violate("corruption is reported", "node %d, after %s, ended without a word of it: %s", node, what, output[max(0, len(output)-1000):])
		return
	}
	r.note("node %d came upon its damage later, named it and ended", node)
}

// namesDamage reports whether output names the damaged file, whose path is at the end of what. For
// Raft log files, naming the Raft log is sufficient, because the Raft library manages those files.
func namesDamage(output, what string) bool {
	return strings.Contains(output, filepath.Base(what)) || strings.Contains(what, "raft/") && strings.Contains(output, "raft panic")
}
