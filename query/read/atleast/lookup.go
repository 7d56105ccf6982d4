package atleast

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// findSubscription returns the subscription with a name, or the only one if the name is empty. The
// result does not depend on the subscriptions of which the caller may read no table.
func findSubscription(in *catalog.Catalog, caller identity.Caller, name string) (*catalog.Object, error) {
	var found []*catalog.Object
	var names []string
	for _, o := range in.Objects().OfKind(catalog.SubscriptionObject) {
		if (name == "" || name == o.Name) && readsTableOf(in, caller, o) {
			found, names = append(found, o), append(names, o.Name)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, problem.New(problem.PositionInvalid, "the WAL position must name its subscription, because there are several").
			WithHint("write it as in %s@0/16B3748; the subscriptions are %s", names[0], strings.Join(names, ", "))
	case name == "":
		return nil, problem.New(problem.PositionInvalid, "a WAL position needs a subscription of which you may read a table").
			WithHint("after DROP SUBSCRIPTION, use the positions that Kalam returns for its writes")
	}
	return nil, problem.New(problem.PositionInvalid, "there is no subscription %.100q of which you may read a table", name)
}

func readsTableOf(in *catalog.Catalog, caller identity.Caller, subscription *catalog.Object) bool {
	rights := authorize.For(in, caller)
	return caller.Admin || slices.ContainsFunc(subscription.Uses, func(u catalog.Use) bool {
		t := in.TableByID(u.Table)
		if t == nil || !rights.Sees(t) {
			return false
		}
		_, err := rights.RequireSome(identity.Select, t)
		return err == nil || rights.Require(identity.Subscribe, t) == nil
	})
}
