package security

import (
	"context"
	"iter"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// clusterName is the name of the only resource of the type CLUSTER.
const clusterName = "kafka-cluster"

// filter says which entries a request is about.
type filter struct {
	resource        kmsg.ACLResourceType
	name            *string // nil: any, as in the others
	pattern         kmsg.ACLResourcePatternType
	principal, host *string
	operation       kmsg.ACLOperation
	permission      kmsg.ACLPermissionType
}

// valid reports whether the filter has no value that the protocol does not know.
func (f *filter) valid() bool {
	return f.resource > 0 && f.pattern > 0 && f.pattern <= kmsg.ACLResourcePatternTypePrefixed && f.operation > 0 && f.permission > 0 &&
		f.permission <= kmsg.ACLPermissionTypeAllow
}

func (f *filter) matches(a entry) bool {
	return (f.resource == kmsg.ACLResourceTypeAny || f.resource == a.resource) && f.matchesName(a) &&
		(f.principal == nil || *f.principal == a.principal) && (f.host == nil || *f.host == wildcard) &&
		(f.operation == kmsg.ACLOperationAny || f.operation == a.operation) && f.permission != kmsg.ACLPermissionTypeDeny
}

// matchesName compares names as Kafka does: to MATCH a name is to find all that holds for it.
func (f *filter) matchesName(a entry) bool {
	switch {
	case f.pattern == kmsg.ACLResourcePatternTypeLiteral || f.pattern == kmsg.ACLResourcePatternTypePrefixed:
		if f.pattern != a.pattern {
			return false
		}
	case f.pattern == kmsg.ACLResourcePatternTypeMatch && f.name != nil && a.pattern == kmsg.ACLResourcePatternTypePrefixed:
		return strings.HasPrefix(*f.name, a.name)
	case f.pattern == kmsg.ACLResourcePatternTypeMatch && a.name == wildcard:
		return true
	}
	return f.name == nil || *f.name == a.name
}

// matchingACLs yields each entry that the caller sees and f finds, twice: as it is listed, and as f
// names it. CreateAcls accepts several names for one grant, and each of them finds it.
func (s *Service) matchingACLs(ctx context.Context, f *filter) iter.Seq2[entry, entry] {
	caller, _ := identity.FromContext(ctx)
	table := s.tableOfFilter(&caller, f)
	return func(yield func(listed, named entry) bool) {
		for _, a := range s.aclsOf(&caller) {
			if named, ok := f.find(a, table); ok && !yield(a, named) {
				return
			}
		}
	}
}

// tableOfFilter returns the table of the topic that f names, or nil if the caller knows of none.
func (s *Service) tableOfFilter(caller *identity.Caller, f *filter) *catalog.Table {
	if f.name == nil {
		return nil
	}
	t, r := s.o.Topics.Current().ByName(*f.name), s.o.Materializer.Catalog().Rights()
	if t == nil || !authorize.Watches(*caller) && r.OnObject(caller, t.Table.Object()) == 0 {
		return nil
	}
	return t.Table
}

// find reports whether f finds an entry, and under which name. table is that of f's name, or nil.
func (f *filter) find(a entry, table *catalog.Table) (entry, bool) {
	if a.resource != kmsg.ACLResourceTypeTopic {
		return a, f.matches(a)
	}
	schema, onSchema := schemaOf(a)
	allTopics := onSchema && schema == catalog.TopicNamespace
	switch {
	case f.resource == kmsg.ACLResourceTypeCluster:
		if allTopics && a.operation == kmsg.ACLOperationCreate {
			a.resource, a.name = f.resource, clusterName
		}
	case table != nil && !onSchema && a.name == topic.NameOf(table):
		a.name = *f.name
	case table != nil && onSchema && f.pattern == kmsg.ACLResourcePatternTypeMatch:
		// A grant on a schema applies to its tables, whatever the names of their topics begin with.
		anyName := *f
		anyName.name = nil
		return a, schema == table.Namespace && anyName.matches(a)
	case allTopics && f.name != nil && *f.name == schema+".":
		a.name, a.pattern = *f.name, kmsg.ACLResourcePatternTypePrefixed
	}
	return a, f.matches(a)
}
