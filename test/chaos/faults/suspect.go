package faults

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"kalamlog.dev/kalam/test/chaos/cluster"
)

// suspects are nodes that run on damaged data, because neither their start nor kalam verify has
// found the damage. Such a node may read the damaged data at any time. It must then end with a
// message that names the file, and is replaced.
type suspects map[*cluster.Node]string

func (s suspects) add(n *cluster.Node, what string) { s[n] = what }

// replace replaces the suspects that have ended by empty nodes. A single node cannot copy its data
// from another one and is not replaced.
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

// damageFound checks the message of a node that has ended.
func (r *Result) damageFound(node int, what, output string) {
	if !namesDamage(output, what) {
		r.violate("damage is named", "node %d, after %s, ended without a word of it: %s", node, what, output[max(0, len(output)-1000):])
		return
	}
	r.note("node %d came upon its damage later, named it and ended", node)
}

// namesDamage reports whether output names the damaged file, at the end of what. Of the files of
// the Raft log it is enough to say that it is that log: they are the library's.
func namesDamage(output, what string) bool {
	return strings.Contains(output, filepath.Base(what)) || strings.Contains(what, "raft/") && strings.Contains(output, "raft panic")
}
