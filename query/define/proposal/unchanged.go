package proposal

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// confirmUnchanged follows a statement that has found nothing to change. Only one that may repeat a
// revocation needs all Raft groups.
func (s *Definition) confirmUnchanged(ctx context.Context) error {
	verb := parse.TokenAt(s.Text, 0)
	noun := parse.TokenAt(s.Text, verb.End)
	adds := verb.Is("create") && !noun.Is("or") && !noun.Is("policy")
	if adds || slices.ContainsFunc([]string{"table", "index", "trigger", "schema"}, noun.Is) {
		return s.Writer.ConfirmDefined(ctx)
	}
	return s.Writer.ConfirmUnchanged(ctx, catalog.SystemTables)
}
