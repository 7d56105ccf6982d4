package define

import (
	"context"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// history reads the value of the option history.
func history(o parse.Option) (limit.Duration, error) {
	if strings.EqualFold(o.Value, unlimited) {
		return limit.Unlimited, nil
	}
	d, err := Duration(o)
	if err == nil && time.Duration(d) < time.Second {
		return 0, invalidOption(o, "at least one second").WithHint("write '7 days' or 'unlimited'")
	}
	return d, err
}

// defaultHistory gives a new table the server's default history, which never shortens the table's own
// retention.
func (e *Engine) defaultHistory(t *catalog.Table) {
	if o := &t.Options; o.History == 0 && t.Kind != catalog.Stream && e.History != 0 && e.History != limit.Unlimited {
		o.History = max(e.History, o.Age)
	}
}

// requireOptions fails if a node of the cluster does not support the options of a table.
func (e *Engine) requireOptions(ctx context.Context, o *catalog.TableOptions) error {
	if o.PrivateHistory {
		return e.Writer.Require(ctx, feature.Safeguards, "the option private_history")
	}
	if o.History == 0 {
		return nil
	}
	return e.Writer.Require(ctx, feature.Lake, "the option history")
}
