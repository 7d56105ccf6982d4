package subscribe

import "kalamlog.dev/kalam/internal/problem"

// dismissAll ends all subscriptions of an isolated node, so that their subscribers resume on a node
// that receives changes.
func (r *Registry) dismissAll(why *problem.Error) {
	for _, s := range r.all(func(*Subscription) bool { return true }) {
		s.endWithNotice(why)
	}
}
