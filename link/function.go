package link

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"

	"kalamlog.dev/kalam/api/wire"
)

// Args has the arguments of a function by name.
type Args map[string]any

// Call calls a function or procedure by its name or schema.name. The option Params gives arguments by
// position, which precede args. The call takes effect once, however often the request has to be sent.
func (c *Client) Call(ctx context.Context, function string, args Args, options ...Option) (wire.Result, error) {
	s, err := c.settingsFor(forStatement, options)
	if err != nil {
		return wire.Result{}, err
	}
	body, err := callBody(s, function, args)
	if err != nil {
		return wire.Result{}, fmt.Errorf("link: %w", err)
	}
	results, err := c.exec(ctx, s, &request{method: http.MethodPost, path: sqlPath, key: s.key, body: body, writes: true})
	if len(results) == 0 {
		return wire.Result{}, err
	}
	return results[0], err
}

func callBody(s *settings, function string, args Args) (_ []byte, err error) {
	w := wire.SQLRequest{Function: function, Params: s.params, Args: map[string]json.RawMessage{}, AtLeast: s.atLeast, Namespace: s.namespace}
	for name, v := range args {
		if blob, ok := v.([]byte); ok && blob != nil {
			v = `\x` + hex.EncodeToString(blob)
		}
		if w.Args[name], err = encode(v); err != nil {
			return nil, fmt.Errorf("argument %s: %w", name, err)
		}
	}
	return marshal(w)
}
