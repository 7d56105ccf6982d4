package option

import (
	"reflect"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// TestEveryRetentionLimitIsAnOption sets each limit of the log by the option of WITH that has the
// name of its stored form.
func TestEveryRetentionLimitIsAnOption(t *testing.T) {
	t.Parallel()
	limits := reflect.TypeFor[limit.Retention]()
	for i := range limits.NumField() {
		name, _, _ := strings.Cut(limits.Field(i).Tag.Get("json"), ",")
		var def catalog.Table
		if err := new(Tables).Set(&def, parse.Option{Name: name, Value: unlimited}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := reflect.ValueOf(def.Options.Retention).Field(i).Int(); got != limit.Unlimited {
			t.Errorf("%s = '%s' sets the limit to %d", name, unlimited, got)
		}
		err := new(Tables).Set(&def, parse.Option{Name: "nonsense"})
		if p := problem.As(err); p == nil || !strings.Contains(p.Hint, name) {
			t.Errorf("the error for an unknown option does not name %s: %v", name, err)
		}
	}
}
