package define

import (
	"fmt"

	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/parse"
)

// audited returns a change that also tells the audit log of it, in the same batch. What changes
// nothing is not told.
func (s *statement) audited(f change) change {
	return func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		all, err := f(c)
		if err != nil || len(all) == 0 {
			return all, err
		}
		command := parse.CommandOf(s.Text)
		e := audit.By(&s.Caller, command.Tag, command.Object)
		e.At, e.Detail, e.Node = s.Now, command.Text, uint64(s.Log.Node())
		m, err := e.Mutation(c)
		if err != nil {
			return nil, fmt.Errorf("encode an entry of the audit log: %w", err)
		}
		return append(all, m), nil
	}
}
