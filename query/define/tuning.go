package define

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// recordsTuning reports whether all nodes can store a catalog.Tuning. Until then, its clauses are ignored.
func (s *statement) recordsTuning() bool { return s.Writer.Has(feature.Conversions) }

// tune records an action of the kind parse.TuneStorage.
func (a *alteration) tune(action parse.Alteration) error {
	switch t := a.Tuning(); {
	case !a.recordsTuning():
	case action.Tunes == parse.Logged, action.Tunes == parse.Unlogged:
		t.Unlogged = action.Tunes == parse.Unlogged
	case action.Tunes == parse.ReplicaIdentity && action.Name == "":
		t.ReplicaIdentity, t.ReplicaKey = strings.TrimPrefix(action.To, "d"), 0
	case action.Tunes == parse.ReplicaIdentity:
		keys := a.Table().DeclaredKeys()
		i := slices.IndexFunc(keys, func(k *catalog.Key) bool { return k.Name == action.Name && k.IsUnique() })
		if i < 0 {
			return problem.New(problem.InvalidDefinition, "table %q has no unique index %q", a.Table().Name, action.Name).WithState("42704")
		}
		t.ReplicaIdentity, t.ReplicaKey = action.To, keys[i].ID
	}
	return nil
}

// setParameters records or resets the storage parameters among options. PostgreSQL shows those with the
// prefix "toast." for another relation.
func (s *statement) setParameters(t *catalog.Tuning, options []parse.Option, reset bool) {
	for _, o := range options {
		if !parse.IsStorageParameter(o.Name) || strings.HasPrefix(o.Name, "toast.") || !s.recordsTuning() {
			continue
		}
		var kept []string
		for _, p := range t.Parameters {
			if !strings.HasPrefix(p, o.Name+"=") {
				kept = append(kept, p)
			}
		}
		if !reset {
			kept = append(kept, o.Name+"="+o.Value)
		}
		t.Parameters = kept
	}
}
